//! Linearizable reads. Any node can serve a read once it has applied the primary's commit index.
//!
//! ```text
//!  client      any node               primary                       backups
//!    │── get ────▶│── read-index ──────▶│ index := commit           │
//!    │            │                     │── heartbeat round=r ─────▶│  sync: all backups
//!    │            │◀─ index ────────────│◀─ response round=r ───────│  must respond
//!    │◀─ value ───│ once applied >= index
//! ```
//!
//! In `sync` mode, a read needs a response from every backup, as a write does, so a replaced
//! primary cannot serve reads. In `semisync` and `async`, the primary does not contact the backups,
//! so a replaced primary can serve stale reads.

use super::PrimaryBackup;
use super::config::Acknowledge;
use super::message::Body;
use crate::raft::read_round::Reader;
use crate::raft::{NoLeader, NodeId, ReadMode};

/// The read mode used for all reads. Primary-backup replication supports no other.
const MODE: ReadMode = ReadMode::Index;

impl PrimaryBackup {
    /// Starts a read and returns its ID. The ID appears in [`Output::reads`](crate::raft::Output)
    /// once it is safe to read from the state machine.
    ///
    /// # Errors
    /// Never fails, because every epoch has a known primary. The signature matches the Raft core's.
    pub fn read(&mut self) -> Result<u64, NoLeader> {
        let primary = self.leader().ok_or(NoLeader)?;
        let read = self.reads.begin(MODE);
        if primary == self.config.id {
            self.handle_read_index(primary, read);
        } else {
            self.send(primary, Body::ReadIndex { read });
        }
        Ok(read)
    }

    /// Cancels the pending read with ID `read`.
    pub fn cancel_read(&mut self, read: u64) {
        self.reads.cancel(read);
    }

    pub(super) fn tick_reads(&mut self) {
        if self.reads.tick(self.config.resend_ticks) {
            self.resend_reads();
        }
    }

    /// Resends the read-index requests that have no response yet. The request or the response may
    /// have been lost, or the primary may have changed.
    pub(super) fn resend_reads(&mut self) {
        let unanswered = self.reads.ask_again();
        let Some(primary) = self.leader().filter(|&primary| primary != self.config.id) else {
            return;
        };
        for read in unanswered.into_keys() {
            self.send(primary, Body::ReadIndex { read });
        }
    }

    /// Handles this node's pending reads locally after it becomes the primary.
    pub(super) fn adopt_reads(&mut self) {
        for read in self.reads.unanswered().into_keys() {
            self.handle_read_index(self.config.id, read);
        }
    }

    pub(super) fn handle_read_index(&mut self, node: NodeId, read: u64) {
        if let Some(primary) = &mut self.primary {
            primary.rounds.ask(Reader { node, read });
        }
    }

    /// Starts a round for the reads received since the last output, and responds to the reads whose
    /// round is confirmed. No round starts until the commit index covers all writes that were
    /// acknowledged before this node became primary.
    pub(super) fn flush_reads(&mut self) {
        let (id, commit) = (self.config.id, self.log.commit);
        let is_commit_current = self.is_commit_current();
        let needs_all = self.config.acknowledge == Acknowledge::All;
        let Some(primary) = &mut self.primary else {
            return;
        };
        let rounds = &mut primary.rounds;
        // This core has no leases, so the start time of the round is unused.
        let has_begun = is_commit_current && rounds.begin(0, commit);
        let answered = primary.backups.keys().map(|peer| rounds.answered_by(*peer));
        let confirmed = answered.min().filter(|_| needs_all);
        let confirmed = confirmed.unwrap_or(rounds.latest());
        let rounds: Vec<_> = rounds.take_confirmed(confirmed).collect();
        if has_begun && needs_all {
            self.broadcast_heartbeat();
        }
        for round in rounds {
            let index = round.index;
            for Reader { node, read } in round.readers {
                if node == id {
                    self.reads.answered(read, index);
                } else {
                    self.send(node, Body::ReadIndexAnswer { read, index });
                }
            }
        }
    }
}
