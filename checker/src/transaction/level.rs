//! Isolation levels, and the partial order in which they imply each other.
//!
//! ```text
//!   isolation            any order   order of each process   also real-time order
//!
//!   read uncommitted         ●  ◀──  strong session …  ◀──  strong …
//!   read committed           ●  ◀──  strong session …  ◀──  strong …
//!   read atomic              ●  ◀──  strong session …
//!   causal consistency       ●  ◀──  strong session …
//!   snapshot isolation       ●  ◀──  strong session …  ◀──  strong …
//!   repeatable read          ●
//!   serializable             ●  ◀──  strong session …  ◀──  strict serializable
//! ```
//!
//! A level implies those that are neither below it nor to its right. The names follow Elle's.
//!
//! A level is defined by the anomalies that it forbids (Adya 1999) or, equivalently, by the
//! execution that must exist (Crooks, Pu, Alvisi and Clement, "Seeing is Believing", PODC 2017).
//! These histories have no predicate reads, so repeatable read (PL-2.99) is equivalent to
//! serializability. Snapshots may be stale, as in generalized snapshot isolation, which includes
//! serializability as a special case.

use std::cmp::Ordering;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::reason::Reasons;

/// A transaction isolation level.
///
/// A level compares greater than every other level that it implies, but the converse does not hold:
/// serializability is greater than strong snapshot isolation, and does not imply it. Use
/// [`Level::implies`] to compare guarantees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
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
    /// Read committed, and a transaction that observes a write of another observes all of its
    /// writes or later ones (no fractured read). Repeated reads return the same value.
    ReadAtomic,
    /// Read uncommitted, with the writes of each process in its order (no G0-process).
    StrongSessionReadUncommitted,
    /// Strong session read uncommitted, with writes in real-time order (no G0-realtime).
    StrongReadUncommitted,
    /// Read committed, in an order that preserves the order of each process (no G1c-process). Reads
    /// may be stale.
    StrongSessionReadCommitted,
    /// Strong session read committed, in an order that preserves real-time order (no
    /// G1c-realtime). Reads may be stale.
    StrongReadCommitted,
    /// Snapshot isolation in which a snapshot contains the earlier transactions of its process.
    StrongSessionSnapshotIsolation,
    /// Strong session snapshot isolation in which a snapshot contains every transaction that
    /// completed before its transaction was invoked.
    StrongSnapshotIsolation,
    /// Read atomic, in which a transaction also sees the earlier transactions of its process.
    StrongSessionReadAtomic,
    /// Read atomic, in which a transaction also sees what the transactions that it sees saw
    /// (Cerone, Bernardi and Gotsman 2015). Processes do not matter.
    CausalCerone,
    /// Causal consistency in which a transaction also sees the earlier transactions of its process.
    StrongSessionCausal,
}

/// The order of transactions that a level preserves. Each includes the previous one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Precedence {
    None,
    Process,
    RealTime,
}

/// The part of a level that does not depend on processes or time. Each implies the previous one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Base {
    ReadUncommitted,
    ReadCommitted,
    ReadAtomic,
    Causal,
    SnapshotIsolation,
    RepeatableRead,
    Serializable,
}

