//! Checks on votes and acknowledgements, which must survive crashes once they are sent.

use std::collections::BTreeMap;

use super::super::{Broken, Invariant};
use super::{Invariants, broken};
use crate::raft::{AppendOutcome, Body, HardState, Message, NodeId, Raft, Recovered, Term};

/// The votes that nodes have sent and the hard states observed on their disks.
#[derive(Debug, Default)]
pub(super) struct Promises {
    votes: BTreeMap<(NodeId, Term), NodeId>,
    /// The last term and vote observed on each node's disk.
    disks: BTreeMap<NodeId, HardState>,
}

/// Returns true if the term decreased, or if a vote was changed or cleared within a term.
pub(super) fn regresses(before: HardState, now: HardState) -> bool {
    let is_vote_changed = before.vote.is_some() && before.vote != now.vote;
    now.term < before.term || now.term == before.term && is_vote_changed
}

impl Invariants {
    /// Records the term and vote on the disk of `node` and checks that they have not regressed.
    pub(in super::super) fn persisted(
        &mut self,
        node: NodeId,
        now: HardState,
    ) -> Result<(), Broken> {
        let before = self.promises.disks.insert(node, now);
        if before.is_some_and(|before| regresses(before, now)) {
            let detail = format!("the disk of node {node} regressed from {before:?} to {now:?}");
            return broken(Invariant::MonotonicTerm, detail);
        }
        Ok(())
    }

    /// Checks an outgoing message against `disk`, the sender's synced state.
    ///
    /// A vote is binding once it is sent, including a candidate's vote for itself, so it must be
    /// durable. An acknowledgement must cover only durable entries.
    pub(in super::super) fn sent(
        &mut self,
        message: &Message,
        raft: Option<&Raft>,
        disk: &Recovered,
    ) -> Result<(), Broken> {
        let (node, term) = (message.from, message.term);
        match message.body {
            Body::Vote { .. } => self.voted(node, (term, node), disk),
            Body::VoteResponse { granted: true, .. } => self.voted(node, (term, message.to), disk),
            Body::AppendResponse(AppendOutcome::Accepted { matched }) => {
                // If the node is still in the same term, its log identifies the acknowledged entry.
                let same = raft.filter(|raft| raft.term() == term);
                let entry = same.and_then(|raft| raft.entries(matched, matched).first());
                let has_entry = entry.is_none_or(|entry| disk.holds(entry.id));
                if has_entry && matched <= disk.last().index && term <= disk.hard_state.term {
                    return Ok(());
                }
                let last = disk.last();
                let detail = format!(
                    "node {node} acknowledged index {matched} in term {term}, but its disk has \
                     last entry {last} and {:?}",
                    disk.hard_state
                );
                broken(Invariant::PersistBeforeSend, detail)
            }
            _ => Ok(()),
        }
    }

    fn voted(
        &mut self,
        node: NodeId,
        (term, candidate): (Term, NodeId),
        disk: &Recovered,
    ) -> Result<(), Broken> {
        let first = *self.promises.votes.entry((node, term)).or_insert(candidate);
        if first != candidate {
            let detail =
                format!("node {node} voted for both {first} and {candidate} in term {term}");
            return broken(Invariant::OneVote, detail);
        }
        let HardState { term: kept, vote } = disk.hard_state;
        if kept > term || kept == term && vote == Some(candidate) {
            return Ok(());
        }
        let detail = format!(
            "node {node} voted for {candidate} in term {term}, but its disk has {:?}",
            disk.hard_state
        );
        broken(Invariant::PersistBeforeSend, detail)
    }
}
