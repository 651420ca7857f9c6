//! The typed facts of findings about the levels below linearizability.

use std::collections::BTreeMap;
use std::fmt::Display;

use serde::Serialize;
use serde_json::{Map, Value};

use crate::check::level::Level;
use crate::linearizability::facts::CitedOperation;

/// The details of a finding, extended with the levels that the history satisfies.
#[derive(Serialize)]
pub(crate) struct Leveled<'a> {
    /// The fields of the finding.
    #[serde(flatten)]
    pub(crate) fields: Option<&'a Map<String, Value>>,
    #[serde(skip)]
    pub(crate) content: &'a dyn Display,
    /// The level that was checked, unless it is linearizability by default.
    #[serde(skip)]
    pub(crate) level: Option<Level>,
    /// The levels that were verified and that no other such level implies.
    pub(crate) strongest_levels: &'a [Level],
    #[serde(skip)]
    pub(crate) permitted: &'a BTreeMap<Kind, usize>,
}

/// A kind of anomaly that some level forbids and a weaker one permits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    StaleRead,
    CausalViolation,
    MissedOwnWrite,
    NonmonotonicRead,
    NonmonotonicWrite,
    MissedDependency,
    OverwrittenFinalValue,
}

impl Kind {
    /// Returns the name of the kind in anomalies and statistics.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Kind::StaleRead => "stale-read",
            Kind::CausalViolation => "causal-violation",
            Kind::MissedOwnWrite => "missed-own-write",
            Kind::NonmonotonicRead => "nonmonotonic-read",
            Kind::NonmonotonicWrite => "nonmonotonic-write",
            Kind::MissedDependency => "missed-dependency",
            Kind::OverwrittenFinalValue => "overwritten-final-value",
        }
    }
}

/// An operation of a history that may have several keys.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Citation {
    #[serde(flatten)]
    pub(crate) operation: CitedOperation,
    /// The key, if the history has several.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) key: Option<String>,
}

/// The details of a finding about causal consistency or a session guarantee.
#[derive(Debug, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Sessions {
    Consistent {
        level: Level,
        operations: usize,
    },
    Inconsistent {
        level: Level,
        operations: usize,
        /// The number of reads that were found to violate the level.
        reads: usize,
    },
    /// Some reads have several possible sources, and no valid choice was found or ruled out.
    AmbiguousReads {
        operations: usize,
    },
    BudgetExhausted {
        operations: usize,
    },
    /// Some reads of a set returned an element more than once, which no level permits.
    DuplicateElements {
        duplicate_reads: usize,
    },
}

/// A read, and the write whose value it returned.
#[derive(Debug, Serialize)]
pub(crate) struct Observed {
    pub(crate) read: Citation,
    pub(crate) write: Citation,
}

/// The details of an anomaly that violates causal consistency or a session guarantee.
#[derive(Debug, Serialize)]
pub(crate) struct InvalidRead {
    pub(crate) read: Citation,
    #[serde(flatten)]
    pub(crate) cause: ReadCause,
    /// The observations that the anomaly follows from, together with the order of each process.
    pub(crate) evidence: Vec<Observed>,
}

#[derive(Debug, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum ReadCause {
    Unwritten,
    Cycle,
    /// The read must reflect `missed`, but observed `source`, or else the initial value.
    Missed {
        violates: Level,
        missed: Box<Citation>,
        source: Option<Box<Citation>>,
    },
}

/// The details of a `nonsequential` anomaly that is a set of operations without a valid order.
#[derive(Debug, Serialize)]
pub(crate) struct Unorderable {
    /// The first few of those operations. The last read comes first.
    pub(crate) conflict: Vec<Citation>,
    /// The total number of those operations.
    pub(crate) count: usize,
}

/// The details of a `nonsequential` anomaly in which a counter that only grows went back.
#[derive(Debug, Serialize)]
pub(crate) struct Regression {
    pub(crate) read: Citation,
    /// The previous operation of the same process on that counter.
    pub(crate) previous: Citation,
}

/// The details of a finding about eventual consistency.
#[derive(Debug, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Eventual {
    Converged {
        final_reads: usize,
        /// The numbers of keys with and without a final read.
        keys: usize,
        keys_unread: usize,
        /// The longest time from the last write of a key to a read of another than its final value,
        /// in nanoseconds, or `None` if the history has no clock.
        convergence: Option<u64>,
    },
    Diverged {
        keys: usize,
        keys_invalid: usize,
    },
    NoFinalReads,
    /// Final reads disagree although the history is linearizable, so writes had not stopped.
    LateWrite,
    BudgetExhausted {
        operations: usize,
    },
}

/// The details of an anomaly that violates eventual consistency.
#[derive(Debug, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum InvalidFinalRead {
    Disagreement {
        read: Citation,
        other: Citation,
    },
    LostWrites {
        read: Citation,
        /// The first few acknowledged writes that the read does not reflect, and their number.
        lost: Vec<Citation>,
        count: usize,
    },
    Impossible {
        read: Citation,
    },
    WrongSum {
        read: Citation,
        /// The sum of the initial value and the acknowledged additions, in decimal.
        acknowledged: String,
        /// The number of indeterminate additions.
        indeterminate: usize,
    },
}
