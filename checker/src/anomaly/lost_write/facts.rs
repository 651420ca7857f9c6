//! The facts that the check of a grow-only set reports.

use serde::Serialize;

use super::SetRead;
use crate::anomaly::Scope;
use crate::anomaly::facts::UnexpectedCause;
use crate::finding::Validity;
use crate::history::{Process, Time};

/// The counts behind the verdict on a set.
#[derive(Serialize)]
pub(crate) struct SetSummary {
    pub(crate) scope: Scope,
    #[serde(skip)]
    pub(crate) validity: Validity,
    pub(crate) acknowledged: usize,
    /// The number of adds that were acknowledged before a successful final read began.
    pub(crate) tested: usize,
    /// The number of final reads that succeeded.
    pub(crate) final_reads: usize,
    pub(crate) final_reads_tried: usize,
    pub(crate) lost: usize,
    /// The number of elements that are missing from some read but are not lost.
    pub(crate) stale: usize,
    pub(crate) unexpected: usize,
    pub(crate) duplicated: usize,
    /// The lost elements, grouped by the node and term that acknowledged them, largest group first.
    pub(crate) lost_by: Vec<LossGroup>,
}

/// The lost elements that one node acknowledged in one term.
#[derive(Serialize)]
pub(crate) struct LossGroup {
    pub(crate) node: Option<String>,
    pub(crate) term: Option<u64>,
    pub(crate) count: usize,
    pub(crate) lowest: i64,
    pub(crate) highest: i64,
}

/// A read of the set, without its result.
#[derive(Serialize)]
pub(crate) struct ReadFacts {
    pub(crate) process: Process,
    pub(crate) node: Option<String>,
    pub(crate) invoked: Time,
    pub(crate) is_final: bool,
}

impl From<&SetRead> for ReadFacts {
    fn from(read: &SetRead) -> Self {
        ReadFacts {
            process: read.process,
            node: read.node.as_deref().map(str::to_owned),
            invoked: read.invoked,
            is_final: read.is_final,
        }
    }
}

/// The earliest proof that an element was in the set.
#[derive(Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Presence {
    /// Its add was acknowledged.
    Acknowledged {
        process: Process,
        time: Time,
        node: Option<String>,
        term: Option<u64>,
    },
    /// A read returned it.
    Read(ReadFacts),
}

/// An element that is missing from a read that began after the element was known to be in the set.
#[derive(Serialize)]
pub(crate) struct MissingElement {
    pub(crate) element: i64,
    /// Whether every later final read lacks the element, and there is at least one.
    pub(crate) is_lost: bool,
    pub(crate) presence: Presence,
    /// The first read that lacks the element.
    pub(crate) missing_from: ReadFacts,
    /// The number of reads that lack the element, including `missing_from`.
    pub(crate) reads_missing: usize,
    /// A later read that contains the element, if there is one. Final reads are preferred.
    pub(crate) present_in: Option<ReadFacts>,
}

/// An element that a read returned although it cannot have been in the set.
#[derive(Serialize)]
pub(crate) struct UnexpectedElement {
    pub(crate) element: i64,
    pub(crate) read: ReadFacts,
    pub(crate) cause: UnexpectedCause,
}

/// An element that appeared more than once in a single read.
#[derive(Serialize)]
pub(crate) struct DuplicateElement {
    pub(crate) element: i64,
    /// The first read that returned it more than once.
    pub(crate) read: ReadFacts,
    /// The number of duplicated elements in the set, and the lowest of them.
    pub(crate) count: usize,
    pub(crate) lowest: i64,
}
