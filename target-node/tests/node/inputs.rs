//! A common input interface and a disk model for tests that drive the replication cores.

use std::fmt::Display;

use target_node::raft::{Batch, BatchId, NodeId, Recovered};

/// The inputs that every replication core accepts.
pub(crate) trait Inputs {
    type Message: Clone + Display;

    fn endpoints(message: &Self::Message) -> (NodeId, NodeId);
    fn tick(&mut self);
    fn step(&mut self, message: Self::Message);
    fn persisted(&mut self, batch: BatchId);
}

/// Implements [`Inputs`] for a core, or for a type that holds a core in the given field.
macro_rules! inputs {
    ($message:ty, $host:ty $(, $core:ident)?) => {
        impl $crate::inputs::Inputs for $host {
            type Message = $message;

            fn endpoints(message: &$message) -> (NodeId, NodeId) {
                (message.from, message.to)
            }

            fn tick(&mut self) {
                self$(.$core)?.tick();
            }

            fn step(&mut self, message: $message) {
                self$(.$core)?.step(message);
            }

            fn persisted(&mut self, batch: target_node::raft::BatchId) {
                self$(.$core)?.persisted(batch);
            }
        }
    };
}

pub(crate) use inputs;

/// The disk contents and the incarnation number with which a node starts.
pub(crate) struct Boot {
    pub(crate) disk: Recovered,
    pub(crate) life: u64,
}

/// Applies `batch` to the durable state `disk`.
pub(crate) fn write(disk: &mut Recovered, batch: Batch) {
    if let Some(hard_state) = batch.hard_state {
        disk.hard_state = hard_state;
    }
    if let Some(first) = batch.truncate_from {
        disk.entries.retain(|entry| entry.id.index < first);
    }
    if let Some(snapshot) = batch.snapshot {
        if batch.drops_log {
            (disk.base, disk.entries) = (snapshot.last, Vec::new());
        }
        disk.snapshot = Some(snapshot);
    }
    disk.entries.extend(batch.append);
}
