//! The steps that all triggered faults share, from the moment at which the trigger fires.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use super::{FaultResult, Injection};
use crate::{
    fault::Selector,
    node::Node,
    proof::{Cause, Confirmation},
    sync::micros,
    trigger::Trigger,
};

/// The time for which nodes stay down after a crash at an exact trigger.
const DOWNTIME: Duration = Duration::from_millis(10);

impl Injection<'_> {
    /// Returns the nodes on which a message or a protocol event fires the fault, whose target
    /// `nodes` are resolved. A partition has no list of nodes.
    pub(super) fn watched_targets(&self, nodes: &BTreeSet<Node>) -> BTreeSet<Node> {
        let watched = nodes | &BTreeSet::from_iter(self.role_holders.iter().copied());
        if watched.is_empty() {
            self.watched_nodes()
        } else {
            watched
        }
    }

    /// Injects the fault on `nodes`, now that `source` is held at an exact trigger.
    pub(super) fn inject_triggered(&mut self, nodes: &BTreeSet<Node>, source: Node) -> FaultResult {
        let fault = &self.planned.fault;
        let now = Instant::now();
        self.source = Some(source);
        self.restart_duration(now);
        if fault.restarts_at_once() {
            self.heal_at = now + DOWNTIME;
        }
        if fault.selector != Some(Selector::That) {
            return self.inject(nodes);
        }
        // The action stores `that` as `leader`, so the source takes the place of the leader.
        self.leaders = vec![source];
        self.role_holders = self.find_role_holders();
        self.inject(&(nodes & &BTreeSet::from([source])))
    }

    /// Records how long the fault took to become active after its event, if it waited for one.
    pub(super) fn record_delay(&mut self) {
        if let Some((node, noticed)) = self.source.zip(self.noticed.take()) {
            let delay_us = micros(noticed.elapsed());
            self.cause.get_or_insert(Cause::Event { node, delay_us });
        }
    }

    /// Lets the nodes continue that the fault's trigger holds.
    pub(super) fn release_trigger(&self) {
        let id = self.planned.id;
        let fault = &self.planned.fault;
        // The tap goes first, because it can halt a disk for as long as it is installed.
        if let (Ok(network), Some(Trigger::Send(_))) = (self.network(), &fault.trigger) {
            network.untap(id);
        }
        if fault.trigger.is_some()
            && let Some(points) = self.crash_points()
        {
            points.disarm(id);
        }
        // A stall consists of holding the write, so only its heal releases that.
        if !fault.is_stall()
            && let Ok(traps) = self.protocol_traps()
        {
            traps.release(id);
        }
    }

    /// Adds the crash point, packet, event or place of the fault, if any, to `confirmation`.
    pub(super) fn with_trigger(&self, confirmation: Confirmation) -> Confirmation {
        match (confirmation, self.reached.clone(), self.cause.clone()) {
            (proof, Some((point, paths)), _) if proof.is_measurement() => {
                Confirmation::CrashPoint {
                    point,
                    paths,
                    proof: Box::new(proof),
                }
            }
            (effect, _, Some(cause)) => Confirmation::Aimed {
                cause,
                effect: Box::new(effect),
            },
            (confirmation, ..) => confirmation,
        }
    }
}
