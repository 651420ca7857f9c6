//! Coordinator logic: sends requests to a key's replicas and counts their responses.
//!
//! ```text
//!  read    query ── R responses ──┬─ none, async ─────────────────────────▶ result
//!                                 └─ abd: store the latest ── W stored ───▶ result
//!  write   query ── R responses ──▶ decision ──▶ store ── W stored ───────▶ result
//! ```
//!
//! Requests are retransmitted only while the operation is in progress. A replica that was
//! unreachable stays stale until a read repairs it or the key is written again.

use std::collections::{BTreeMap, BTreeSet};

use super::Quorum;
use super::config::Repair;
use super::message::Body;
use super::output::{Answer, Decision, Stage};
use super::register::{Register, Stamp};
use crate::raft::{NodeId, Opaque};

/// A read or write in progress.
#[derive(Debug)]
pub(super) struct Operation {
    key: String,
    is_write: bool,
    replicas: Vec<NodeId>,
    phase: Phase,
    /// The number of ticks since the operation started.
    age: u32,
}

#[derive(Debug)]
enum Phase {
    /// Collecting the replicas' registers.
    Query(BTreeMap<NodeId, Option<Register>>),
    /// A write waiting for [`Quorum::decide`], with the latest register that the query found.
    Decide(Option<Register>),
    /// Waiting until W replicas have stored `register`.
    Store {
        register: Register,
        stored: BTreeSet<NodeId>,
    },
    /// A completed read that still repairs stale replicas as their responses arrive (`async`).
    Repair {
        register: Register,
        responded: BTreeSet<NodeId>,
    },
}

impl Quorum {
    /// Starts a read of `key` and returns the ID that identifies the operation in the output.
    pub fn read(&mut self, key: &str) -> u64 {
        self.begin(key, false)
    }

    /// Starts a write of `key` and returns the ID that identifies the operation in the output.
    /// After the query phase, the output contains a [`Decision`] for it.
    pub fn write(&mut self, key: &str) -> u64 {
        self.begin(key, true)
    }

    fn begin(&mut self, key: &str, is_write: bool) -> u64 {
        let operation = self.next_operation;
        self.next_operation += 1;

        self.operations.insert(
            operation,
            Operation {
                key: key.to_owned(),
                is_write,
                replicas: self.config.replicas_of(key),
                phase: Phase::Query(BTreeMap::new()),
                age: 0,
            },
        );
        self.send_requests(operation);
        operation
    }

    /// Cancels `operation`, which then produces no result.
    pub fn cancel(&mut self, operation: u64) {
        self.operations.remove(&operation);
    }

    pub(super) fn handle_value(
        &mut self,
        from: NodeId,
        operation: u64,
        register: Option<Register>,
    ) {
        if let Some(register) = &register {
            self.counter = self.counter.max(register.stamp.counter);
        }
        let reads = self.config.reads;
        let Some(pending) = self.operations.get_mut(&operation) else {
            return;
        };
        match &mut pending.phase {
            Phase::Query(answers) => {
                answers.insert(from, register);
                if answers.len() >= reads {
                    let answers = std::mem::take(answers);
                    self.end_query(operation, answers);
                }
            }
            Phase::Repair { .. } => self.repair(from, operation, register.as_ref()),
            Phase::Decide(_) | Phase::Store { .. } => {}
        }
    }

    /// Finishes the query phase after R replicas have responded.
    fn end_query(&mut self, operation: u64, answers: BTreeMap<NodeId, Option<Register>>) {
        let Some(pending) = self.operations.get_mut(&operation) else {
            return;
        };
        let stamp = |register: &Option<Register>| register.as_ref().map(|held| held.stamp);
        let newest = answers.values().max_by_key(|register| stamp(register));
        let newest = newest.cloned().flatten();
        if pending.is_write {
            pending.phase = Phase::Decide(newest.clone());
            let key = pending.key.clone();
            return self.output.decisions.push(Decision {
                operation,
                key,
                current: newest,
            });
        }
        let repair = self.config.repair;
        let Some(register) = newest.clone().filter(|_| repair != Repair::None) else {
            return self.complete(operation, Answer::Read(newest));
        };
        if repair == Repair::Abd {
            let current = answers
                .iter()
                .filter(|(_, held)| stamp(held) == Some(register.stamp));
            let current = current.map(|(&replica, _)| replica).collect();
            return self.store(operation, register, current);
        }
        // Return the result now, but keep the operation in order to repair stale replicas.
        let responded = BTreeSet::new();
        pending.phase = Phase::Repair {
            register,
            responded,
        };
        self.output.answers.push((operation, Answer::Read(newest)));
        for (replica, held) in answers {
            self.repair(replica, operation, held.as_ref());
        }
    }

