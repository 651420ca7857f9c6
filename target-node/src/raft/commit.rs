//! The rules for advancing the commit index (Raft paper sections 5.3 and 5.4.2).

use super::Raft;
use super::entry::{Index, LogId};
use super::role::{Role, State};
use crate::defect::SeededDefect;

/// Evidence that this node has lost acknowledged entries: the leader sent a commit index beyond the
/// end of its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Forgot {
    /// The commit index that the leader sent. This node had acknowledged at least this index.
    pub commit: Index,
    /// The last index of this node's log.
    pub last: Index,
}

impl Raft {
    /// Advances the leader's commit index to the highest entry of its *own* term that a majority
    /// has persisted. Entries from earlier terms are committed only indirectly, because a later
    /// leader can overwrite them even if a majority stores them (Raft paper, figure 8).
    ///
    /// The leader counts toward the majority only for entries that it has persisted itself.
    pub(super) fn advance_commit(&mut self) {
        let State::Leader(leader) = &self.state else {
            return;
        };
        let (last, defects) = (self.log.last().index, self.config.defects);
        let own = if defects.carries(SeededDefect::LeaderCountsUnsynced) {
            last
        } else {
            self.log.durability.durable()
        };
        let overcount = u64::from(defects.carries(SeededDefect::MatchOffByOne));
        let id = self.config.id;
        let reached = |voter| match leader.progress.get(&voter) {
            Some(progress) => last.min(progress.match_index() + overcount),
            None if voter == id => own,
            None => 0,
        };
        let agreed = if self.commits_on_half() {
            self.quorum.agreed_by_half(reached)
        } else {
            self.quorum.agreed(reached)
        };
        let is_own = self.log.term_at(agreed) == Some(self.term());
        if agreed > self.log.commit && (is_own || self.has_defect(SeededDefect::CommitPriorTerm)) {
            self.log.commit = agreed;
        }
    }

    /// Advances a follower's commit index to the leader's `commit`. A leader never sends a commit
    /// index beyond the entries that the follower is known to have, so a shorter log means that the
    /// follower has lost data.
    pub(super) fn learn_commit(&mut self, commit: Index) {
        let last = self.log.last().index;
        if commit > last && !self.config.is_unsound() {
            self.forgot = Some(Forgot { commit, last });
        }
        self.log.commit = self.log.commit.max(commit.min(last));
    }

    /// Returns evidence that this node has lost acknowledged entries, if any. The caller must then
    /// stop the node, because it may also have lost a vote.
    #[must_use]
    pub fn forgot(&self) -> Option<Forgot> {
        self.forgot
    }

    /// Advances the commit index to `committed`, taken from an election message, if the log
    /// contains that entry. By the Log Matching property, all preceding entries then match too. A
    /// leader ignores `committed`, because it commits only by counting replicas.
    ///
    /// Elections can depend on this if configurations take effect when applied. The node with the
    /// longest log may be unable to campaign, because only other nodes know that its addition is
    /// committed, or because only it knows that its removal is committed. It also denies its vote
    /// to the nodes with shorter logs, which need that vote.
    pub(super) fn learn_committed(&mut self, committed: LogId) {
        if self.role() != Role::Leader && self.log.contains(committed) {
            self.log.commit = self.log.commit.max(committed.index);
        }
    }

    /// Returns the ID of the last entry that this node knows to be committed.
    pub(super) fn committed(&self) -> LogId {
        let term = self.log.term_at(self.log.commit).unwrap_or_default();
        LogId::new(term, self.log.commit)
    }

    /// Returns true if an entry of the current term is committed. Until then, a new leader's commit
    /// index may be lower than its predecessor's.
    pub(super) fn has_committed_in_term(&self) -> bool {
        self.log.term_at(self.log.commit) == Some(self.term())
    }

    /// Adds the entries that are both committed and locally durable to the output, to be applied.
    pub(super) fn take_committed(&mut self) {
        let durable = if self.has_defect(SeededDefect::ApplyBeforePersist) {
            self.log.last().index
        } else {
            self.log.durability.durable()
        };
        self.log.take_committed(durable, &mut self.output);
        self.on_applied();
    }
}
