//! The driver: the task that owns the replication core and performs its I/O.
//!
//! ```text
//!  server ── requests ──▶┌────────┐── batch ──────────▶ writer thread ─┐
//!  peers ─── events ────▶│ driver │◀───────────── persisted ───────────┘
//!  clock ─── ticks ─────▶└────────┘── messages ───────▶ links
//! ```
//!
//! Each iteration drains the input queues and then processes the core's output once, so concurrent
//! requests share one append, disk write, fsync and read round. The steps follow the order of
//! [`Output`](crate::raft::Output): submit the batch to the log writer, send the messages that need
//! not wait for it, hold the others until the batch is durable, apply committed entries, and serve
//! reads. An iteration never blocks.
//!
//! | module | purpose |
//! |---|---|
//! | [`event_loop`] | the loop, shared by all cores |
//! | [`outbox`] | outgoing batches and messages, including those waiting for an fsync |
//! | [`observer`], [`monitor`] | trace events and invariant checks |
//! | [`replicated_log`] | the interface that a log-based replication mode implements |
//! | [`mod@write`], [`read`], [`forward`], [`deferred`], [`commit_waiter`] | pending requests |

#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "the driver owns the clock"
)]

mod admin;
mod beacon;
mod clock;
mod commit_waiter;
mod defects;
mod deferred;
mod error;
mod event_loop;
mod forward;
mod monitor;
mod observer;
mod outbox;
mod parts;
mod primary_backup;
mod quorum;
mod read;
mod redelivery;
mod replicated_log;
mod report;
mod session;
mod snapshot;
mod write;

use tokio::sync::{oneshot, watch};

use crate::failpoint::Site;
use crate::failure::TermAndLeader;
use crate::machine::{Applied, Machine, Proposal};
use crate::peer::PeerMessage;
use crate::protocol::{
    Consistency, ErrorInfo, LogResponse, NetRuleState, NodeId, StateHash, Status,
};
use crate::raft::{BatchId, Forgot, Index, Raft, Role};
use defects::DefectState;
use event_loop::EventLoop;
use forward::Forwards;
use monitor::OwedReplies;
use observer::TracedState;
use read::PendingReads;
use redelivery::Redelivery;
use session::LogClock;
use write::Writes;

pub(crate) use admin::{AdminCommand, RuleCommand};
pub(crate) use beacon::Beacon;
pub(crate) use clock::Clock;
pub(crate) use error::DriverError;
pub(crate) use event_loop::Inbox;
pub(crate) use outbox::Outbox;
pub(crate) use parts::Parts;
pub(crate) use quorum::QuorumDriver;
pub(crate) use read::ReadRequest;
pub(crate) use replicated_log::ReplicatedLog;
pub(crate) use snapshot::machine_of;

/// The channel on which the driver sends the response to a request.
pub(crate) type Reply<T> = oneshot::Sender<Result<T, ErrorInfo>>;

/// A request from the HTTP server to the driver.
#[derive(Debug)]
pub(crate) enum Request {
    /// Read from the state machine.
    Read {
        consistency: Option<Consistency>,
        request: ReadRequest,
    },
    /// Replicate and apply a proposal.
    Write {
        proposal: Proposal,
        reply: Reply<Applied>,
    },
    /// Promote this node to primary.
    Promote {
        epoch: Option<u64>,
        reply: Reply<u64>,
    },
    /// Report the node's status.
    Status { reply: Reply<Status> },
    /// Report the state hashes at `index`, or at the last applied entry if it is `None`.
    Hash {
        index: Option<Index>,
        reply: Reply<StateHash>,
    },
    /// Report the log entries in `from..=to`.
    Log {
        from: Index,
        to: Index,
        reply: Reply<LogResponse>,
    },
    /// Run an admin command.
    Admin {
        command: AdminCommand,
        reply: Reply<Status>,
    },
    /// List or change the message rules.
    Rule {
        command: RuleCommand,
        reply: Reply<Vec<NetRuleState>>,
    },
}

/// The task that owns a log-based core and its state machine.
pub(crate) struct Driver<C: ReplicatedLog> {
    core: C,
    parts: Parts,
    machine: Machine,
    writes: Writes,
    reads: PendingReads,
    forwards: Forwards,
    log_clock: LogClock,
    traced: Option<TracedState>,
    owed: OwedReplies,
    redelivery: Redelivery,
    defect_state: DefectState,
    /// The number of snapshots installed from leaders since startup.
    installed: u64,
    /// The number of ticks since startup.
    now: u64,
}

impl<C: ReplicatedLog> Driver<C> {
    /// Creates a driver. `machine` must hold the state of the core's latest snapshot.
    pub(crate) fn new(core: C, machine: Machine, parts: Parts) -> Self {
        let forwards = Forwards::new(parts.boot);
        Self {
            owed: None,
            redelivery: Redelivery::new(parts.settings.args.redeliver, parts.election_timeout()),
            defect_state: DefectState::default(),
            core,
            parts,
            machine,
            writes: Writes::default(),
            reads: PendingReads::default(),
            forwards,
            log_clock: LogClock::default(),
            traced: None,
            installed: 0,
            now: 0,
        }
    }

