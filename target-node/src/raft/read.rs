//! Linearizable reads (Raft thesis section 6.4), in three modes.
//!
//! ```text
//!  client      serving node           leader                      other nodes
//!    │── get ────▶│── read-index ──────▶│ index := commit           │
//!    │            │                     │── heartbeat round=r ─────▶│
//!    │            │                     │◀─ response round=r ───────│  a majority confirms
//!    │            │◀─ index ────────────│                           │  the leadership
//!    │◀─ value ───│ once applied >= index
//! ```
//!
//! [`read_round`](super::read_round) numbers the heartbeat rounds and counts their responses.
//!
//! | mode | the leader responds | depends on |
//! |---|---|---|
//! | [`ReadMode::Index`] | once a round that started after the request is confirmed | Raft |
//! | [`ReadMode::Lease`] | immediately if it holds a lease, otherwise as for `Index` | clocks |
//! | [`ReadMode::Log`] | once an entry that it appended for the request is committed | Raft |
//!
//! **Leases.** A node that acknowledges a round sent at time `t` withholds its vote for one
//! election timeout (ET), counted in its own ticks. Any two majorities overlap, so once a majority
//! has acknowledged the round, no other leader can be elected during that time. The lease lasts for
//! `(ET - 2) * 90%` from `t` on the leader's monotonic clock: two ticks allow for early ticks, and
//! 10% for clock drift. **This assumes that no node's clock runs more than 10% faster than
//! another's.** All nodes must enable [`Config::check_quorum`](super::Config) and
//! [`Config::leases`](super::Config). Process pauses count against the lease, because the clock is
//! read for each request.
//!
//! A node also withholds its vote from itself. Its election timeout cannot expire that early, but
//! an admin command can make it campaign. It then requests votes immediately, but counts its own
//! vote only after the period has passed. The obligation survives every event that clears the known
//! leader: a higher term, a failed campaign, or a restart. After a restart, a node assumes that it
//! has just acknowledged a round.
//!
//! Only the leader can release a node from this obligation. After sending `TimeoutNow`, it holds no
//! lease for the rest of its term, so the resulting election need not wait. Leases from earlier
//! terms had expired before this leader was elected.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use super::Raft;
use super::entry::{Index, NodeId, Payload};
use super::lease::Lease;
use super::message::Body;
use super::quorum::Quorum;
use super::read_round::{LocalReads, Moment, ReadMode, ReadRounds, Reader};
use super::role::State;
use super::{NoLeader, Role};
use crate::defect::SeededDefect;

/// A leader's pending reads, which wait for confirmation of its leadership.
#[derive(Debug, Default)]
pub(super) struct LeaderReads {
    pub(super) rounds: ReadRounds,
    /// The [`ReadMode::Log`] reads that have no log entry yet.
    unlogged: BTreeSet<Reader>,
    /// The log index for which each [`ReadMode::Log`] read waits. A retried request reuses its
    /// entry.
    logged: BTreeMap<Reader, Index>,
    pub(super) lease: Lease,
}

impl LeaderReads {
    /// Queues the reads of this node's own clients that still have no read index, now that this
    /// node (`id`) has become the leader and must confirm them itself.
    pub(super) fn adopt(&mut self, id: NodeId, reads: &LocalReads) {
        for (read, mode) in reads.unanswered() {
            self.enqueue(Reader { node: id, read }, mode);
        }
    }

    fn enqueue(&mut self, reader: Reader, mode: ReadMode) {
        match mode {
            ReadMode::Index | ReadMode::Lease => self.rounds.ask(reader),
            ReadMode::Log if self.logged.contains_key(&reader) => {}
            ReadMode::Log => {
                self.unlogged.insert(reader);
            }
        }
    }

    /// Removes and returns the reads, with their read indexes, of all rounds that a majority has
    /// acknowledged, counting the leader `id`. `extra_rounds` is the number of additional rounds
    /// that a seeded defect treats as confirmed.
    fn take_confirmed(
        &mut self,
        id: NodeId,
        quorum: &Quorum,
        extra_rounds: u64,
    ) -> Vec<(Reader, Index)> {
        let confirmed = quorum.agreed(|voter| {
            if voter == id {
                self.rounds.latest()
            } else {
                self.rounds.answered_by(voter)
            }
        });
        let mut readers = Vec::new();
        for round in self.rounds.take_confirmed(confirmed + extra_rounds) {
            self.lease.confirmed = Some(round.sent);
            readers.extend(round.readers.iter().map(|reader| (*reader, round.index)));
        }
        readers
    }

    /// Removes and returns the [`ReadMode::Log`] reads whose entries are at or below `applied`.
    fn take_logged(&mut self, applied: Index) -> Vec<(Reader, Index)> {
        self.logged
            .extract_if(.., |_, &mut index| index <= applied)
            .collect()
    }
}

