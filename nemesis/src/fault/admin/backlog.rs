//! Decides when a leader's list of members can be trusted to reflect all earlier commands.
//!
//! Some targets report a membership change only once they have applied its log entry. A leader
//! with unapplied entries, its *backlog*, may therefore still list the members from before it.

use std::time::{Duration, Instant};

use crate::{backend::NodeStatus, node::Node};

/// The number of commits that a working leader is assumed to manage within one election timeout.
const COMMITS_PER_ELECTION: u32 = 10;

/// Tracks the entries that a leader's log had when its status was first read in its term.
pub(super) struct Backlog {
    /// The end of the current leader's backlog, or `None` before the first status.
    end: Option<LogEnd>,
    /// The time without a new entry after which a leader counts as idle.
    idle_after: Duration,
}

/// The last index of a leader's log, at the time `seen` when its status was first read in `term`.
struct LogEnd {
    leader: Node,
    term: u64,
    index: u64,
    seen: Instant,
}

impl Backlog {
    pub(super) fn new(election_timeout: Duration) -> Self {
        Self {
            end: None,
            idle_after: election_timeout / COMMITS_PER_ELECTION,
        }
    }

    /// Returns true if `leader` has applied its backlog, or does not report its applied index.
    ///
    /// Some targets report their applied index as the end of their log, so a new leader seems to
    /// have no backlog even if it has one. Reaching the recorded end is therefore not enough: the
    /// leader must also apply a later entry, or apply nothing more for `idle_after`.
    pub(super) fn is_applied(&mut self, leader: Node, status: &NodeStatus, now: Instant) -> bool {
        let term = status.term;
        let is_outdated = |end: &LogEnd| end.leader != leader || end.term != term;
        if self.end.as_ref().is_some_and(is_outdated) {
            self.end = None;
        }
        let end = self.end.get_or_insert(LogEnd {
            leader,
            term,
            index: status.last,
            seen: now,
        });

        let is_idle = status.applied == end.index && now >= end.seen + self.idle_after;
        let is_unreported = status.applied == 0;
        is_unreported || status.applied > end.index || is_idle
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_is_trusted_once_it_passes_its_backlog_or_rests_at_its_end() {
        let start = Instant::now();
        let mut backlog = Backlog::new(Duration::from_secs(10));
        for (second, term, last, applied, expected) in [
            (0, 1, 10, 9, false),
            (5, 1, 14, 9, false),
            (5, 1, 14, 10, true),
            (5, 2, 14, 14, false),
            (5, 2, 18, 16, true),
            (5, 3, 20, 0, true),
        ] {
            let status = NodeStatus {
                term,
                last,
                applied,
                ..NodeStatus::default()
            };
            let now = start + Duration::from_secs(second);
            assert_eq!(
                backlog.is_applied(Node(1), &status, now),
                expected,
                "{status:?}"
            );
        }
    }
}
