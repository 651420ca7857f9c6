//! The event stream, which carries everything that happens inside the nodes.
//!
//! ```text
//!   status polls ──▶ roles, digests ─┐               ┌─▶ cluster.jsonl, events.jsonl
//!   node output ───▶ log patterns ───┼─▶ EventStream ┤
//!   SDK files ─────▶ assertions ─────┤               └─▶ --stop-on-violation
//!   protocol events ▶ invariants ────┘
//! ```

mod assertions;
mod digests;
mod failures;
mod monitor;
mod sdk_output;
mod tail;

pub(super) use digests::Digests;
pub(super) use monitor::OutputMonitor;

use crate::finding::facts::{NodeEvent, NodeEventKind};
use crate::time::clock::RunClock;
use ordeal_nemesis::Node;
use std::sync::Arc;

/// A function that receives every event, on the thread that published it.
pub(super) type Subscriber = Box<dyn Fn(&NodeEvent) + Send + Sync>;

/// A handle for publishing events. Clones have the same subscribers.
#[derive(Clone)]
pub(super) struct EventStream {
    clock: RunClock,
    subscribers: Arc<[Subscriber]>,
}

impl EventStream {
    pub(super) fn new(clock: RunClock, subscribers: Vec<Subscriber>) -> Self {
        EventStream {
            clock,
            subscribers: subscribers.into(),
        }
    }

    pub(super) fn clock(&self) -> RunClock {
        self.clock
    }

    /// Timestamps an event of `node`, and passes it to all subscribers.
    pub(super) fn publish(&self, node: Node, kind: NodeEventKind) {
        self.publish_earlier(&self.stamp(node, kind));
    }

    /// Returns an event of `node` that happens now.
    fn stamp(&self, node: Node, kind: NodeEventKind) -> NodeEvent {
        let time = self.clock.now();
        NodeEvent { time, node, kind }
    }

    /// Passes an `event` that already has its time to all subscribers.
    fn publish_earlier(&self, event: &NodeEvent) {
        self.subscribers
            .iter()
            .for_each(|subscriber| subscriber(event));
    }
}
