//! What a primary knows of one backup: how far it is, and what is in flight to it.
//!
//! One message at a time is in flight to each backup, with everything that it lacks: what comes in
//! meanwhile travels together in the next.

use super::message::Body;
use crate::raft::chunks::SnapshotSender;
use crate::raft::{Index, LogId, Snapshot};

/// A primary's view of one backup.
#[derive(Debug)]
pub(super) struct Follower {
    /// Up to here its log is known to equal the primary's, durably.
    pub(super) match_index: Index,
    /// The next entry to send.
    pub(super) next_index: Index,
    /// The commit index that it was sent last.
    commit_sent: Index,
    /// Ticks since the message in flight was sent, where one has no answer yet.
    in_flight: Option<u32>,
    /// It needs the whole state, in a snapshot of this epoch.
    pub(super) is_diverged: bool,
    sending: Option<SnapshotSender>,
}

impl Follower {
    pub(super) fn new(last: Index) -> Self {
        Self {
            match_index: 0,
            next_index: last + 1,
            commit_sent: 0,
            in_flight: None,
            is_diverged: false,
            sending: None,
        }
    }

    /// What has no answer for too long is forgotten, and so sent again.
    pub(super) fn tick(&mut self, resend_ticks: u32) {
        if let Some(ticks) = &mut self.in_flight {
            *ticks += 1;
            if *ticks >= resend_ticks {
                self.in_flight = None;
                if let Some(sending) = &mut self.sending {
                    sending.rewind();
                }
            }
        }
    }

    /// Whether an append is to be sent: there are entries, or news of what is committed, or it is
    /// not yet known where the two logs are equal.
    pub(super) fn is_due(&self, last: Index, commit: Index) -> bool {
        let has_news = self.next_index <= last || self.commit_sent < commit.min(self.match_index);
        let is_unknown = self.match_index + 1 != self.next_index;
        self.in_flight.is_none() && (has_news || is_unknown)
    }

    pub(super) fn sent(&mut self, commit: Index) {
        self.in_flight = Some(0);
        self.commit_sent = commit;
    }

    pub(super) fn accepted(&mut self, match_index: Index) {
        self.in_flight = None;
        self.is_diverged = false;
        self.sending
            .take_if(|sending| sending.snapshot.last.index <= match_index);
        self.match_index = self.match_index.max(match_index);
        self.next_index = self.match_index + 1;
    }

    /// The backup has no entry at `at`; its log could match up to `hint`. A refusal of what was
    /// sent long ago says nothing.
    pub(super) fn rejected(&mut self, at: Index, hint: Index) {
        if at + 1 == self.next_index && hint < self.next_index {
            self.in_flight = None;
            self.next_index = hint.max(self.match_index) + 1;
        }
    }

    pub(super) fn diverge(&mut self) {
        if !self.is_diverged {
            self.in_flight = None;
            self.sending = None;
        }
        self.is_diverged = true;
    }

    /// Begins with a snapshot, unless one is on its way.
    pub(super) fn begin_snapshot(&mut self, snapshot: &Snapshot) {
        self.sending
            .get_or_insert_with(|| SnapshotSender::new(snapshot.clone()));
    }

    /// The next part of the snapshot on its way, where there is one and no part waits for its
    /// answer.
    pub(super) fn chunk(&mut self, bytes_max: usize) -> Option<Body> {
        if self.in_flight.is_some() {
            return None;
        }
        let sending = self.sending.as_ref()?;
        self.in_flight = Some(0);
        let (chunk, offset) = sending.chunk(bytes_max);
        Some(Body::Snapshot {
            last: sending.snapshot.last,
            total: sending.total(),
            offset,
            chunk,
        })
    }

    pub(super) fn received(&mut self, last: LogId, received: u64) {
        if let Some(sending) = &mut self.sending
            && sending.acknowledge(last, received)
        {
            self.in_flight = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::{Members, Opaque};

    #[test]
    fn an_answer_that_comes_twice_brings_no_second_chunk() {
        let last = LogId::new(1, 9);
        let mut follower = Follower::new(9);
        follower.begin_snapshot(&Snapshot {
            last,
            members: Members::default(),
            state: Opaque::from(&b"abcdef"[..]),
        });
        let send = |follower: &mut Follower| match follower.chunk(2)? {
            Body::Snapshot { offset, .. } => Some(offset),
            other => panic!("{other:?}"),
        };
        assert_eq!(send(&mut follower), Some(0));
        follower.received(last, 2);
        assert_eq!(send(&mut follower), Some(2));
        follower.received(last, 2);
        assert_eq!(send(&mut follower), None);
        // A backup that has begun anew gets the first chunk once the time is up.
        follower.received(last, 0);
        assert_eq!(send(&mut follower), None);
        follower.tick(1);
        assert_eq!(send(&mut follower), Some(0));
    }
}
