//! Checks that acknowledged writes survive until the end of a run.
//!
//! There is one checker for each kind of data: lists, registers, transactional registers and sums.

pub(crate) mod lists;
pub(crate) mod registers;
pub(crate) mod sums;
pub(crate) mod transactions;

use crate::facts::Acknowledged;
use crate::pairing::Operation;
use ordeal_checker::anomaly::lost_write::{Add, AddOutcome, SetRead};
use ordeal_checker::history::{Process, Time};
use std::collections::BTreeSet;

use std::sync::Arc;

/// The acknowledgement of a write. It is compact because a run can have millions.
#[derive(Clone, Debug)]
pub(crate) struct Acknowledgement {
    pub(crate) process: Process,
    /// The `Event::index` of the write's invocation.
    pub(crate) index: u64,
    pub(crate) at: Time,
    pub(crate) by: Arc<Acknowledger>,
}

/// The node that acknowledged a write and its term, if known.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Acknowledger {
    pub(crate) node: Option<Arc<str>>,
    pub(crate) term: Option<u64>,
}

impl Acknowledgement {
    /// Returns the acknowledgement of `operation`, or `None` unless it succeeded.
    pub(crate) fn of(operation: &Operation, interned: &mut Acknowledgers) -> Option<Self> {
        let (invocation, completion) = (&operation.invocation, operation.success()?);
        Some(Acknowledgement {
            process: invocation.process,
            index: invocation.index,
            at: completion.time,
            by: interned.intern(operation.node(), completion.term),
        })
    }
}

impl From<&Acknowledgement> for Acknowledged {
    fn from(acknowledgement: &Acknowledgement) -> Self {
        Acknowledged {
            process: acknowledgement.process,
            at: acknowledgement.at,
            node: acknowledgement.by.node.as_deref().map(Into::into),
            term: acknowledgement.by.term,
        }
    }
}

/// An intern table, so that acknowledgements share one allocation per node and term.
#[derive(Debug, Default)]
pub(crate) struct Acknowledgers(BTreeSet<Arc<Acknowledger>>);

impl Acknowledgers {
    pub(crate) fn intern(&mut self, node: Option<&str>, term: Option<u64>) -> Arc<Acknowledger> {
        let node = node.map(Arc::from);
        let acknowledger = Acknowledger { node, term };
        if let Some(interned) = self.0.get(&acknowledger) {
            return interned.clone();
        }
        let acknowledger = Arc::new(acknowledger);
        self.0.insert(acknowledger.clone());
        acknowledger
    }
}

/// Converts `operation` into an attempt to add `element` to a set or a list.
pub(crate) fn to_add(element: i64, operation: &Operation, interned: &mut Acknowledgers) -> Add {
    let outcome = match operation.success() {
        Some(completion) => AddOutcome::Acknowledged {
            at: completion.time,
            node: interned
                .intern(completion.node.as_deref(), None)
                .node
                .clone(),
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

/// Converts `operation` into a read of a set or a list. The caller fills in the elements.
pub(crate) fn to_set_read(operation: &Operation) -> SetRead {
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
