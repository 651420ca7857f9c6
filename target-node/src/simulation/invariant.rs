//! The invariant checks that run after every simulation step. They use only externally observable
//! behavior (messages, applied entries, accessors and disk contents), so they do not depend on the
//! logic under test.
//!
//! Each check examines only the changes made by the step. By induction this is equivalent to
//! checking everything, because each entry was checked when it was appended and again when it was
//! committed. The induction assumes that a node does not modify entries that were already checked.
//! That assumption is verified on the entire log whenever a node crashes or becomes leader, and at
//! the end of the simulation.
//!
//! The table maps Raft's invariants (Raft paper, figure 3, plus common implementation checks) to
//! their names here and in [`trace::audit`](crate::trace::audit), which checks the traces of real
//! processes. `invariant/tests.rs` violates each invariant directly, and `tests/node`
//! violates some with seeded defects.
//!
//! | property | simulation | trace audit |
//! |---|---|---|
//! | one leader per term | `ElectionSafety` | same |
//! | one vote per term, across crashes | `OneVote` | same |
//! | term and vote never regress | `MonotonicTerm` | `Monotonic` |
//! | state is durable before it is reported | `PersistBeforeSend` | `PersistBeforePromise` |
//! | a leader only appends | `LeaderAppendOnly` | same |
//! | logs that share an entry match up to it | `LogMatching` | same |
//! | committed entries never change | `StateMachineSafety` | same, once applied |
//! | later leaders have all committed entries | `LeaderCompleteness` | same |
//! | equal state after an entry | `StateMachineSafety`, `SnapshotEquality` | `StateMachineSafety` |
//! | commit and applied indexes never decrease | `Order` | applied index only |
//! | base <= snapshot <= applied <= commit <= last | `Order` | not traced |
//! | match indexes are durable | `MatchOnDisk` | not traced |
//! | commits need the current term and a durable quorum | `CommitOnQuorum` | same |

mod log;
mod node_state;
mod promise;

use super::{Broken, Invariant};
use crate::protocol::StateHash;
use crate::raft::{Index, LogId, Members, NodeId, Raft, Recovered, Role, Term};

use log::KnownLog;
pub(super) use log::holds;
use node_state::{NodeState, check_order, check_steps};
use promise::Promises;

/// The invariant checker, with its observations of the cluster so far.
#[derive(Debug)]
pub(super) struct Invariants {
    log: KnownLog,
    promises: Promises,
    /// The leader of each term, indexed by term.
    leaders: Vec<Option<NodeId>>,
    /// The state hash after applying each log index. Element 0 is the hash of the initial state.
    states: Vec<Option<StateHash>>,
    /// The last observation of each node.
    views: Vec<View>,
    /// The highest term observed on any node.
    latest: Term,
}

/// Returns true if the nodes that satisfy `has` are a majority of each voter set in `members`. This
/// deliberately does not reuse the core's quorum code.
pub(super) fn is_quorum(members: &Members, has: impl Fn(NodeId) -> bool) -> bool {
    let halves = [&members.voters, &members.outgoing].into_iter();
    let mut halves = halves.filter(|half| !half.is_empty()).peekable();
    halves.peek().is_some()
        && halves.all(|half| 2 * half.iter().filter(|&&id| has(id)).count() > half.len())
}

/// Converts a node ID, which starts at 1, to a zero-based index.
pub(super) fn node_index(id: NodeId) -> usize {
    usize::try_from(id - 1).expect("node IDs fit in usize")
}

/// Returns element `number` of `list`, extending the list with default values if necessary.
fn slot<T: Default>(list: &mut Vec<T>, number: u64) -> &mut T {
    let index = usize::try_from(number).expect("terms and indexes fit in usize");
    if list.len() <= index {
        list.resize_with(index + 1, T::default);
    }
    &mut list[index]
}

/// The last observation of a node in its current incarnation.
#[derive(Clone, Debug, Default)]
struct View {
    state: Option<NodeState>,
    members: Members,
    /// The last log entry that has been checked.
    checked: LogId,
    /// On a leader, the last observed match index of each node.
    match_indexes: Vec<Index>,
    /// The last index applied to the state machine.
    applied: Index,
}

/// A function that returns the synced contents of a node's disk.
pub(super) type Synced<'a> = dyn Fn(NodeId) -> &'a Recovered + 'a;

pub(super) fn broken<T>(invariant: Invariant, detail: String) -> Result<T, Broken> {
    Err(Broken { invariant, detail })
}

impl Invariants {
    /// Creates a checker for a cluster of `count` nodes.
    pub(super) fn new(count: u64) -> Self {
        Self {
            log: KnownLog::default(),
            promises: Promises::default(),
            leaders: Vec::new(),
            states: vec![Some(StateHash::default())],
            views: (0..count).map(|_| View::default()).collect(),
            latest: 0,
        }
    }

    /// Discards the observation of the volatile state of node `id`. Its votes remain on record.
    pub(super) fn crashed(&mut self, id: NodeId) {
        self.views[node_index(id)] = View::default();
    }

    /// Checks `raft` against its own earlier state and against all other nodes. `disks` returns
    /// each node's synced log.
    pub(super) fn check_node(&mut self, raft: &Raft, disks: &Synced<'_>) -> Result<(), Broken> {
        let now = NodeState::of(raft);
        let id = raft.id();
        let before = self.views[node_index(id)].state;
        if before != Some(now) {
            if let Some(before) = &before {
                check_steps(raft, before, &now, self.latest)?;
            }
            check_order(id, &now)?;
            self.check_log(raft)?;
            self.check_leader(raft, before.as_ref(), &now)?;
            self.check_commit(raft, before.as_ref(), &now, disks)?;
            self.latest = self.latest.max(now.hard_state.term);
            let view = &mut self.views[node_index(id)];
            view.state = Some(now);
            if view.members != *raft.members() {
                view.members.clone_from(raft.members());
            }
        }
        if now.role == Role::Leader {
            self.check_match_indexes(raft, disks)?;
        }
        Ok(())
    }

