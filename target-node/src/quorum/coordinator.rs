//! A coordinator: asks the replicas of a key, and counts answers.
//!
//! ```text
//!  read    query ── R answers ──┬─ none, async ─────────────────────▶ answer
//!                               └─ abd: store the newest ── W have it ─▶ answer
//!  write   query ── R answers ──▶ decision ──▶ store ── W have it ───▶ answer
//! ```
//!
//! What got no answer is sent again while the operation lasts, and not after it: a replica that
//! was away stays behind until a read repairs it, or the next write comes.

use std::collections::{BTreeMap, BTreeSet};

use super::Quorum;
use super::config::Repair;
use super::message::Body;
use super::output::{Answer, Decision, Stage};
use super::register::{Register, Stamp};
use crate::raft::{NodeId, Opaque};

/// An operation under way.
#[derive(Debug)]
pub(super) struct Operation {
    key: String,
    is_write: bool,
    replicas: Vec<NodeId>,
    phase: Phase,
    /// Ticks since it began.
    age: u32,
}

#[derive(Debug)]
enum Phase {
    /// Asks what the replicas hold.
    Query(BTreeMap<NodeId, Option<Register>>),
    /// A write that waits for its decision, with the newest that was found.
    Decide(Option<Register>),
    /// Waits until W replicas have this.
    Store {
        register: Register,
        stored: BTreeSet<NodeId>,
    },
    /// A read that is answered, and tells replicas that answer late (`async`).
    Repair {
        register: Register,
        answered: BTreeSet<NodeId>,
    },
}

impl Quorum {
    /// A client of this node wants to read a key: the name that the output gives back.
    pub fn read(&mut self, key: &str) -> u64 {
        self.begin(key, false)
    }

