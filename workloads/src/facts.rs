//! The typed details of this crate's findings and anomalies.
//!
//! These types are serialized as `details` in `verdict.json`. Their wording is in `render`.

use ordeal_checker::history::{Process, Time};
use serde::Serialize;
use serde_json::Value;

/// The type of object that a durability check examines.
#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Object {
    Register,
    List,
    Counter,
    Account,
}

/// The reason why a history without anomalies does not show that a property holds.
#[derive(Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Inconclusive {
    /// No object was both written and read in the final phase.
    NothingRead {
        object: Object,
    },
    /// `count` objects were written but not read in the final phase.
    Unread {
        object: Object,
        count: usize,
    },
    /// Some value was written twice to each of `registers` registers.
    RepeatedValue {
        registers: usize,
    },
    NoLockReleased,
    /// `count` locks were held at the end, and the final phase did not test them.
    LocksUntested {
        count: usize,
    },
    NoIds,
    NoWatches,
    /// A component of a mix had too few requests for its check to be conclusive.
    TooFewRequests {
        requests: u64,
    },
}

/// The summary of a conclusive check.
#[derive(Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Summary {
    Lists {
        acknowledged: usize,
        lost: usize,
        lists: usize,
    },
    Registers(RegisterLosses),
    Sums {
        object: Object,
        acknowledged: usize,
        final_reads: usize,
        wrong_reads: usize,
    },
    Locks {
        acquisitions: usize,
        lost_locks: usize,
        releases: usize,
        lost_releases: usize,
    },
    /// `denied` releases returned false although their client held the lock. The lock model found
    /// `other` further anomalies.
    DeniedReleases {
        denied: usize,
        other: usize,
    },
    /// `present` removed elements of a set are in later reads. The check found `other` further
    /// anomalies.
    Removals {
        is_resurrected: bool,
        present: usize,
        other: usize,
    },
    Ids {
        issued: usize,
        reissued: usize,
    },
    Watches {
        watches: usize,
        anomalies: usize,
    },
}

/// The durability of all registers.
#[derive(Default, Serialize)]
pub(crate) struct RegisterLosses {
    /// The number of registers that were checked.
    pub(crate) registers: usize,
    /// The number of acknowledged writes to those registers.
    pub(crate) acknowledged: usize,
    pub(crate) lost: usize,
    /// The number of lost writes that are deletes.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) lost_deletes: usize,
    pub(crate) registers_with_losses: usize,
    pub(crate) registers_with_unexpected_values: usize,
    /// The lost writes, grouped by the node and term that acknowledged them, largest group first.
    pub(crate) groups: Vec<LossGroup>,
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}

/// The number of lost writes that one node acknowledged in one term.
#[derive(Serialize)]
pub(crate) struct LossGroup {
    pub(crate) node: Option<String>,
    pub(crate) term: Option<u64>,
    pub(crate) lost: usize,
}

/// The acknowledgement of a write: the process that received it, the time, and its source.
#[derive(Serialize)]
pub(crate) struct Acknowledged {
    pub(crate) process: Process,
    pub(crate) at: Time,
    pub(crate) node: Option<String>,
    pub(crate) term: Option<u64>,
}

/// The node and the invocation time of a read in the final phase.
#[derive(Serialize)]
pub(crate) struct ReadAt {
    pub(crate) node: Option<String>,
    pub(crate) at: Time,
}

/// An anomaly in the final value of a register.
#[derive(Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum RegisterAnomaly {
    LostWrite {
        key: u64,
        value: i64,
        write: Acknowledged,
        read: ReadAt,
        /// The older value that `read` returned, or `None` if the register was empty.
        observed: Option<Value>,
        /// The nodes whose final reads did return `value`.
        nodes_with_value: Vec<String>,
        /// Whether another final read reflects the write.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        is_kept: bool,
    },
    /// `read` returned `observed`, which the delete `write` had removed.
    Resurrected {
        key: u64,
        write: Acknowledged,
        read: ReadAt,
        observed: Value,
        /// Whether another final read reflects the delete.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        is_kept: bool,
    },
    UnexpectedValue {
        key: u64,
        value: Value,
        read: ReadAt,
    },
}

/// An element that reads of a set returned after it was removed.
#[derive(Serialize)]
pub(crate) struct RemovedElement {
    pub(crate) element: i64,
    /// Whether every later final read has the element, and there is at least one.
    pub(crate) is_resurrected: bool,
    /// The acknowledgement of the removal, or `None` if only a read shows that it took effect.
    pub(crate) write: Option<Acknowledged>,
    pub(crate) absent_since: Time,
    /// The first of the `reads` later reads that have the element.
    pub(crate) read: ReadAt,
    pub(crate) reads: usize,
}

/// A counter or an account, identified by the JSON text of its key or number.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SumName {
    Counter(String),
    Account(String),
}

impl SumName {
    /// Returns the value for `Anomaly::key`.
    pub(crate) fn key(&self) -> String {
        match self {
            SumName::Counter(key) => format!("k{key}"),
            SumName::Account(number) => format!("account {number}"),
        }
    }
}

