//! Linearizable reads (Raft thesis section 6.4), in three ways.
//!
//! ```text
//!  client      node asked             leader                      other nodes
//!    │── get ────▶│── read-index ──────▶│ index := commit           │
//!    │            │                     │── heartbeat round=r ─────▶│
//!    │            │                     │◀─ answer round=r ─────────│  a majority: it led when
//!    │            │◀─ index ────────────│                           │  the question came
//!    │◀─ value ───│ once applied >= index
//! ```
//!
//! What numbers the rounds and counts their answers is in [`read_round`](super::read_round).
//!
//! | mode | the leader answers | rests on |
//! |---|---|---|
//! | [`ReadMode::Index`] | once a round that began after the question is confirmed | Raft |
//! | [`ReadMode::Lease`] | at once while its lease runs, else as with `Index` | clocks, see below |
//! | [`ReadMode::Log`] | once an entry that it appended for the question is committed | Raft |
//!
//! **The lease.** A majority that answered a round sent at `t` votes for nobody else for an
//! election timeout of its own ticks from then on. Every other majority shares a node with it, so
//! until then nobody else can lead. The lease runs from `t` for `(ET - 2) * 90 %` on this node's
//! monotonic clock: two ticks for what a tick may be early, and a tenth for clocks. **The bound: of
//! any two nodes, neither clock runs more than 10 % faster than the other.** It needs
//! [`Config::check_quorum`](super::Config) and [`Config::leases`](super::Config) on all nodes. Time
//! that the process was paused counts, because the clock is read at each question.
//!
//! A vote for itself is a vote, too. A timeout alone lets nobody campaign before that time is over,
//! but an administrator may: such a candidate asks the others at once, and counts itself only then.
//! The promise outlives whatever makes a node forget the leader to which it gave it: a higher term,
//! a campaign that came to nothing, and a restart, after which it is taken for given.
//!
//! Only the leader itself can release a node: one that has asked another to take over has no lease
//! any more in its term, so that election asks nobody's patience. Leases of earlier terms had run
//! out when this leader was elected.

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

/// What a leader knows about the reads that wait for a proof of its leadership.
#[derive(Debug, Default)]
pub(super) struct LeaderReads {
    pub(super) rounds: ReadRounds,
    /// They want an entry in the log.
    unlogged: BTreeSet<Reader>,
    /// The entry that each waits for: a question that is asked again gets no second one.
    logged: BTreeMap<Reader, Index>,
    pub(super) lease: Lease,
}

impl LeaderReads {
    /// A new leader asks itself what it has asked others in vain.
    pub(super) fn adopt(&mut self, id: NodeId, reads: &LocalReads) {
        for (read, mode) in reads.unanswered() {
            self.ask(Reader { node: id, read }, mode);
        }
    }

    fn ask(&mut self, reader: Reader, mode: ReadMode) {
        match mode {
            ReadMode::Index | ReadMode::Lease => self.rounds.ask(reader),
            ReadMode::Log if self.logged.contains_key(&reader) => {}
            ReadMode::Log => {
                self.unlogged.insert(reader);
            }
        }
    }

    /// The readers of all rounds that a majority has answered, the leader itself included.
    /// With a seeded defect, so many more.
    fn take_confirmed(&mut self, id: NodeId, quorum: &Quorum, more: u64) -> Vec<(Reader, Index)> {
        let confirmed = quorum.agreed(|voter| {
            if voter == id {
                self.rounds.latest()
            } else {
                self.rounds.answered_by(voter)
            }
        });
        let mut readers = Vec::new();
        for round in self.rounds.take_confirmed(confirmed + more) {
            self.lease.confirmed = Some(round.sent);
            readers.extend(round.readers.iter().map(|reader| (*reader, round.index)));
        }
        readers
    }

    /// The readers whose entries are committed.
    fn take_logged(&mut self, applied: Index) -> Vec<(Reader, Index)> {
        self.logged
            .extract_if(.., |_, &mut index| index <= applied)
            .collect()
    }
}

impl Raft {
    /// Tells the time. It never goes back, and goes on while the process is paused; a read from a
    /// lease is only as right as the last word of it.
    pub fn observe(&mut self, now: Moment) {
        self.now = self.now.max(self.told_time(now));
        if let Some(monitor) = &mut self.monitor {
            monitor.now = monitor.now.max(now);
        }
    }

