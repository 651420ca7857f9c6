//! The facts that the bank, long fork, total queue and unique ID checks report.
//!
//! Processes and values are in the form that the history uses, never interned integers.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::Scope;
use crate::finding::{Names, Validity};
use crate::history::{Position, Process, Time};

/// The process that performed an operation. It is serialized as the history records it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub(crate) struct Client {
    process: Value,
    /// The form that messages use, such as `p3` or `alice`.
    #[serde(skip)]
    pub(crate) label: String,
}

impl Client {
    pub(crate) fn new(names: Names<'_>, process: Process) -> Self {
        Client {
            process: names.process(process),
            label: names.client(process),
        }
    }
}

impl<'de> Deserialize<'de> for Client {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let process = Value::deserialize(deserializer)?;
        let name = process.as_str().map(|name| name.escape_debug().to_string());
        let label = name.unwrap_or_else(|| format!("p{process}"));
        Ok(Client { process, label })
    }
}

/// The facts behind the verdict on a history, which may have several independent objects.
#[derive(Serialize)]
pub(crate) struct CheckSummary {
    #[serde(skip)]
    pub(crate) validity: Validity,
    /// The number of violations in the object that `object` describes.
    pub(crate) violations: usize,
    /// The summary of the first object that has the worst result.
    #[serde(flatten)]
    pub(crate) object: ObjectSummary,
    /// Set if the history has more than one object.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) keys: Option<KeyCounts>,
}

/// The number of objects in a history, and how many of them have the worst result.
#[derive(Serialize)]
pub(crate) struct KeyCounts {
    pub(crate) total: usize,
    pub(crate) worst: usize,
    /// The key of the first object that has the worst result.
    pub(crate) first: String,
}

/// The counts behind the verdict on one object.
#[derive(Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum ObjectSummary {
    Bank {
        reads: usize,
        /// The expected sum of all balances, if it is known.
        total: Option<Amount>,
    },
    LongFork {
        /// The number of reads of more than one register.
        reads: usize,
        /// Whether some read saw only part of the writes to its group.
        has_partial_read: bool,
    },
    Queue(QueueSummary),
    UniqueIds {
        distinct: usize,
    },
}

/// A sum of balances, which can exceed 64 bits.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Amount(pub(crate) i128);

impl Serialize for Amount {
    /// Writes a number, or a decimal string if the amount does not fit in 64 bits.
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match i64::try_from(self.0) {
            Ok(amount) => serializer.serialize_i64(amount),
            Err(_) => serializer.collect_str(&self.0),
        }
    }
}

/// The counts behind the verdict on a queue.
#[derive(Default, Serialize)]
pub(crate) struct QueueSummary {
    pub(crate) scope: Scope,
    /// The number of acknowledged enqueues and initial elements.
    pub(crate) acknowledged: usize,
    /// The number of successful dequeues and drains whose result is not nil.
    pub(crate) dequeues: usize,
    pub(crate) lost: usize,
    pub(crate) unexpected: usize,
    /// The number of repeated deliveries that repeated enqueues do not explain.
    pub(crate) duplicated: usize,
    /// The number of missing elements that indeterminate dequeues or drains may have removed.
    pub(crate) possibly_dequeued: usize,
    /// The number of missing elements that were acknowledged after the last drain began.
    pub(crate) undrained: usize,
}

/// A violation, and the location of its operations in the history file.
#[derive(Serialize)]
pub(crate) struct LocatedViolation {
    #[serde(flatten)]
    pub(crate) violation: Violation,
    pub(crate) positions: Vec<Position>,
}

/// The facts of one violation.
#[derive(Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Violation {
    /// The balances in a read do not add up to the expected total.
    WrongTotal {
        process: Client,
        balances: BTreeMap<String, i64>,
        total: Amount,
        expected: Amount,
    },
    NegativeBalance {
        process: Client,
        account: String,
        balance: i64,
    },
    NilBalance {
        process: Client,
        account: String,
    },
    /// A read completed before the write of its value was invoked.
    FutureRead {
        process: Client,
        key: String,
        value: Value,
    },
    /// Each of `processes` saw the write to the corresponding key, but not the write to the other.
    LongFork {
        processes: [Client; 2],
        keys: [String; 2],
    },
    UnexpectedElement {
        process: Client,
        element: Value,
        cause: UnexpectedCause,
    },
    LostElement {
        element: Value,
        /// `None` if the element was in the queue initially.
        acknowledgement: Option<Acknowledgement>,
    },
    DuplicateId {
        process: Client,
        id: Value,
        /// The process that received the ID first.
        first_process: Client,
    },
}

/// The successful completion of an enqueue.
#[derive(Serialize)]
pub(crate) struct Acknowledgement {
    pub(crate) process: Client,
    /// `None` if the history has no clock.
    pub(crate) time: Option<Time>,
    pub(crate) node: Option<String>,
    pub(crate) term: Option<u64>,
}

/// The reason that an element cannot have been in a set or queue when it was read.
#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum UnexpectedCause {
    NeverAttempted,
    AllAttemptsFailed,
    /// Every attempt to add the element was invoked after the read completed.
    AttemptedLater,
}
