//! The facts that the transaction checker reports.
//!
//! Processes, keys and values are in the form that the history uses, never interned integers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Level;
use super::levels::Levels;
use crate::anomaly::facts::Client;
use crate::finding::Validity;
use crate::history::{EventKind, Position, Time};

/// The facts behind the verdict on a history at one isolation level.
#[derive(Serialize)]
pub(crate) struct Summary {
    pub(crate) level: Level,
    #[serde(skip)]
    pub(crate) validity: Validity,
    pub(crate) transactions: usize,
    /// The number of violations of `level`.
    pub(crate) violations: usize,
    /// The number of `violations` that the finding does not list.
    pub(crate) omitted: usize,
    /// The kind of the first violation.
    pub(crate) first: Option<String>,
    pub(crate) undecided: Vec<Undecided>,
    /// The number of keys whose initial value was inferred from reads. A level holds only if those
    /// inferences are correct.
    pub(crate) inferred_initial_values: usize,
    /// The first of `strongest_levels`.
    pub(crate) strongest_level: Option<Level>,
    /// The levels that are known to hold and that no other such level implies, greatest first.
    pub(crate) strongest_levels: Vec<Level>,
    /// The weakest level that is neither known to hold nor known to be violated.
    pub(crate) weakest_undecided_level: Option<Level>,
    /// The number of anomalies of each kind that `level` permits.
    pub(crate) permitted: BTreeMap<String, usize>,
}

/// A reason that the checker could not decide whether a level holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Undecided {
    BudgetExhausted {
        resource: Resource,
        progress: Progress,
    },
    /// The search for a serial order ran out of budget.
    OrderSearchIncomplete,
    /// A transaction of `process` has a step that the model does not support, such as a register
    /// write in a list-append history.
    UnsupportedStep { process: Client },
    /// `skipped` of the `keys` were not checked, because a value was written to them twice.
    AmbiguousWrites {
        skipped: usize,
        keys: usize,
        first_key: Value,
        /// Whether one of the two copies in `first_key` may be its initial value.
        involves_initial_value: bool,
    },
    /// No transaction is known to have committed.
    NothingCommitted,
}

/// A limit of the budget that stops the entire analysis.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Resource {
    Memory,
    Time,
}

/// The stage that an analysis had reached when it stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "stage", rename_all = "snake_case")]
pub(crate) enum Progress {
    /// Checking the internal consistency of each transaction.
    Transactions { checked: usize, total: usize },
    /// Comparing the reads of each key.
    Keys { checked: usize, total: usize },
    /// Determining whether there are cycles.
    Cycles { keys: usize },
    /// Searching for the shortest cycles.
    ShortCycles,
}

/// One anomaly and the transactions that exhibit it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Violation {
    #[serde(skip)]
    pub(crate) kind: String,
    /// The log indices of all transactions involved. `evidence` defines their order.
    #[serde(skip)]
    pub(crate) indices: Vec<u32>,
    /// The weakest level that this anomaly violates.
    pub(crate) rules_out: Level,
    /// The levels whose findings list this anomaly.
    #[serde(skip)]
    pub(crate) listed_at: Levels,
    /// The first few transactions of `indices`.
    pub(crate) transactions: Vec<Transaction>,
    #[serde(flatten)]
    pub(crate) evidence: Evidence,
}

/// A transaction that is part of an anomaly.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Transaction {
    pub(crate) process: Client,
    /// The location of the invocation, if the history was read from a file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) position: Option<Position>,
    pub(crate) outcome: EventKind,
    /// The first few steps.
    pub(crate) steps: Vec<StepFacts>,
    pub(crate) omitted_steps: usize,
}

/// One step of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "snake_case")]
pub(crate) enum StepFacts {
    Append { key: Value, value: Value },
    Write { key: Value, value: Value },
    Read { key: Value, read: Option<Contents> },
}

/// The contents of a list or register.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Contents {
    /// The last `elements` of a list, which follow `omitted` others.
    List {
        omitted: usize,
        elements: Vec<Value>,
    },
    /// The value of a register, which is null if the register is empty.
    Register { value: Value },
}

/// The first position at which a list that was read differs from the list that it is compared with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Difference {
    /// The position, starting at 1.
    pub(crate) position: usize,
    /// The element that was read, or `None` if that list ends before `position`.
    pub(crate) read: Option<Value>,
    /// The element of the other list, or `None` if that list ends before `position`.
    pub(crate) other: Option<Value>,
}

/// The observations that prove an anomaly.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Evidence {
    /// Each transaction precedes the next, and the last precedes the first. Of a long cycle,
    /// `edges` has only the first few edges and the last one.
    Cycle { edges: Vec<Edge> },
    /// A cycle of `ww` edges, and of `wr` edges if `includes_reads`, whose keys were not recorded.
    /// It may also have edges for the order that the violated level preserves.
    WriteCycle { includes_reads: bool },
    /// Every possible version order puts the transactions in a cycle.
    NoOrder,
    /// The accesses to a single `key` prove the anomaly.
    #[serde(untagged)]
    Key {
        key: Value,
        #[serde(flatten)]
        anomaly: KeyAnomaly,
    },
}

