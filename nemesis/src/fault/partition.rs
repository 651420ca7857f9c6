//! Partition shapes and their notation.
//!
//! | notation | blocked traffic |
//! |---|---|
//! | `halves n1 n2 \| n3 n4 n5` | between the two sides |
//! | `isolate n3`, `isolate leader` | between one node and all other nodes |
//! | `isolate leaders` | between each node that claims leadership and all other nodes |
//! | `bridge n1 n2 \| n3 \| n4 n5` | between the outer sides; the middle reaches both |
//! | `ring n3 n1 n5 n2 n4` | between nodes that are not neighbors in this ring |
//! | `one-way n1 n2 -> n3` | from the left nodes to the right nodes |
//! | `clients n1 n2` | between the clients and these nodes |
//! | `cut n1 -> n2 n3, n4 \| clients` | exactly these edges, one-way (`->`) or two-way (`\|`) |

pub(crate) mod generators;
pub(crate) mod injection;
pub(crate) mod probe;

use std::{collections::BTreeSet, fmt};

use super::{
    network::nodes_on,
    notation::{NotationError, disjoint, name_set, names, one_node, sides},
    parameters::{FaultParameters, InvalidFault, validate_edges},
};
use crate::{
    grudge::{Grudge, product},
    node::{Edge, Endpoint, Node},
    text::spaced,
};

/// The topology of a network partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Shape {
    /// Two sides that cannot reach each other.
    Halves {
        /// The nodes on one side.
        left: BTreeSet<Node>,
        /// The nodes on the other side.
        right: BTreeSet<Node>,
    },
    /// One node is separated from all other nodes.
    Isolate(Node),
    /// The leader at injection time is separated from all other nodes. Clients can still reach it.
    IsolateLeader,
    /// Each node that claims leadership at injection time is separated from all other nodes.
    IsolateLeaders,
    /// Two sides that cannot reach each other, and a middle group that reaches both.
    Bridge {
        /// The nodes on one side.
        left: BTreeSet<Node>,
        /// The nodes that stay connected to both sides.
        middle: BTreeSet<Node>,
        /// The nodes on the other side.
        right: BTreeSet<Node>,
    },
    /// Each node reaches only its neighbors in this ring. See [`Grudge::ring`].
    MajoritiesRing(Vec<Node>),
    /// Packets from `from` to `to` are dropped. The reverse direction still works.
    OneWay {
        /// The senders whose packets are dropped.
        from: BTreeSet<Node>,
        /// The receivers that do not get those packets.
        to: BTreeSet<Node>,
    },
    /// The clients and these nodes cannot reach each other.
    ClientCut(BTreeSet<Node>),
    /// Exactly these directed edges are blocked.
    Edges(Grudge),
}

impl Shape {
    /// Returns the grudge, which is Jepsen's term for the set of edges to block, in a cluster of
    /// `count` nodes. The role `leader` is the first of `leaders`. Returns `None` if the shape
    /// needs a leader and `leaders` is empty.
    pub fn grudge(&self, count: u16, leaders: &[Node]) -> Option<Grudge> {
        let leader = leaders.first().copied();
        Some(match self {
            Self::Halves { left, right } => Grudge::halves(left, right),
            Self::Isolate(node) => Grudge::isolate(*node, count),
            Self::IsolateLeader => Grudge::isolate(leader?, count),
            Self::IsolateLeaders if leaders.is_empty() => return None,
            Self::IsolateLeaders => {
                let isolated = leaders.iter().map(|node| Grudge::isolate(*node, count));
                isolated.fold(Grudge::default(), Grudge::union)
            }
            Self::Bridge { left, right, .. } => Grudge::halves(left, right),
            Self::MajoritiesRing(order) => Grudge::ring(order),
            Self::OneWay { from, to } => Grudge::one_way(from, to),
            Self::ClientCut(nodes) => Grudge::clients(nodes),
            Self::Edges(grudge) => grudge.clone(),
        })
    }

    /// Returns the keyword that starts the shape's notation, such as `halves` or `isolate`.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Halves { .. } => "halves",
            Self::Isolate(_) | Self::IsolateLeader | Self::IsolateLeaders => "isolate",
            Self::Bridge { .. } => "bridge",
            Self::MajoritiesRing(_) => "ring",
            Self::OneWay { .. } => "one-way",
            Self::ClientCut(_) => "clients",
            Self::Edges(_) => "cut",
        }
    }
}

impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.name();
        match self {
            Self::Halves { left, right } => {
                write!(f, "{name} {} | {}", spaced(left), spaced(right))
            }
            Self::Isolate(node) => write!(f, "{name} {node}"),
            Self::IsolateLeader => write!(f, "{name} leader"),
            Self::IsolateLeaders => write!(f, "{name} leaders"),
            Self::Bridge {
                left,
                middle,
                right,
            } => {
                let [left, middle, right] = [left, middle, right].map(spaced);
                write!(f, "{name} {left} | {middle} | {right}")
            }
            Self::MajoritiesRing(order) => write!(f, "{name} {}", spaced(order)),
            Self::OneWay { from, to } => write!(f, "{name} {} -> {}", spaced(from), spaced(to)),
            Self::ClientCut(nodes) => write!(f, "{name} {}", spaced(nodes)),
            Self::Edges(grudge) => write!(f, "{name} {grudge}"),
        }
    }
}

impl FaultParameters for Shape {
    fn read(word: &str, rest: &str) -> Result<Self, NotationError> {
        Ok(match (word, rest) {
            ("halves", _) => {
                let [left, right] = sides(rest, "|", "halves n1 n2 | n3")?;
                Self::Halves { left, right }
            }
            ("isolate", "leader") => Self::IsolateLeader,
            ("isolate", "leaders") => Self::IsolateLeaders,
            ("isolate", _) => Self::Isolate(one_node(rest, "isolate n1` or `isolate leader")?),
            ("bridge", _) => bridge(rest)?,
            ("ring", _) => Self::MajoritiesRing(names(rest, "ring n1 n2 n3 n4")?),
            ("one-way", _) => {
                let [from, to] = sides(rest, "->", "one-way n1 -> n2 n3")?;
                Self::OneWay { from, to }
            }
            ("clients", _) => Self::ClientCut(name_set(rest, "clients n1 n2")?),
            _ => Self::Edges(edges(rest)?),
        })
    }

    fn named(&self) -> BTreeSet<Node> {
        match self {
            Self::Halves { left, right } => left | right,
            Self::Isolate(node) => BTreeSet::from([*node]),
            Self::IsolateLeader | Self::IsolateLeaders => BTreeSet::new(),
            Self::Bridge {
                left,
                middle,
                right,
            } => left | &(middle | right),
            Self::MajoritiesRing(order) => order.iter().copied().collect(),
            Self::OneWay { from, to } => from | to,
            Self::ClientCut(nodes) => nodes.clone(),
            Self::Edges(grudge) => nodes_on(grudge.edges()).into_iter().collect(),
        }
    }

    fn needs_leader(&self) -> bool {
        matches!(self, Self::IsolateLeader | Self::IsolateLeaders)
    }

    fn validate(&self, count: u16) -> Result<(), InvalidFault> {
        // The result does not depend on which node is the leader.
        let leader: Vec<Node> = Node::first(count).take(1).collect();
        let grudge = self.grudge(count, &leader).unwrap_or_default();
        validate_edges(grudge.edges())
    }
}

const BRIDGE: &str = "bridge n1 n2 | n3 | n4 n5";

/// Parses the three disjoint sets of nodes of a `bridge`.
fn bridge(text: &str) -> Result<Shape, NotationError> {
    let (left, rest) = text.split_once('|').ok_or(NotationError::Form(BRIDGE))?;
    let [middle, right] = sides(rest, "|", BRIDGE)?;
    let left = name_set(left, BRIDGE)?;
    disjoint(&left, &(&middle | &right))?;
    Ok(Shape::Bridge {
        left,
        middle,
        right,
    })
}

/// Parses a grudge: comma-separated terms of the form `n1 -> n2` or `n1 | n2`.
fn edges(text: &str) -> Result<Grudge, NotationError> {
    const FORM: &str = "cut n1 -> n2 n3, n4 | clients";
    let mut grudge = Grudge::default();
    for term in text.split(',') {
        let (separator, is_two_way) = match (term.contains("->"), term.contains('|')) {
            (true, false) => ("->", false),
            (false, true) => ("|", true),
            _ => return Err(NotationError::Form(FORM)),
        };
        let [from, to] = sides::<Endpoint>(term, separator, FORM)?;
        grudge = grudge.union(product(&from, &to).collect());
        if is_two_way {
            grudge = grudge.union(product(&from, &to).map(Edge::reversed).collect());
        }
    }
    Ok(grudge)
}
