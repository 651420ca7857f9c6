//! Leadership transfer (Raft thesis section 3.10).
//!
//! ```text
//!  leader                          target                        other voters
//!    │ stops accepting proposals     │                               │
//!    │── appends until caught up ───▶│                               │
//!    │── TimeoutNow ────────────────▶│── vote request (transfer) ───▶│
//!    │◀── vote request (transfer) ───│◀── granted ───────────────────│
//!    └ steps down                    └ becomes the leader
//! ```
//!
//! The target may be down, so the leader aborts the transfer after an election timeout and accepts
//! proposals again. A delayed `TimeoutNow` can still let the target win an election while this
//! leader is active. Once it has sent `TimeoutNow`, the leader therefore serves no lease reads for
//! the rest of its term.

use thiserror::Error;

use super::Raft;
use super::entry::NodeId;
use super::message::Body;
use super::output::Event;
use super::role::State;
use crate::defect::SeededDefect;

/// A leadership transfer in progress.
#[derive(Clone, Copy, Debug)]
pub(super) struct Transfer {
    to: NodeId,
    /// The number of ticks since the transfer started.
    elapsed: u32,
    /// Whether `TimeoutNow` has been sent in the current heartbeat interval.
    sent_timeout_now: bool,
}

/// The reason why a leadership transfer was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum TransferError {
    /// This node is not the leader.
    #[error("this node is not the leader")]
    NotLeader {
        /// The current leader, if known.
        leader: Option<NodeId>,
    },
    /// The target is not a voter.
    #[error("cannot transfer leadership to node {0}: it is not a voter")]
    NotAVoter(NodeId),
}

impl Raft {
    /// Starts a leadership transfer to the voter `to`, which takes over once it has the entire log.
    /// Replaces any transfer to another node. Does nothing if `to` is this node.
    ///
    /// # Errors
    /// Returns an error, and changes nothing, if this node is not the leader or `to` is not a
    /// voter.
    pub fn transfer(&mut self, to: NodeId) -> Result<(), TransferError> {
        let term = self.term();
        // The target must remain a voter after any pending membership change, so ignore `outgoing`.
        let is_voter = self.members().voters.contains(&to);
        let State::Leader(leader) = &mut self.state else {
            return Err(TransferError::NotLeader {
                leader: self.leader,
            });
        };
        if !is_voter {
            return Err(TransferError::NotAVoter(to));
        }
        if to == self.config.id || leader.transfer.is_some_and(|transfer| transfer.to == to) {
            return Ok(());
        }
        leader.transfer = Some(Transfer {
            to,
            elapsed: 0,
            sent_timeout_now: false,
        });
        self.record(Event::TransferBegan { term, to });
        Ok(())
    }

    /// Returns the target of the leadership transfer in progress, if any.
    #[must_use]
    pub fn transferring_to(&self) -> Option<NodeId> {
        let State::Leader(leader) = &self.state else {
            return None;
        };
        leader.transfer.map(|transfer| transfer.to)
    }

    /// Advances the transfer's timer, and aborts the transfer after one election timeout.
    pub(super) fn tick_transfer(&mut self) {
        let (term, timeout) = (self.term(), self.config.election_ticks);
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(transfer) = &mut leader.transfer else {
            return;
        };
        transfer.elapsed += 1;
        let to = transfer.to;
        if transfer.elapsed >= timeout {
            leader.transfer = None;
            self.record(Event::TransferFailed { term, to });
        }
    }

    /// Schedules another `TimeoutNow`, in case the last one was lost. Called once per heartbeat
    /// interval.
    pub(super) fn repeat_transfer(&mut self) {
        if let State::Leader(leader) = &mut self.state
            && let Some(transfer) = &mut leader.transfer
        {
            transfer.sent_timeout_now = false;
        }
    }

    /// Sends `TimeoutNow` to the target of the transfer once it has the entire log.
    pub(super) fn flush_transfer(&mut self) {
        let last = self.log.last().index;
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(transfer) = &mut leader.transfer else {
            return;
        };
        let progress = leader.progress.get(&transfer.to);
        if transfer.sent_timeout_now
            || progress.is_none_or(|progress| progress.match_index() < last)
        {
            return;
        }
        transfer.sent_timeout_now = true;
        let to = transfer.to;
        if !self
            .config
            .defects
            .carries(SeededDefect::LeaseKeptOnTransfer)
        {
            leader.reads.lease.is_given_up = true;
        }
        self.send(to, Body::TimeoutNow);
    }
}
