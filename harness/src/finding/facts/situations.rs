//! The situations that a default run is meant to reach, as far as it has not.

use ordeal_nemesis::internal::Lag;
use serde::{Deserialize, Serialize};

/// A situation that a run did not reach. The classes of faults do not show these: a slow fsync, for
/// example, is a disk fault, but tests no handling of errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Unreached {
    /// No disk has refused a request.
    DiskError,
    /// No packet fault has reset a connection.
    BrokenConnection,
    /// No node has led again in the round in which a fault took it out.
    ReturnAsLeader,
    /// No lagging node is known to have caught up by a snapshot.
    Snapshot {
        /// The attempt with the most writes, if there was any.
        longest_lag: Option<Lag>,
    },
    /// No node was crashed while it caught up by a snapshot.
    CrashAtSnapshot,
}

impl Unreached {
    /// Returns true if both are the same situation, whatever their details.
    pub(crate) fn is_like(self, other: Unreached) -> bool {
        std::mem::discriminant(&self) == std::mem::discriminant(&other)
    }

    /// Returns the longest lag, if that is why no snapshot was tested.
    pub(crate) fn lag(self) -> Option<Lag> {
        match self {
            Unreached::Snapshot { longest_lag } => longest_lag,
            _ => None,
        }
    }
}
