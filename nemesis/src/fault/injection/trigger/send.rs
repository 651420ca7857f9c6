//! Delays a fault until one of its nodes has sent a message.
//!
//! The switch, ordeal's user-space network, passes every packet to a filter called a *tap*. This
//! tap forwards the awaited packet and withholds all later ones from that node. For a crash, the
//! node's disk operations stop as well. Nothing that the node does between the packet and the fault
//! can therefore be observed.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Condvar, Mutex, PoisonError},
    time::{Duration, Instant},
};

use super::Waited;
use crate::{
    disk::crash_points::CrashPoints,
    fault::injection::{
        context::{FaultContext, POLL_INTERVAL},
        origin::Origin,
        outcome::{Abort, Outcome},
        timer::HealTimer,
    },
    network::tap::{Segment, Tap, TapVerdict},
    node::{Edge, Endpoint, Node},
    proof::Cause,
    sync::lock,
    trigger::SendTrigger,
};

/// The time that the switch may be late in delivering a delayed packet.
const DELIVERY_SLACK: Duration = Duration::from_millis(2);

/// A trap for one packet.
pub(crate) struct SendWait {
    tap: Arc<SendTap>,
}

impl SendWait {
    /// Installs a tap that waits for one of the `watched` nodes to send a matching packet.
    pub(super) fn arm(
        context: FaultContext<'_>,
        watched: &BTreeSet<Node>,
        trigger: &SendTrigger,
    ) -> Result<Self, Abort> {
        let network = context.network()?;
        let points = context.crash_points().cloned();
        if trigger.unsynced.is_some() && points.is_none() {
            return Err(Abort::skipped("`with unsynced` needs the simulated disk"));
        }

        let tap = Arc::new(SendTap {
            fault_id: context.id(),
            trigger: trigger.clone(),
            points,
            halts_disk: context.fault().is_crash(),
            state: Mutex::new(SendState {
                counts: watched.iter().map(|node| (*node, 0)).collect(),
                sent: None,
                arrival: None,
            }),
            fired: Condvar::new(),
        });

        let is_installed = network.tap(context.id(), tap.clone());
        if !is_installed {
            return Err(Abort::skipped("waiting for a packet needs the switch"));
        }
        Ok(Self { tap })
    }

    /// Waits until the packet is delivered or `timer` is over. Records the packet in `origin`.
    pub(super) fn wait(&self, timer: &HealTimer<'_>, origin: &mut Origin) -> Waited {
        while !timer.is_over() {
            if let Some(packet) = self.tap.await_delivery(POLL_INTERVAL) {
                origin.record_cause(Cause::Sent {
                    edge: packet.edge,
                    bytes: packet.payload_bytes,
                });
                return Waited::Held(packet.sender);
            }
        }
        Waited::Missed(Outcome::no_effect("no matching packet was sent"))
    }
}

/// The part of a [`SendWait`] that the switch calls for each packet.
#[derive(Debug)]
struct SendTap {
    fault_id: u32,
    trigger: SendTrigger,
    /// The simulated disk's interface for finding unsynced writes and halting a node, if any.
    points: Option<Arc<CrashPoints>>,
    /// Whether the sender's disk operations stop at the packet as well.
    halts_disk: bool,
    state: Mutex<SendState>,
    fired: Condvar,
}

#[derive(Debug)]
struct SendState {
    /// For each node that is watched, the number of matching messages so far.
    counts: BTreeMap<Node, u32>,
    /// The packet that fired the trigger.
    sent: Option<SentPacket>,
    /// The time at which that packet arrives.
    arrival: Option<Instant>,
}

#[derive(Debug, Clone, Copy)]
struct SentPacket {
    sender: Node,
    edge: Edge,
    payload_bytes: usize,
}

impl Tap for SendTap {
    fn inspect(&self, segment: &Segment<'_>) -> TapVerdict {
        let mut state = lock(&self.state);
        let Some(sender) = segment.edge.from.node() else {
            return TapVerdict::Forward;
        };
        // Once the trigger has fired, only its sender is silenced.
        match state.sent {
            Some(sent) if sent.sender == sender => return TapVerdict::Withhold,
            Some(_) => return TapVerdict::Forward,
            None => {}
        }

        if !self.matches(sender, segment) {
            return TapVerdict::Forward;
        }
        let Some(count) = state.counts.get_mut(&sender) else {
            return TapVerdict::Forward;
        };
        *count += 1;
        if *count < self.trigger.nth {
            return TapVerdict::Forward;
        }

        state.sent = Some(SentPacket {
            sender,
            edge: segment.edge,
            payload_bytes: segment.payload,
        });
        if self.halts_disk
            && let Some(points) = &self.points
        {
            points.halt(self.fault_id, sender);
        }
        // The switch forwards the packet, and reports its arrival time to `delivers_at`.
        TapVerdict::Track
    }

    fn delivers_at(&self, time: Instant) {
        lock(&self.state).arrival = Some(time);
        self.fired.notify_all();
    }
}

impl SendTap {
    /// Returns true if `segment` completes a message of the kind that the trigger counts.
    fn matches(&self, sender: Node, segment: &Segment<'_>) -> bool {
        let is_reply = segment.edge.to == Endpoint::Clients;
        let has_unsynced = |files: &String| {
            let points = self.points.as_ref();
            points.is_some_and(|points| points.has_unsynced(sender, files))
        };
        segment.ends_message()
            && is_reply == self.trigger.is_reply
            && self.trigger.unsynced.as_ref().is_none_or(has_unsynced)
    }

    /// Waits up to `timeout` for the trigger, and then for the delivery of its packet.
    fn await_delivery(&self, timeout: Duration) -> Option<SentPacket> {
        let is_pending = |state: &mut SendState| state.arrival.is_none();
        let waited = self
            .fired
            .wait_timeout_while(lock(&self.state), timeout, is_pending);
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        let (sent, arrival) = state.sent.zip(state.arrival)?;
        drop(state);

        if let Some(delay) = arrival.checked_duration_since(Instant::now()) {
            std::thread::sleep(delay + DELIVERY_SLACK);
        }
        Some(sent)
    }
}
