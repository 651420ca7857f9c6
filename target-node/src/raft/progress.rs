//! A leader's replication progress and flow control for one follower.

use std::collections::VecDeque;

use super::chunks::SnapshotSender;
use super::entry::{Index, LogId};
use super::message::Body;
use super::snapshot::Snapshot;

/// A leader's view of one follower's log.
///
/// Invariant: `match_index < next_index`. Every entry below `next_index` has been sent or is known
/// to match.
#[derive(Debug)]
pub(super) struct Progress {
    /// The highest index up to which the follower has durably matched the leader's log. Only an
    /// accepted append raises it.
    match_index: Index,
    /// The index of the first entry in the next append.
    next_index: Index,
    state: SendState,
    /// The highest commit index that the follower could have learned from an append.
    commit_sent: Index,
    /// Whether to send an append even if it is empty, because an earlier one may have been lost.
    must_resend: bool,
    /// Whether the next heartbeat response may trigger a retransmission. Set once per heartbeat
    /// interval, because read rounds also send heartbeats and would otherwise cause constant
    /// retransmissions.
    may_resend: bool,
}

/// The flow control mode for a follower.
#[derive(Debug)]
enum SendState {
    /// Sends one append at a time, until the leader finds the point at which the logs match.
    Probe {
        /// Whether an append is in flight.
        awaits_response: bool,
    },
    /// Pipelines appends, up to the in-flight limit.
    Replicate {
        /// The last index of each in-flight append, oldest first.
        in_flight: VecDeque<Index>,
    },
    /// Sends a snapshot one chunk at a time, because the follower needs compacted entries.
    Snapshot {
        /// The state of the transfer.
        sender: SnapshotSender,
        /// Whether a chunk is in flight.
        awaits_response: bool,
    },
}

impl Progress {
    /// Creates the progress of a follower whose log is unknown. The next index starts just after
    /// `last`, the leader's last index (Raft paper, figure 2).
    pub(super) fn new(last: Index) -> Self {
        Self {
            match_index: 0,
            next_index: last + 1,
            state: SendState::Probe {
                awaits_response: false,
            },
            commit_sent: 0,
            must_resend: false,
            may_resend: false,
        }
    }

    /// Returns the highest index up to which the follower's log is known to match the leader's.
    pub(super) fn match_index(&self) -> Index {
        self.match_index
    }

    /// Returns the index of the first entry in the next append.
    pub(super) fn next_index(&self) -> Index {
        self.next_index
    }

