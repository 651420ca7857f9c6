//! A leaderless node, driven: nobody to forward to, no log in common, and so no common state; what
//! is shared with the other modes is the loop, what leaves the node, and what a command means.

mod order;

use std::collections::BTreeMap;
use std::mem;

use serde_json::Value;
use tokio::sync::watch;

use super::event_loop::{self, EventLoop};
use super::{DriverError, Parts, ReadRequest, Reply, Request};
use crate::failpoint::Site;
use crate::failure::TermAndLeader;
use crate::machine::{Applied, Command, Outcome, Proposal, apply_alone};
use crate::peer::Parcel;
use crate::protocol::{Consistency, ErrorCode, ErrorInfo, GetResponse, Meta, Stage, Status};
use crate::quorum::{Answer, Decision, Quorum, Register, Stage as Reached, Stamp};
use crate::raft::{BatchId, LogId, NodeId, Opaque};

/// The task that owns a leaderless core.
pub(crate) struct QuorumDriver {
    core: Quorum,
    parts: Parts,
    pending: BTreeMap<u64, PendingOperation>,
}

/// Who waits for an operation.
enum PendingOperation {
    Read(Reply<GetResponse>),
    Write {
        command: Command,
        /// What it comes to, once that is decided.
        outcome: Option<Outcome>,
        reply: Reply<Applied>,
    },
}

/// How many operations may be under way.
const WAITING_MAX: usize = 4096;

impl QuorumDriver {
    pub(crate) fn new(core: Quorum, parts: Parts) -> Self {
        Self {
            core,
            parts,
            pending: BTreeMap::new(),
        }
    }

    /// Runs until told to stop, or until the log fails.
    pub(crate) async fn run(mut self, stop: watch::Receiver<bool>) -> Result<(), DriverError> {
        self.introduce();
        self.parts.beacon.start();
        event_loop::run(&mut self, stop).await?;
        let message = "the node is stopping";
        for pending in mem::take(&mut self.pending).into_values() {
            self.fail(pending, ErrorCode::ShuttingDown, Stage::Unknown, message);
        }
        self.parts.outbox.close();
        Ok(())
    }

    fn get(&mut self, key: &str, consistency: Option<Consistency>, reply: Reply<GetResponse>) {
        if consistency == Some(Consistency::Local) {
            let found = self.response(self.core.register(key));
            let _ = reply.send(Ok(found));
        } else if self.pending.len() >= WAITING_MAX {
            let pending = PendingOperation::Read(reply);
            self.fail(pending, ErrorCode::Overloaded, Stage::PreAppend, FULL);
        } else {
            let operation = self.core.read(key);
            self.pending
                .insert(operation, PendingOperation::Read(reply));
        }
    }

    fn write(&mut self, proposal: Proposal, reply: Reply<Applied>) {
        let Proposal {
            command,
            request_id,
            ..
        } = proposal;
        let key = command.key().filter(|_| request_id.is_none());
        let Some(key) = key.map(str::to_owned) else {
            let _ = reply.send(Err(unsupported()));
            return;
        };
        let flags = &self.parts.settings.args.replication;
        let is_refused = !command.is_blind() && !flags.takes_conditionals();
        let pending = PendingOperation::Write {
            command,
            outcome: None,
            reply,
        };
        if is_refused {
            let message = "a leaderless quorum has no order in which to decide this: only reads \
                           and plain writes are taken (--conditional refuse)";
            self.fail(pending, ErrorCode::Unsupported, Stage::PreAppend, message);
        } else if self.pending.len() >= WAITING_MAX {
            self.fail(pending, ErrorCode::Overloaded, Stage::PreAppend, FULL);
        } else {
            let operation = self.core.write(&key);
            self.pending.insert(operation, pending);
        }
    }

    /// What a command makes of what the replicas hold: the state machine's answer, on this key
    /// alone.
    fn decide(&mut self, decision: &Decision) {
        let operation = decision.operation;
        let Some(PendingOperation::Write {
            command, outcome, ..
        }) = self.pending.get_mut(&operation)
        else {
            return self.core.cancel(operation);
        };
        let before = decision.current.as_ref().and_then(held);
        let (change, comes_to) = apply_alone(&decision.key, before, command.clone());
        *outcome = Some(comes_to);
        let change = change.map(|value| value.as_ref().map(encode));
        self.core.decide(operation, change);
    }

