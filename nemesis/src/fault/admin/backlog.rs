//! Decides when a leader's report of the members includes all earlier commands.

use std::time::{Duration, Instant};

use crate::{backend::NodeStatus, node::Node};

/// The number of commits that fit into an election timeout.
const COMMITS_PER_ELECTION: u32 = 10;

/// The entries that a leader's log had when its status was first read in its term.
///
/// Some targets report a membership change only once they have applied it. Until the backlog is
/// applied, it may therefore hide a change from an earlier command.
pub(super) struct Backlog {
    end: Option<LogEnd>,
    /// The time without a new entry after which a leader counts as idle.
    idle_after: Duration,
}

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
    /// Some targets report only their applied entries, so a new leader seems to have no backlog.
    /// It must therefore also apply a later entry, or stay idle.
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
        status.applied == 0 || status.applied > end.index || is_idle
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
