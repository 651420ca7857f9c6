//! State for linearizable reads, shared by Raft and primary-backup replication: a node's pending
//! local reads, and the heartbeat rounds with which a leader confirms its leadership.
//!
//! Round numbers increase within a term and are never reused. A response therefore confirms its own
//! round and all earlier ones, and a stale response cannot confirm a newer round. Every heartbeat
//! carries the latest round, so a lost response needs no separate retry.

use std::collections::vec_deque::Drain;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;

use serde::{Deserialize, Serialize};

use super::entry::{Index, NodeId};
use super::output::ReadyRead;

/// A reading of a node's monotonic clock, in thousandths of a tick.
pub type Moment = u64;

/// The method that makes a read linearizable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReadMode {
    /// The leader confirms its leadership with a majority after it receives the read.
    #[default]
    Index,
    /// The leader relies on its lease, which assumes bounded clock drift.
    Lease,
    /// The leader appends a log entry for the read and waits for it to be committed.
    Log,
}

/// The pending reads of this node's own clients, in any role.
#[derive(Debug)]
pub(crate) struct LocalReads {
    next: u64,
    /// The reads that have not received a read index from the leader, by ID.
    unanswered: BTreeMap<u64, ReadMode>,
    /// The read index and ID of each read that waits for the state machine to reach its index.
    indexed: BTreeSet<(Index, u64)>,
    /// The number of ticks since the requests in `unanswered` were last resent.
    ticks_since_resend: u32,
}

impl LocalReads {
    pub(crate) fn new(first: u64) -> Self {
        Self {
            next: first,
            unanswered: BTreeMap::new(),
            indexed: BTreeSet::new(),
            ticks_since_resend: 0,
        }
    }

    /// Registers a new read, which needs a read index from the leader, and returns its ID.
    pub(crate) fn begin(&mut self, mode: ReadMode) -> u64 {
        let read = self.next;
        self.next += 1;
        self.unanswered.insert(read, mode);
        read
    }

    /// Returns the reads that have no read index yet, by ID.
    pub(crate) fn unanswered(&self) -> BTreeMap<u64, ReadMode> {
        self.unanswered.clone()
    }

    /// Advances the retry timer by one tick. Returns true if the pending requests should be resent.
    pub(crate) fn tick(&mut self, resend_ticks: u32) -> bool {
        self.ticks_since_resend += 1;
        self.ticks_since_resend >= resend_ticks
    }

    /// Resets the retry timer and returns the reads whose requests must be resent.
    pub(crate) fn ask_again(&mut self) -> BTreeMap<u64, ReadMode> {
        self.ticks_since_resend = 0;
        self.unanswered()
    }

    /// Records that the leader has assigned the read index `index` to `read`.
    pub(crate) fn answered(&mut self, read: u64, index: Index) {
        if self.unanswered.remove(&read).is_some() {
            self.indexed.insert((index, read));
        }
    }

    /// Cancels the pending read with the ID `read`.
    pub(crate) fn cancel(&mut self, read: u64) {
        self.unanswered.remove(&read);
        self.indexed.retain(|&(_, indexed)| indexed != read);
    }

    /// Removes and returns the reads whose read index is at most `applied`.
    pub(crate) fn take_ready(&mut self, applied: Index) -> Vec<ReadyRead> {
        let mut ready = Vec::new();
        while let Some(&(index, name)) = self.indexed.first()
            && index <= applied
        {
            self.indexed.pop_first();
            ready.push(ReadyRead { name, index });
        }
        ready
    }
}

/// A cluster-wide read identifier: the serving node and its ID for the read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Reader {
    pub(crate) node: NodeId,
    pub(crate) read: u64,
}

/// A leader's heartbeat rounds and the reads that wait for them.
#[derive(Debug, Default)]
pub(crate) struct ReadRounds {
    /// The reads that are not assigned to a round yet.
    waiting: Vec<Reader>,
    /// The rounds that are not confirmed yet, oldest first.
    unconfirmed: VecDeque<Round>,
    latest: u64,
    /// The latest round that each peer has acknowledged.
    answered: BTreeMap<NodeId, u64>,
}

/// One round of heartbeats, with the reads that it will confirm.
#[derive(Debug)]
pub(crate) struct Round {
    number: u64,
    /// The time at which the round started, from which a lease is measured.
    pub(crate) sent: Moment,
    /// The commit index when the round started, which is the read index of its reads.
    pub(crate) index: Index,
    pub(crate) readers: Vec<Reader>,
}

impl ReadRounds {
    /// Returns the number of the latest round, or 0 before the first.
    pub(crate) fn latest(&self) -> u64 {
        self.latest
    }

    /// Returns the latest round that `node` has acknowledged.
    pub(crate) fn answered_by(&self, node: NodeId) -> u64 {
        self.answered.get(&node).copied().unwrap_or(0)
    }

    /// Queues a read for the next round.
    pub(crate) fn ask(&mut self, reader: Reader) {
        self.waiting.push(reader);
    }

    /// Starts a round at time `sent` for all queued reads, with the read index `index`. Returns
    /// false, and starts no round, if no read is queued.
    pub(crate) fn begin(&mut self, sent: Moment, index: Index) -> bool {
        let readers = mem::take(&mut self.waiting);
        let has_readers = !readers.is_empty();
        if has_readers {
            self.push(sent, index, readers);
        }
        has_readers
    }

    /// Starts a round without reads, to renew the lease.
    pub(crate) fn begin_empty(&mut self, sent: Moment) {
        self.push(sent, 0, Vec::new());
    }

    fn push(&mut self, sent: Moment, index: Index, readers: Vec<Reader>) {
        self.latest += 1;
        self.unconfirmed.push_back(Round {
            number: self.latest,
            sent,
            index,
            readers,
        });
    }

    /// Records that `node` has acknowledged `round`.
    pub(crate) fn answer(&mut self, node: NodeId, round: u64) {
        let answered = self.answered.entry(node).or_insert(0);
        *answered = round.max(*answered);
    }

    /// Removes and returns all rounds up to and including `confirmed`.
    pub(crate) fn take_confirmed(&mut self, confirmed: u64) -> Drain<'_, Round> {
        let is_confirmed = |round: &Round| round.number <= confirmed;
        let count = self.unconfirmed.partition_point(is_confirmed);
        self.unconfirmed.drain(..count)
    }
}
