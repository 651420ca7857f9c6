//! Writes: from a request to an entry, and from a committed entry to its answer.

use super::commit_waiter::{CommitOutcome, CommitWaiters, ReplyTo};
use super::deferred::DeferredWrite;
use super::{Driver, EventLoop, ReplicatedLog, Reply};
use crate::args::Routing;
use crate::defect::SeededDefect;
use crate::failpoint::Site;
use crate::machine::{Applied, Machine, Proposal};
use crate::protocol::{ErrorCode, ErrorInfo, Stage};
use crate::raft::{Entry, LogId, Opaque, ProposeError};
use crate::trace::audit::clients;

/// How many writes may wait for their commit.
const WAITING_MAX: usize = 4096;

/// What a node says that takes no part.
pub(super) const OUTSIDE: &str = "this node is no member of the cluster";

/// Writes that stand in this node's log and wait for their commit.
#[derive(Debug, Default)]
pub(super) struct Writes {
    waiters: CommitWaiters,
    /// Writes that stand in no log yet.
    pub(super) deferred: Vec<DeferredWrite>,
    /// With [`SeededDefect::AckOnAppend`]: the state that the log leads to if all of it commits.
    speculation: Option<Machine>,
}

impl<C: ReplicatedLog> Driver<C> {
    /// A client's write.
    pub(super) fn write(&mut self, proposal: Proposal, reply: Reply<Applied>) {
        let refusal = match self.core.leader() {
            _ if self.is_outside() => self.refusal(ErrorCode::NotMember, OUTSIDE),
            Some(leader) if leader == self.parts.id() => {
                return self.propose(proposal, ReplyTo::Client(reply));
            }
            Some(leader) if self.parts.settings.routing == Routing::Forward => {
                return self.forward(leader, proposal.encode(), reply);
            }
            Some(leader) => {
                let message = format!("node {leader} leads, and this node does not forward");
                self.refusal(ErrorCode::NotLeader, message)
            }
            None => self.refusal(ErrorCode::NoLeader, "no leader is known"),
        };
        let _ = reply.send(Err(refusal));
    }

    /// A proposal as another node wrote it.
    pub(super) fn propose_encoded(&mut self, bytes: Opaque, reply_to: ReplyTo) {
        match Proposal::decode(&bytes) {
            Some(proposal) if proposal.needs_time() => self.propose(proposal, reply_to),
            Some(_) => self.append(bytes, reply_to),
            None => self.refuse(reply_to, ErrorCode::Invalid, "the proposal cannot be read"),
        }
    }

    fn propose(&mut self, mut proposal: Proposal, reply_to: ReplyTo) {
        if let Some(applied) = self.remembered_answer(&proposal) {
            return self.complete(reply_to, Ok(applied));
        }
        // Whatever a client or another node may have said: the leader says how late it is.
        proposal.at = proposal.needs_time().then(|| self.log_time());
        self.append(proposal.encode(), reply_to);
    }

    /// Puts a proposal into this leader's log; refuses where it does not lead.
    fn append(&mut self, proposal: Opaque, reply_to: ReplyTo) {
        if self.writes.waiters.len() + self.writes.deferred.len() >= WAITING_MAX {
            let message = format!("{WAITING_MAX} writes are waiting already");
            return self.refuse(reply_to, ErrorCode::Overloaded, &message);
        }
        let id = match self.core.propose(proposal.clone()) {
            Ok(id) => id,
            Err(ProposeError::Transferring { .. }) => {
                return self.defer(proposal, reply_to, self.core.term());
            }
            Err(refusal @ ProposeError::NotLeader { .. }) => {
                return self.refuse(reply_to, ErrorCode::NotLeader, &refusal.to_string());
            }
        };
        self.owe_reply(id);
        if self.carries(SeededDefect::AckOnAppend) {
            let applied = self.speculate(id);
            self.trace_reply(clients::ACKNOWLEDGEMENT, id);
            self.complete(reply_to, Ok(applied));
        } else if let Some((displaced, own)) = self.writes.waiters.wait(id, reply_to) {
            self.complete_lost(displaced, own);
        }
    }

