//! Safety violations that the core can detect from a single message.

use thiserror::Error;

use super::Raft;
use super::entry::{Index, NodeId, Term};

/// Evidence that some node has lost an acknowledged entry or a granted vote: a message that is
/// impossible in a correct cluster. The receiver must stop without acting on the message, because
/// it may hold the last copy of the entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Breach {
    /// The leader sent an entry that conflicts with a committed entry.
    #[error(
        "node {leader}, the leader of term {term}, sent a conflicting entry at index {index}, \
         but the log is committed up to index {commit}"
    )]
    CommittedReplaced {
        /// The leader that sent the entry.
        leader: NodeId,
        /// The leader's term.
        term: Term,
        /// The index of the conflicting entry.
        index: Index,
        /// This node's commit index.
        commit: Index,
    },
    /// A follower acknowledged an index beyond the end of the leader's log.
    #[error("node {follower} acknowledged index {matched}, but the leader's log ends at {last}")]
    NeverSent {
        /// The follower that sent the acknowledgment.
        follower: NodeId,
        /// The acknowledged index.
        matched: Index,
        /// The last index of the leader's log.
        last: Index,
    },
    /// Another node claims leadership of the term in which this node is the leader.
    #[error("node {other} claims to be the leader of term {term}, in which this node was elected")]
    TwoLeaders {
        /// The other leader.
        other: NodeId,
        /// The term that has two leaders.
        term: Term,
    },
}

impl Raft {
    /// Returns true if the node should continue despite `breach`. Otherwise records the first
    /// breach and returns false. A deliberately unsafe node continues, so that clients can observe
    /// the consequences.
    pub(super) fn tolerates(&mut self, breach: Breach) -> bool {
        let is_expected = self.config.is_unsound();
        if !is_expected {
            self.breach.get_or_insert(breach);
        }
        is_expected
    }

    /// Returns the first safety violation that this node detected, if any. The caller must then
    /// stop the node, because further actions could spread the damage.
    #[must_use]
    pub fn breach(&self) -> Option<Breach> {
        self.breach
    }
}
