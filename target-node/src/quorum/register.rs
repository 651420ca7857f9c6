//! The versioned value that a replica stores for each key.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::raft::{NodeId, Opaque};

/// The version of a value. A higher stamp is newer, and different values never share a stamp.
///
/// Stamps are compared field by field. `node` breaks ties between coordinators that concurrently
/// choose the same counter. `life` is needed because a restarted coordinator can reuse a counter
/// that it had assigned to a value that reached only a few replicas.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Stamp {
    /// A logical clock, higher than every counter in the responses to the write's query.
    pub counter: u64,
    /// The coordinator that assigned the stamp.
    pub node: NodeId,
    /// The incarnation number of the coordinator's process.
    pub life: u64,
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/n{}#{}", self.counter, self.node, self.life)
    }
}

/// A value and its version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Register {
    /// The version of the value.
    pub stamp: Stamp,
    /// The value, or `None` if the key was deleted.
    pub value: Option<Opaque>,
}

impl fmt::Display for Register {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.value {
            Some(value) => write!(f, "{value:?} at {}", self.stamp),
            None => write!(f, "deleted at {}", self.stamp),
        }
    }
}