    /// A client of this node wants to read: the name that [`Output::reads`](super::Output) will
    /// give back once the state machine may be asked. Until then the question is repeated, also
    /// to the next leader.
    ///
    /// # Errors
    /// Where no leader is known; nothing is remembered then.
    pub fn read(&mut self, mode: ReadMode) -> Result<u64, NoLeader> {
        let is_stray = self.carries(SeededDefect::RemovedNodeServes) && self.is_outside();
        let leader = self
            .leader
            .or(is_stray.then_some(self.config.id))
            .ok_or(NoLeader)?;
        let read = self.reads.begin(mode);
        if let Some(monitor) = &mut self.monitor {
            monitor.reads.begin(read);
        }
        if is_stray || self.carries(SeededDefect::ReadAnyLocal) {
            self.reads.answered(read, 0);
            return Ok(read);
        }
        if leader == self.config.id {
            self.handle_read_index(leader, read, mode);
        } else {
            self.say(leader, Body::ReadIndex { read, mode });
        }
        Ok(read)
    }

    /// Nobody waits for this read any more.
    pub fn cancel_read(&mut self, read: u64) {
        self.reads.cancel(read);
        if let Some(monitor) = &mut self.monitor {
            monitor.reads.cancel(read);
        }
    }

    /// A question that nobody has answered is asked again: it, or its answer, may be lost.
    pub(super) fn tick_reads(&mut self) {
        if self.reads.tick((self.config.election_ticks / 2).max(1)) {
            self.ask_reads();
        }
    }

    /// Asks the leader about all reads without an answer.
    pub(super) fn ask_reads(&mut self) {
        let unanswered = self.reads.ask_again();
        let Some(leader) = self.leader.filter(|&leader| leader != self.config.id) else {
            return;
        };
        for (read, mode) in unanswered {
            self.say(leader, Body::ReadIndex { read, mode });
        }
    }

    pub(super) fn handle_read_index(&mut self, node: NodeId, read: u64, mode: ReadMode) {
        let reader = Reader { node, read };
        if self.role() == Role::Leader && self.carries(SeededDefect::ReadLeaderLocal) {
            return self.answer(reader, self.log.applied);
        }
        if self.role() == Role::Leader && self.carries(SeededDefect::ReadUnconfirmed) {
            return self.answer(reader, self.log.commit);
        }
        if mode == ReadMode::Lease && self.has_committed_in_term() && self.lease().is_some() {
            return self.answer(reader, self.log.commit);
        }
        if let State::Leader(leader) = &mut self.state {
            leader.reads.ask(reader, mode);
        }
    }

    /// Puts one entry into the log for all questions that want one. A leader that is handing over
    /// keeps them until it leads on, or another one is asked.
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

    /// Answers the questions whose entries are applied here. They are this leader's own entries:
    /// it has dropped none of its log.
    pub(super) fn answer_logged(&mut self) {
        let applied = self.log.applied;
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        for (reader, index) in leader.reads.take_logged(applied) {
            self.answer(reader, index);
        }
    }

    /// Begins a round for all reads that came since the last output, and answers those whose
    /// round is confirmed. No round begins before the leader's own commit index can be trusted.
    pub(super) fn flush_reads(&mut self) {
        let is_commit_current = self.has_committed_in_term() || self.reads_early();
        let (id, commit, now) = (self.config.id, self.log.commit, self.now);
        let early = u64::from(self.carries(SeededDefect::ReadConfirmedEarly));
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let has_begun = is_commit_current && leader.reads.rounds.begin(now, commit);
        let confirmed = leader.reads.take_confirmed(id, &self.quorum, early);
        if has_begun {
            self.broadcast_heartbeat();
        }
        for (reader, index) in confirmed {
            self.answer(reader, index);
        }
    }

    fn answer(&mut self, reader: Reader, index: Index) {
        if reader.node == self.config.id {
            self.reads.answered(reader.read, index);
        } else {
            self.say(
                reader.node,
                Body::ReadIndexResponse {
                    read: reader.read,
                    index,
                },
            );
        }
    }
}