    /// Checks that a new leader is the only one in its term and has all entries committed in
    /// earlier terms.
    fn check_leader(
        &mut self,
        raft: &Raft,
        before: Option<&NodeState>,
        now: &NodeState,
    ) -> Result<(), Broken> {
        let Some(term) = now.leader_term() else {
            return Ok(());
        };
        if before.and_then(NodeState::leader_term) == Some(term) {
            return Ok(());
        }
        let id = raft.id();
        let first = *slot(&mut self.leaders, term).get_or_insert(id);
        if first != id {
            let detail = format!("nodes {first} and {id} are both leaders of term {term}");
            return broken(Invariant::ElectionSafety, detail);
        }
        self.views[node_index(id)].match_indexes.clear();
        self.log.compare(raft, raft.base())?;
        self.log.check_completeness(raft)
    }

    /// Checks the entries added since the last check against the entries seen on all nodes.
    fn check_log(&mut self, raft: &Raft) -> Result<(), Broken> {
        let view = &mut self.views[node_index(raft.id())];
        let from = view.checked;
        let entry = raft.entries(from.index, from.index).first();
        let is_kept = entry.is_some_and(|entry| entry.id == from);
        let from = if is_kept { from } else { raft.base() };
        view.checked = self.log.compare(raft, from)?;
        Ok(())
    }

    /// Checks the entire log of `raft` against the entries seen on all nodes and the committed
    /// entries.
    pub(super) fn check_whole_log(&mut self, raft: &Raft) -> Result<(), Broken> {
        self.log.compare(raft, raft.base()).map(|_| ())?;
        self.log.check_committed(raft, 0)
    }

    /// Checks that newly committed entries were committed by a leader and are durable on a quorum.
    fn check_commit(
        &mut self,
        raft: &Raft,
        before: Option<&NodeState>,
        now: &NodeState,
        disks: &Synced<'_>,
    ) -> Result<(), Broken> {
        let from = before.map_or(0, |before| before.commit);
        let term = now.hard_state.term;
        // Include a leader that stepped down in this step because of the entry that it committed.
        let is_leader =
            now.leader_term().is_some() || before.and_then(NodeState::leader_term) == Some(term);
        if is_leader {
            self.log.commit(raft, from)?;
            self.check_quorum(raft, from, disks)?;
        }
        self.log.check_committed(raft, from)
    }

    fn check_quorum(&self, raft: &Raft, from: Index, disks: &Synced<'_>) -> Result<(), Broken> {
        let new = raft.entries(from + 1, raft.commit());
        let Some(last) = new.last().map(|entry| entry.id) else {
            return Ok(());
        };
        let (id, term) = (raft.id(), raft.term());
        if last.term != term {
            let detail =
                format!("leader {id} of term {term} committed {last} by counting replicas");
            return broken(Invariant::CommitOnQuorum, detail);
        }
        // The commit itself may have changed the configuration, so accept the previous one too.
        let has = |node: NodeId| disks(node).holds(last);
        let members = [raft.members(), &self.views[node_index(id)].members];
        if members.iter().any(|members| is_quorum(members, has)) {
            return Ok(());
        }
        let holders = raft.members().all().into_iter().filter(|&id| has(id));
        let holders: Vec<NodeId> = holders.collect();
        let detail = format!(
            "leader {id} of {} committed {last}, which is durable only on {holders:?}",
            raft.members()
        );
        broken(Invariant::CommitOnQuorum, detail)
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

    pub(super) fn applied(
        &mut self,
        node: NodeId,
        applied: LogId,
        hash: StateHash,
    ) -> Result<(), Broken> {
        let view = &mut self.views[node_index(node)];
        let expected = view.applied + 1;
        view.applied = applied.index;
        if applied.index != expected {
            let detail = format!("node {node} applied {applied}, expected index {expected}");
            return broken(Invariant::StateMachineSafety, detail);
        }
        let first = *slot(&mut self.states, applied.index).get_or_insert(hash);
        if first != hash {
            let detail =
                format!("the state of node {node} after {applied} differs from other nodes");
            return broken(Invariant::StateMachineSafety, detail);
        }
        match self.log.committed(applied.index) {
            Some(id) if id == applied => Ok(()),
            Some(id) => {
                let detail = format!("node {node} applied {applied}, but {id} is committed there");
                broken(Invariant::StateMachineSafety, detail)
            }
            None => {
                let detail = format!("node {node} applied {applied}, which is not committed");
                broken(Invariant::StateMachineSafety, detail)
            }
        }
    }

    /// Checks the state that `node` restored from a snapshot ending at `last`, or its initial state
    /// if it has no snapshot. `hash` is `None` if the snapshot could not be decoded.
    pub(super) fn restored(
        &mut self,
        node: NodeId,
        last: LogId,
        hash: Option<StateHash>,
    ) -> Result<(), Broken> {
        self.views[node_index(node)].applied = last.index;
        let is_known = hash.is_some() && *slot(&mut self.states, last.index) == hash;
        if is_known && (self.log.committed(last.index) == Some(last) || last == LogId::ZERO) {
            return Ok(());
        }
        let detail = format!("the snapshot of node {node} differs from the state after {last}");
        broken(Invariant::SnapshotEquality, detail)
    }
}

#[cfg(test)]
mod tests;
