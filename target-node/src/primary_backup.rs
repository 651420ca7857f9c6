//! Primary and backups without I/O: one node orders all writes, the others copy its log, and
//! somebody outside says which node that is.
//!
//! ```text
//!  client ── write ──▶ primary ── append, once it is on its own disk ──▶ every backup
//!                         ▲                                                 │
//!                         └──────────── accepted, once on its disk ─────────┘
//! ```
//!
//! Three modes differ in one number, how many backups must have a write before it is acknowledged
//! ([`Acknowledge`]), and so in what they promise:
//!
//! | mode | acknowledged when it is on the disk of | one backup away | a promotion may lose |
//! |---|---|---|---|
//! | `sync` | the primary and all backups | no write at all | nothing |
//! | `semisync` | the primary and one backup, or alone | goes on | see below |
//! | `async` | the primary | goes on | what was not yet sent |
//!
//! `semisync` goes on alone where no backup answers in time; a promotion then loses all of that,
//! and else what the backup that answered has and the promoted one has not.
//!
//! Nobody votes. An operator *promotes* a node with an **epoch** higher than any before; the epoch
//! travels with every message, and who hears of a later one follows its primary. That is all the
//! fencing there is: a primary that has not heard of its successor goes on, and what it
//! acknowledges then is kept only where the mode needs a backup that knows better.
//!
//! What always holds, and where it is enforced:
//!
//! ```text
//! an epoch can have one primary only                                Config::owner, promote
//! what a primary sends is on its own disk                           primary::next_append
//! acknowledged => committed by the mode's rule => on these disks    primary::advance_commit
//! within an epoch the primary's log only grows                      propose
//! a backup's log up to `verified` equals the primary's              backup
//! ```
//!
//! An entry that was acknowledged may still be lost in the two weaker modes: a promoted node's log
//! replaces all others, and the state of a node that had applied more is built again from what is
//! left. Terms are those of the Raft core, whose log and disk this core shares: a term is an
//! epoch, and the vote in it names its primary.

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

/// One node's part in the replication.
#[derive(Debug)]
pub struct PrimaryBackup {
    config: Config,
    /// The epoch, and its primary in the place of a vote.
    hard_state: HardState,
    /// What a primary keeps; none in a backup.
    primary: Option<Primary>,
    log: Log,
    partial_snapshot: PartialSnapshot,
    /// A backup: up to here its log is known to equal the log of this epoch's primary.
    verified: Index,
    /// A backup: ticks since it last heard its primary.
    silent_ticks: u64,
    reads: LocalReads,
    output: Output<Message>,
}

/// Why a node is not promoted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum EpochRefused {
    /// The epoch would not be a new one.
    #[error("epoch {asked} is not above {current}, which this node has heard of")]
    Stale {
        /// What was asked for.
        asked: Term,
        /// What the node knows.
        current: Term,
    },
    /// The epoch can only be another node's.
    #[error("epoch {asked} is node {owner}'s; the next that can be this node's is {next}")]
    NotOurs {
        /// What was asked for.
        asked: Term,
        /// Whose it is.
        owner: NodeId,
        /// What to ask for.
        next: Term,
    },
}

impl PrimaryBackup {
    /// A node with what it remembers from before. In a cluster without a past, the node with the
    /// lowest number is the primary of epoch 1.
    ///
    /// # Errors
    /// Where the configuration makes no sense.
    ///
    /// # Panics
    /// Where the recovered log has gaps, or none at its snapshot: recovery has checked that.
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
            core.begin_to_lead();
        }
        Ok(core)
    }

    /// One unit of time has passed.
    pub fn tick(&mut self) {
        self.silent_ticks += 1;
        self.tick_primary();
        self.tick_reads();
    }

    /// A message has come. What does not concern this node is dropped.
    pub fn step(&mut self, message: Message) {
        let is_from_peer =
            message.from != self.config.id && self.config.members.contains(&message.from);
        let is_owned = self.config.owner(message.epoch) == message.primary;
        let is_sound = is_from_peer && is_owned && message.is_well_formed();
        if message.to != self.config.id || !is_sound {
            return;
        }
        if message.epoch > self.term() {
            self.follow(message.epoch, message.primary);
        }
        if message.epoch < self.term() {
            // Whoever speaks for an epoch that is over is told so; answers are not answered.
            if message.body.is_request() {
                self.say(message.from, Body::Fenced);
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
            | Body::HeartbeatAnswer { .. } => self.handle_answer(from, &message.body),
            Body::ReadIndex { read } => self.handle_read_index(from, read),
            Body::ReadIndexAnswer { read, index } => self.reads.answered(read, index),
            Body::Fenced => {}
        }
    }

    /// A command to be replicated. It stands in the primary's log afterwards, under the returned
    /// name.
    ///
    /// # Errors
    /// Where this node is not the primary; nothing was appended then.
    pub fn propose(&mut self, command: Opaque) -> Result<LogId, ProposeError> {
        match self.primary {
            Some(_) => Ok(self.push(Payload::Command(command))),
            None => Err(ProposeError::NotLeader {
                leader: self.leader(),
            }),
        }
    }

    /// Somebody outside says that this node is the primary from now on, in a new epoch: the given
    /// one, or the next that can be its own.
    ///
    /// Epochs are dealt out to the nodes in turn, so that two nodes can never be promoted with the
    /// same one, whatever the operator does: their entries would have the same names.
    ///
    /// Its log is what the others will have. Whether that holds all that was acknowledged is the
    /// operator's business: `sync` has it in every log.
    ///
    /// # Errors
    /// Where the epoch is not new, or is another node's; nothing changed then.
    pub fn promote(&mut self, epoch: Option<Term>) -> Result<Term, EpochRefused> {
        let (current, id) = (self.term(), self.config.id);
        let next = (current + 1..)
            .find(|&epoch| self.config.owner(epoch) == id)
            .expect("epochs are dealt out to all members in turn");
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
        // The first entry of the epoch: a snapshot that holds it is newer than any of before.
        self.push(Payload::Noop);
        self.begin_to_lead();
        Ok(asked)
    }

    /// Takes the state right after the last entry handed out for applying as a snapshot.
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

    /// Drops the entries that the newest snapshot stands for, but for the last `kept` of them.
    pub fn drop_entries(&mut self, kept: u64) {
        self.log.drop_entries(kept);
    }

    /// All batches up to this one are durable.
    pub fn persisted(&mut self, batch: BatchId) {
        self.log.durability.persisted(batch);
        self.advance_commit();
    }

    /// Everything that the inputs since the last call have led to.
    pub fn take_output(&mut self) -> Output<Message> {
        self.advance_commit();
        self.flush_reads();
        self.flush_appends();
        self.log.take_batch(self.hard_state, &mut self.output);
        self.log.take_committed(self.durable(), &mut self.output);
        self.output.reads = self.reads.take_ready(self.readable());
        mem::take(&mut self.output)
    }

    /// Up to where the state may be shown as this epoch's: what a backup has applied of another
    /// epoch's log is not, until it knows that the primary has it too.
    fn readable(&self) -> Index {
        match self.primary {
            Some(_) => self.log.applied,
            None => self.log.applied.min(self.verified),
        }
    }

    /// Someone speaks for a later epoch.
    fn follow(&mut self, epoch: Term, primary: NodeId) {
        self.enter(epoch, primary);
        self.record(Event::Follows {
            term: epoch,
            leader: primary,
        });
        self.ask_reads();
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

    fn say(&mut self, to: NodeId, body: Body) {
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