/// An acknowledged addition or transfer, with its delta for each sum. A transfer lists its source
/// first.
#[derive(Serialize)]
pub(crate) struct SumChange {
    pub(crate) deltas: Vec<(SumName, i64)>,
    pub(crate) write: Acknowledged,
}

/// An addition or a transfer whose outcome is indeterminate, with its delta for each sum.
#[derive(Serialize)]
pub(crate) struct IndeterminateChange {
    pub(crate) deltas: Vec<(SumName, i64)>,
    pub(crate) process: Process,
    pub(crate) invoked: Time,
}

/// A final read that returned impossible sums, and the number of other reads that agreed with it.
#[derive(Serialize)]
pub(crate) struct WrongRead {
    pub(crate) read: ReadAt,
    pub(crate) other_reads: usize,
    pub(crate) sums: Vec<WrongSum>,
}

/// An observed sum, and the range that acknowledged and indeterminate changes can produce.
#[derive(Serialize)]
pub(crate) struct WrongSum {
    pub(crate) name: SumName,
    pub(crate) observed: Value,
    pub(crate) expected_min: i64,
    pub(crate) expected_max: i64,
}

/// The values that two consecutive final reads returned for one sum.
#[derive(Serialize)]
pub(crate) struct SumStep {
    pub(crate) name: SumName,
    pub(crate) before: i64,
    pub(crate) after: i64,
}

/// Alternative sets of changes, each of which accounts for a wrong sum, and whether there may be
/// older ones as well.
#[derive(Serialize)]
pub(crate) struct Candidates {
    pub(crate) sets: Vec<Vec<SumChange>>,
    pub(crate) has_more: bool,
}

/// The changes that may account for a wrong sum.
#[derive(Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Suspects {
    Candidates {
        missing: Candidates,
        duplicated: Candidates,
        /// The indeterminate changes that each account for the sum if they were applied twice.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        duplicated_indeterminate: Vec<IndeterminateChange>,
    },
    /// `count` consecutive changes from one node and term, of which `first` lists the earliest.
    Consecutive {
        count: usize,
        from: Time,
        to: Time,
        first: Vec<SumChange>,
    },
}

/// An anomaly in the final value of counters or accounts.
#[derive(Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum SumAnomaly {
    LostChange {
        change: SumChange,
        read: WrongRead,
        /// Whether another final read of these sums is right.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        is_kept: bool,
    },
    WrongSum {
        read: WrongRead,
        suspects: Option<Suspects>,
        /// Whether another final read of these sums is right.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        is_kept: bool,
    },
    /// No indeterminate changes account for the difference between two final reads.
    Contradiction {
        read: ReadAt,
        earlier: ReadAt,
        sums: Vec<SumStep>,
    },
}

/// An anomaly of the lock `key`.
#[derive(Serialize)]
pub(crate) struct LockAnomaly {
    pub(crate) key: Value,
    #[serde(flatten)]
    pub(crate) violation: LockViolation,
}

/// The way in which a lock misbehaved. `at` is the time of the operation that shows it.
#[derive(Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum LockViolation {
    /// A release by the holder returned false.
    Denied { holder: u64, at: Time },
    /// `node` reported that an acknowledged, unreleased lock was not held.
    Forgotten {
        token: Value,
        acquire: Acknowledged,
        node: Option<String>,
        at: Time,
    },
    /// `process` acquired a lock that another holder had not released.
    Regranted {
        token: Value,
        acquire: Acknowledged,
        process: Process,
        at: Time,
    },
    /// A second release by the same holder succeeded on `node`.
    LostRelease {
        holder: u64,
        release: Acknowledged,
        node: Option<String>,
        at: Time,
    },
}

/// An id that was issued twice: first at the time `first_issued`, and again to `process`, whose
/// request was invoked later, at the time `at`.
#[derive(Serialize)]
pub(crate) struct ReissuedId {
    pub(crate) id: Value,
    pub(crate) process: Process,
    pub(crate) at: Time,
    pub(crate) first_issued: Time,
}

/// An anomaly in the changes that watches returned for the register `key`.
#[derive(Serialize)]
pub(crate) struct WatchAnomaly {
    pub(crate) key: Value,
    /// The change in question.
    pub(crate) value: Value,
    #[serde(flatten)]
    pub(crate) violation: WatchViolation,
}

/// The way in which a change is wrong.
#[derive(Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum WatchViolation {
    /// `process` saw the change at `position`, counted from 1, but another watch saw `other` there.
    Diverged {
        position: usize,
        process: Process,
        other: Value,
    },
    NeverWritten,
    SeenBeforeWritten {
        seen: Time,
        written: Time,
    },
    WriteFailed,
    Repeated,
    /// The change was seen after `later`, whose write began after this one was acknowledged.
    Reordered {
        later: Value,
    },
    /// A final watch omitted the change, although it had been acknowledged.
    Missed,
}

/// A response that contained `value` instead of an integer. The history records `placeholder`.
#[derive(Serialize)]
pub(crate) struct NonIntegerResult {
    pub(crate) f: String,
    pub(crate) node: Option<String>,
    pub(crate) at: Time,
    pub(crate) value: Value,
    pub(crate) placeholder: i64,
}
