//! Primary-backup replication without I/O. The primary orders all writes, the backups copy its log,
//! and an operator chooses the primary.
//!
//! ```text
//!  client ── write ──▶ primary ── append, once it is on its own disk ──▶ every backup
//!                         ▲                                                 │
//!                         └──────────── accepted, once on its disk ─────────┘
//! ```
//!
//! The three modes differ only in the number of backups that must persist a write before it is
//! acknowledged ([`Acknowledge`]):
//!
//! | mode | a write must be durable on | if one backup is down | a promotion can lose |
//! |---|---|---|---|
//! | `sync` | the primary and all backups | writes block | nothing |
//! | `semisync` | the primary and one backup | writes continue | see below |
//! | `async` | the primary | writes continue | unreplicated writes |
//!
//! `semisync` falls back to asynchronous replication if no backup responds in time. A promotion can
//! lose the writes acknowledged during the fallback, and those that reached only a backup other
//! than the promoted one.
//!
//! There are no elections. An operator *promotes* a node with an **epoch** higher than all earlier
//! ones. Every message carries its sender's epoch, and a node that sees a higher epoch follows that
//! epoch's primary. This is the only fencing. A replaced primary keeps running until it sees the
//! new epoch, and the writes that it acknowledges in the meantime can be lost, unless the mode
//! requires a response from a backup that has already seen the new epoch.
//!
//! Invariants, and the code that enforces them:
//!
//! ```text
//! an epoch has at most one primary                                  Config::owner, promote
//! a primary sends only entries that it has persisted                primary::next_append
//! an acknowledged entry is on all disks that the mode requires      primary::advance_commit
//! within an epoch, the primary's log is append-only                 propose
//! a backup's log matches the primary's up to `verified`             backup
//! ```
//!
//! In `semisync` and `async`, an acknowledged entry can be lost: the promoted node's log replaces
//! all others, and a node that had applied more rebuilds its state from the remaining entries.
//!
//! This core shares the log and the storage format of the Raft core. The Raft term holds the epoch,
//! and the vote holds the epoch's primary.

mod backup;
mod config;
mod follower;
mod message;
mod primary;
mod read;
mod view;

use std::mem;

use thiserror::Error;

pub use config::{Acknowledge, Config, ConfigError};
pub use message::{Body, Message};

use crate::raft::chunks::PartialSnapshot;
use crate::raft::log::Log;
use crate::raft::read_round::LocalReads;
use crate::raft::{
    BatchId, Entry, Event, HardState, Index, LogId, Members, NodeId, Opaque, Output, Payload,
    ProposeError, Recovered, Term,
};
use primary::Primary;

/// The replication state of one primary-backup node.
#[derive(Debug)]
pub struct PrimaryBackup {
    config: Config,
    /// The current epoch (stored as the term) and its primary (stored as the vote).
    hard_state: HardState,
    /// State that only a primary has. `None` on a backup.
    primary: Option<Primary>,
    log: Log,
    partial_snapshot: PartialSnapshot,
    /// On a backup, the highest index known to match the log of the current primary.
    verified: Index,
    /// On a backup, the number of ticks since the last message from the primary.
    silent_ticks: u64,
    reads: LocalReads,
    output: Output<Message>,
}

/// The reason why a promotion was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum EpochRefused {
    /// The requested epoch is not higher than the node's current epoch.
    #[error("epoch {asked} must be higher than this node's current epoch {current}")]
    Stale {
        /// The requested epoch.
        asked: Term,
        /// The node's current epoch.
        current: Term,
    },
    /// The requested epoch is reserved for another node.
    #[error("epoch {asked} is reserved for node {owner}; this node's next epoch is {next}")]
    NotOurs {
        /// The requested epoch.
        asked: Term,
        /// The node for which the epoch is reserved.
        owner: NodeId,
        /// The lowest epoch in which this node can be promoted.
        next: Term,
    },
}

