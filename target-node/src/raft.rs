//! The Raft core: a single-threaded state machine with no access to a clock, disk or network.
//!
//! ```text
//!   step(message)  tick()  propose(command)  read()  persisted(batch)
//!         └───────────┴──────────┬──────────────┴──────────┘
//!                              Raft      inputs change only in-memory state
//!                                │
//!                          take_output()  ──▶  Output: batches, messages, entries, reads
//! ```
//!
//! The core is deterministic: the caller supplies a seeded random number generator, and time is
//! counted in ticks. The protocol is in `election`, `replication`, `commit` and `read`, and its
//! data structures are in `log`, `progress`, `quorum`, `durability` and `read_round`. `monitor`
//! checks the core at run time.
//!
//! Invariants, and the code that enforces them:
//!
//! ```text
//! applied <= commit, applied <= durable <= last     log::take_committed, durability
//! match index < next index                          progress
//! a leader never truncates its own log              only followers reach replication::truncate
//! commit never decreases                            commit::{advance_commit, learn_commit}
//! ```
//!
//! In comments, "Raft paper" is Ongaro and Ousterhout, "In Search of an Understandable Consensus
//! Algorithm (Extended Version)", 2014, and "Raft thesis" is Ongaro, "Consensus: Bridging Theory
//! and Practice".

mod breach;
mod change;
pub(crate) mod chunks;
mod commit;
mod config;
pub(crate) mod durability;
mod election;
mod entry;
mod lease;
pub(crate) mod log;
mod members;
mod membership;
mod message;
pub(crate) mod monitor;
mod output;
mod progress;
mod quorum;
mod read;
pub(crate) mod read_round;
mod replication;
mod role;
mod snapshot;
mod timer;
mod transfer;
mod unsound;
mod view;

use std::mem;
use std::num::NonZeroUsize;

use rand::rngs::ChaCha8Rng;
use thiserror::Error;

pub use breach::Breach;
pub use change::{Change, ChangeError, ConfChange, Effect};
pub use commit::Forgot;
pub use config::{Config, ConfigError, Jitter};
pub use entry::{Entry, HardState, Index, LogId, NodeId, Opaque, Payload, Term};
pub use members::Members;
pub use message::{AppendOutcome, Body, Message};
pub use output::{Batch, BatchId, Event, Output, ReadyRead};
pub use read_round::{Moment, ReadMode};
pub use role::Role;
pub use snapshot::{Recovered, Snapshot};
pub use transfer::TransferError;

use crate::defect::SeededDefect;
use chunks::PartialSnapshot;
use log::Log;
use membership::Membership;
use monitor::{Input, Monitor};
use quorum::Quorum;
use read_round::LocalReads;
use role::State;
use timer::ElectionTimer;

/// The Raft state of one node.
#[derive(Debug)]
pub struct Raft {
    config: Config,
    membership: Membership,
    quorum: Quorum,
    hard_state: HardState,
    state: State,
    leader: Option<NodeId>,
    log: Log,
    partial_snapshot: PartialSnapshot,
    /// The minimum number of chunks into which a snapshot is split for sending.
    snapshot_chunks: NonZeroUsize,
    forgot: Option<Forgot>,
    breach: Option<Breach>,
    reads: LocalReads,
    timer: ElectionTimer,
    /// The latest clock reading passed to [`Raft::observe`].
    now: Moment,
    rng: ChaCha8Rng,
    output: Output,
    monitor: Option<Box<Monitor>>,
}

/// The error returned by [`Raft::read`] if this node does not know the current leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("no leader is known")]
pub struct NoLeader;

/// The reason why a proposal was rejected. Nothing was appended to the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum ProposeError {
    /// This node is not the leader.
    #[error("this node is not the leader")]
    NotLeader {
        /// The current leader, if known.
        leader: Option<NodeId>,
    },
    /// A leadership transfer is in progress.
    #[error("this node is transferring leadership to node {to}")]
    Transferring {
        /// The target of the transfer.
        to: NodeId,
    },
}

