//! Isolation levels, ordered from weakest to strongest.
//!
//! ```text
//!   read uncommitted ◀─ read committed ◀─ snapshot isolation ◀─ repeatable read ◀─ serializable
//!     ◀─ strong session serializable ◀─ strict serializable
//! ```
//!
//! A level is defined by the anomalies that it forbids (Adya 1999) or, equivalently, by the
//! execution that must exist (Crooks, Pu, Alvisi and Clement, "Seeing is Believing", PODC 2017).
//! These histories have no predicate reads, so repeatable read (PL-2.99) is equivalent to
//! serializability, and the levels are totally ordered. Snapshots may be stale, as in generalized
//! snapshot isolation, which includes serializability as a special case.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::reason::Reasons;

/// A transaction isolation level. Stronger levels compare greater, and each level implies all
/// weaker ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Level {
    /// Writes are totally ordered (no G0). Reads may observe aborted or intermediate writes.
    ReadUncommitted,
    /// Reads observe only the final writes of earlier committed transactions (no G1).
    ReadCommitted,
    /// Each transaction reads from one snapshot, and concurrent transactions do not write the same
    /// key (no G1, and no cycle without two adjacent `rw` edges).
    SnapshotIsolation,
    /// Values that a transaction has read do not change until it ends (no G1 and no G2-item).
    RepeatableRead,
    /// Transactions appear to execute one at a time.
    Serializable,
    /// Serializable, in an order that preserves the order of the transactions of each process.
    StrongSessionSerializable,
    /// Strong session serializable, in an order in which a transaction that completed before
    /// another was invoked comes first.
    StrictSerializable,
}

impl Level {
    /// All levels with their command-line names, weakest first.
    pub const ALL: [(&'static str, Level); 7] = [
        ("read-uncommitted", Level::ReadUncommitted),
        ("read-committed", Level::ReadCommitted),
        ("snapshot-isolation", Level::SnapshotIsolation),
        ("repeatable-read", Level::RepeatableRead),
        ("serializable", Level::Serializable),
        (
            "strong-session-serializable",
            Level::StrongSessionSerializable,
        ),
        ("strict-serializable", Level::StrictSerializable),
    ];

    /// Returns the weakest level that an anomaly of this `kind` violates.
    pub fn ruled_out_by(kind: &str) -> Level {
        if kind.ends_with("-realtime") {
            return Level::StrictSerializable;
        }
        if kind.ends_with("-process") {
            return Level::StrongSessionSerializable;
        }
        match kind {
            "G2-item" => Level::RepeatableRead,
            "G-single" | "G-nonadjacent" | "lost-update" => Level::SnapshotIsolation,
            "G1a" | "G1b" | "G1c" | "dirty-update" => Level::ReadCommitted,
            // No level allows versions that are unordered or were never written.
            _ => Level::ReadUncommitted,
        }
    }

    /// Returns the edge types that constrain this level, which must be snapshot isolation or
    /// stronger.
    pub(super) const fn reasons(self) -> Reasons {
        let dependencies = Reasons::WW.and(Reasons::WR).and(Reasons::RW);
        match self {
            Level::StrictSerializable => Reasons::ANY,
            Level::StrongSessionSerializable => dependencies.and(Reasons::PROCESS),
            _ => dependencies,
        }
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Level::ReadUncommitted => "read uncommitted",
            Level::ReadCommitted => "read committed",
            Level::SnapshotIsolation => "snapshot isolation",
            Level::RepeatableRead => "repeatable read",
            Level::Serializable => "serializability",
            Level::StrongSessionSerializable => "strong session serializability",
            Level::StrictSerializable => "strict serializability",
        })
    }
}