impl Raft {
    /// Updates the core's clock reading. `now` must be monotonic and must include time during which
    /// the process was paused. Lease reads are safe only if this reading is current.
    pub fn observe(&mut self, now: Moment) {
        self.now = self.now.max(self.perceived_time(now));
        if let Some(monitor) = &mut self.monitor {
            monitor.now = monitor.now.max(now);
        }
    }

    /// Starts a linearizable read and returns its ID. The ID appears in
    /// [`Output::reads`](super::Output) once the read can be served from the state machine. Until
    /// then the request is retried, also across leader changes.
    ///
    /// # Errors
    /// Returns an error, and does not start the read, if no leader is known.
    pub fn read(&mut self, mode: ReadMode) -> Result<u64, NoLeader> {
        let serves_while_removed =
            self.has_defect(SeededDefect::RemovedNodeServes) && self.is_outside();
        let leader = self
            .leader
            .or(serves_while_removed.then_some(self.config.id))
            .ok_or(NoLeader)?;
        let read = self.reads.begin(mode);
        if let Some(monitor) = &mut self.monitor {
            monitor.reads.begin(read);
        }
        if serves_while_removed || self.has_defect(SeededDefect::ReadAnyLocal) {
            self.reads.answered(read, 0);
            return Ok(read);
        }
        if leader == self.config.id {
            self.handle_read_index(leader, read, mode);
        } else {
            self.send(leader, Body::ReadIndex { read, mode });
        }
        Ok(read)
    }

    /// Cancels the pending read with the ID `read`.
    pub fn cancel_read(&mut self, read: u64) {
        self.reads.cancel(read);
        if let Some(monitor) = &mut self.monitor {
            monitor.reads.cancel(read);
        }
    }

    /// Retries pending read requests every half election timeout, because requests and responses
    /// can be lost.
    pub(super) fn tick_reads(&mut self) {
        if self.reads.tick((self.config.election_ticks / 2).max(1)) {
            self.resend_reads();
        }
    }

    /// Sends a request to the leader for every read that has no read index yet.
    pub(super) fn resend_reads(&mut self) {
        let unanswered = self.reads.ask_again();
        let Some(leader) = self.leader.filter(|&leader| leader != self.config.id) else {
            return;
        };
        for (read, mode) in unanswered {
            self.send(leader, Body::ReadIndex { read, mode });
        }
    }

    pub(super) fn handle_read_index(&mut self, node: NodeId, read: u64, mode: ReadMode) {
        let reader = Reader { node, read };
        if self.role() == Role::Leader && self.has_defect(SeededDefect::ReadLeaderLocal) {
            return self.send_read_index(reader, self.log.applied);
        }
        if self.role() == Role::Leader && self.has_defect(SeededDefect::ReadUnconfirmed) {
            return self.send_read_index(reader, self.log.commit);
        }
        if mode == ReadMode::Lease && self.has_committed_in_term() && self.lease().is_some() {
            return self.send_read_index(reader, self.log.commit);
        }
        if let State::Leader(leader) = &mut self.state {
            leader.reads.enqueue(reader, mode);
        }
    }

    /// Appends one no-op entry for all new [`ReadMode::Log`] reads. During a leadership transfer,
    /// the reads wait until the transfer fails or they are retried on the next leader.
    pub(super) fn log_reads(&mut self) {
        let is_transferring = self.transferring_to().is_some();
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        if is_transferring || leader.reads.unlogged.is_empty() {
            return;
        }
        let readers = mem::take(&mut leader.reads.unlogged);
        let entry = self.push(Payload::Noop);
        if let State::Leader(leader) = &mut self.state {
            let readers = readers.into_iter().map(|reader| (reader, entry.index));
            leader.reads.logged.extend(readers);
        }
    }

    /// Responds to the [`ReadMode::Log`] reads whose entries have been applied. Comparing indexes
    /// is enough, because a leader never truncates its own log.
    pub(super) fn respond_to_logged_reads(&mut self) {
        let applied = self.log.applied;
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        for (reader, index) in leader.reads.take_logged(applied) {
            self.send_read_index(reader, index);
        }
    }

    /// Starts a heartbeat round for the reads received since the last output, and responds to the
    /// reads whose round is confirmed. No round starts until the leader has committed an entry in
    /// its term.
    pub(super) fn flush_reads(&mut self) {
        let is_commit_current = self.has_committed_in_term() || self.reads_early();
        let (id, commit, now) = (self.config.id, self.log.commit, self.now);
        let early = u64::from(self.has_defect(SeededDefect::ReadConfirmedEarly));
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let has_begun = is_commit_current && leader.reads.rounds.begin(now, commit);
        let confirmed = leader.reads.take_confirmed(id, &self.quorum, early);
        if has_begun {
            self.broadcast_heartbeat();
        }
        for (reader, index) in confirmed {
            self.send_read_index(reader, index);
        }
    }

    fn send_read_index(&mut self, reader: Reader, index: Index) {
        if reader.node == self.config.id {
            self.reads.answered(reader.read, index);
        } else {
            self.send(
                reader.node,
                Body::ReadIndexResponse {
                    read: reader.read,
                    index,
                },
            );
        }
    }
}
