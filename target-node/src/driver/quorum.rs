//! The driver for leaderless replication.
//!
//! This mode has no leader to forward to, and no shared log or state machine. It shares only the
//! event loop, the outbox and the semantics of commands with the other modes.

mod admin;

use std::collections::BTreeMap;
use std::mem;

use serde_json::Value;
use tokio::sync::watch;

use super::event_loop::{self, EventLoop};
use super::{DriverError, Parts, ReadRequest, Reply, Request};
use crate::failpoint::Site;
use crate::failure::TermAndLeader;
use crate::machine::{Applied, Command, Outcome, Proposal, apply_to_register};
use crate::peer::PeerMessage;
use crate::protocol::{Consistency, ErrorCode, ErrorInfo, GetResponse, Meta, Stage, Status};
use crate::quorum::{Answer, Decision, Quorum, Register, Stage as Reached, Stamp};
use crate::raft::{BatchId, LogId, NodeId, Opaque};

/// The task that owns a leaderless core.
pub(crate) struct QuorumDriver {
    core: Quorum,
    parts: Parts,
    pending: BTreeMap<u64, PendingOperation>,
}

/// A client operation that is waiting for a quorum.
enum PendingOperation {
    Read(Reply<GetResponse>),
    Write {
        command: Command,
        /// The command's result, which is known once the current value has been read.
        outcome: Option<Outcome>,
        reply: Reply<Applied>,
    },
}

/// The maximum number of pending operations.
const WAITING_MAX: usize = 4096;

impl QuorumDriver {
    pub(crate) fn new(core: Quorum, parts: Parts) -> Self {
        Self {
            core,
            parts,
            pending: BTreeMap::new(),
        }
    }

    /// Runs until `stop` becomes true or a log write fails.
    pub(crate) async fn run(mut self, stop: watch::Receiver<bool>) -> Result<(), DriverError> {
        self.trace_start();
        self.parts.beacon.start();
        event_loop::run(&mut self, stop).await?;
        let message = "the node is shutting down";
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
            self.fail(pending, ErrorCode::Overloaded, Stage::PreAppend, OVERLOADED);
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
        let is_rejected = !command.is_blind() && !flags.allows_conditionals();
        let pending = PendingOperation::Write {
            command,
            outcome: None,
            reply,
        };
        if is_rejected {
            let message = "quorum replication cannot order operations that depend on the current \
                           value; --conditional refuse allows only reads and plain writes";
            self.fail(pending, ErrorCode::Unsupported, Stage::PreAppend, message);
        } else if self.pending.len() >= WAITING_MAX {
            self.fail(pending, ErrorCode::Overloaded, Stage::PreAppend, OVERLOADED);
        } else {
            let operation = self.core.write(&key);
            self.pending.insert(operation, pending);
        }
    }

    /// Evaluates a pending write against the value read from the replicas, and passes the new value
    /// to the core.
    fn decide(&mut self, decision: &Decision) {
        let operation = decision.operation;
        let Some(PendingOperation::Write {
            command, outcome, ..
        }) = self.pending.get_mut(&operation)
        else {
            return self.core.cancel(operation);
        };
        let before = decision.current.as_ref().and_then(value_and_version);
        let (change, result) = apply_to_register(&decision.key, before, command.clone());
        *outcome = Some(result);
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
                let message = "too few replicas responded; nothing was stored";
                self.fail(pending, ErrorCode::NoQuorum, Stage::PreAppend, message);
            }
            (pending, Answer::GivenUp(Reached::Store)) => {
                let message =
                    "timed out waiting for a write quorum; some replicas may have stored the value";
                self.fail(pending, ErrorCode::Timeout, Stage::PostAppend, message);
            }
            (pending, answer) => {
                let message = format!("unexpected operation result: {answer:?}");
                self.fail(pending, ErrorCode::Internal, Stage::Unknown, &message);
            }
        }
    }

    /// Processes the core's output until there is none left.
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
            // Deciding a write produces more output, which the next iteration handles.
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
        let found = register.and_then(value_and_version);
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
        // These indexes refer to this replica's local log, which is not shared.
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

const OVERLOADED: &str = "too many pending operations";

/// Returns the error for requests that need a total order of operations or a view of all keys.
fn unsupported() -> ErrorInfo {
    let message = "quorum replication supports only single-key registers: it has no sessions, \
         transactions, multi-key reads, shared log, membership changes or promotion";
    let code = ErrorCode::Unsupported;
    TermAndLeader::default().error(code, Stage::PreAppend, message)
}

/// Returns a register's value and version counter, or `None` if it was deleted.
fn value_and_version(register: &Register) -> Option<(Value, u64)> {
    let value = register.value.as_ref()?;
    let value = serde_json::from_slice(value.as_bytes()).unwrap_or_default();
    Some((value, register.stamp.counter))
}

fn encode(value: &Value) -> Opaque {
    Opaque::from(serde_json::to_vec(value).expect("a JSON value serializes to JSON"))
}

impl EventLoop for QuorumDriver {
    fn parts(&mut self) -> &mut Parts {
        &mut self.parts
    }

    fn persisted(&mut self, batch: BatchId) {
        self.core.persisted(batch);
        self.parts.outbox.persisted(batch);
    }

    fn handle_message(&mut self, _from: NodeId, message: PeerMessage) {
        if let PeerMessage::Quorum(message) = message {
            self.core.step(message);
        }
    }

    fn handle_request(&mut self, request: Request) {
        match request {
            Request::Read {
                consistency,
                request: ReadRequest::Key { key, reply },
            } => self.get(&key, consistency, reply),
            Request::Read { request, .. } => request.reject(unsupported()),
            Request::Write { proposal, reply } => self.write(proposal, reply),
            Request::Promote { reply, .. } => drop(reply.send(Err(unsupported()))),
            Request::Hash { reply, .. } => drop(reply.send(Err(unsupported()))),
            Request::Log { reply, .. } => drop(reply.send(Err(unsupported()))),
            Request::Status { reply } => drop(reply.send(Ok(self.status()))),
            Request::Admin { command, reply } => drop(reply.send(self.run_admin_command(command))),
            Request::Rule { command, reply } => drop(reply.send(self.rule(command))),
        }
    }

    fn tick(&mut self) {
        self.core.tick();
    }

    fn process_output(&mut self) -> Result<(), DriverError> {
        self.flush();
        Ok(())
    }
}
