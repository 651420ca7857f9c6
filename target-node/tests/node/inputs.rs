//! A common input interface and a simulated host for tests that drive the replication cores.

use std::collections::VecDeque;
use std::fmt::Display;
use std::mem::take;

use target_node::quorum::{self, Quorum};
use target_node::raft::{Batch, BatchId, Moment, NodeId, Opaque, Output, Recovered};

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

/// A node's machine: its core, if it is running, and its disk.
pub(crate) struct Host<C: Inputs> {
    pub(crate) core: Option<C>,
    disk: Recovered,
    /// The batches that are not durable yet.
    pub(crate) pending: VecDeque<Batch>,
    /// The messages that wait until a batch is durable.
    pub(crate) held: VecDeque<(BatchId, C::Message)>,
    pub(crate) durable: BatchId,
    pub(crate) life: u64,
    /// The node's clock, in thousandths of a tick.
    pub(crate) now: Moment,
}

impl<C: Inputs> Host<C> {
    pub(crate) fn new(disk: Recovered) -> Self {
        Self {
            core: None,
            disk,
            pending: VecDeque::new(),
            held: VecDeque::new(),
            durable: 0,
            life: 0,
            now: 0,
        }
    }

    /// Starts the next incarnation, with the core that `make` returns.
    pub(crate) fn start(&mut self, make: impl FnOnce(Boot) -> C) {
        self.life += 1;
        let (disk, life) = (self.disk.clone(), self.life);
        self.core = Some(make(Boot { disk, life }));
    }

    /// Makes the batches up to `last` durable, and returns the messages that waited for them.
    pub(crate) fn sync(&mut self, last: BatchId) -> Vec<C::Message> {
        while let Some(batch) = self.pending.pop_front_if(|batch| batch.id <= last) {
            write(&mut self.disk, batch);
        }
        self.durable = last;
        let free = std::iter::from_fn(|| self.held.pop_front_if(|held| held.0 <= last));
        free.map(|(_, message)| message).collect()
    }

    /// Discards the volatile state. The oldest `kept` unsynced batches survive.
    pub(crate) fn crash(&mut self, kept: usize) {
        for batch in self.pending.drain(..).take(kept) {
            write(&mut self.disk, batch);
        }
        (self.core, self.durable) = (None, 0);
        self.held.clear();
    }
}

/// Takes all output of a leaderless core, whose writes store the `value` of their operation ID.
/// Each output is split into its I/O, in the form that the other cores use, and the rest.
pub(crate) fn drain(
    core: &mut Quorum,
    value: impl Fn(u64) -> Option<Opaque>,
) -> Vec<(Output<quorum::Message>, quorum::Output)> {
    let next = || {
        let mut rest = Some(core.take_output()).filter(|output| !output.is_empty())?;
        for decision in &rest.decisions {
            core.decide(decision.operation, Some(value(decision.operation)));
        }
        let io = Output {
            batch: rest.batch.take(),
            send_now: take(&mut rest.send_now),
            send_durable: take(&mut rest.send_durable),
            barrier: rest.barrier,
            ..Output::default()
        };
        Some((io, rest))
    };
    std::iter::from_fn(next).collect()
}

/// Applies `batch` to the durable state `disk`.
fn write(disk: &mut Recovered, batch: Batch) {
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
