//! Linearizable reads: at the primary's commit index, told to whichever node was asked.
//!
//! ```text
//!  client      node asked             primary                       backups
//!    │── get ────▶│── read-index ──────▶│ index := commit           │
//!    │            │                     │── heartbeat round=r ─────▶│  sync: all of them
//!    │            │◀─ index ────────────│◀─ answer round=r ─────────│  must answer
//!    │◀─ value ───│ once applied >= index
//! ```
//!
//! Under `sync` a read needs every backup, as a write does: so a primary that was replaced without
//! noticing answers none. Under `semisync` and `async` the primary answers for itself: a replaced
//! one answers with what was true before.

use super::PrimaryBackup;
use super::config::Acknowledge;
use super::message::Body;
use crate::raft::read_round::Reader;
use crate::raft::{NoLeader, NodeId, ReadMode};

/// How all reads are asked for: what the mode has is taken.
const MODE: ReadMode = ReadMode::Index;

impl PrimaryBackup {
    /// A client of this node wants to read: the name that [`Output::reads`](crate::raft::Output)
    /// will give back once the state machine may be asked.
    ///
    /// # Errors
    /// Never in this core, where the epoch always names a primary; so said for all cores alike.
    pub fn read(&mut self) -> Result<u64, NoLeader> {
        let primary = self.leader().ok_or(NoLeader)?;
        let read = self.reads.begin(MODE);
        if primary == self.config.id {
            self.handle_read_index(primary, read);
        } else {
            self.say(primary, Body::ReadIndex { read });
        }
        Ok(read)
    }

    /// Nobody waits for this read any more.
    pub fn cancel_read(&mut self, read: u64) {
        self.reads.cancel(read);
    }

    pub(super) fn tick_reads(&mut self) {
        if self.reads.tick(self.config.resend_ticks) {
            self.ask_reads();
        }
    }

    /// Asks the primary about all reads without an answer: a question may be lost, or its answer,
    /// or the primary be another now.
    pub(super) fn ask_reads(&mut self) {
        let unanswered = self.reads.ask_again();
        let Some(primary) = self.leader().filter(|&primary| primary != self.config.id) else {
            return;
        };
        for read in unanswered.into_keys() {
            self.say(primary, Body::ReadIndex { read });
        }
    }

    /// A new primary asks itself what it has asked another in vain.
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

    /// Begins a round for all reads that came since the last output, and answers those whose round
    /// is confirmed. No round begins before this primary knows what was acknowledged before it.
    pub(super) fn flush_reads(&mut self) {
        let (id, commit) = (self.config.id, self.log.commit);
        let is_commit_current = self.is_commit_current();
        let needs_all = self.config.acknowledge == Acknowledge::All;
        let Some(primary) = &mut self.primary else {
            return;
        };
        let rounds = &mut primary.rounds;
        // There are no leases here, and so no moment.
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
                    self.say(node, Body::ReadIndexAnswer { read, index });
                }
            }
        }
    }
}
