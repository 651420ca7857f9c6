//! The one task that owns the core, and carries out what it wants.
//!
//! ```text
//!  server ── requests ──▶┌────────┐── batch ──────────▶ writer thread ─┐
//!  peers ─── events ────▶│ driver │◀───────────── persisted ───────────┘
//!  clock ─── ticks ─────▶└────────┘── parcels ────────▶ links
//! ```
//!
//! Each round takes everything that waits, then carries out the core's output once: so requests
//! that come together share an append, a write, a sync and a read round. The order is that of
//! [`Output`](crate::raft::Output): hand the batch to the disk, send what may run ahead of it, hold
//! back what is a promise until its batch is durable, apply, answer reads. A round never waits.
//!
//! | file | what |
//! |---|---|
//! | [`event_loop`] | the loop, the same for every core |
//! | [`outbox`] | what leaves: batches, messages, promises held back |
//! | [`observer`], [`monitor`] | the trace: what the core does, and what it fails to do |
//! | [`replicated_log`] | what a core must offer to be driven here: a mode of replication |
//! | [`mod@write`], [`read`], [`forward`], [`deferred`], [`commit_waiter`] | who waits for what |

#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "the driver owns the clock"
)]

mod beacon;
mod clock;
mod commit_waiter;
mod deferred;
mod error;
mod event_loop;
mod forward;
mod monitor;
mod observer;
mod order;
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
mod unsound;
mod write;

use tokio::sync::{oneshot, watch};

use crate::failpoint::Site;
use crate::failure::TermAndLeader;
use crate::machine::{Applied, Machine, Proposal};
use crate::peer::Parcel;
use crate::protocol::{
    Consistency, ErrorInfo, LogResponse, NetRuleState, NodeId, StateHash, Status,
};
use crate::raft::{BatchId, Forgot, Index, Raft};
use event_loop::EventLoop;
use forward::Forwards;
use monitor::OwedReplies;
use observer::TracedState;
use read::PendingReads;
use redelivery::Redelivery;
use session::LogClock;
use unsound::DefectState;
use write::Writes;

pub(crate) use beacon::Beacon;
pub(crate) use clock::Clock;
pub(crate) use error::DriverError;
pub(crate) use event_loop::Inbox;
pub(crate) use order::{Order, RuleOrder};
pub(crate) use outbox::Outbox;
pub(crate) use parts::Parts;
pub(crate) use quorum::QuorumDriver;
pub(crate) use read::ReadRequest;
pub(crate) use replicated_log::ReplicatedLog;
pub(crate) use snapshot::machine_of;

/// Where the answer to a request goes.
pub(crate) type Reply<T> = oneshot::Sender<Result<T, ErrorInfo>>;

/// What a client asks for.
#[derive(Debug)]
pub(crate) enum Request {
    /// Look at the state.
    Read {
        consistency: Option<Consistency>,
        request: ReadRequest,
    },
    /// Change a key.
    Write {
        proposal: Proposal,
        reply: Reply<Applied>,
    },
    /// Be the primary from now on.
    Promote {
        epoch: Option<u64>,
        reply: Reply<u64>,
    },
    /// Tell about yourself.
    Status { reply: Reply<Status> },
    /// Tell the hashes of the state after an entry, the last one applied if none is named.
    Hash {
        index: Option<Index>,
        reply: Reply<StateHash>,
    },
    /// Tell a part of the log.
    Log {
        from: Index,
        to: Index,
        reply: Reply<LogResponse>,
    },
    /// Do what an administrator wants.
    Order { order: Order, reply: Reply<Status> },
    /// Treat some messages in a way of their own.
    Rule {
        order: RuleOrder,
        reply: Reply<Vec<NetRuleState>>,
    },
}

/// The task that owns the core.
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
    unsound: DefectState,
    /// Snapshots taken from leaders.
    installed: u64,
    /// Ticks since the start.
    now: u64,
}

impl<C: ReplicatedLog> Driver<C> {
    /// The machine holds what the core's newest snapshot says.
    pub(crate) fn new(core: C, machine: Machine, parts: Parts) -> Self {
        let forwards = Forwards::new(parts.boot);
        Self {
            owed: None,
            redelivery: Redelivery::new(parts.settings.args.redeliver, parts.election_timeout()),
            unsound: DefectState::default(),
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

    /// Runs until told to stop, or until the log fails.
    pub(crate) async fn run(mut self, stop: watch::Receiver<bool>) -> Result<(), DriverError> {
        self.misread();
        self.introduce();
        self.trace_recovered();
        self.start_monitor();
        self.parts.beacon.start();
        event_loop::run(&mut self, stop).await?;
        self.abandon_writes();
        self.abort_reads();
        self.parts.outbox.close();
        Ok(())
    }

    /// Tells the core what its clock says: one that is monotonic, and goes on while the process
    /// does not.
    fn observe(&mut self) {
        if let Some(raft) = self.core.raft_mut() {
            raft.observe(self.parts.inbox.clock.now());
        }
    }

    /// True where a committed configuration leaves this node out.
    fn is_outside(&self) -> bool {
        self.core.raft().is_some_and(Raft::is_outside)
    }

    /// Gives the core a message.
    fn step(&mut self, parcel: Parcel) {
        self.observe();
        if let Some(message) = C::message(parcel) {
            self.core.step(message);
            self.trace_changes();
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

    fn take_parcel(&mut self, from: NodeId, parcel: Parcel) {
        match parcel {
            Parcel::Propose { ticket, command } => self.propose_for(from, ticket, command),
            Parcel::Proposed { ticket, result } => self.forwarded(from, ticket, &result),
            parcel => {
                if self.redelivery.admit(&parcel, self.now) {
                    self.step(parcel);
                }
            }
        }
    }

    fn link_lost(&mut self, to: NodeId) {
        self.forward_lost(to);
    }

    fn take_request(&mut self, request: Request) {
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
            Request::Order { order, reply } => drop(reply.send(self.obey(order))),
            Request::Rule { order, reply } => drop(reply.send(self.rule(order))),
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
        while let Some(parcel) = self.redelivery.take_due(self.now) {
            self.step(parcel);
        }
    }

    fn carry_out(&mut self) -> Result<(), DriverError> {
        self.resume_deferred();
        self.begin_reads();
        if let Some(Forgot { commit, last }) = self.core.raft().and_then(Raft::forgot) {
            return Err(DriverError::Forgot { commit, last });
        }
        if let Some(breach) = self.core.raft().and_then(Raft::breach) {
            return Err(DriverError::Breach(breach));
        }
        let output = self.core.take_output();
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
            .stand(self.core.term(), self.core.leader());
        for event in output.events {
            self.take_event(event);
        }
        if output.rebuild {
            self.parts.pass(Site::BeforeInstall);
            self.restore()?;
            self.trace_restored();
            self.parts.pass(Site::AfterInstall);
        }
        for entry in &self.in_turn(output.committed) {
            self.apply(entry);
        }
        let applied = self.core.log().applied;
        self.parts.beacon.apply(applied);
        for read in output.reads {
            self.answer_read(read);
        }
        self.compact();
        Ok(())
    }
}