/// An anomaly in the accesses to one key. T1 and T2 are its first two transactions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum KeyAnomaly {
    /// T1 read `value`, which T2 wrote, and T2 failed.
    AbortedRead { value: Value },
    /// T1 read `value`, but not `next`, which its writer T2 wrote to the same key afterward.
    IntermediateRead { value: Value, next: Value },
    /// T1 wrote `written` on top of `aborted`, which T2 wrote, and T2 failed.
    DirtyUpdate { aborted: Value, written: Value },
    /// T1 read `value` before it wrote that value itself.
    FutureRead { value: Value },
    /// T1's `read` contradicts its own earlier read of the key or its own writes since then.
    InternalRead {
        earlier_read: Option<Contents>,
        written: Option<Contents>,
        read: Contents,
        #[serde(skip_serializing_if = "Option::is_none")]
        difference: Option<Difference>,
    },
    /// The version `read` is inconsistent with T1's own writes to the key.
    OwnWritesContradicted { read: Contents },
    /// T1 read `read` and T2 read `other`, and neither list is a prefix of the other.
    IncompatibleReads {
        read: Contents,
        other: Contents,
        #[serde(skip_serializing_if = "Option::is_none")]
        difference: Option<Difference>,
    },
    /// T1 read `second` before `first`, but T2 appended them in the opposite order.
    ReorderedAppends { first: Value, second: Value },
    /// T1's `read` contains `value` at both `positions`, which start at 1. T2 appended it, unless
    /// T1 did or no transaction did.
    DuplicateElement {
        value: Value,
        read: Contents,
        positions: [usize; 2],
    },
    /// T1's `read` contains `value`, which no transaction appended.
    GarbageRead { value: Value, read: Contents },
    /// T1's `read` contradicts the declared `initial` value.
    WrongInitialValue {
        read: Contents,
        initial: Contents,
        #[serde(skip_serializing_if = "Option::is_none")]
        difference: Option<Difference>,
    },
    /// T1 read `read` and T2 read `other`. Neither was written, so both would be the initial value.
    ConflictingInitialValues {
        read: Contents,
        other: Contents,
        #[serde(skip_serializing_if = "Option::is_none")]
        difference: Option<Difference>,
    },
    /// T1's `read` is not a version of the key in any order of its writes.
    ImpossibleRead { read: Contents },
    /// T1 observed T2's write to `observed_key`, but its `read` is older than T2's write `missed`.
    FracturedRead {
        read: Contents,
        missed: Value,
        observed_key: Value,
    },
    /// T1's `read` is older than T2's write `missed`, although T1 must see T2.
    MissedPredecessor { read: Contents, missed: Value },
    /// T1 and T2 both read the version `read`, and then both wrote to the key.
    LostUpdate { read: Contents },
}

/// The details of a [`Violation`] whose evidence is a cycle, as a report reads them.
#[derive(Deserialize)]
pub(crate) struct StoredCycle {
    pub(crate) transactions: Vec<StoredTransaction>,
    pub(crate) edges: Vec<Edge>,
}

/// The part of a [`Transaction`] that labels it in a drawing.
#[derive(Deserialize)]
pub(crate) struct StoredTransaction {
    pub(crate) process: Client,
    pub(crate) steps: Vec<StepFacts>,
}

/// An edge of a cycle. `from` and `to` are indices into the transactions of the anomaly.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Edge {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) dependency: Dependency,
    /// The key that causes a `ww`, `wr` or `rw` dependency.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) key: Option<Value>,
    #[serde(flatten)]
    pub(crate) reason: EdgeReason,
}

/// The type of an edge, with Elle's names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Dependency {
    Ww,
    Wr,
    Rw,
    Process,
    Realtime,
}

/// The observations that imply an edge. Times are `None` if the history has no clock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "reason", rename_all = "snake_case")]
pub(crate) enum EdgeReason {
    /// One process executed `from` and then `to`.
    SameProcess,
    /// `from` completed before `to` was invoked.
    RealTime {
        completed: Option<Time>,
        invoked: Option<Time>,
    },
    /// `from` appended `earlier` and `to` appended `later`, in the order that `witness` read.
    AppendOrder {
        earlier: Value,
        later: Value,
        witness: Option<Witness>,
    },
    /// `from` appended `last_read`, the last element in any read, and `to` appended `unread`.
    UnreadAppend { last_read: Value, unread: Value },
    /// `to` read a list that ends with `element`, which `from` appended.
    ReadAppend { element: Value, read: Contents },
    /// `from` read a list without `element`, which `to` appended. `is_unread` is true if no read
    /// contains that element.
    MissedAppend {
        read: Contents,
        element: Value,
        is_unread: bool,
    },
    /// `to` read `value`, which `from` wrote.
    ReadWrite { value: Value },
    /// `to` read `old`, which `from` wrote, and then wrote `new`.
    Overwrite { old: Value, new: Value },
    /// `from` read the initial value, and `to` wrote `written`.
    ReadInitial { initial: Value, written: Value },
    /// Both transactions read `read`, and `to` then wrote `written`.
    ReadOverwritten { read: Value, written: Value },
    /// `from` read `read`, whose write completed before `to` was invoked to write `written`.
    MissedLaterWrite {
        read: Value,
        completed: Option<Time>,
        written: Value,
        invoked: Option<Time>,
    },
    /// `from` wrote `old` and completed before `reader` invoked a read that returned `new`, which
    /// `to` wrote.
    OverwrittenBeforeRead {
        old: Value,
        completed: Option<Time>,
        new: Value,
        reader: Client,
        invoked: Option<Time>,
    },
    /// No key accounts for the edge, which indicates a bug in the checker.
    Unexplained,
}

/// A process and the list that it read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Witness {
    pub(crate) process: Client,
    pub(crate) read: Contents,
}