    /// The defect: what a new entry will come to, if everything before it is committed.
    fn speculate(&mut self, id: LogId) -> Applied {
        let core = &self.core;
        let mut machine = match self.writes.speculation.take() {
            Some(machine) => machine,
            None => self.machine.clone(),
        };
        let mut applied = None;
        for entry in core.log().range(machine.index() + 1, id.index) {
            applied = machine.apply(entry.id, &entry.payload);
        }
        self.writes.speculation = Some(machine);
        applied.expect("the last entry is the proposal that was just appended")
    }

    /// Applies a committed entry, and answers whoever waited for its index.
    pub(super) fn apply(&mut self, entry: &Entry) {
        if self.unsound.is_stalled {
            return;
        }
        self.parts.pass(Site::BeforeApply);
        let applied = self.perform(entry);
        self.trace_applied(entry);
        self.parts.pass(Site::AfterApply);
        let any = applied.is_some() && self.carries(SeededDefect::WaiterByIndexOnly);
        match (self.writes.waiters.committed(entry.id, any), applied) {
            (Some(CommitOutcome::Committed(reply_to, own)), Some(applied)) => {
                self.trace_reply(clients::ACKNOWLEDGEMENT, own);
                if matches!(reply_to, ReplyTo::Peer { .. }) {
                    self.applied_forwarded(entry);
                }
                self.complete(reply_to, Ok(applied));
            }
            (Some(CommitOutcome::Superseded(reply_to, _)), _)
                if self.carries(SeededDefect::DroppedResponder) =>
            {
                std::mem::forget(reply_to);
            }
            (Some(CommitOutcome::Superseded(reply_to, own)), _) => {
                let primary = self.core.primary_backup();
                if primary.is_some_and(|core| !core.is_commit_final()) {
                    return self.complete_lost(reply_to, own);
                }
                self.trace_reply(clients::DENIAL, own);
                let message = format!("{} was committed in the place of {own}", entry.id);
                let known = self.term_and_leader();
                let proof = known.error(ErrorCode::Superseded, Stage::PostAppend, message);
                self.complete(reply_to, Err(proof));
            }
            (Some(CommitOutcome::Committed(..)), None) => {
                unreachable!("nobody waits for an entry that carries no proposal")
            }
            (None, _) => {}
        }
    }

    /// This node stopped to lead.
    pub(super) fn lose_leadership(&mut self) {
        self.writes.speculation = None;
        self.writes.waiters.leadership_lost(self.now);
    }

    /// Gives up on writes whose fate did not show within two election time-outs.
    pub(super) fn expire_writes(&mut self) {
        let patience = 2 * self.parts.election_timeout();
        for (reply_to, own) in self.writes.waiters.take_expired(self.now, patience) {
            self.complete_lost(reply_to, own);
        }
    }

    fn complete_lost(&mut self, reply_to: ReplyTo, own: LogId) {
        self.settle_reply(own);
        let message = "the node lost its leadership with the entry in its log";
        let (code, stage) = if self.carries(SeededDefect::DefiniteErrorLies) {
            (ErrorCode::NotLeader, Stage::PreAppend)
        } else {
            (ErrorCode::LeadershipLost, Stage::PostAppend)
        };
        let loss = self.term_and_leader().error(code, stage, message);
        if loss.definite {
            self.trace_reply(clients::DENIAL, own);
        }
        self.complete(reply_to, Err(loss));
    }

    pub(super) fn abandon_writes(&mut self) {
        let message = "the node is stopping";
        let known = self.term_and_leader();
        for (reply_to, own) in self.writes.waiters.take_all() {
            let error = known.error(ErrorCode::ShuttingDown, Stage::PostAppend, message);
            let lies = self.carries(SeededDefect::ShutdownErrorLies);
            let definite = error.definite || lies;
            if definite {
                self.trace_reply(clients::DENIAL, own);
            }
            self.complete(reply_to, Err(ErrorInfo { definite, ..error }));
        }
        self.abort_deferred();
        self.abandon_forwards();
    }

    /// The write was appended nowhere, so it can be asked for again.
    pub(super) fn refuse(&mut self, reply_to: ReplyTo, code: ErrorCode, why: &str) {
        self.complete(reply_to, Err(self.refusal(code, why)));
    }

    pub(super) fn complete(&mut self, reply_to: ReplyTo, result: Result<Applied, ErrorInfo>) {
        match reply_to {
            ReplyTo::Client(reply) => {
                let _ = reply.send(result);
                self.parts.pass(Site::AfterReply);
            }
            ReplyTo::Peer { node, ticket } => self.answer_forward(node, ticket, &result),
        }
    }
}
