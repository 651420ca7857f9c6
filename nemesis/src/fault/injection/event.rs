//! Delays a fault until a node changes its status or prints a line.

use std::{collections::BTreeSet, time::Instant};

use super::{Abort, Injection, POLL_INTERVAL};
use crate::{
    node::Node,
    trigger::events::{ArmedTrap, EventTraps, Occurrence},
};

impl<'a> Injection<'a> {
    pub(crate) fn events(&self) -> Result<&'a EventTraps, Abort> {
        let events = self.driver.observer.events();
        events.ok_or_else(|| Abort::skipped("the nodes' status and output are not observed"))
    }

    /// Returns the nodes on which the fault's trigger may fire: those that it names, or else all
    /// in its scope.
    pub(super) fn watched_nodes(&self) -> BTreeSet<Node> {
        let fault = &self.planned.fault;
        let topology = &self.driver.model.topology;
        let named = fault.named();
        if named.is_empty() {
            BTreeSet::from_iter(topology.members(fault.scope.as_deref()))
        } else {
            named
        }
    }

    /// Waits for the `nth` occurrence of `wanted`. Returns true if it happened, and then restarts
    /// the fault's duration. The wait ends with that duration, except that a new leader gets at
    /// least the leader timeout.
    pub(crate) fn await_event(&mut self, wanted: &Occurrence, nth: u32) -> Result<bool, Abort> {
        let nodes = self.watched_nodes();
        let armed = self.events()?.arm(self.planned.id, wanted, nth, &nodes);
        let mut deadline = self.heal_at;
        if *wanted == Occurrence::NewLeader {
            deadline = deadline.max(Instant::now() + self.driver.timeouts.leader);
        }
        let fired = self.await_trap(&armed, deadline);
        if let Some((node, time)) = fired {
            self.source = Some(node);
            self.noticed = Some(time);
            self.restart_duration(time);
        }
        Ok(fired.is_some())
    }

    /// Waits until `armed` fires, `deadline` passes, or a stop is requested.
    pub(crate) fn await_trap(
        &self,
        armed: &ArmedTrap<'_>,
        deadline: Instant,
    ) -> Option<(Node, Instant)> {
        // Asking for the leader makes an observer that polls at rest start to poll quickly.
        drop(self.current_leaders());
        let mut fired = None;
        while fired.is_none() && Instant::now() < deadline && !self.driver.stop.is_requested() {
            fired = armed.wait(POLL_INTERVAL);
        }
        fired
    }
}
