//! Writes that wait while the leadership is handed over.
//!
//! ```text
//!   the leader hands over       ── write ──▶ held
//!     it leads on, or again:      proposed here
//!     another leads:              a client's goes there, if this node forwards at all
//!                                 a peer's is refused, and the peer holds it in turn
//!     nobody, for too long:       refused, as what was never appended anywhere
//! ```
//!
//! A leader that hands over takes no new writes, so that the one to come can have all of its log
//! (Raft thesis section 3.10); it need not send clients away for that.

use super::commit_waiter::ReplyTo;
use super::{Driver, ReplicatedLog};
use crate::args::Routing;
use crate::protocol::ErrorCode;
use crate::raft::{Opaque, Raft, Term};

/// A write that was appended nowhere yet.
#[derive(Debug)]
pub(super) struct DeferredWrite {
    proposal: Opaque,
    reply_to: ReplyTo,
    /// Whoever leads in this term or an earlier one has refused it.
    refused_in: Term,
    /// In ticks.
    since: u64,
}

impl<C: ReplicatedLog> Driver<C> {
    /// Keeps a write until it shows who leads after the term `refused_in`.
    pub(super) fn defer(&mut self, proposal: Opaque, reply_to: ReplyTo, refused_in: Term) {
        self.writes.deferred.push(DeferredWrite {
            proposal,
            reply_to,
            refused_in,
            since: self.now,
        });
    }

    /// Lets go on what needs to wait no more.
    pub(super) fn resume_deferred(&mut self) {
        if self.core.raft().and_then(Raft::transferring_to).is_none() {
            for write in std::mem::take(&mut self.writes.deferred) {
                self.resume(write);
            }
        }
    }

    fn resume(&mut self, write: DeferredWrite) {
        let forwards = self.parts.settings.routing == Routing::Forward;
        let is_new_term = self.core.term() > write.refused_in;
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
                let why =
                    "the leadership was being handed over, and is not here any more; ask again";
                self.refuse(reply_to, ErrorCode::TransferInProgress, why);
            }
        }
    }

    /// The node is stopping.
    pub(super) fn abort_deferred(&mut self) {
        for write in std::mem::take(&mut self.writes.deferred) {
            let why = "the node is stopping";
            self.refuse(write.reply_to, ErrorCode::ShuttingDown, why);
        }
    }
}
