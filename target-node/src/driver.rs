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
//! [`Output`]: hand the batch to the disk, send what may run ahead of it, hold back what is a
//! promise until its batch is durable, apply, answer reads. Nothing in a round waits.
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
use crate::failure::Standing;
use crate::machine::{Applied, Machine, Proposal};
use crate::peer::{Links, Parcel, PeerEvent};
use crate::protocol::{
    Consistency, ErrorInfo, LogResponse, NetRuleState, NodeId, StateHash, Status,
};
use crate::raft::{BatchId, Forgot, Index, Output};
use crate::storage::Writer;
use clock::Clock;
use event_loop::EventLoop;
use forward::Forwards;
use monitor::OwedReplies;
use observer::TracedState;
use outbox::Outbox;
use read::PendingReads;
use redelivery::Redelivery;
use session::LogClock;
use unsound::DefectState;
use write::Writes;

pub(crate) use beacon::Beacon;
pub(crate) use error::DriverError;
pub(crate) use event_loop::Inbox;
pub(crate) use order::{Order, RuleOrder};
pub(crate) use parts::Parts;
pub(crate) use quorum::QuorumDriver;
pub(crate) use read::{DefaultRead, ReadRequest};
pub(crate) use replicated_log::ReplicatedLog;
pub(crate) use snapshot::machine_of;

/// What a node that does not lead does with a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Routing {
    /// Sends it to the leader and passes on the answer.
    Forward,
    /// Refuses it, and sends the client to the leader.
    Redirect,
    /// Refuses it, and names the leader.
    Reject,
}

/// What a node without a common order does with an operation that needs one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Conditional {
    /// Refuses it, in words
    Refuse,
    /// Reads, decides and writes; what others write in between is lost
    Unsafe,
}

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
        reply: oneshot::Sender<Result<Applied, ErrorInfo>>,
    },
    /// Be the primary from now on.
    Promote {
        epoch: Option<u64>,
        reply: oneshot::Sender<Result<u64, ErrorInfo>>,
    },
    /// Tell about yourself.
    Status { reply: oneshot::Sender<Status> },
    /// Tell the hashes of the state after an entry, the last one applied if none is named.
    Hash {
        index: Option<Index>,
        reply: oneshot::Sender<Result<StateHash, ErrorInfo>>,
    },
    /// Tell a part of the log.
    Log {
        from: Index,
        to: Index,
        reply: oneshot::Sender<Result<LogResponse, ErrorInfo>>,
    },
    /// Do what an administrator wants.
    Order {
        order: Order,
        reply: oneshot::Sender<Result<Status, ErrorInfo>>,
    },
    /// Treat some messages in a way of their own.
    Rule {
        order: RuleOrder,
        reply: oneshot::Sender<Result<Vec<NetRuleState>, ErrorInfo>>,
    },
}

/// The task that owns the core.
pub(crate) struct Driver<C: ReplicatedLog> {
    core: C,
    parts: Parts,
    outbox: Outbox<C::Message>,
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
    clock: Clock,
}

impl<C: ReplicatedLog> Driver<C> {
    /// The machine holds what the core's newest snapshot says.
    pub(crate) fn new(
        core: C,
        machine: Machine,
        parts: Parts,
        writer: Writer,
        links: Links,
    ) -> Self {
        let forwards = Forwards::new(parts.boot);
        let clock = Clock::new(parts.inbox.tick);
        let outbox = Outbox::new(&parts, writer, links);
        Self {
            owed: None,
            redelivery: Redelivery::new(parts.redeliver, parts.election_ticks),
            unsound: DefectState::default(),
            core,
            parts,
            outbox,
            machine,
            writes: Writes::default(),
            reads: PendingReads::default(),
            forwards,
            log_clock: LogClock::default(),
            traced: None,
            installed: 0,
            now: 0,
            clock,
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
        self.stop();
        Ok(())
    }

    /// Tells the core what its clock says: one that is monotonic, and goes on while the process
    /// does not.
    fn observe(&mut self) {
        self.core.observe(self.clock.now());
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

    /// Gives the core a message.
    fn step(&mut self, parcel: Parcel) {
        self.observe();
        if let Some(message) = C::message(parcel) {
            self.core.step(message);
            self.trace_changes();
        }
    }

    fn publish_standing(&self) {
        let Standing { term, leader } = self.standing();
        self.parts.beacon.stand(term, leader);
    }

    fn standing(&self) -> Standing {
        Standing {
            term: self.core.term(),
            leader: self.core.leader(),
        }
    }

    /// Tells everyone who waits, and closes the log.
    fn stop(mut self) {
        self.abandon_writes();
        self.abort_reads();
        self.outbox.close();
    }
}

impl<C: ReplicatedLog> EventLoop for Driver<C> {
    fn inbox(&mut self) -> &mut Inbox {
        &mut self.parts.inbox
    }

    fn persisted(&mut self, batch: BatchId) {
        self.core.persisted(batch);
        self.trace_changes();
        self.outbox.persisted(batch);
    }

    fn take_peer_event(&mut self, event: PeerEvent) {
        match event {
            PeerEvent::Arrived { from, parcel } if !self.outbox.has_rules() => {
                self.take_parcel(from, parcel);
            }
            PeerEvent::Arrived { from, parcel } => {
                for addressed in self.outbox.admit(from, parcel) {
                    self.take_parcel(addressed.from, addressed.parcel);
                }
            }
            PeerEvent::Lost { to } => self.forward_lost(to),
        }
    }

    fn take_request(&mut self, request: Request) {
        match request {
            Request::Read {
                consistency,
                request,
            } => self.read(consistency, request),
            Request::Write { proposal, reply } => self.write(proposal, reply),
            Request::Promote { epoch, reply } => {
                let promoted = self.core.promote(epoch);
                self.trace_changes();
                let _ = reply.send(promoted.map_err(|refusal| self.refuse(refusal)));
            }
            Request::Status { reply } => {
                let _ = reply.send(self.status());
            }
            Request::Hash { index, reply } => {
                let _ = reply.send(self.hash_at(index));
            }
            Request::Log { from, to, reply } => {
                let _ = reply.send(Ok(self.log(from, to)));
            }
            Request::Order { order, reply } => self.obey(order, reply),
            Request::Rule { order, reply } => self.rule(order, reply),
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
        if let Some(Forgot { commit, last }) = self.core.forgot() {
            return Err(DriverError::Forgot { commit, last });
        }
        if let Some(breach) = self.core.breach() {
            return Err(DriverError::Breach(breach));
        }
        let output = self.core.take_output();
        self.trace_changes();
        self.trace_lapses();
        if output.is_empty() {
            return Ok(());
        }
        let Output {
            batch,
            send_now,
            send_durable,
            barrier,
            rebuild,
            committed,
            reads,
            events,
        } = output;
        if let Some(batch) = &batch {
            self.trace_batch(batch);
        }
        self.persist(batch);
        self.outbox.send_now(send_now);
        self.outbox.send_durable(barrier, send_durable);
        self.publish_standing();
        for event in events {
            self.take_event(event);
        }
        if rebuild {
            self.parts.failpoints.pass(Site::BeforeInstall);
            self.restore()?;
            self.trace_restored();
            self.parts.failpoints.pass(Site::AfterInstall);
        }
        for entry in &self.in_turn(committed) {
            self.apply(entry);
        }
        let applied = self.core.log().applied;
        self.parts.beacon.apply(applied);
        for read in reads {
            self.answer_read(read);
        }
        self.compact();
        Ok(())
    }
}