    fn answer(&mut self, operation: u64, answer: Answer) {
        let Some(pending) = self.pending.remove(&operation) else {
            return;
        };
        match (pending, answer) {
            (PendingOperation::Read(reply), Answer::Read(register)) => {
                let _ = reply.send(Ok(self.response(register.as_ref())));
            }
            (
                PendingOperation::Write {
                    outcome: Some(outcome),
                    reply,
                    ..
                },
                Answer::Written(Stamp { counter, .. }),
            ) => {
                let _ = reply.send(Ok(Applied {
                    id: LogId::new(0, counter),
                    outcome,
                    is_repeat: false,
                }));
            }
            (pending, Answer::GivenUp(Reached::Query)) => {
                let message = "too few replicas answered; nothing was stored";
                self.fail(pending, ErrorCode::NoQuorum, Stage::PreAppend, message);
            }
            (pending, Answer::GivenUp(Reached::Store)) => {
                let message = "too few replicas have stored it in time, and some may have";
                self.fail(pending, ErrorCode::Timeout, Stage::PostAppend, message);
            }
            (pending, answer) => {
                let message = format!("an operation came to {answer:?}");
                self.fail(pending, ErrorCode::Internal, Stage::Unknown, &message);
            }
        }
    }

    /// Does what the core wants done, until it wants nothing more.
    fn flush(&mut self) {
        loop {
            let output = self.core.take_output();
            if output.is_empty() {
                return;
            }
            if let Some(batch) = &output.batch {
                self.trace_batch(batch);
            }
            self.parts.outbox.persist(output.batch);
            self.parts.outbox.send_now(output.send_now);
            self.parts
                .outbox
                .send_durable(output.barrier, output.send_durable);
            for (operation, answer) in output.answers {
                self.answer(operation, answer);
                self.parts.pass(Site::AfterReply);
            }
            // A decision leads to messages, so the core is asked again.
            for decision in &output.decisions {
                self.decide(decision);
            }
        }
    }

    fn fail(&self, pending: PendingOperation, code: ErrorCode, stage: Stage, message: &str) {
        let known = TermAndLeader::default();
        match pending {
            PendingOperation::Read(reply) => {
                let _ = reply.send(Err(known.read_error(code, message)));
            }
            PendingOperation::Write { reply, .. } => {
                let _ = reply.send(Err(known.error(code, stage, message)));
            }
        }
    }

    fn response(&self, register: Option<&Register>) -> GetResponse {
        let found = register.and_then(held);
        let counter = register.map_or(0, |register| register.stamp.counter);
        let version = found.as_ref().map_or(0, |&(_, version)| version);
        GetResponse {
            found: found.is_some(),
            create_index: version,
            mod_index: version,
            version,
            value: found.map(|(value, _)| value),
            meta: Meta {
                node: self.parts.id(),
                index: counter,
                applied: self.core.last(),
                ..Meta::default()
            },
        }
    }

    fn status(&self) -> Status {
        // Its own log, of what this replica alone has stored.
        let (last, snapshot) = (self.core.last(), self.core.snapshot_index());
        Status {
            commit: last,
            applied: last,
            last,
            first: snapshot + 1,
            snapshot,
            ..self.parts.status()
        }
    }
}

const FULL: &str = "too many operations are under way already";

/// What needs one order of all operations, or one state of all keys.
fn unsupported() -> ErrorInfo {
    let message = "a leaderless quorum has registers only: no sessions, no transactions, no \
                   state of all keys, no log in common, no members to change, nobody to promote";
    let code = ErrorCode::Unsupported;
    TermAndLeader::default().error(code, Stage::PreAppend, message)
}

/// What a register holds, and its version's counter; none where it is deleted.
fn held(register: &Register) -> Option<(Value, u64)> {
    let value = register.value.as_ref()?;
    let value = serde_json::from_slice(value.as_bytes()).unwrap_or_default();
    Some((value, register.stamp.counter))
}

fn encode(value: &Value) -> Opaque {
    Opaque::from(serde_json::to_vec(value).expect("JSON values can be written as JSON"))
}

impl EventLoop for QuorumDriver {
    fn parts(&mut self) -> &mut Parts {
        &mut self.parts
    }

    fn persisted(&mut self, batch: BatchId) {
        self.core.persisted(batch);
        self.parts.outbox.persisted(batch);
    }

    fn take_parcel(&mut self, _from: NodeId, parcel: Parcel) {
        if let Parcel::Quorum(message) = parcel {
            self.core.step(message);
        }
    }

    fn take_request(&mut self, request: Request) {
        match request {
            Request::Read {
                consistency,
                request: ReadRequest::Key { key, reply },
            } => self.get(&key, consistency, reply),
            Request::Read { request, .. } => request.refuse(unsupported()),
            Request::Write { proposal, reply } => self.write(proposal, reply),
            Request::Promote { reply, .. } => drop(reply.send(Err(unsupported()))),
            Request::Hash { reply, .. } => drop(reply.send(Err(unsupported()))),
            Request::Log { reply, .. } => drop(reply.send(Err(unsupported()))),
            Request::Status { reply } => drop(reply.send(Ok(self.status()))),
            Request::Order { order, reply } => drop(reply.send(self.obey(order))),
            Request::Rule { order, reply } => drop(reply.send(self.rule(order))),
        }
    }

    fn tick(&mut self) {
        self.core.tick();
    }

    fn carry_out(&mut self) -> Result<(), DriverError> {
        self.flush();
        Ok(())
    }
}
