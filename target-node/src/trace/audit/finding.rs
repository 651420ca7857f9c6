//! What an audit found: by [`Invariant`], and by the coarser [`Rule`].

use std::fmt;

use crate::invariant::{Invariant, Rule};
use crate::raft::NodeId;

/// An invariant that did not hold.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Violation {
    /// Which.
    pub invariant: Invariant,
    /// On which node it showed.
    pub node: NodeId,
    /// The line: a life of the node, and a number in it.
    pub at: (u64, u64),
    /// How.
    pub detail: String,
}

impl From<&Violation> for Finding {
    fn from(violation: &Violation) -> Self {
        Finding {
            rule: violation.invariant.rule(),
            node: violation.node,
            at: violation.at,
            detail: violation.detail.clone(),
        }
    }
}

/// A rule that was broken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Which.
    pub rule: Rule,
    /// On which node it showed.
    pub node: NodeId,
    /// The line: a life of the node, and a number in it.
    pub at: (u64, u64),
    /// How.
    pub detail: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            rule,
            node,
            at: (boot, seq),
            detail,
        } = self;
        write!(
            f,
            "{rule:?}, node {node}, life {boot}, line {seq}: {detail}"
        )
    }
}
