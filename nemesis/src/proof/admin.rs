//! Evidence of membership changes, snapshots and log compactions.

use std::{collections::BTreeSet, fmt};

use serde::{Deserialize, Serialize};

use crate::{node::Node, text::spaced};

/// A cluster configuration that a leader has committed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    /// The voting members.
    pub voters: BTreeSet<Node>,
    /// The leader that reported the configuration.
    pub leader: Node,
    /// The leader's term.
    pub term: u64,
    /// The log index of the configuration.
    pub index: u64,
}

/// The change in one node's log and snapshot indexes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogIndexes {
    /// The node that received the command.
    pub node: Node,
    /// The lowest index in the log, before and after the command.
    pub first: (u64, u64),
    /// The last index covered by the latest snapshot, before and after the command.
    pub snapshot: (u64, u64),
}

impl fmt::Display for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = spaced(&self.voters);
        let leader = self.leader;
        let term = self.term;
        let index = self.index;
        write!(
            f,
            "voters {names} (leader {leader}, term {term}, index {index})"
        )
    }
}

impl fmt::Display for LogIndexes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            node,
            first,
            snapshot,
        } = self;
        let moved = |(before, after): &(u64, u64)| {
            if before == after {
                format!("{after} (unchanged)")
            } else {
                format!("{before} -> {after}")
            }
        };
        write!(
            f,
            "{node} snapshot index {}, first log index {}",
            moved(snapshot),
            moved(first)
        )
    }
}
