//! Evidence of power losses, disk faults and disk damage.

use std::{collections::BTreeSet, fmt};

use serde::{Deserialize, Serialize};

use super::process::{Killed, Successor, ended};
use crate::{node::Node, text::counted};

// Implements `StoppedProcess`, through which a heal records each node's replacement process.
ended! {
    PowerLost, killed;
    DamagedNode, killed;
    DiskHits;
}

/// Evidence that one node lost power.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PowerLost {
    /// The node's killed process.
    #[serde(flatten)]
    pub killed: Killed,
    /// The unsynced data that was lost.
    pub lost: Lost,
}

/// The unsynced data that did not survive a power loss.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lost {
    /// The number of files whose contents changed.
    pub files: u64,
    /// The number of written bytes that were lost.
    pub bytes: u64,
    /// The number of lost directory changes: creations, renames and removals.
    pub names: u64,
}

/// Evidence that a fault on one node's disk failed, delayed or altered requests.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskHits {
    /// The node that owns the disk.
    pub node: Node,
    /// The number of requests that the fault affected.
    pub requests: u64,
    /// The replacement process, if the node exited because of the fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor: Option<Successor>,
}

/// Evidence that one node's disk was damaged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DamagedNode {
    /// The process that was killed before the damage was applied.
    #[serde(flatten)]
    pub killed: Killed,
    /// The extent of the damage.
    pub damaged: Damaged,
    /// Whether the node failed to run on the damaged disk, so that the damage was undone.
    #[serde(default)]
    pub refused: bool,
}

/// The extent of the damage to one disk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Damaged {
    /// The number of bytes that were changed or removed.
    pub bytes: u64,
    /// The affected files.
    pub files: BTreeSet<String>,
}

impl fmt::Display for PowerLost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, lost {}", self.killed, self.lost)
    }
}

impl fmt::Display for Lost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            files,
            bytes,
            names,
        } = self;
        write!(
            f,
            "{} in {} and {}",
            counted(bytes, "unsynced byte"),
            counted(files, "file"),
            counted(names, "directory change")
        )
    }
}

impl fmt::Display for DiskHits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let requests = counted(self.requests, "disk request");
        write!(f, "{requests} hit the fault on {}", self.node)?;
        match &self.successor {
            Some(successor) => write!(f, ", node exited, restarted as pid {}", successor.pid),
            None => Ok(()),
        }
    }
}

impl fmt::Display for DamagedNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Damaged { bytes, files } = &self.damaged;
        write!(f, "{}, {} damaged in ", self.killed, counted(bytes, "byte"))?;
        match files.iter().collect::<Vec<_>>().as_slice() {
            [file] => f.write_str(file)?,
            several => write!(f, "{} files", several.len())?,
        }
        if self.refused {
            f.write_str(", repaired because the node would not run on it")?;
        }
        Ok(())
    }
}
