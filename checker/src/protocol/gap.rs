//! The reasons why well-formed events can prove neither that a member is correct, nor that it is
//! not.

use serde::{Deserialize, Serialize};

use super::value::EntryId;

/// A point at which a member's events are incomplete. Without a violation, the result is undecided.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Gap {
    /// The name of the source.
    pub source: String,
    /// The line at which it shows, starting at 1.
    pub line: u64,
    /// What is missing.
    pub cause: GapCause,
}

/// What the events of a member lack.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
#[non_exhaustive]
#[allow(missing_docs, reason = "each variant describes its fields")]
pub enum GapCause {
    /// It has stopped reporting, perhaps with a `reason`.
    Stopped { reason: Option<String> },
    /// It restarted without a promised entry, but with an `entry` that no `log` had announced.
    UnreportedEntry { entry: EntryId },
    /// It restarted with `"entries":null`, which may mean an empty log or an unknown one.
    NullEntries,
    /// It restarted without `entries`, in a group that seems to omit the field for an empty list.
    OmittedEntries,
    /// It never applied `index`, and does not say whether it has loaded a state with that entry.
    UnreportedState { index: u64 },
    /// It discarded its entries up to `index`, in a group that reports only received snapshots.
    UnreportedFlush { index: u64 },
    /// It stored 0 as its leader, which would supersede its vote, but no member has that name.
    LeaderZero,
    /// It received an acknowledgment of `index` from a `peer` that has restarted, and whose events
    /// end without that entry.
    UnloggedAck { peer: String, index: u64 },
}
