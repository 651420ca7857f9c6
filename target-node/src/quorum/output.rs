//! The actions that the quorum core requests from its driver.

use super::message::Message;
use super::register::{Register, Stamp};
use crate::raft::{Batch, BatchId};

/// The actions accumulated since the previous output. As with the Raft core's
/// [`Output`](crate::raft::Output), the driver handles the disk first, then the network, then
/// clients.
#[derive(Debug, Default)]
pub struct Output {
    /// The batch to persist.
    pub batch: Option<Batch>,
    /// Messages to send immediately.
    pub send_now: Vec<Message>,
    /// Messages to send once `barrier` is durable.
    pub send_durable: Vec<Message>,
    /// The latest batch output so far, which `send_durable` must wait for.
    pub barrier: BatchId,
    /// Writes that have finished their query phase. The driver must call
    /// [`Quorum::decide`](super::Quorum::decide) for each of them.
    pub decisions: Vec<Decision>,
    /// The IDs and results of the operations that completed or timed out.
    pub answers: Vec<(u64, Answer)>,
}

/// A write that has finished its query phase and needs the driver to choose the new value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// The ID of the operation.
    pub operation: u64,
    /// The key being written.
    pub key: String,
    /// The register with the highest stamp among the R responses.
    pub current: Option<Register>,
}

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// A read returned this register, or `None` if no responding replica had the key.
    Read(Option<Register>),
    /// A write is durable on W replicas with this stamp.
    Written(Stamp),
    /// The operation timed out because too few replicas responded.
    GivenUp(Stage),
}

/// The phase in which an operation timed out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The query phase. The operation had no effect and never will.
    Query,
    /// The store phase. Some replicas may have the value, and it may still spread to others.
    Store,
}

impl Output {
    /// Returns true if the output contains no actions.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.batch.is_none()
            && self.send_now.is_empty()
            && self.send_durable.is_empty()
            && self.decisions.is_empty()
            && self.answers.is_empty()
    }
}