    /// Returns the name of the flow control mode: `probe`, `replicate` or `snapshot`.
    pub(super) fn state(&self) -> &'static str {
        match self.state {
            SendState::Probe { .. } => "probe",
            SendState::Replicate { .. } => "replicate",
            SendState::Snapshot { .. } => "snapshot",
        }
    }

    /// Returns true if the leader should send an append or a snapshot chunk now.
    pub(super) fn is_due(&self, last: Index, commit: Index, in_flight_max: usize) -> bool {
        match &self.state {
            SendState::Probe { awaits_response }
            | SendState::Snapshot {
                awaits_response, ..
            } => !awaits_response,
            SendState::Replicate { in_flight } => {
                // Cap `commit` at `last`, as `sent` does. Otherwise a commit index beyond the log
                // would make appends due indefinitely.
                let has_new_commit = self.commit_sent < commit.min(last);
                let has_update = self.next_index <= last || has_new_commit || self.must_resend;
                has_update && in_flight.len() < in_flight_max
            }
        }
    }

    /// Records that an append was sent with entries up to `last` and the commit index `commit`.
    pub(super) fn sent(&mut self, last: Index, commit: Index) {
        self.must_resend = false;
        self.commit_sent = self.commit_sent.max(commit.min(last));
        match &mut self.state {
            SendState::Probe { awaits_response } => *awaits_response = true,
            SendState::Snapshot { .. } => {}
            SendState::Replicate { in_flight } => {
                if last >= self.next_index {
                    in_flight.push_back(last);
                    self.next_index = last + 1;
                }
            }
        }
    }

    /// Records that the follower accepted an append up to `match_index`.
    pub(super) fn accepted(&mut self, match_index: Index) {
        let is_stale = match_index < self.match_index;
        self.match_index = self.match_index.max(match_index);
        match &mut self.state {
            SendState::Probe { .. } if is_stale => {}
            SendState::Snapshot { sender, .. } if match_index < sender.snapshot.last.index => {}
            SendState::Probe { .. } | SendState::Snapshot { .. } => {
                self.next_index = self.match_index + 1;
                self.state = SendState::Replicate {
                    in_flight: VecDeque::new(),
                };
            }
            SendState::Replicate { in_flight } => {
                self.next_index = self.next_index.max(self.match_index + 1);
                in_flight.drain(..in_flight.partition_point(|&last| last <= self.match_index));
            }
        }
    }

    /// Records that the follower rejected an append whose `prev` index was `at`. `possible` is the
    /// highest index at which the logs can match. Stale rejections are ignored.
    pub(super) fn rejected(&mut self, at: Index, possible: Index) {
        match &self.state {
            SendState::Probe { .. } => {
                if at + 1 != self.next_index {
                    return;
                }
                self.next_index =
                    (possible.min(at.saturating_sub(1)) + 1).max(self.match_index + 1);
            }
            SendState::Replicate { .. } => {
                if at <= self.match_index {
                    return;
                }
                self.next_index = self.match_index + 1;
            }
            SendState::Snapshot { .. } => return,
        }
        self.state = SendState::Probe {
            awaits_response: false,
        };
    }

    /// Returns true if a snapshot must be started, because the next append would need an entry at
    /// or before `base`, which has been compacted.
    pub(super) fn is_behind(&self, base: Index) -> bool {
        !matches!(self.state, SendState::Snapshot { .. }) && self.next_index <= base
    }

    /// Starts sending `snapshot` instead of appends.
    pub(super) fn begin_snapshot(&mut self, snapshot: Snapshot) {
        self.state = SendState::Snapshot {
            sender: SnapshotSender::new(snapshot),
            awaits_response: false,
        };
    }

    /// Returns the next snapshot chunk and marks it as in flight. Returns `None` if no snapshot is
    /// being sent.
    pub(super) fn take_chunk(&mut self, bytes_max: usize) -> Option<Body> {
        let SendState::Snapshot {
            sender,
            awaits_response,
        } = &mut self.state
        else {
            return None;
        };
        *awaits_response = true;
        let (chunk, offset) = sender.chunk(bytes_max);
        Some(Body::Snapshot {
            last: sender.snapshot.last,
            members: sender.snapshot.members.clone(),
            total: sender.total(),
            offset,
            chunk,
        })
    }

    /// Records that the follower has `received` bytes of the snapshot that ends at `last`. For a
    /// complete snapshot, the follower instead sends an acceptance once it is durable.
    pub(super) fn received(&mut self, last: LogId, received: u64) {
        if let SendState::Snapshot {
            sender,
            awaits_response,
        } = &mut self.state
            && sender.acknowledge(last, received)
        {
            *awaits_response = false;
        }
    }

    /// Starts a new heartbeat interval, which allows one more retransmission.
    pub(super) fn begin_interval(&mut self) {
        self.may_resend = true;
    }

    /// Records a heartbeat response, which shows that the follower is reachable. If it is still
    /// lagging, an append or its response was lost or is in flight, so this allows a
    /// retransmission.
    pub(super) fn heartbeat_acknowledged(&mut self, last: Index) {
        if !std::mem::take(&mut self.may_resend) {
            return;
        }
        match &mut self.state {
            SendState::Probe { awaits_response } => *awaits_response = false,
            SendState::Snapshot {
                sender,
                awaits_response,
            } => {
                sender.rewind();
                *awaits_response = false;
            }
            SendState::Replicate { in_flight } => {
                if self.match_index < last {
                    self.must_resend = true;
                    in_flight.pop_front();
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::Opaque;

    #[test]
    fn accepted_probe_enables_pipelining() {
        let mut progress = Progress::new(5);
        assert!(progress.is_due(6, 0, 2));
        progress.sent(6, 0);
        assert!(!progress.is_due(6, 0, 2));
        progress.accepted(6);
        progress.sent(7, 0);
        progress.sent(8, 0);
        assert!(!progress.is_due(9, 0, 2), "the window is full");
        progress.accepted(7);
        assert!(progress.is_due(9, 0, 2));
        assert_eq!((progress.match_index(), progress.next_index()), (7, 9));
    }

    #[test]
    fn only_snapshot_progress_triggers_the_next_chunk() {
        let snapshot = Snapshot {
            last: LogId::new(1, 9),
            members: super::super::members::Members::default(),
            state: Opaque::from(&b"abcdef"[..]),
        };
        let mut progress = Progress::new(9);
        progress.begin_snapshot(snapshot);
        let send = |progress: &mut Progress| match progress.take_chunk(2) {
            Some(Body::Snapshot { offset, .. }) => offset,
            other => panic!("{other:?}"),
        };
        assert_eq!(send(&mut progress), 0);
        progress.received(LogId::new(1, 9), 2);
        assert!(progress.is_due(9, 0, 2));
        assert_eq!(send(&mut progress), 2);
        progress.received(LogId::new(1, 9), 2);
        progress.received(LogId::new(1, 9), 0);
        assert!(
            !progress.is_due(9, 0, 2),
            "stale responses must not trigger a chunk"
        );
        // The follower appears to have started over. The leader rewinds once per interval.
        progress.begin_interval();
        progress.heartbeat_acknowledged(9);
        assert_eq!(send(&mut progress), 0);
        progress.received(LogId::new(1, 9), 4);
        assert_eq!(send(&mut progress), 4, "the follower had not started over");
    }

    #[test]
    fn commit_index_beyond_log_triggers_no_append() {
        let mut progress = Progress::new(5);
        progress.sent(5, 0);
        progress.accepted(5);
        assert!(
            progress.is_due(5, 9, 2),
            "the commit index within the log is still unsent"
        );
        progress.sent(5, 9);
        assert!(!progress.is_due(5, 9, 2));
    }

    #[test]
    fn stale_rejection_is_ignored() {
        let mut progress = Progress::new(5);
        progress.sent(6, 0);
        progress.accepted(6);
        progress.rejected(5, 2);
        assert_eq!((progress.match_index(), progress.next_index()), (6, 7));
        assert_eq!(progress.state(), "replicate");
    }

    #[test]
    fn rejection_keeps_next_index_above_match_index() {
        let mut progress = Progress::new(9);
        progress.sent(10, 0);
        progress.rejected(9, 3);
        assert_eq!(progress.next_index(), 4);
        progress.sent(10, 0);
        progress.accepted(5);
        progress.sent(10, 0);
        progress.rejected(10, 1);
        assert_eq!(progress.next_index(), 6);
    }

    #[test]
    fn rejection_lowers_next_index_regardless_of_hint() {
        let mut progress = Progress::new(9);
        progress.sent(10, 0);
        progress.rejected(9, 9);
        assert_eq!(progress.next_index(), 9);
    }

    #[test]
    fn resends_at_most_once_per_heartbeat_interval() {
        let mut progress = Progress::new(5);
        progress.sent(6, 0);
        progress.begin_interval();
        progress.heartbeat_acknowledged(6);
        assert!(progress.is_due(6, 0, 2));
        progress.sent(6, 0);
        progress.heartbeat_acknowledged(6);
        assert!(
            !progress.is_due(6, 0, 2),
            "a second heartbeat response in one interval must not trigger a resend"
        );
    }
}
