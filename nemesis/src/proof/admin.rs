//! What proves that members changed, that somebody else leads, and that logs keep less.

use std::{collections::BTreeSet, fmt};

use serde::{Deserialize, Serialize};

use crate::{node::Node, text::spaced};

/// A configuration that a leader has committed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    /// Who votes.
    pub voters: BTreeSet<Node>,
    /// The leader that says so.
    pub leader: Node,
    /// Its term.
    pub term: u64,
    /// Where in the log the configuration stands.
    pub index: u64,
}

/// What one node keeps of its log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogKept {
    /// Whose.
    pub node: Node,
    /// Lowest index in its log, before and after.
    pub first: (u64, u64),
    /// Last index in its newest snapshot, before and after.
    pub snapshot: (u64, u64),
}

impl fmt::Display for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (names, leader, term, index) =
            (spaced(&self.voters), self.leader, self.term, self.index);
        write!(f, "{names} vote ({leader} in term {term}, entry {index})")
    }
}

impl fmt::Display for LogKept {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            node,
            first,
            snapshot,
        } = self;
        let moved = |(before, after): &(u64, u64)| {
            if before == after {
                format!("at {after}")
            } else {
                format!("from {before} to {after}")
            }
        };
        write!(
            f,
            "{node} snapshot {}, log begins {}",
            moved(snapshot),
            moved(first)
        )
    }
}
