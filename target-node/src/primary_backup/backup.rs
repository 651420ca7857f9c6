//! Backup logic: overwrites the local log with the primary's.
//!
//! | the backup's log | action |
//! |---|---|
//! | contains the preceding entry | appends the new entries and drops a conflicting suffix |
//! | lacks the preceding entry | rejects the append, with a hint for the next attempt |
//! | conflicts within its snapshot | reports the divergence and receives a full snapshot |
//!
//! In `async` and `semisync`, a dropped suffix can contain acknowledged writes. In `sync` it
//! cannot, because every acknowledged entry is in every log.

use super::PrimaryBackup;
use super::message::Body;
use crate::raft::chunks::PartialSnapshot;
use crate::raft::{Entry, Event, Index, LogId, Members, Opaque, Snapshot};

impl PrimaryBackup {
    fn reply(&mut self, body: Body) {
        if let Some(primary) = self.leader() {
            self.send(primary, body);
        }
    }

    pub(super) fn handle_append(&mut self, prev: LogId, entries: Vec<Entry>, commit: Index) {
        if prev.index < self.log.base().index {
            // `prev` has been compacted. Unless it was verified earlier, it cannot be compared.
            let matched = self.verified;
            return if prev.index <= matched {
                self.reply(Body::Accepted { matched });
            } else {
                self.reply(Body::Diverged);
            };
        }
        if !self.log.contains(prev) {
            if prev.index <= self.snapshot_index() {
                return self.reply(Body::Diverged);
            }
            let at = prev.index;
            let hint = self.log.last_possible_match(prev);
            return self.reply(Body::Rejected { at, hint });
        }
        let matched = entries.last().map_or(prev.index, |entry| entry.id.index);
        let conflict = entries.iter().find(|entry| !self.log.contains(entry.id));
        if conflict.is_some_and(|entry| entry.id.index <= self.snapshot_index()) {
            return self.reply(Body::Diverged);
        }
        self.take_entries(entries);
        self.verified = self.verified.max(matched);
        self.learn_commit(commit);
        self.reply(Body::Accepted { matched });
    }

    fn take_entries(&mut self, entries: Vec<Entry>) {
        for entry in entries {
            if self.log.contains(entry.id) {
                continue;
            }
            if entry.id.index <= self.log.last().index {
                self.log.truncate_from(entry.id.index, &mut self.output);
            }
            self.log.push(entry);
        }
    }

    /// Advances the commit index to `commit`, but not beyond the verified part of the log.
    fn learn_commit(&mut self, commit: Index) {
        self.log.commit = self.log.commit.max(commit.min(self.verified));
    }

    /// Handles a heartbeat. The primary caps `commit` at the index that this backup has durably
    /// acknowledged in this epoch. The logs therefore match up to `commit`, even if a crash has
    /// reset `verified`.
    pub(super) fn handle_heartbeat(&mut self, commit: Index, round: u64) {
        self.verified = self.verified.max(commit.min(self.log.last().index));
        self.learn_commit(commit);
        self.reply(Body::HeartbeatAnswer { round });
    }

    pub(super) fn handle_snapshot(&mut self, last: LogId, total: u64, offset: u64, chunk: &Opaque) {
        if last.index <= self.verified {
            self.partial_snapshot = PartialSnapshot::default();
            let matched = self.verified;
            return self.reply(Body::Accepted { matched });
        }
        let mut received = self.partial_snapshot.resume(self.hard_state.term, last);
        if offset == received {
            received = self.partial_snapshot.push(chunk);
        }
        if received < total {
            return self.reply(Body::Received { last, received });
        }
        let state = self.partial_snapshot.take();
        self.install(Snapshot {
            last,
            members: Members::default(),
            state,
        });
        let matched = last.index;
        self.reply(Body::Accepted { matched });
    }

    /// Replaces the log with the primary's snapshot. If the log already contains the snapshot's
    /// last entry, it matches up to that entry and is kept.
    fn install(&mut self, snapshot: Snapshot) {
        let last = snapshot.last;
        self.verified = last.index;
        if self.log.contains(last) {
            return self.learn_commit(last.index);
        }
        self.record(Event::Installed { last });
        // Discard the entire old log, including entries committed in earlier epochs.
        self.log.replace(snapshot, 0);
        self.log.applied = 0;
    }
}
