//! What all cores have in common for whoever drives them in a test: their inputs, and a disk.

use std::fmt::Display;

use target_node::raft::{Batch, BatchId, NodeId, Recovered};

/// The inputs that every core takes.
pub(crate) trait Inputs {
    type Message: Clone + Display;

    fn endpoints(message: &Self::Message) -> (NodeId, NodeId);
    fn tick(&mut self);
    fn step(&mut self, message: Self::Message);
    fn persisted(&mut self, batch: BatchId);
}

/// For a core, or a type that has one in that field.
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

/// What a node begins with.
pub(crate) struct Boot {
    pub(crate) disk: Recovered,
    pub(crate) life: u64,
}

/// What a disk has once the batch is durable.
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
