//! The parameters of a fault: all but its kind, such as `n1: 5` of `crash-loop n1: 5`.

use std::{collections::BTreeSet, fmt};

use super::{notation::NotationError, target::Targets};
use crate::node::{Edge, Endpoint, Node};

/// Each type that stands in the table of faults.
pub(super) trait FaultParameters: fmt::Display {
    /// Reads what follows the fault's first word.
    fn read(word: &str, rest: &str) -> Result<Self, NotationError>
    where
        Self: Sized;

    /// Writes the whole fault, whose first word this is.
    fn write(&self, _word: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.fmt(f)
    }

    /// The nodes it is aimed at, unless it is the network's.
    fn targets(&self) -> Option<&Targets>;

    /// The nodes that its text names.
    fn named(&self) -> BTreeSet<Node> {
        match self.targets() {
            Some(Targets::Nodes(nodes)) => nodes.clone(),
            _ => BTreeSet::new(),
        }
    }

    /// Whether it may end a process.
    fn hits_processes(&self) -> bool {
        self.targets().is_some()
    }

    /// Whether somebody has to be asked who leads before.
    fn needs_leader(&self) -> bool {
        self.targets().is_some_and(Targets::need_leader)
    }

    /// Whether it can be done to a cluster of `count` nodes that has all that it names.
    fn validate(&self, count: u16) -> Result<(), InvalidFault> {
        let nodes = self.targets().map(|targets| targets.possible(count));
        let is_somebody = |nodes: BTreeSet<Node>| !nodes.is_empty() && !nodes.contains(&Node(0));
        InvalidFault::unless(nodes.is_some_and(is_somebody))
    }
}

/// Why a fault cannot be done to a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InvalidFault {
    /// It would change nothing.
    NoOp,
    /// The members cannot change so.
    Members(&'static str),
}

impl InvalidFault {
    pub(super) fn unless(changes: bool) -> Result<(), Self> {
        if changes { Ok(()) } else { Err(Self::NoOp) }
    }
}

/// There must be some, and no end may be a node 0: nodes are counted from 1.
pub(super) fn validate_edges(edges: impl IntoIterator<Item = Edge>) -> Result<(), InvalidFault> {
    let mut edges = edges.into_iter().peekable();
    let is_one = |edge: Edge| ![edge.from, edge.to].contains(&Endpoint::Node(Node(0)));
    InvalidFault::unless(edges.peek().is_some() && edges.all(is_one))
}
