//! Checks on a single node: the order of its log indexes and the monotonicity of its state.

use super::super::{Broken, Invariant};
use super::broken;
use super::log::holds;
use super::promise::regresses;
use crate::raft::{HardState, Index, LogId, NodeId, Raft, Role, Term};

/// The observable state of a node that is compared between steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct NodeState {
    pub(super) role: Role,
    pub(super) hard_state: HardState,
    pub(super) commit: Index,
    pub(super) applied: Index,
    pub(super) durable: Index,
    pub(super) last: LogId,
    pub(super) base: LogId,
    pub(super) snapshot: Index,
}

impl NodeState {
    pub(super) fn of(raft: &Raft) -> Self {
        Self {
            role: raft.role(),
            hard_state: HardState {
                term: raft.term(),
                vote: raft.vote(),
            },
            commit: raft.commit(),
            applied: raft.applied(),
            durable: raft.durable(),
            last: raft.last(),
            base: raft.base(),
            snapshot: raft.snapshot_index(),
        }
    }

    pub(super) fn leader_term(&self) -> Option<Term> {
        (self.role == Role::Leader).then_some(self.hard_state.term)
    }
}

/// Checks the transition of a node from `before` to `now` within one incarnation.
///
/// A pre-candidate may adopt a higher term from a peer, but must not exceed `latest`, the highest
/// term that any node has reached.
pub(super) fn check_steps(
    raft: &Raft,
    before: &NodeState,
    now: &NodeState,
    latest: Term,
) -> Result<(), Broken> {
    let id = raft.id();
    if now.commit < before.commit || now.applied < before.applied {
        let detail =
            format!("the commit or applied index of node {id} decreased: {before:?} to {now:?}");
        return broken(Invariant::Order, detail);
    }
    let (was, is) = (before.hard_state, now.hard_state);
    if regresses(was, is) {
        let detail = format!("the term or vote of node {id} regressed from {was:?} to {is:?}");
        return broken(Invariant::MonotonicTerm, detail);
    }
    let adopts_term = was.term < is.term && is.term <= latest && is.vote.is_none();
    if now.role == Role::PreCandidate && was != is && !adopts_term {
        let detail = format!("pre-candidate {id} changed from {was:?} to {is:?}");
        return broken(Invariant::PreVoteIsFree, detail);
    }
    let is_still_leader = now.leader_term().is_some() && now.leader_term() == before.leader_term();
    if is_still_leader && !holds(raft, before.last) {
        let detail = format!("leader {id} removed {} from its log", before.last);
        return broken(Invariant::LeaderAppendOnly, detail);
    }
    Ok(())
}

/// Checks `base <= snapshot <= applied <= commit <= last` and `applied <= durable <= last`. A
/// received snapshot may be ahead of the applied index, because it is applied only once durable.
pub(super) fn check_order(id: NodeId, now: &NodeState) -> Result<(), Broken> {
    let NodeState {
        commit,
        applied,
        durable,
        last,
        base,
        snapshot,
        ..
    } = *now;
    let is_installing = applied < base.index && snapshot == base.index;
    let is_ordered = applied <= commit
        && commit <= last.index
        && (applied <= durable && durable <= last.index || is_installing)
        && base.index <= snapshot
        && (snapshot <= applied || snapshot <= commit && is_installing);
    if is_ordered {
        return Ok(());
    }
    broken(
        Invariant::Order,
        format!("node {id} has indexes out of order: {now:?}"),
    )
}