    /// Runs until `stop` becomes true or a fatal error occurs, such as a failed log write.
    pub(crate) async fn run(mut self, stop: watch::Receiver<bool>) -> Result<(), DriverError> {
        self.run_startup_defects();
        if let Some(raft) = self.core.raft() {
            self.parts.outbox.reporter.started(raft);
            self.report_restored();
        }
        self.trace_start();
        self.trace_recovered();
        self.start_monitor();
        self.parts.beacon.start();
        event_loop::run(&mut self, stop).await?;
        self.abandon_writes();
        self.abort_reads();
        self.parts.outbox.close();
        Ok(())
    }

    /// Passes the current time to the Raft core. The clock is monotonic and keeps running while the
    /// process is paused.
    fn observe(&mut self) {
        if let Some(raft) = self.core.raft_mut() {
            raft.observe(self.parts.inbox.clock.now());
        }
    }

    /// Returns true if a committed configuration excludes this node.
    fn is_outside(&self) -> bool {
        self.core.raft().is_some_and(Raft::is_outside)
    }

    /// Delivers a peer message to the core.
    fn step(&mut self, message: PeerMessage) {
        self.observe();
        let reporter = &mut self.parts.outbox.reporter;
        if let PeerMessage::Raft(message) = &message {
            reporter.receiving(message);
        }
        let Some(message) = C::message(message) else {
            return;
        };

        let was_leader = self.core.role() == Role::Leader;
        self.core.step(message);
        if !was_leader {
            reporter.followed(self.core.log().commit);
        }
        self.trace_changes();
    }

    /// Reports that the state machine was restored from the latest snapshot, if there is one.
    fn report_restored(&self) {
        if let Some(snapshot) = &self.core.log().snapshot {
            (self.parts.outbox.reporter).restored(snapshot.last, self.machine.hash());
        }
    }
}

impl<C: ReplicatedLog> EventLoop for Driver<C> {
    fn parts(&mut self) -> &mut Parts {
        &mut self.parts
    }

    fn persisted(&mut self, batch: BatchId) {
        self.core.persisted(batch);
        self.trace_changes();
        self.parts.outbox.persisted(batch);
    }

    fn term_and_leader(&self) -> TermAndLeader {
        TermAndLeader {
            term: self.core.term(),
            leader: self.core.leader(),
        }
    }

    fn handle_message(&mut self, from: NodeId, message: PeerMessage) {
        match message {
            PeerMessage::Propose { ticket, command } => self.propose_for(from, ticket, command),
            PeerMessage::Proposed { ticket, result } => self.forwarded(from, ticket, &result),
            message => {
                if self.redelivery.admit(&message, self.now) {
                    self.step(message);
                }
            }
        }
    }

    fn link_lost(&mut self, to: NodeId) {
        self.forward_lost(to);
    }

    fn handle_request(&mut self, request: Request) {
        match request {
            Request::Read {
                consistency,
                request,
            } => self.read(consistency, request),
            Request::Write { proposal, reply } => self.write(proposal, reply),
            Request::Promote { epoch, reply } => drop(reply.send(self.promote(epoch))),
            Request::Status { reply } => drop(reply.send(Ok(self.status()))),
            Request::Hash { index, reply } => drop(reply.send(self.hash_at(index))),
            Request::Log { from, to, reply } => drop(reply.send(Ok(self.log(from, to)))),
            Request::Admin { command, reply } => drop(reply.send(self.run_admin_command(command))),
            Request::Rule { command, reply } => drop(reply.send(self.rule(command))),
        }
    }

    fn tick(&mut self) {
        self.now += 1;
        self.observe();
        self.core.tick();
        self.trace_changes();
        self.expire_writes();
        self.expire_sessions();
        self.drop_abandoned_reads();
        self.check_tick();
        while let Some(message) = self.redelivery.take_due(self.now) {
            self.step(message);
        }
    }

    fn process_output(&mut self) -> Result<(), DriverError> {
        self.resume_deferred();
        self.begin_reads();
        if let Some(Forgot { commit, last }) = self.core.raft().and_then(Raft::forgot) {
            return Err(DriverError::Forgot { commit, last });
        }
        if let Some(breach) = self.core.raft().and_then(Raft::breach) {
            return Err(DriverError::Breach(breach));
        }
        let output = self.core.take_output();
        if let Some(raft) = self.core.raft() {
            self.parts.outbox.reporter.advanced(raft, &output);
        }
        self.trace_changes();
        self.trace_lapses();
        if output.is_empty() {
            return Ok(());
        }
        if let Some(batch) = &output.batch {
            self.trace_batch(batch);
        }
        self.persist(output.batch);
        self.parts.outbox.send_now(output.send_now);
        self.parts
            .outbox
            .send_durable(output.barrier, output.send_durable);
        self.parts
            .beacon
            .set_term_and_leader(self.core.term(), self.core.leader());
        for event in output.events {
            self.handle_event(event);
        }
        if output.rebuild {
            self.parts.pass(Site::BeforeInstall);
            self.restore()?;
            self.trace_restored();
            self.report_restored();
            self.parts.pass(Site::AfterInstall);
        }
        for entry in &self.order_for_apply(output.committed) {
            self.apply(entry);
        }
        let applied = self.core.log().applied;
        self.parts.beacon.set_applied(applied);
        for read in output.reads {
            self.serve_ready_reads(read);
        }
        self.compact();
        Ok(())
    }
}