impl PrimaryBackup {
    /// Creates a node from its recovered state. In a new cluster, the node with the lowest ID is
    /// the primary of epoch 1.
    ///
    /// # Errors
    /// Returns an error if `config` is invalid.
    ///
    /// # Panics
    /// Panics if the recovered log has gaps or does not connect to its snapshot. Storage recovery
    /// rejects such logs.
    pub fn new(config: Config, recovered: Recovered) -> Result<Self, ConfigError> {
        config.validate()?;
        let hard_state = recovered.hard_state;
        let mut core = Self {
            hard_state: match hard_state.term {
                0 => HardState {
                    term: 1,
                    vote: Some(config.owner(1)),
                },
                _ => hard_state,
            },
            primary: None,
            log: Log::new(recovered),
            partial_snapshot: PartialSnapshot::default(),
            verified: 0,
            silent_ticks: 0,
            reads: LocalReads::new(config.first_read),
            output: Output::default(),
            config,
        };
        if core.leader() == Some(core.config.id) {
            core.become_primary();
        }
        Ok(core)
    }

    /// Advances the node's logical clock by one tick.
    pub fn tick(&mut self) {
        self.silent_ticks += 1;
        self.tick_primary();
        self.tick_reads();
    }

    /// Handles a message from a peer. Misaddressed and malformed messages are dropped.
    pub fn step(&mut self, message: Message) {
        let is_from_peer =
            message.from != self.config.id && self.config.members.contains(&message.from);
        let is_owned = self.config.owner(message.epoch) == message.primary;
        let is_valid = is_from_peer && is_owned && message.is_well_formed();
        if message.to != self.config.id || !is_valid {
            return;
        }
        if message.epoch > self.term() {
            self.follow(message.epoch, message.primary);
        }
        if message.epoch < self.term() {
            // Notify the sender that its epoch is stale. Stale responses get no reply.
            if message.body.is_request() {
                self.send(message.from, Body::Fenced);
            }
            return;
        }
        if Some(message.from) == self.leader() {
            self.silent_ticks = 0;
        }
        self.dispatch(message);
    }

    fn dispatch(&mut self, message: Message) {
        let from = message.from;
        match message.body {
            Body::Append {
                prev,
                entries,
                commit,
            } => self.handle_append(prev, entries, commit),
            Body::Heartbeat { commit, round } => self.handle_heartbeat(commit, round),
            Body::Snapshot {
                last,
                total,
                offset,
                chunk,
            } => self.handle_snapshot(last, total, offset, &chunk),
            Body::Accepted { .. }
            | Body::Rejected { .. }
            | Body::Diverged
            | Body::Received { .. }
            | Body::HeartbeatAnswer { .. } => self.handle_response(from, &message.body),
            Body::ReadIndex { read } => self.handle_read_index(from, read),
            Body::ReadIndexAnswer { read, index } => self.reads.answered(read, index),
            Body::Fenced => {}
        }
    }

    /// Appends `command` to the primary's log for replication and returns the ID of the new entry.
    ///
    /// # Errors
    /// Returns an error, and appends nothing, if this node is not the primary.
    pub fn propose(&mut self, command: Opaque) -> Result<LogId, ProposeError> {
        match self.primary {
            Some(_) => Ok(self.push(Payload::Command(command))),
            None => Err(ProposeError::NotLeader {
                leader: self.leader(),
            }),
        }
    }

