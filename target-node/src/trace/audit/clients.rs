//! What clients were told: of their writes, and of the state.

use super::{Auditor, Invariant};
use crate::raft::{Index, LogId, NodeId};
use std::collections::{BTreeMap, BTreeSet};

/// A read begins: `to` is its number on this node.
pub(crate) const QUESTION: &str = "question";
/// It is answered with the state after `matched`.
pub(crate) const ANSWER: &str = "answer";
/// A client is told of its entry, which is of that term, at `matched`.
pub(crate) const ACKNOWLEDGEMENT: &str = "acknowledgement";
/// A client is told that its entry of that term, at `matched`, can never be committed.
pub(crate) const DENIAL: &str = "denial";

/// The promises that are made to clients, and not to nodes.
pub(super) const KINDS: [&str; 4] = [QUESTION, ANSWER, ACKNOWLEDGEMENT, DENIAL];

/// So many reads without an answer are remembered: some never get one.
const QUESTIONS_MAX: usize = 10_000;
/// So many entries that can never be are remembered.
const DENIED_MAX: usize = 10_000;

/// What clients were told so far.
#[derive(Debug, Default)]
pub(super) struct ClientAudit {
    /// The highest index that any node knew to be committed.
    committed: Index,
    /// By node, life and number, what was committed when a read was asked.
    questions: BTreeMap<(NodeId, u64, u64), Index>,
    denied: BTreeSet<LogId>,
}

impl ClientAudit {
    /// Questions of a life that is over get no answer.
    pub(super) fn forget(&mut self, node: NodeId) {
        self.questions.retain(|(of, _, _), _| *of != node);
    }

    pub(super) fn commit(&mut self, index: Index) {
        self.committed = self.committed.max(index);
    }
}

impl Auditor {
    pub(super) fn answer(&mut self, number: u64, kind: &str, entry: LogId) {
        let (boot, _) = self.at;
        let read = (self.node, boot, number);
        match kind {
            QUESTION => {
                self.clients.questions.insert(read, self.clients.committed);
                if self.clients.questions.len() > QUESTIONS_MAX {
                    self.clients.questions.pop_first();
                }
            }
            ANSWER => {
                let asked = self.clients.questions.remove(&read);
                if let Some(committed) = asked.filter(|committed| entry.index < *committed) {
                    let detail = format!(
                        "answers a read from its state after {}, and {committed} was committed \
                         before that was asked",
                        entry.index
                    );
                    self.find(Invariant::FreshRead, detail);
                }
            }
            ACKNOWLEDGEMENT => self.acknowledge(entry),
            _ => {
                self.clients.denied.insert(entry);
                if self.clients.denied.len() > DENIED_MAX {
                    self.clients.denied.pop_first();
                }
                if self
                    .applied
                    .get(&entry.index)
                    .is_some_and(|(id, ..)| *id == entry)
                {
                    self.check_denied(entry);
                }
            }
        }
    }

    fn acknowledge(&mut self, entry: LogId) {
        let oldest = self
            .applied
            .first_key_value()
            .map_or(0, |(index, _)| *index);
        if entry.index < oldest {
            // It is forgotten by now.
            return;
        }
        let applied = self.applied.get(&entry.index).map(|(id, ..)| *id);
        let detail = match applied {
            Some(id) if id == entry => return,
            Some(id) => format!("tells the client of {entry} what became of {id}"),
            None => format!("acknowledges {entry}, which nobody has applied"),
        };
        self.find(Invariant::TrueAnswer, detail);
    }

    /// What a client was told can never be committed, is not applied.
    pub(super) fn check_denied(&mut self, id: LogId) {
        if self.clients.denied.contains(&id) {
            let detail = format!("has {id} applied, whose client was told that it never will be");
            self.find(Invariant::TrueAnswer, detail);
        }
    }
}