    /// Sends the read's value to replica `from` if its register `held` is older. Removes the
    /// operation once all replicas have responded.
    fn repair(&mut self, from: NodeId, operation: u64, held: Option<&Register>) {
        let Some(pending) = self.operations.get_mut(&operation) else {
            return;
        };
        let key = pending.key.clone();
        let Phase::Repair {
            register,
            responded,
        } = &mut pending.phase
        else {
            return;
        };
        let is_behind = held.is_none_or(|held| held.stamp < register.stamp);
        let newer = (responded.insert(from) && is_behind).then(|| register.clone());
        if responded.len() == pending.replicas.len() {
            self.operations.remove(&operation);
        }
        if let Some(register) = newer {
            self.send(from, operation, Body::Store { key, register });
        }
    }

    /// Continues a write after its query phase. `change` is `Some(Some(value))` to set the key,
    /// `Some(None)` to delete it, or `None` to leave it unchanged.
    pub fn decide(&mut self, operation: u64, change: Option<Option<Opaque>>) {
        let Some(pending) = self.operations.get(&operation) else {
            return;
        };
        let Phase::Decide(current) = &pending.phase else {
            return;
        };
        let Some(value) = change else {
            let stamp = current.as_ref().map_or(Stamp::default(), |held| held.stamp);
            return self.complete(operation, Answer::Written(stamp));
        };
        self.counter += 1;
        let stamp = Stamp {
            counter: self.counter,
            node: self.config.id,
            life: self.config.life,
        };
        self.store(operation, Register { stamp, value }, BTreeSet::new());
    }

    /// Starts the store phase for `register`. The replicas in `stored` already have it.
    fn store(&mut self, operation: u64, register: Register, stored: BTreeSet<NodeId>) {
        if let Some(pending) = self.operations.get_mut(&operation) {
            pending.phase = Phase::Store { register, stored };
        }
        self.end_if_stored(operation);
        // This sends nothing if the operation has just completed.
        self.send_requests(operation);
    }

    pub(super) fn handle_stored(&mut self, from: NodeId, operation: u64) {
        if let Some(pending) = self.operations.get_mut(&operation)
            && let Phase::Store { stored, .. } = &mut pending.phase
        {
            stored.insert(from);
            self.end_if_stored(operation);
        }
    }

    /// Completes the operation if W replicas have stored its register.
    fn end_if_stored(&mut self, operation: u64) {
        if let Some(pending) = self.operations.get(&operation)
            && let Phase::Store { register, stored } = &pending.phase
            && stored.len() >= self.config.writes
        {
            let result = if pending.is_write {
                Answer::Written(register.stamp)
            } else {
                Answer::Read(Some(register.clone()))
            };
            self.complete(operation, result);
        }
    }

    fn complete(&mut self, operation: u64, result: Answer) {
        self.operations.remove(&operation);
        self.output.answers.push((operation, result));
    }

    /// Advances the logical clock by one tick, retransmits requests and times out operations.
    pub fn tick(&mut self) {
        let (resend, timeout) = (self.config.resend_ticks, self.config.patience_ticks);
        let mut due = Vec::new();
        for (&operation, pending) in &mut self.operations {
            pending.age += 1;
            if pending.age.is_multiple_of(resend) || pending.age >= timeout {
                due.push((operation, pending.age >= timeout));
            }
        }
        for (operation, is_incomplete) in due {
            if is_incomplete {
                self.time_out(operation);
            } else {
                self.send_requests(operation);
            }
        }
    }

    fn time_out(&mut self, operation: u64) {
        let stage = match self
            .operations
            .get(&operation)
            .map(|pending| &pending.phase)
        {
            Some(Phase::Query(_) | Phase::Decide(_)) => Stage::Query,
            Some(Phase::Store { .. }) => Stage::Store,
            // The read has already returned its result.
            Some(Phase::Repair { .. }) | None => {
                self.operations.remove(&operation);
                return;
            }
        };
        self.complete(operation, Answer::GivenUp(stage));
    }

    /// Sends the current phase's request to the replicas that have not responded to it.
    fn send_requests(&mut self, operation: u64) {
        let Some(pending) = self.operations.get(&operation) else {
            return;
        };
        let key = pending.key.clone();
        let (responded, body): (BTreeSet<NodeId>, _) = match &pending.phase {
            Phase::Query(answers) => (answers.keys().copied().collect(), Body::Query { key }),
            Phase::Store { register, stored } => {
                let register = register.clone();
                (stored.clone(), Body::Store { key, register })
            }
            Phase::Decide(_) | Phase::Repair { .. } => return,
        };
        let remaining = pending.replicas.iter().copied();
        let remaining: Vec<NodeId> = remaining
            .filter(|replica| !responded.contains(replica))
            .collect();
        for replica in remaining {
            self.send(replica, operation, body.clone());
        }
    }
}