    /// A client of this node wants to change a key: the name that the output gives back, first
    /// with a [`Decision`].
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
        self.ask_silent(operation);
        operation
    }

    /// Nobody waits for this operation any more.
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
        let Some(asked) = self.operations.get_mut(&operation) else {
            return;
        };
        match &mut asked.phase {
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

    /// R replicas have answered.
    fn end_query(&mut self, operation: u64, answers: BTreeMap<NodeId, Option<Register>>) {
        let Some(asked) = self.operations.get_mut(&operation) else {
            return;
        };
        let stamp = |register: &Option<Register>| register.as_ref().map(|held| held.stamp);
        let newest = answers.values().max_by_key(|register| stamp(register));
        let newest = newest.cloned().flatten();
        if asked.is_write {
            asked.phase = Phase::Decide(newest.clone());
            let key = asked.key.clone();
            return self.output.decisions.push(Decision {
                operation,
                key,
                current: newest,
            });
        }
        let repair = self.config.repair;
        let Some(register) = newest.clone().filter(|_| repair != Repair::None) else {
            return self.answer(operation, Answer::Read(newest));
        };
        if repair == Repair::Abd {
            let current = answers
                .iter()
                .filter(|(_, held)| stamp(held) == Some(register.stamp));
            let current = current.map(|(&replica, _)| replica).collect();
            return self.store(operation, register, current);
        }
        // The read is answered now, and stays to tell the replicas that are behind.
        let answered = BTreeSet::new();
        asked.phase = Phase::Repair { register, answered };
        self.output.answers.push((operation, Answer::Read(newest)));
        for (replica, held) in answers {
            self.repair(replica, operation, held.as_ref());
        }
    }

    /// Tells a replica what the read has found, if it holds less; ends once all have answered.
    fn repair(&mut self, from: NodeId, operation: u64, held: Option<&Register>) {
        let Some(asked) = self.operations.get_mut(&operation) else {
            return;
        };
        let key = asked.key.clone();
        let Phase::Repair { register, answered } = &mut asked.phase else {
            return;
        };
        let is_behind = held.is_none_or(|held| held.stamp < register.stamp);
        let newer = (answered.insert(from) && is_behind).then(|| register.clone());
        if answered.len() == asked.replicas.len() {
            self.operations.remove(&operation);
        }
        if let Some(register) = newer {
            self.say(from, operation, Body::Store { key, register });
        }
    }

    /// What a write is to do: set the key to a value, delete it, or nothing.
    pub fn decide(&mut self, operation: u64, change: Option<Option<Opaque>>) {
        let Some(asked) = self.operations.get(&operation) else {
            return;
        };
        let Phase::Decide(current) = &asked.phase else {
            return;
        };
        let Some(value) = change else {
            let stamp = current.as_ref().map_or(Stamp::default(), |held| held.stamp);
            return self.answer(operation, Answer::Written(stamp));
        };
        self.counter += 1;
        let stamp = Stamp {
            counter: self.counter,
            node: self.config.id,
            life: self.config.life,
        };
        self.store(operation, Register { stamp, value }, BTreeSet::new());
    }

    /// Has W replicas store a register, of which some have it already.
    fn store(&mut self, operation: u64, register: Register, stored: BTreeSet<NodeId>) {
        if let Some(asked) = self.operations.get_mut(&operation) {
            asked.phase = Phase::Store { register, stored };
        }
        self.end_if_stored(operation);
        // Nobody is asked where that has ended it.
        self.ask_silent(operation);
    }

    pub(super) fn handle_stored(&mut self, from: NodeId, operation: u64) {
        if let Some(asked) = self.operations.get_mut(&operation)
            && let Phase::Store { stored, .. } = &mut asked.phase
        {
            stored.insert(from);
            self.end_if_stored(operation);
        }
    }

    /// Answers where W replicas have the register.
    fn end_if_stored(&mut self, operation: u64) {
        if let Some(asked) = self.operations.get(&operation)
            && let Phase::Store { register, stored } = &asked.phase
            && stored.len() >= self.config.writes
        {
            let answer = if asked.is_write {
                Answer::Written(register.stamp)
            } else {
                Answer::Read(Some(register.clone()))
            };
            self.answer(operation, answer);
        }
    }

    fn answer(&mut self, operation: u64, answer: Answer) {
        self.operations.remove(&operation);
        self.output.answers.push((operation, answer));
    }

    /// One unit of time has passed: what got no answer is sent again, or given up.
    pub fn tick(&mut self) {
        let (resend, patience) = (self.config.resend_ticks, self.config.patience_ticks);
        let mut due = Vec::new();
        for (&operation, asked) in &mut self.operations {
            asked.age += 1;
            if asked.age.is_multiple_of(resend) || asked.age >= patience {
                due.push((operation, asked.age >= patience));
            }
        }
        for (operation, is_over) in due {
            if is_over {
                self.give_up(operation);
            } else {
                self.ask_silent(operation);
            }
        }
    }

    fn give_up(&mut self, operation: u64) {
        let stage = match self.operations.get(&operation).map(|asked| &asked.phase) {
            Some(Phase::Query(_) | Phase::Decide(_)) => Stage::Query,
            Some(Phase::Store { .. }) => Stage::Store,
            // Answered long ago.
            Some(Phase::Repair { .. }) | None => {
                self.operations.remove(&operation);
                return;
            }
        };
        self.answer(operation, Answer::GivenUp(stage));
    }

    /// Sends the request of its phase to the replicas that have not answered it.
    fn ask_silent(&mut self, operation: u64) {
        let Some(asked) = self.operations.get(&operation) else {
            return;
        };
        let key = asked.key.clone();
        let (answered, body): (BTreeSet<NodeId>, _) = match &asked.phase {
            Phase::Query(answers) => (answers.keys().copied().collect(), Body::Query { key }),
            Phase::Store { register, stored } => {
                let register = register.clone();
                (stored.clone(), Body::Store { key, register })
            }
            Phase::Decide(_) | Phase::Repair { .. } => return,
        };
        let silent = asked.replicas.iter().copied();
        let silent: Vec<NodeId> = silent
            .filter(|replica| !answered.contains(replica))
            .collect();
        for replica in silent {
            self.say(replica, operation, body.clone());
        }
    }
}
