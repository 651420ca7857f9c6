//! Is every acknowledged write still there at the end? By what was written: elements of lists,
//! values of registers, and sums.

pub(crate) mod lists;
pub(crate) mod registers;
pub(crate) mod sums;
pub(crate) mod transactions;

use crate::pairing::Operation;
use ordeal_checker::anomaly::lost_write::{Add, AddOutcome, SetRead};
use ordeal_checker::history::{Process, Time};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

/// Who was told that a write happened, when, and by whom: in few bytes, as a run has millions.
#[derive(Clone, Debug)]
pub(crate) struct Acknowledgement {
    pub(crate) process: Process,
    /// The index of the invocation.
    pub(crate) index: u64,
    pub(crate) at: Time,
    pub(crate) by: Arc<Acknowledger>,
}

/// Which node acknowledged a write, in which term, as far as either is known.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Acknowledger {
    pub(crate) node: Option<Arc<str>>,
    pub(crate) term: Option<u64>,
}

impl Acknowledgement {
    /// Of an operation that is known to have happened.
    pub(crate) fn of(operation: &Operation, known: &mut Acknowledgers) -> Option<Self> {
        let (invocation, completion) = (&operation.invocation, operation.success()?);
        Some(Acknowledgement {
            process: invocation.process,
            index: invocation.index,
            at: completion.time,
            by: known.intern(operation.node(), completion.term),
        })
    }
}

impl fmt::Display for Acknowledgement {
    /// `acknowledged to p1 at 4.000000 s by n1 in term 3`
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "acknowledged to {} at {}", self.process, self.at)?;
        if let Some(node) = &self.by.node {
            write!(f, " by {node}")?;
        }
        match self.by.term {
            Some(term) => write!(f, " in term {term}"),
            None => Ok(()),
        }
    }
}

/// One copy of each acknowledger.
#[derive(Debug, Default)]
pub(crate) struct Acknowledgers(BTreeSet<Arc<Acknowledger>>);

impl Acknowledgers {
    pub(crate) fn intern(&mut self, node: Option<&str>, term: Option<u64>) -> Arc<Acknowledger> {
        let node = node.map(Arc::from);
        let acknowledger = Acknowledger { node, term };
        if let Some(known) = self.0.get(&acknowledger) {
            return known.clone();
        }
        let acknowledger = Arc::new(acknowledger);
        self.0.insert(acknowledger.clone());
        acknowledger
    }
}

/// The attempt of that operation to add an element to a set or a list.
pub(crate) fn attempt(element: i64, operation: &Operation, known: &mut Acknowledgers) -> Add {
    let outcome = match operation.success() {
        Some(completion) => AddOutcome::Acknowledged {
            at: completion.time,
            node: known.intern(completion.node.as_deref(), None).node.clone(),
            term: completion.term,
        },
        None if operation.has_failed() => AddOutcome::Failed,
        None => AddOutcome::Unknown,
    };
    Add {
        element,
        process: operation.invocation.process,
        invoked: operation.invocation.time,
        outcome,
        event: operation.invocation.index,
    }
}

/// That operation as a read of a set or a list, without what it has seen.
pub(crate) fn attempted_read(operation: &Operation) -> SetRead {
    let invocation = &operation.invocation;
    SetRead {
        node: invocation.node.as_deref().map(Arc::from),
        process: invocation.process,
        invoked: invocation.time,
        returned: operation.completion.as_ref().map(|event| event.time),
        elements: None,
        is_final: operation.is_final(),
        event: invocation.index,
    }
}

/// `1 register`, `2 registers`.
fn counted(count: usize, what: &str) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{count} {what}{plural}")
}

/// `1 register was`, `2 registers were`.
pub(crate) fn were(count: usize, what: &str) -> String {
    let verb = if count == 1 { "was" } else { "were" };
    format!("{} {verb}", counted(count, what))
}
