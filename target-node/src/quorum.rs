//! Leaderless quorum replication without I/O. Each key is an independent register, and the node
//! that receives a request coordinates it with a quorum of the key's replicas.
//!
//! ```text
//!  client        coordinator: any node                 N replicas
//!    │── put ───────▶│── query ──────────────────────────▶│
//!    │               │◀─ value and stamp ─────────────────│  R responses
//!    │               │   stamp := highest counter + 1
//!    │               │── store ──────────────────────────▶│
//!    │◀─ done ───────│◀─ stored durably ──────────────────│  W responses
//!    │── get ───────▶│── query ──────────────────────────▶│
//!    │◀─ value ──────│◀─ value and stamp ─────────────────│  R responses: highest stamp wins
//! ```
//!
//! There is no shared log, leader or term. A replica keeps the value with the highest [`Stamp`].
//! The read repair policy determines how a read treats stale replicas:
//!
//! | [`Repair`] | a read that finds stale replicas | consistency if R + W > N |
//! |---|---|---|
//! | `none` | leaves them stale | regular at best |
//! | `async` | updates them in the background | regular at best, with shorter anomalies |
//! | `abd` | returns once W replicas have the value | linearizable |
//!
//! A regular register allows a read to return a new value and a later read to return the old one.
//! `abd` is the algorithm of Attiya, Bar-Noy and Dolev ("Sharing Memory Robustly in Message-Passing
//! Systems", 1995), extended to multiple writers as in Lynch and Shvartsman, 1997.
//!
//! If R + W <= N, a read can miss every replica that a write reached, so there is no guarantee.
//!
//! Read-modify-write operations are not atomic in this mode, because another coordinator can store
//! a value between the query and the store. The driver decides whether to reject such operations or
//! to run them anyway.
//!
//! Invariants, and the code that enforces them:
//!
//! ```text
//! a stamp identifies at most one value                       Stamp: counter, node, incarnation
//! a replica's stamp never decreases, even after a crash      replica::keep, the on-disk log
//! a replica responds only with durable state                 Body::is_promise
//! ```

mod config;
mod coordinator;
mod message;
mod output;
mod register;
mod replica;

use std::collections::{BTreeMap, VecDeque};
use std::mem;

pub use config::{Config, ConfigError, Repair};
pub use message::{Body, Message};
pub use output::{Answer, Decision, Output, Stage};
pub use register::{Register, Stamp};

use crate::raft::durability::Durability;
use crate::raft::{BatchId, Entry, Index, NodeId, Recovered};
use coordinator::Operation;

/// The state of one quorum node, which is both a replica and the coordinator of its clients'
/// requests.
#[derive(Debug)]
pub struct Quorum {
    config: Config,
    registers: BTreeMap<String, Register>,
    operations: BTreeMap<u64, Operation>,
    next_operation: u64,
    /// The highest stamp counter that this node has seen or assigned.
    counter: u64,
    /// The last index of the local log, including entries that are not durable yet.
    last: Index,
    /// The last index covered by the latest snapshot that was output for persisting.
    snapshot_index: Index,
    /// Whether a snapshot was requested before `snapshot_entries` updates have accumulated.
    wants_snapshot: bool,
    appended: Vec<Entry>,
    durability: Durability,
    /// Responses from this node to itself, each with the batch that must be durable before it is
    /// delivered.
    own_promises: VecDeque<(BatchId, Message)>,
    output: Output,
}

/// The term of every log entry. The log format requires one, but this mode has no terms.
const TERM: u64 = 1;

impl Quorum {
    /// Creates a node with the registers stored in `recovered`.
    ///
    /// # Errors
    /// Returns an error if `config` is invalid or the recovered state cannot be decoded.
    pub fn new(config: Config, recovered: &Recovered) -> Result<Self, ConfigError> {
        config.validate()?;
        let registers = replica::recover(recovered).ok_or(ConfigError::State)?;
        let counters = registers.values().map(|register| register.stamp.counter);
        let newest = recovered.snapshot.as_ref();
        Ok(Self {
            counter: counters.max().unwrap_or(0),
            registers,
            operations: BTreeMap::new(),
            next_operation: config.life,
            last: recovered.last().index,
            snapshot_index: newest.map_or(0, |snapshot| snapshot.last.index),
            wants_snapshot: false,
            appended: Vec::new(),
            durability: Durability::new(recovered.last().index, recovered.hard_state),
            own_promises: VecDeque::new(),
            output: Output::default(),
            config,
        })
    }

    /// Handles a message from a peer. Misaddressed messages and messages from non-members are
    /// dropped.
    pub fn step(&mut self, message: Message) {
        let is_from_peer =
            message.from != self.config.id && self.config.members.contains(&message.from);
        if message.to == self.config.id && is_from_peer {
            self.dispatch(message);
        }
    }

    fn dispatch(&mut self, message: Message) {
        let (from, operation) = (message.from, message.operation);
        match message.body {
            Body::Query { key } => self.handle_query(from, operation, &key),
            Body::Store { key, register } => self.handle_store(from, operation, key, register),
            Body::Value { register } => self.handle_value(from, operation, register),
            Body::Stored => self.handle_stored(from, operation),
        }
    }

    /// Records that all batches up to and including `batch` are durable.
    pub fn persisted(&mut self, batch: BatchId) {
        self.durability.persisted(batch);
        let is_due = |(barrier, _): &mut (BatchId, Message)| *barrier <= batch;
        while let Some((_, message)) = self.own_promises.pop_front_if(is_due) {
            self.dispatch(message);
        }
    }

    /// Requests a snapshot of the registers. None is taken if they have not changed since the last
    /// snapshot.
    pub fn compact(&mut self) {
        self.wants_snapshot = true;
    }

    /// Returns the output produced since the previous call.
    pub fn take_output(&mut self) -> Output {
        self.output.batch = self.take_batch();
        self.output.barrier = self.durability.last_batch();
        mem::take(&mut self.output)
    }

    /// Sends a message to node `to`. A message to this node itself is delivered directly, but a
    /// replica's response still waits until its state is durable.
    fn send(&mut self, to: NodeId, operation: u64, body: Body) {
        let message = Message {
            from: self.config.id,
            to,
            operation,
            body,
        };
        let is_promise = message.body.is_promise();
        let barrier = self.durability.last_batch() + u64::from(!self.appended.is_empty());
        if to != self.config.id {
            let queue = if is_promise {
                &mut self.output.send_durable
            } else {
                &mut self.output.send_now
            };
            queue.push(message);
        } else if is_promise && !self.durability.has(barrier) {
            self.own_promises.push_back((barrier, message));
        } else {
            self.dispatch(message);
        }
    }

    /// Returns the ID of this node.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.config.id
    }

    /// Returns the local replica's register for `key`.
    #[must_use]
    pub fn register(&self, key: &str) -> Option<&Register> {
        self.registers.get(key)
    }

    /// Returns the last index of the local log, which is the number of register updates so far.
    #[must_use]
    pub fn last(&self) -> Index {
        self.last
    }

    /// Returns the last index covered by the latest snapshot.
    #[must_use]
    pub fn snapshot_index(&self) -> Index {
        self.snapshot_index
    }
}
