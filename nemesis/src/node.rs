//! Nodes, endpoints and the directed edges between them.
//!
//! Plans, events and reports all use the same names (`n1`, `clients`, `n1 -> n2`), which are parsed
//! by the `FromStr` implementations here.

use std::{fmt, str::FromStr};

use rand::{Rng, seq::SliceRandom};
use serde::{Deserialize, Serialize};

use crate::text::stored_as_text;

/// The maximum number of nodes in a network, including spares.
pub const NODES_MAX: u16 = 50;

/// A cluster node, numbered from 1 and written as `n1`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Node(pub u16);

impl Node {
    /// Returns the nodes `n1` to `nCOUNT` in ascending order.
    pub fn first(count: u16) -> impl Iterator<Item = Node> + Clone {
        (1..=count).map(Node)
    }

    /// Returns the nodes `n1` to `nCOUNT` in random order.
    pub(crate) fn shuffled(count: u16, rng: &mut impl Rng) -> Vec<Node> {
        let mut nodes: Vec<Node> = Self::first(count).collect();
        nodes.shuffle(rng);
        nodes
    }
}

/// One end of a network edge: a node, or all clients together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum Endpoint {
    /// The harness's clients, which share one network namespace and address.
    Clients,
    /// A single cluster node.
    Node(Node),
}

impl Endpoint {
    /// Returns the node, or `None` for the clients.
    pub fn node(self) -> Option<Node> {
        match self {
            Self::Clients => None,
            Self::Node(node) => Some(node),
        }
    }
}

/// A directed network link from one endpoint to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Edge {
    /// The sender.
    pub from: Endpoint,
    /// The receiver.
    pub to: Endpoint,
}

impl Edge {
    /// Creates the edge from `from` to `to`.
    pub fn new(from: impl Into<Endpoint>, to: impl Into<Endpoint>) -> Self {
        Self {
            from: from.into(),
            to: to.into(),
        }
    }

    /// Returns the edge in the opposite direction.
    pub fn reversed(self) -> Self {
        Self {
            from: self.to,
            to: self.from,
        }
    }
}

/// An error from parsing a node, an endpoint or an edge.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("expected {expected}, got `{text}`")]
pub struct NameError {
    text: String,
    expected: &'static str,
}

impl NameError {
    fn new(text: &str, expected: &'static str) -> Self {
        Self {
            text: text.to_owned(),
            expected,
        }
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

impl FromStr for Node {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        let error = || NameError::new(text, "a node name (n1, n2, …)");
        let digits = text.strip_prefix('n').ok_or_else(error)?;
        // `u16::from_str` also accepts `+1` and `01`, but a name must have only one spelling.
        if digits.starts_with('0') || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(error());
        }
        digits.parse().map(Node).map_err(|_| error())
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Clients => f.write_str("clients"),
            Self::Node(node) => node.fmt(f),
        }
    }
}

impl FromStr for Endpoint {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        if text == "clients" {
            return Ok(Self::Clients);
        }
        text.parse()
            .map(Self::Node)
            .map_err(|_| NameError::new(text, "a node name (n1, n2, …) or `clients`"))
    }
}

impl From<Node> for Endpoint {
    fn from(node: Node) -> Self {
        Self::Node(node)
    }
}

impl fmt::Display for Edge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} -> {}", self.from, self.to)
    }
}

impl FromStr for Edge {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        let (from, to) = text
            .split_once("->")
            .ok_or_else(|| NameError::new(text, "an edge such as `n1 -> n2`"))?;
        Ok(Self {
            from: from.trim().parse()?,
            to: to.trim().parse()?,
        })
    }
}

stored_as_text!(Node, Endpoint, Edge);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edge_text_round_trips() {
        let edge = Edge::new(Node(12), Endpoint::Clients);
        assert_eq!(edge.to_string(), "n12 -> clients");
        assert_eq!("n12->clients".parse::<Edge>(), Ok(edge));
        assert_eq!(serde_json::to_string(&edge).unwrap(), "\"n12 -> clients\"");
    }

    #[test]
    fn rejects_noncanonical_names() {
        for text in [
            "", "n", "n0", "n01", "n+1", "n-1", "1", "N1", "n65536", "n1 ", "node1",
        ] {
            assert!(text.parse::<Node>().is_err(), "{text:?} was accepted");
        }
        let error = "m1".parse::<Endpoint>().unwrap_err();
        insta::assert_snapshot!(error);
    }
}
