//! Isolation levels, from the weakest to the strongest.
//!
//! ```text
//!   read uncommitted ◀─ read committed ◀─ snapshot isolation ◀─ repeatable read ◀─ serializable
//!     ◀─ strong session serializable ◀─ strict serializable
//! ```
//!
//! Each is defined by the anomalies that it rules out (Adya 1999), or, which comes to the same, by
//! what there must be an order for (Crooks, Pu, Alvisi and Clement, "Seeing is Believing", PODC
//! 2017). Here everybody reads by name and nobody by a predicate, so that repeatable read, PL-2.99,
//! holds exactly where serializability does, and all of them are in one line. Snapshots may be old:
//! that is generalized snapshot isolation, of which serializability is a special case.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::reason::Reasons;

/// How much transactions may see of each other. The stronger is the greater, and what holds at one
/// holds at all below it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Level {
    /// Writes are in one order: no G0. What is read may be of whoever fails, or a half.
    ReadUncommitted,
    /// Each read is of somebody who committed before: no G1.
    ReadCommitted,
    /// All reads are of one moment, and nobody else writes meanwhile what the transaction writes:
    /// no G1, and no cycle in which every `rw` is followed by something else.
    SnapshotIsolation,
    /// What was read stays as it is until the end: no G1, no G2-item.
    RepeatableRead,
    /// As if done one after the other.
    Serializable,
    /// The same, in an order in which each process did one thing after another.
    StrongSessionSerializable,
    /// The same, in an order in which whoever was over came before whoever had not begun.
    StrictSerializable,
}

impl Level {
    /// All, the weakest first, with the names that a command line takes.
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

    /// The weakest level that an anomaly of that kind rules out, and with it all above.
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
            // Versions in no one order, or of nobody: no level allows that.
            _ => Level::ReadUncommitted,
        }
    }

    /// Why one transaction must come before another at a level from snapshot isolation on.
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