impl Raft {
    /// Creates a follower from the state that was `recovered` from disk, which may be empty.
    ///
    /// # Errors
    /// Returns an error if `config` is invalid.
    ///
    /// # Panics
    /// Panics if the recovered log has gaps or does not reach its snapshot. Recovery checks both.
    pub fn new(
        config: Config,
        mut recovered: Recovered,
        rng: ChaCha8Rng,
    ) -> Result<Self, ConfigError> {
        config.validate()?;
        let last = recovered.last().term;
        let hard_state = unsound::initial_hard_state(config.defects, recovered.hard_state, last);
        recovered.hard_state = hard_state;
        let log = Log::new(recovered);
        let members = log.snapshot.as_ref().map_or_else(
            || Members::of(config.voters.clone()),
            |snapshot| snapshot.members.clone(),
        );
        let membership = Membership::new(
            config.conf_effective,
            members,
            log.applied,
            log.range(1, Index::MAX),
        )
        .restored(config.defects);
        let mut raft = Self {
            quorum: Quorum::new(membership.current().1),
            membership,
            hard_state,
            state: State::Follower,
            leader: None,
            log,
            partial_snapshot: PartialSnapshot::default(),
            snapshot_chunks: NonZeroUsize::MIN,
            forgot: None,
            breach: None,
            reads: LocalReads::new(config.first_read),
            timer: ElectionTimer::new(&config, hard_state.term),
            now: 0,
            rng,
            output: Output::default(),
            monitor: None,
            config,
        };
        raft.restart_timer();
        Ok(raft)
    }

    /// Advances the logical clock by one tick.
    pub fn tick(&mut self) {
        self.monitored(Input::Tick, Self::handle_tick);
    }

    fn handle_tick(&mut self) {
        self.timer.pass();
        self.count_own_vote();
        match self.role() {
            Role::Leader => self.tick_leader(),
            Role::Follower | Role::PreCandidate | Role::Candidate => self.tick_election(),
        }
        self.tick_reads();
    }

    /// Processes a message from a peer. Drops malformed and misaddressed messages.
    pub fn step(&mut self, message: Message) {
        // Accept non-members too: the sender may be a member of a later configuration.
        let is_for_this_node = message.to == self.config.id && message.from != self.config.id;
        if is_for_this_node && message.is_well_formed() {
            match self.monitor {
                Some(_) => self.monitored(Input::Message(&message.clone()), |raft| {
                    raft.receive(message);
                }),
                None => self.receive(message),
            }
        }
    }

    fn receive(&mut self, message: Message) {
        let committed = message.body.committed();
        self.handle_message(message);
        self.learn_committed(committed);
    }

    fn handle_message(&mut self, message: Message) {
        // A pre-vote request never changes the term, so handle it before comparing terms.
        if let Body::PreVote { campaign, last, .. } = message.body {
            return self.handle_pre_vote(message.from, campaign, last);
        }
        let is_ahead = message.term > self.term();
        // An active leader blocks vote requests, except those of a leadership transfer.
        let is_disruptive = matches!(message.body, Body::Vote { is_transfer, .. }
            if !is_transfer || self.has_defect(SeededDefect::TransferVoteIgnored));
        let is_ignored =
            is_disruptive && self.has_active_leader() || self.is_from_removed_node(&message);
        if is_ahead && is_ignored {
            return;
        }
        let was_stale = is_ahead && self.role() == Role::PreCandidate;
        if is_ahead {
            self.become_follower(message.term);
        }
        // A node with a lower term can still grant a pre-vote for this node's next term.
        if matches!(message.body, Body::PreVoteResponse { .. }) {
            return self.handle_pre_vote_response(&message, was_stale);
        }
        if message.term < self.term() && !self.accepts_stale(&message) {
            self.respond_to_stale(&message);
            return;
        }
        if message.body.is_from_leader() {
            self.record_leader_contact(message.from);
            if self.role() == Role::Leader {
                return;
            }
        }
        if let State::Leader(leader) = &mut self.state {
            leader.heard.insert(message.from);
        }
        self.dispatch(message);
    }

