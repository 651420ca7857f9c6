//! The checks of a node's volatile state, which run after every simulation step.
//!
//! Raft's own invariants are checked on [protocol events](super::events). These are the ones that
//! events cannot show: the order of a node's indexes, the effect of a pre-vote, and a leader's
//! match indexes.

use super::{Broken, Invariant};
use crate::raft::{HardState, Index, LogId, Members, NodeId, Raft, Recovered, Role, Term};

/// The observations of the cluster so far.
#[derive(Debug)]
pub(super) struct Invariants {
    /// The last observation of each node.
    views: Vec<View>,
    /// The highest term observed on any node.
    latest: Term,
}

/// The last observation of a node in its current incarnation.
#[derive(Clone, Debug, Default)]
struct View {
    state: Option<NodeState>,
    /// On a leader, the last observed match index of each node.
    match_indexes: Vec<Index>,
}

/// The state of a node that is compared between steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct NodeState {
    role: Role,
    hard_state: HardState,
    commit: Index,
    applied: Index,
    durable: Index,
    last: LogId,
    base: LogId,
    snapshot: Index,
}

/// A function that returns the synced contents of a node's disk.
pub(super) type Synced<'a> = dyn Fn(NodeId) -> &'a Recovered + 'a;

pub(super) fn broken<T>(invariant: Invariant, detail: String) -> Result<T, Broken> {
    Err(Broken { invariant, detail })
}

/// Returns true if the nodes that satisfy `has` are a majority of each voter set in `members`. This
/// deliberately does not reuse the core's quorum code.
pub(super) fn is_quorum(members: &Members, has: impl Fn(NodeId) -> bool) -> bool {
    let halves = [&members.voters, &members.outgoing].into_iter();
    let mut halves = halves.filter(|half| !half.is_empty()).peekable();
    halves.peek().is_some()
        && halves.all(|half| 2 * half.iter().filter(|&&id| has(id)).count() > half.len())
}

/// Returns true if the log of `raft` contains `id` or has been compacted past it. Compacted entries
/// are checked through the state hash instead.
pub(super) fn holds(raft: &Raft, id: LogId) -> bool {
    let entry = raft.entries(id.index, id.index).first();
    id.index <= raft.base().index || entry.is_some_and(|entry| entry.id == id)
}

/// Converts a node ID, which starts at 1, to a zero-based index.
pub(super) fn node_index(id: NodeId) -> usize {
    usize::try_from(id - 1).expect("node IDs fit in usize")
}

impl Invariants {
    /// Creates a checker for a cluster of `count` nodes.
    pub(super) fn new(count: u64) -> Self {
        Self {
            views: (0..count).map(|_| View::default()).collect(),
            latest: 0,
        }
    }

    /// Discards the observation of node `id`.
    pub(super) fn crashed(&mut self, id: NodeId) {
        self.views[node_index(id)] = View::default();
    }

    /// Checks `raft` against its own earlier state. `disks` returns each node's synced log.
    pub(super) fn check_node(&mut self, raft: &Raft, disks: &Synced<'_>) -> Result<(), Broken> {
        let (id, now) = (raft.id(), NodeState::of(raft));
        let view = &mut self.views[node_index(id)];

        if let Some(before) = view.state.replace(now) {
            now.check_step(id, &before, self.latest)?;
            if before.hard_state.term != now.hard_state.term {
                view.match_indexes.clear();
            }
        }
        now.check_order(id)?;
        self.latest = self.latest.max(now.hard_state.term);

        if now.role == Role::Leader {
            self.check_match_indexes(raft, disks)?;
        }
        Ok(())
    }

    /// Checks that the entry at each of a leader's match indexes is on that follower's disk.
    /// Followers in a later term are exempt, because a newer leader may have replaced the entry.
    fn check_match_indexes(&mut self, raft: &Raft, disks: &Synced<'_>) -> Result<(), Broken> {
        let count = self.views.len();
        let view = &mut self.views[node_index(raft.id())];
        view.match_indexes.resize(count, 0);
        for (peer, known) in (1..).zip(&mut view.match_indexes) {
            let Some((match_index, ..)) = raft.progress(peer) else {
                *known = 0;
                continue;
            };
            if match_index == *known {
                continue;
            }
            *known = match_index;
            let disk = disks(peer);
            let entry = raft.entries(match_index, match_index).first();
            let has_entry = entry.is_none_or(|entry| disk.holds(entry.id));
            let is_in_range = match_index <= raft.last().index && match_index <= disk.last().index;
            if disk.hard_state.term <= raft.term() && !(has_entry && is_in_range) {
                let detail = format!(
                    "leader {} of term {} has match index {match_index} for node {peer}, whose \
                     disk ends at {}",
                    raft.id(),
                    raft.term(),
                    disk.last(),
                );
                return broken(Invariant::MatchOnDisk, detail);
            }
        }
        Ok(())
    }
}

impl NodeState {
    fn of(raft: &Raft) -> Self {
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

    /// Checks the transition of node `id` from `before` to this state within one incarnation.
    ///
    /// A pre-candidate may adopt a higher term from a peer, but must not exceed `latest`, the
    /// highest term that any node has reached.
    fn check_step(&self, id: NodeId, before: &NodeState, latest: Term) -> Result<(), Broken> {
        if self.commit < before.commit || self.applied < before.applied {
            let detail = format!(
                "the commit or applied index of node {id} decreased: {before:?} to {self:?}"
            );
            return broken(Invariant::Order, detail);
        }

        let (was, is) = (before.hard_state, self.hard_state);
        let adopts_term = was.term < is.term && is.term <= latest && is.vote.is_none();
        if self.role == Role::PreCandidate && was != is && !adopts_term {
            let detail = format!("pre-candidate {id} changed from {was:?} to {is:?}");
            return broken(Invariant::PreVoteIsFree, detail);
        }
        Ok(())
    }

    /// Checks `base <= snapshot <= applied <= commit <= last` and `applied <= durable <= last`. A
    /// received snapshot may be ahead of the applied index, because only a durable one is applied.
    fn check_order(&self, id: NodeId) -> Result<(), Broken> {
        let NodeState {
            commit,
            applied,
            durable,
            last,
            base,
            snapshot,
            ..
        } = *self;

        let is_installing = applied < base.index && snapshot == base.index;
        let is_ordered = applied <= commit
            && commit <= last.index
            && (applied <= durable && durable <= last.index || is_installing)
            && base.index <= snapshot
            && (snapshot <= applied || snapshot <= commit && is_installing);
        if is_ordered {
            return Ok(());
        }

        let detail = format!("node {id} has indexes out of order: {self:?}");
        broken(Invariant::Order, detail)
    }
}

#[cfg(test)]
mod tests;