    /// Makes this node the primary of a new epoch and returns that epoch. If `epoch` is `None`, the
    /// next epoch reserved for this node is used.
    ///
    /// Epochs are assigned to nodes round-robin, so an operator cannot promote two nodes in the
    /// same epoch, which would give different entries the same ID.
    ///
    /// This node's log replaces the logs of all other nodes. The operator is responsible for
    /// choosing a node that has all acknowledged writes. In `sync` mode, every node has them.
    ///
    /// # Errors
    /// Returns an error, and changes nothing, if `epoch` is not higher than the current epoch or is
    /// reserved for another node.
    pub fn promote(&mut self, epoch: Option<Term>) -> Result<Term, EpochRefused> {
        let (current, id) = (self.term(), self.config.id);
        let next = (current + 1..)
            .find(|&epoch| self.config.owner(epoch) == id)
            .expect("every member owns an epoch in each round");
        let asked = epoch.unwrap_or(next);
        if asked <= current {
            return Err(EpochRefused::Stale { asked, current });
        }
        let owner = self.config.owner(asked);
        if owner != id {
            return Err(EpochRefused::NotOurs { asked, owner, next });
        }
        self.enter(asked, self.config.id);
        let last = self.log.last();
        self.record(Event::BecameLeader { term: asked, last });
        // Start the epoch with a no-op, so that a snapshot that includes it is newer than every
        // snapshot from an earlier epoch.
        self.push(Payload::Noop);
        self.become_primary();
        Ok(asked)
    }

    /// Stores `state` as a snapshot and compacts the log. `state` must be the state machine's state
    /// after the last entry that was output for applying.
    pub fn compact(&mut self, state: Opaque) {
        let applied = self.log.applied;
        let last = LogId::new(self.log.term_at(applied).unwrap_or(0), applied);
        let newest = self.log.snapshot.as_ref();
        if newest.map_or(LogId::ZERO, |snapshot| snapshot.last) >= last {
            return;
        }
        self.record(Event::Compacted { last });
        let kept = self.config.trailing_entries;
        self.log.compact(last, Members::default(), state, kept);
    }

    /// Discards the log entries covered by the latest snapshot, except for the last `kept`.
    pub fn drop_entries(&mut self, kept: u64) {
        self.log.drop_entries(kept);
    }

    /// Records that all batches up to and including `batch` are durable.
    pub fn persisted(&mut self, batch: BatchId) {
        self.log.durability.persisted(batch);
        self.advance_commit();
    }

    /// Returns the output produced since the previous call.
    pub fn take_output(&mut self) -> Output<Message> {
        self.advance_commit();
        self.flush_reads();
        self.flush_appends();
        self.log.take_batch(self.hard_state, &mut self.output);
        self.log.take_committed(self.durable(), &mut self.output);
        self.output.reads = self.reads.take_ready(self.readable());
        mem::take(&mut self.output)
    }

    /// Returns the highest index at which reads can be served. A backup may have applied entries
    /// from an earlier epoch, and must not expose them until it knows that the current primary has
    /// them too.
    fn readable(&self) -> Index {
        match self.primary {
            Some(_) => self.log.applied,
            None => self.log.applied.min(self.verified),
        }
    }

    /// Becomes a backup of `primary` in the higher epoch `epoch`.
    fn follow(&mut self, epoch: Term, primary: NodeId) {
        self.enter(epoch, primary);
        self.record(Event::Follows {
            term: epoch,
            leader: primary,
        });
        self.resend_reads();
    }

    fn enter(&mut self, epoch: Term, primary: NodeId) {
        self.hard_state = HardState {
            term: epoch,
            vote: Some(primary),
        };
        if self.primary.take().is_some() {
            self.record(Event::BecameFollower { term: epoch });
        }
        self.partial_snapshot = PartialSnapshot::default();
        self.verified = 0;
        self.silent_ticks = 0;
    }

    fn push(&mut self, payload: Payload) -> LogId {
        let id = LogId::new(self.term(), self.log.last().index + 1);
        self.log.push(Entry { id, payload });
        id
    }

    fn send(&mut self, to: NodeId, body: Body) {
        let queue = if body.is_promise() {
            &mut self.output.send_durable
        } else {
            &mut self.output.send_now
        };
        queue.push(Message {
            from: self.config.id,
            to,
            epoch: self.hard_state.term,
            primary: self.hard_state.vote.unwrap_or(0),
            body,
        });
    }

    fn record(&mut self, event: Event) {
        self.output.events.push(event);
    }
}