    fn dispatch(&mut self, message: Message) {
        let from = message.from;
        match message.body {
            Body::Vote {
                last, is_transfer, ..
            } => self.handle_vote(from, last, is_transfer),
            Body::VoteResponse { granted, .. } => self.handle_vote_response(from, granted),
            Body::PreVote { .. } | Body::PreVoteResponse { .. } => {
                unreachable!("pre-vote messages are handled before the terms are compared")
            }
            Body::Append {
                prev,
                entries,
                commit,
            } => {
                self.handle_append(from, prev, entries, commit);
            }
            Body::Snapshot {
                last,
                members,
                total,
                offset,
                chunk,
            } => {
                let part = Snapshot {
                    last,
                    members,
                    state: chunk,
                };
                self.handle_snapshot(from, part, offset, total);
            }
            Body::SnapshotResponse { last, received } => {
                if let Some(progress) = self.progress_of(from) {
                    progress.received(last, received);
                }
            }
            Body::TimeoutNow => self.handle_timeout_now(),
            Body::AppendResponse(outcome) => self.handle_append_response(from, outcome),
            Body::Heartbeat { commit, round } => self.handle_heartbeat(from, commit, round),
            Body::HeartbeatResponse { round } => self.handle_heartbeat_response(from, round),
            Body::ReadIndex { read, mode } => self.handle_read_index(from, read, mode),
            Body::ReadIndexResponse { read, index } => self.reads.answered(read, index),
        }
    }

    /// Handles a message from an earlier term. A stale leader or candidate receives a rejection
    /// that carries the current term. All other stale messages are dropped.
    ///
    /// The response to a stale leader is needed for liveness. A node that raised its term during a
    /// partition ignores the leader. If its own vote requests are also ignored or lost, it could
    /// otherwise never rejoin (etcd pull request 5468).
    fn respond_to_stale(&mut self, message: &Message) {
        match &message.body {
            Body::Vote { .. } => self.send_vote_response(message.from, false),
            _ if self.has_defect(SeededDefect::NoStaleTermNudge) => {}
            Body::Append { prev, .. } => {
                let rejection = AppendOutcome::Rejected {
                    at: prev.index,
                    hint: LogId::ZERO,
                };
                self.send(message.from, Body::AppendResponse(rejection));
            }
            Body::Heartbeat { .. } | Body::Snapshot { .. } | Body::TimeoutNow => {
                let rejection = AppendOutcome::Rejected {
                    at: 0,
                    hint: LogId::ZERO,
                };
                self.send(message.from, Body::AppendResponse(rejection));
            }
            _ => {}
        }
    }

    /// Appends `command` to the leader's log and returns its ID. The entry may never be committed.
    ///
    /// # Errors
    /// Fails, and appends nothing, if this node is not the leader or is transferring leadership.
    pub fn propose(&mut self, command: Opaque) -> Result<LogId, ProposeError> {
        if self.role() != Role::Leader {
            return Err(ProposeError::NotLeader {
                leader: self.leader,
            });
        }
        match self.transferring_to() {
            None => Ok(self.push(Payload::Command(command))),
            Some(to) => Err(ProposeError::Transferring { to }),
        }
    }

    /// Notifies the core that all batches up to and including `batch` are durable.
    pub fn persisted(&mut self, batch: BatchId) {
        self.monitored(Input::Persisted(batch), |raft| raft.on_persisted(batch));
    }

    fn on_persisted(&mut self, batch: BatchId) {
        self.log.durability.persisted(batch);
        self.count_own_vote();
        self.advance_commit();
    }

    /// Returns the effects of all inputs since the previous call.
    pub fn take_output(&mut self) -> Output {
        self.monitored(Input::Flush, Self::flush);
        mem::take(&mut self.output)
    }

    fn flush(&mut self) {
        self.leave_joint();
        self.log_reads();
        self.flush_reads();
        self.flush_appends();
        self.flush_transfer();
        self.step_down_if_removed();
        self.log.take_batch(self.hard_state, &mut self.output);
        self.take_committed();
        self.respond_to_logged_reads();
        self.output.reads = self.reads.take_ready(self.readable());
    }

    fn send(&mut self, to: NodeId, body: Body) {
        let queue = if body.is_promise() && !self.skips_fsync(&body) {
            &mut self.output.send_durable
        } else {
            &mut self.output.send_now
        };
        queue.push(Message {
            from: self.config.id,
            to,
            term: self.hard_state.term,
            body,
        });
    }

    fn record(&mut self, event: Event) {
        self.output.events.push(event);
    }

    /// Returns the other voters, including the outgoing voters of a joint configuration.
    fn peers(&self) -> Vec<NodeId> {
        let members = self.members();
        let voters = members.voters.union(&members.outgoing).copied();
        voters.filter(|&id| id != self.config.id).collect()
    }
}
