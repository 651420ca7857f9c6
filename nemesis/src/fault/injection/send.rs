//! Delays a fault until one of its nodes has sent a message.
//!
//! The switch forwards that packet and withholds all later ones from the node. For a crash, the
//! node's disk operations stop as well. Nothing that the node does between the packet and the fault
//! can therefore be observed.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Condvar, Mutex, PoisonError},
    time::{Duration, Instant},
};

use super::{Abort, FaultResult, Injection, POLL_INTERVAL};
use crate::{
    disk::crash_points::CrashPoints,
    network::tap::{Segment, Tap, TapVerdict},
    node::{Edge, Endpoint, Node},
    proof::{Cause, FaultEffect},
    sync::lock,
    trigger::SendTrigger,
};

/// The time that the switch may be late in delivering a delayed packet.
const DELIVERY_SLACK: Duration = Duration::from_millis(2);

#[derive(Debug)]
struct SendTap {
    fault: u32,
    trigger: SendTrigger,
    points: Option<Arc<CrashPoints>>,
    halts_disk: bool,
    state: Mutex<SendState>,
    fired: Condvar,
}

#[derive(Debug, Default)]
struct SendState {
    /// For each node that is watched, the number of matching messages so far.
    counts: BTreeMap<Node, u32>,
    /// The edge and the payload size of the packet that fired the trigger.
    sent: Option<(Edge, usize)>,
    /// The time at which that packet arrives.
    due: Option<Instant>,
}

impl Tap for SendTap {
    fn inspect(&self, segment: &Segment<'_>) -> TapVerdict {
        let edge = segment.edge;
        let mut state = lock(&self.state);
        let sender = match (state.sent, edge.from.node()) {
            (Some((sent, _)), _) if sent.from == edge.from => return TapVerdict::Withhold,
            (None, Some(sender)) => sender,
            _ => return TapVerdict::Forward,
        };
        let is_dirty = |files: &String| {
            self.points
                .as_ref()
                .is_some_and(|points| points.has_unsynced(sender, files))
        };
        let is_match = segment.ends_message()
            && (edge.to == Endpoint::Clients) == self.trigger.is_reply
            && self.trigger.unsynced.as_ref().is_none_or(is_dirty);
        if !is_match {
            return TapVerdict::Forward;
        }
        let Some(count) = state.counts.get_mut(&sender) else {
            return TapVerdict::Forward;
        };
        *count += 1;
        if *count < self.trigger.nth {
            return TapVerdict::Forward;
        }
        state.sent = Some((edge, segment.payload));
        if self.halts_disk
            && let Some(points) = &self.points
        {
            points.halt(self.fault, sender);
        }
        TapVerdict::Track
    }

    fn delivers_at(&self, time: Instant) {
        lock(&self.state).due = Some(time);
        self.fired.notify_all();
    }
}

impl SendTap {
    /// Waits up to `timeout` for the trigger, and then for the delivery of its packet.
    fn wait(&self, timeout: Duration) -> Option<(Edge, usize)> {
        let is_pending = |state: &mut SendState| state.due.is_none();
        let waited = self
            .fired
            .wait_timeout_while(lock(&self.state), timeout, is_pending);
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        let (sent, due) = state.sent.zip(state.due)?;
        drop(state);
        if let Some(delay) = due.checked_duration_since(Instant::now()) {
            std::thread::sleep(delay + DELIVERY_SLACK);
        }
        Some(sent)
    }
}

impl Injection<'_> {
    /// Waits for `trigger` on one of `nodes`, and then injects the fault.
    pub(crate) fn after_send(
        &mut self,
        nodes: &BTreeSet<Node>,
        trigger: &SendTrigger,
    ) -> FaultResult {
        let network = self.network()?;
        let points = self.crash_points().cloned();
        if trigger.unsynced.is_some() && points.is_none() {
            return Err(Abort::skipped("`with unsynced` needs the simulated disk"));
        }
        let watched = self.watched_targets(nodes);
        let tap = Arc::new(SendTap {
            fault: self.planned.id,
            trigger: trigger.clone(),
            points,
            halts_disk: self.planned.fault.is_crash(),
            state: Mutex::default(),
            fired: Condvar::new(),
        });
        lock(&tap.state).counts = watched.iter().map(|node| (*node, 0)).collect();
        if !network.tap(self.planned.id, tap.clone()) {
            return Err(Abort::skipped("waiting for a packet needs the switch"));
        }
        let mut sent = None;
        while sent.is_none() && !self.is_over() {
            sent = tap.wait(POLL_INTERVAL);
        }
        let sender = sent.and_then(|(edge, _)| edge.from.node());
        let result = match sent.zip(sender) {
            Some(((edge, bytes), sender)) => {
                self.cause = Some(Cause::Sent { edge, bytes });
                self.inject_triggered(nodes, sender)
            }
            None => Ok((
                FaultEffect::NoEffect("no matching packet was sent".into()),
                true,
            )),
        };
        self.release_trigger();
        result
    }
}
