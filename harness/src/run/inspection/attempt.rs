//! The result of one attempt to break the connection of a write.
//!
//! To test a client, a proxy *disrupts* its write by dropping one part of the request or of the
//! response. The outcome that the client then reports must agree with what happened on the node.

use super::contradiction::Contradiction;
use super::relay::BrokenConnection;
use crate::target::Reply;
use ordeal_checker::history::Outcome;
use ordeal_workloads::ObservableWrite;
use ordeal_workloads::internal::DECLINED;

/// The way in which an attempt ended.
pub(super) enum Attempt {
    /// The proxy broke the connection as planned.
    Disrupted(Box<DisruptedWrite>),
    /// The write completed before the proxy saw the part that it was to drop.
    Completed,
    /// The write ended with this error before its disruption, which tests nothing.
    Failed(String),
}

impl Attempt {
    /// Classifies the `reply` to a write that was not disrupted.
    pub(super) fn undisrupted(reply: Reply) -> Self {
        match reply.outcome {
            Outcome::Ok(_) => Attempt::Completed,
            // A node that declines an operation has responded, so the exchange was complete.
            Outcome::Fail(_) if reply.code == DECLINED => Attempt::Completed,
            Outcome::Fail(error) => Attempt::Failed(error.0),
            Outcome::Info(error) => Attempt::Failed(error.0),
        }
    }
}

/// A write whose connection was broken.
pub(super) struct DisruptedWrite {
    pub(super) write: ObservableWrite,
    /// Whether the write had taken effect when the connection broke, or `None` if that is not
    /// observable.
    pub(super) has_happened: Option<bool>,
    pub(super) connection: BrokenConnection,
    /// The outcome that the client reported.
    pub(super) reply: Reply,
}

impl DisruptedWrite {
    /// Returns the way in which the client's reported outcome contradicts the observations.
    pub(super) fn contradiction(&self) -> Option<Contradiction> {
        Contradiction::find(
            &self.write,
            &self.reply,
            self.has_happened?,
            self.connection,
        )
    }
}
