//! Writes that are deferred during a leadership transfer.
//!
//! A leader stops accepting writes during a transfer so that the target can catch up (Raft thesis,
//! section 3.10). The driver holds those writes instead of failing them. When the transfer ends:
//!
//! - If this node is the leader, it proposes them.
//! - If another node is the leader, a client's write is forwarded, provided that forwarding is
//!   enabled. A peer's write is rejected, and the peer defers it in turn.
//! - If no leader emerges within two election timeouts, they fail with a definite error, because
//!   they were never appended.

use super::commit_waiter::ReplyTo;
use super::{Driver, ReplicatedLog};
use crate::args::Routing;
use crate::protocol::ErrorCode;
use crate::raft::{Opaque, Raft, Term};

/// A write that has not been appended to any log yet.
#[derive(Debug)]
pub(super) struct DeferredWrite {
    proposal: Opaque,
    reply_to: ReplyTo,
    /// The term in which a leader rejected the write. It is only forwarded to a leader of a later
    /// term.
    rejected_in: Term,
    /// The tick at which the write was deferred.
    since: u64,
}

impl<C: ReplicatedLog> Driver<C> {
    /// Holds a write until the outcome of the leadership transfer in term `rejected_in` is known.
    pub(super) fn defer(&mut self, proposal: Opaque, reply_to: ReplyTo, rejected_in: Term) {
        self.writes.deferred.push(DeferredWrite {
            proposal,
            reply_to,
            rejected_in,
            since: self.now,
        });
    }

    /// Retries the deferred writes, unless a leadership transfer is still in progress.
    pub(super) fn resume_deferred(&mut self) {
        if self.core.raft().and_then(Raft::transferring_to).is_none() {
            for write in std::mem::take(&mut self.writes.deferred) {
                self.resume(write);
            }
        }
    }

    fn resume(&mut self, write: DeferredWrite) {
        let forwards = self.parts.settings.routing == Routing::Forward;
        let is_new_term = self.core.term() > write.rejected_in;
        let may_wait = self.now < write.since + 2 * self.parts.election_timeout();
        match (self.core.leader(), write.reply_to) {
            (Some(leader), reply_to) if leader == self.parts.id() => {
                self.propose_encoded(write.proposal, reply_to);
            }
            (Some(leader), ReplyTo::Client(reply)) if forwards && is_new_term => {
                self.forward(leader, write.proposal, reply);
            }
            (leader, reply_to @ ReplyTo::Client(_))
                if may_wait && (forwards || leader.is_none()) =>
            {
                let write = DeferredWrite { reply_to, ..write };
                self.writes.deferred.push(write);
            }
            (_, reply_to) => {
                let reason =
                    "this node is not the leader after a leadership transfer; retry the write";
                self.reject(reply_to, ErrorCode::TransferInProgress, reason);
            }
        }
    }

    /// Fails all deferred writes because the node is shutting down.
    pub(super) fn abort_deferred(&mut self) {
        for write in std::mem::take(&mut self.writes.deferred) {
            let reason = "the node is shutting down";
            self.reject(write.reply_to, ErrorCode::ShuttingDown, reason);
        }
    }
}
