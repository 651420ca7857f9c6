//! Shapes of partitions, and their text.
//!
//! | text | what happens until it is removed |
//! |---|---|
//! | `halves n1 n2 \| n3 n4 n5` | the two sides do not hear each other |
//! | `isolate n3`, `isolate leader` | one node and all others do not hear each other |
//! | `isolate leaders` | each node that says it leads is alone |
//! | `bridge n1 n2 \| n3 \| n4 n5` | two sides that do not hear each other; the middle hears both |
//! | `ring n3 n1 n5 n2 n4` | each node hears only its neighbours in this circle |
//! | `one-way n1 n2 -> n3` | nothing from the left reaches the right |
//! | `clients n1 n2` | clients and these nodes do not hear each other |
//! | `cut n1 -> n2 n3, n4 \| clients` | exactly these directions: one (`->`) or both (`\|`) |

pub(crate) mod generators;
pub(crate) mod injection;
pub(crate) mod probe;

use std::{collections::BTreeSet, fmt};

use super::{
    notation::{NotationError, disjoint, name_set, names, one_node, sides},
    parameters::{FaultParameters, InvalidFault, validate_edges},
    target::Targets,
};
use crate::{
    grudge::{Grudge, product},
    node::{Edge, Endpoint, Node},
    text::spaced,
};

/// How a partition is drawn.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Shape {
    /// Two sides that do not hear each other.
    Halves {
        /// One side.
        left: BTreeSet<Node>,
        /// The other.
        right: BTreeSet<Node>,
    },
    /// One node against all others.
    Isolate(Node),
    /// Whoever leads at the moment of injection against all others; clients still reach it.
    IsolateLeader,
    /// Everybody who says that they lead at the moment of injection, each alone.
    IsolateLeaders,
    /// Two sides that do not hear each other, and some who hear both.
    Bridge {
        /// One side.
        left: BTreeSet<Node>,
        /// Who hears everybody, and is heard.
        middle: BTreeSet<Node>,
        /// The other side.
        right: BTreeSet<Node>,
    },
    /// Each node hears only its neighbours in this circle: see [`Grudge::ring`].
    MajoritiesRing(Vec<Node>),
    /// Nothing from `from` reaches `to`; the way back is open.
    OneWay {
        /// Who is not heard.
        from: BTreeSet<Node>,
        /// Who does not hear.
        to: BTreeSet<Node>,
    },
    /// Clients and these nodes do not hear each other.
    ClientCut(BTreeSet<Node>),
    /// Exactly these edges.
    Edges(Grudge),
}

impl Shape {
    /// The edges to block, in a cluster of `count`; `None` when a leader is meant and none known.
    /// The first of `leaders` is whom `leader` means.
    pub fn grudge(&self, count: u16, leaders: &[Node]) -> Option<Grudge> {
        let leader = leaders.first().copied();
        Some(match self {
            Self::Halves { left, right } => Grudge::halves(left, right),
            Self::Isolate(node) => Grudge::isolate(*node, count),
            Self::IsolateLeader => Grudge::isolate(leader?, count),
            Self::IsolateLeaders => {
                leader?;
                let alone = leaders.iter().map(|node| Grudge::isolate(*node, count));
                alone.fold(Grudge::default(), Grudge::union)
            }
            Self::Bridge { left, right, .. } => Grudge::halves(left, right),
            Self::MajoritiesRing(order) => Grudge::ring(order),
            Self::OneWay { from, to } => Grudge::one_way(from, to),
            Self::ClientCut(nodes) => Grudge::clients(nodes),
            Self::Edges(grudge) => grudge.clone(),
        })
    }

    /// The first word of the shape's text: `halves`, `isolate`, `bridge`, `ring`, …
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

    fn targets(&self) -> Option<&Targets> {
        None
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
            Self::Edges(grudge) => injection::nodes(grudge.edges()).into_iter().collect(),
        }
    }

    fn needs_leader(&self) -> bool {
        matches!(self, Self::IsolateLeader | Self::IsolateLeaders)
    }

    fn validate(&self, count: u16) -> Result<(), InvalidFault> {
        // Who leads does not matter here: any node stands for the leader.
        let leader: Vec<Node> = Node::first(count).take(1).collect();
        let grudge = self.grudge(count, &leader).unwrap_or_default();
        validate_edges(grudge.edges())
    }
}

const BRIDGE: &str = "bridge n1 n2 | n3 | n4 n5";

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

/// What a grudge prints: terms of `n1 -> n2` and `n1 | n2`.
fn edges(text: &str) -> Result<Grudge, NotationError> {
    const FORM: &str = "cut n1 -> n2 n3, n4 | clients";
    let mut grudge = Grudge::default();
    for term in text.split(',') {
        let (sign, both) = match (term.contains("->"), term.contains('|')) {
            (true, false) => ("->", false),
            (false, true) => ("|", true),
            _ => return Err(NotationError::Form(FORM)),
        };
        let [from, to] = sides::<Endpoint>(term, sign, FORM)?;
        let there = product(&from, &to);
        let back = product(&from, &to).map(Edge::reversed).filter(|_| both);
        grudge = grudge.union(there.chain(back).collect());
    }
    Ok(grudge)
}
