//! What a leader knows about one follower's log, and how fast it may send to it.

use std::collections::VecDeque;

use super::chunks::SnapshotSender;
use super::entry::{Index, LogId};
use super::message::Body;
use super::snapshot::Snapshot;

/// A leader's book-keeping for one follower.
///
/// `match_index < next_index` always: what is matched need not be sent, and everything below
/// `next_index` was sent or is known to match.
#[derive(Debug)]
pub(super) struct Progress {
    /// The follower's log equals the leader's up to here, durably; only ever from an acceptance.
    match_index: Index,
    /// The first entry that the next append carries.
    next_index: Index,
    state: SendState,
    /// The highest commit index that an append could have told the follower.
    commit_sent: Index,
    /// An append is due even if it is empty: something sent earlier may be lost.
    must_resend: bool,
    /// The next answer to a heartbeat may say so. Once an interval is enough: read rounds send
    /// heartbeats too, and would have all that is under way sent again and again.
    may_resend: bool,
}

/// How appends are sent.
#[derive(Debug)]
enum SendState {
    /// One append at a time, until the leader knows where the two logs agree.
    Probe {
        /// One is under way.
        awaits_response: bool,
    },
    /// Appends go out without waiting, up to a window; each is the last index it carried.
    Replicate {
        /// What is under way, oldest first.
        in_flight: VecDeque<Index>,
    },
    /// The follower needs entries that are gone: a snapshot is on its way, a chunk at a time.
    Snapshot {
        /// How far it is.
        sender: SnapshotSender,
        /// A chunk is under way.
        awaits_response: bool,
    },
}

impl Progress {
    /// A follower about which nothing is known: assume that it has everything (Raft paper,
    /// figure 2: next index is the leader's last plus one).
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

    /// Up to where the follower's log is known to equal the leader's.
    pub(super) fn match_index(&self) -> Index {
        self.match_index
    }

    /// The first entry that the next append carries.
    pub(super) fn next_index(&self) -> Index {
        self.next_index
    }

    /// `probe` or `replicate`, for a status page.
    pub(super) fn state(&self) -> &'static str {
        match self.state {
            SendState::Probe { .. } => "probe",
            SendState::Replicate { .. } => "replicate",
            SendState::Snapshot { .. } => "snapshot",
        }
    }

    /// True where an append should go out now.
    pub(super) fn is_due(&self, last: Index, commit: Index, in_flight_max: usize) -> bool {
        match &self.state {
            SendState::Probe { awaits_response }
            | SendState::Snapshot {
                awaits_response, ..
            } => !awaits_response,
            SendState::Replicate { in_flight } => {
                // What an append can tell ends with the log: beyond it there is no news to
                // send, and asking for some would never end.
                let commit_news = self.commit_sent < commit.min(last);
                let has_news = self.next_index <= last || commit_news || self.must_resend;
                has_news && in_flight.len() < in_flight_max
            }
        }
    }

    /// An append went out that carried everything up to `last` and told `commit`.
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

    /// The follower accepted an append up to `match_index`.
    pub(super) fn accepted(&mut self, match_index: Index) {
        let is_late = match_index < self.match_index;
        self.match_index = self.match_index.max(match_index);
        match &mut self.state {
            SendState::Probe { .. } if is_late => {}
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

    /// The follower has no entry that matches the append's `prev` at index `at`; the two logs can
    /// agree at `possible` at most. A refusal of something older than what is known is ignored.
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

    /// True where the next append would need an entry that the log has dropped.
    pub(super) fn is_behind(&self, base: Index) -> bool {
        !matches!(self.state, SendState::Snapshot { .. }) && self.next_index <= base
    }

    /// From now on a snapshot is sent.
    pub(super) fn begin_snapshot(&mut self, snapshot: Snapshot) {
        self.state = SendState::Snapshot {
            sender: SnapshotSender::new(snapshot),
            awaits_response: false,
        };
    }

    /// The next chunk, which counts as under way from now on; none where no snapshot is sent.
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

    /// The follower has so much of a snapshot. One that has all of it answers once more, when it
    /// is durable.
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

    /// Another heartbeat interval has passed.
    pub(super) fn begin_interval(&mut self) {
        self.may_resend = true;
    }

    /// The follower answered a heartbeat, so it can be reached: if it is behind, an append or its
    /// answer was lost, or is still on its way. Sending one more tells which.
    pub(super) fn answered_heartbeat(&mut self, last: Index) {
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
    fn a_probe_waits_for_its_answer_and_then_the_pipeline_opens() {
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
    fn only_news_of_a_snapshot_is_answered_with_another_chunk() {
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
        assert!(!progress.is_due(9, 0, 2), "old answers are no news");
        // The follower has begun anew, for all that is known: that is tried once an interval.
        progress.begin_interval();
        progress.answered_heartbeat(9);
        assert_eq!(send(&mut progress), 0);
        progress.received(LogId::new(1, 9), 4);
        assert_eq!(send(&mut progress), 4, "it has not");
    }

    #[test]
    fn a_commit_index_beyond_the_log_is_no_news() {
        let mut progress = Progress::new(5);
        progress.sent(5, 0);
        progress.accepted(5);
        assert!(progress.is_due(5, 9, 2), "the part within the log is");
        progress.sent(5, 9);
        assert!(!progress.is_due(5, 9, 2));
    }

    #[test]
    fn a_late_refusal_moves_nothing() {
        let mut progress = Progress::new(5);
        progress.sent(6, 0);
        progress.accepted(6);
        progress.rejected(5, 2);
        assert_eq!(
            (
                progress.match_index(),
                progress.next_index(),
                progress.state()
            ),
            (6, 7, "replicate")
        );
    }

    #[test]
    fn a_refusal_goes_back_to_the_possible_match_but_never_below_the_known_one() {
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
    fn a_refusal_always_steps_back_even_where_the_hint_does_not() {
        let mut progress = Progress::new(9);
        progress.sent(10, 0);
        progress.rejected(9, 9);
        assert_eq!(progress.next_index(), 9);
    }

    #[test]
    fn what_may_be_lost_is_sent_again_once_an_interval() {
        let mut progress = Progress::new(5);
        progress.sent(6, 0);
        progress.begin_interval();
        progress.answered_heartbeat(6);
        assert!(progress.is_due(6, 0, 2));
        progress.sent(6, 0);
        progress.answered_heartbeat(6);
        assert!(
            !progress.is_due(6, 0, 2),
            "the answer to a read round is no news"
        );
    }
}