impl Level {
    /// All levels with their command-line names. Each comes after the levels that it implies.
    pub const NAMED: &'static [(&'static str, Level)] = &[
        ("read-uncommitted", Level::ReadUncommitted),
        (
            "strong-session-read-uncommitted",
            Level::StrongSessionReadUncommitted,
        ),
        ("strong-read-uncommitted", Level::StrongReadUncommitted),
        ("read-committed", Level::ReadCommitted),
        (
            "strong-session-read-committed",
            Level::StrongSessionReadCommitted,
        ),
        ("strong-read-committed", Level::StrongReadCommitted),
        ("read-atomic", Level::ReadAtomic),
        ("strong-session-read-atomic", Level::StrongSessionReadAtomic),
        ("causal-cerone", Level::CausalCerone),
        ("strong-session-causal", Level::StrongSessionCausal),
        ("snapshot-isolation", Level::SnapshotIsolation),
        (
            "strong-session-snapshot-isolation",
            Level::StrongSessionSnapshotIsolation,
        ),
        ("strong-snapshot-isolation", Level::StrongSnapshotIsolation),
        ("repeatable-read", Level::RepeatableRead),
        ("serializable", Level::Serializable),
        (
            "strong-session-serializable",
            Level::StrongSessionSerializable,
        ),
        ("strict-serializable", Level::StrictSerializable),
    ];

    /// Seven levels with their command-line names, each of which implies the previous one.
    /// [`Level::NAMED`] lists all levels.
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

    /// Returns true if every history that satisfies this level satisfies `other`.
    pub fn implies(self, other: Level) -> bool {
        self.base() >= other.base() && self.precedence() >= other.precedence()
    }

    /// Returns the weakest level that has at least `base` and `precedence`.
    pub(crate) fn of(base: Base, precedence: Precedence) -> Level {
        let mut levels = Level::NAMED.iter().map(|(_, level)| *level);
        let level = levels.find(|level| level.base() >= base && level.precedence() >= precedence);
        level.unwrap_or(Level::StrictSerializable)
    }

    pub(crate) const fn base(self) -> Base {
        self.parts().0
    }

    pub(crate) const fn precedence(self) -> Precedence {
        self.parts().1
    }

    const fn parts(self) -> (Base, Precedence) {
        use Precedence::{None, Process, RealTime};
        match self {
            Level::ReadUncommitted => (Base::ReadUncommitted, None),
            Level::StrongSessionReadUncommitted => (Base::ReadUncommitted, Process),
            Level::StrongReadUncommitted => (Base::ReadUncommitted, RealTime),
            Level::ReadCommitted => (Base::ReadCommitted, None),
            Level::StrongSessionReadCommitted => (Base::ReadCommitted, Process),
            Level::StrongReadCommitted => (Base::ReadCommitted, RealTime),
            Level::ReadAtomic => (Base::ReadAtomic, None),
            Level::StrongSessionReadAtomic => (Base::ReadAtomic, Process),
            Level::CausalCerone => (Base::Causal, None),
            Level::StrongSessionCausal => (Base::Causal, Process),
            Level::SnapshotIsolation => (Base::SnapshotIsolation, None),
            Level::StrongSessionSnapshotIsolation => (Base::SnapshotIsolation, Process),
            Level::StrongSnapshotIsolation => (Base::SnapshotIsolation, RealTime),
            Level::RepeatableRead => (Base::RepeatableRead, None),
            Level::Serializable => (Base::Serializable, None),
            Level::StrongSessionSerializable => (Base::Serializable, Process),
            Level::StrictSerializable => (Base::Serializable, RealTime),
        }
    }

    /// Returns the edge types that constrain this level.
    pub(super) fn reasons(self) -> Reasons {
        let dependencies = match self.base() {
            Base::ReadUncommitted => Reasons::WW,
            Base::ReadCommitted | Base::ReadAtomic | Base::Causal => Reasons::WW.and(Reasons::WR),
            _ => Reasons::WW.and(Reasons::WR).and(Reasons::RW),
        };
        match self.precedence() {
            Precedence::None => dependencies,
            Precedence::Process => dependencies.and(Reasons::PROCESS),
            Precedence::RealTime if self.base() >= Base::SnapshotIsolation => Reasons::ANY,
            // Real time does not order the writes of a register if reads may be stale.
            Precedence::RealTime => dependencies.and(Reasons::PROCESS).and(Reasons::TIME),
        }
    }
}

impl Ord for Level {
    fn cmp(&self, other: &Self) -> Ordering {
        self.parts().cmp(&other.parts())
    }
}

impl PartialOrd for Level {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let prefix = match self.parts() {
            (_, Precedence::None) => "",
            (_, Precedence::Process) => "strong session ",
            (Base::Serializable, Precedence::RealTime) => "strict ",
            (_, Precedence::RealTime) => "strong ",
        };
        let base = match self.base() {
            Base::ReadUncommitted => "read uncommitted",
            Base::ReadCommitted => "read committed",
            Base::ReadAtomic => "read atomic",
            Base::Causal if prefix.is_empty() => "causal consistency without sessions",
            Base::Causal => "causal consistency",
            Base::SnapshotIsolation => "snapshot isolation",
            Base::RepeatableRead => "repeatable read",
            Base::Serializable => "serializability",
        };
        f.pad(&[prefix, base].concat())
    }
}
