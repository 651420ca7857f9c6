//! The primary's record of each backup's replication progress.
//!
//! At most one message is in flight to each backup. Entries that are appended in the meantime are
//! batched into the next message.

use super::message::Body;
use crate::raft::chunks::SnapshotSender;
use crate::raft::{Index, LogId, Snapshot};

/// The replication progress of one backup, as tracked by the primary.
#[derive(Debug)]
pub(super) struct Follower {
    /// The highest index that the backup has persisted and that matches the primary's log.
    pub(super) match_index: Index,
    /// The index of the next entry to send.
    pub(super) next_index: Index,
    /// The commit index in the last append that was sent.
    commit_sent: Index,
    /// The age of the unacknowledged message in ticks, or `None` if no message is in flight.
    in_flight: Option<u32>,
    /// Whether the backup's log has diverged, so that it needs a snapshot from the current epoch.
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

    /// Ages the in-flight message. After `resend_ticks` it is considered lost and can be resent.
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

    /// Returns true if an append should be sent: none is in flight, and there are new entries, the
    /// commit index has advanced, or the point at which the logs match is still unknown.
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

    /// Handles a rejected append: the backup lacks the entry at `at`, and its log may match up to
    /// `hint`. Rejections of earlier appends are ignored.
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

    /// Starts sending `snapshot`, unless a snapshot transfer is already in progress.
    pub(super) fn begin_snapshot(&mut self, snapshot: &Snapshot) {
        self.sending
            .get_or_insert_with(|| SnapshotSender::new(snapshot.clone()));
    }

    /// Returns the next snapshot chunk to send, or `None` if no transfer is in progress or a
    /// message is still in flight.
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
    fn duplicate_response_does_not_trigger_another_chunk() {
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
        // If the backup restarts the transfer, the first chunk is resent after the timeout.
        follower.received(last, 0);
        assert_eq!(send(&mut follower), None);
        follower.tick(1);
        assert_eq!(send(&mut follower), Some(0));
    }
}
