//! The parameters of a fault: everything after its keyword, such as `n1: 5` in `crash-loop n1: 5`.

use std::{collections::BTreeSet, fmt};

use super::{notation::NotationError, target::Targets};
use crate::node::{Edge, Endpoint, Node};

/// The interface of every parameter type in the table of faults in `fault.rs`. The default methods
/// suit a fault that stops the processes of its target nodes.
pub(crate) trait FaultParameters: fmt::Display {
    /// Parses `rest`, the text after the fault's keyword `word`.
    fn read(word: &str, rest: &str) -> Result<Self, NotationError>
    where
        Self: Sized;

    /// Writes the complete notation of the fault, including its keyword.
    fn write(&self, _keyword: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.fmt(f)
    }

    /// Returns the nodes that the fault targets, or `None` if it has no node list, as for network
    /// faults.
    fn targets(&self) -> Option<&Targets> {
        None
    }

    /// Returns the nodes that the notation names explicitly.
    fn named(&self) -> BTreeSet<Node> {
        match self.targets() {
            Some(Targets::Nodes(nodes)) => nodes.clone(),
            _ => BTreeSet::new(),
        }
    }

    /// Returns true if the fault may kill or stop a process.
    fn hits_processes(&self) -> bool {
        self.targets().is_some()
    }

    /// Returns true if the current leader must be known before injection.
    fn needs_leader(&self) -> bool {
        self.targets().is_some_and(Targets::need_leader)
    }

    /// Checks that the fault applies to a cluster of `count` nodes. The caller must already have
    /// checked that all named nodes exist.
    fn validate(&self, count: u16) -> Result<(), InvalidFault> {
        let nodes = self.targets().map(|targets| targets.possible(count));
        let are_valid = |nodes: BTreeSet<Node>| !nodes.is_empty() && !nodes.contains(&Node(0));
        InvalidFault::no_op_unless(nodes.is_some_and(are_valid))
    }
}

/// The reason that a fault does not apply to a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InvalidFault {
    /// The fault would have no effect.
    NoOp,
    /// The membership change is impossible, for the given reason.
    Members(&'static str),
}

impl InvalidFault {
    /// Returns `Ok` if `has_effect`, and otherwise the error for a fault without any effect.
    pub(super) fn no_op_unless(has_effect: bool) -> Result<(), Self> {
        if has_effect { Ok(()) } else { Err(Self::NoOp) }
    }
}

/// Checks that `edges` is nonempty and does not involve node 0. Nodes are numbered from 1.
pub(super) fn validate_edges(edges: impl IntoIterator<Item = Edge>) -> Result<(), InvalidFault> {
    let mut edges = edges.into_iter().peekable();
    let is_valid = |edge: Edge| ![edge.from, edge.to].contains(&Endpoint::Node(Node(0)));
    InvalidFault::no_op_unless(edges.peek().is_some() && edges.all(is_valid))
}
