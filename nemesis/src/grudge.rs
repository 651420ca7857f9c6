//! Grudges: sets of directed edges on which all packets are dropped. The term comes from Jepsen.
//!
//! Every partition shape is resolved to a grudge before it reaches a network backend, so a backend
//! has only one kind of object to install, count and remove.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use serde::{Deserialize, Serialize};

use crate::{
    node::{Edge, Endpoint, Node},
    text::spaced,
};

/// The directed edges that a partition blocks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Grudge(BTreeSet<Edge>);

impl Grudge {
    /// Blocks both directions between `left` and `right`. Clients can still reach all nodes.
    pub fn halves(left: &BTreeSet<Node>, right: &BTreeSet<Node>) -> Self {
        product(left, right)
            .flat_map(|edge| [edge, edge.reversed()])
            .collect()
    }

    /// Blocks both directions between `node` and the rest of a cluster of `count` nodes. Clients
    /// can still reach it.
    pub fn isolate(node: Node, count: u16) -> Self {
        let others = Node::first(count).filter(|other| *other != node).collect();
        Self::halves(&BTreeSet::from([node]), &others)
    }

    /// Builds a majorities ring: with the nodes arranged in a circle by `order`, each reaches only
    /// its nearest neighbors. Each node sees a majority, and no two nodes see the same one.
    ///
    /// With 4 or 5 nodes each sees exactly a bare majority. In larger clusters the number of
    /// neighbors is rounded up to an even number, so the majorities may be larger but are still
    /// distinct. With fewer than 4 nodes the ring is fully connected and the grudge is empty.
    pub fn ring(order: &[Node]) -> Self {
        let count = order.len();
        // A majority is the node itself and `count / 2` neighbors, half of them on each side.
        let each_side = (count / 2).div_ceil(2);
        let pairs = (0..count).flat_map(|i| (0..count).map(move |j| (i, j)));
        pairs
            .filter(|(i, j)| {
                let apart = i.abs_diff(*j);
                apart.min(count - apart) > each_side
            })
            .map(|(i, j)| Edge::new(order[i], order[j]))
            .collect()
    }

    /// Blocks packets from `from` to `to`. The reverse direction stays open.
    pub fn one_way(from: &BTreeSet<Node>, to: &BTreeSet<Node>) -> Self {
        product(from, to)
            .filter(|edge| edge.from != edge.to)
            .collect()
    }

    /// Blocks both directions between the clients and `nodes`. Traffic between nodes is not
    /// affected.
    pub fn clients(nodes: &BTreeSet<Node>) -> Self {
        let edges = nodes.iter().map(|node| Edge::new(Endpoint::Clients, *node));
        edges.flat_map(|edge| [edge, edge.reversed()]).collect()
    }

    /// Returns a grudge that blocks the edges of both `self` and `other`.
    #[must_use]
    pub fn union(mut self, other: Self) -> Self {
        self.0.extend(other.0);
        self
    }

    /// Returns the blocked edges in sorted order.
    pub fn edges(&self) -> impl Iterator<Item = Edge> + '_ {
        self.0.iter().copied()
    }

    /// Returns true if no edge is blocked.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the number of blocked directed edges.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns true if `edge` is blocked.
    pub fn contains(&self, edge: Edge) -> bool {
        self.0.contains(&edge)
    }
}

impl FromIterator<Edge> for Grudge {
    fn from_iter<I: IntoIterator<Item = Edge>>(edges: I) -> Self {
        Self(edges.into_iter().collect())
    }
}

/// Returns the edges from each of `from` to each of `to`.
pub(crate) fn product<E>(from: &BTreeSet<E>, to: &BTreeSet<E>) -> impl Iterator<Item = Edge>
where
    E: Copy + Into<Endpoint>,
{
    from.iter()
        .flat_map(|from| to.iter().map(|to| Edge::new(*from, *to)))
}

/// Formats the grudge as comma-separated terms: `n1 n2 | n3` for two-way blocks and `n1 -> n2` for
/// one-way blocks.
///
/// Senders that are blocked from the same receivers share a term, so a clean split is a single
/// term.
impl fmt::Display for Grudge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mutual = |edge: &Edge| self.0.contains(&edge.reversed());
        let two_way = grouped(self.0.iter().copied().filter(mutual));
        let one_way = grouped(self.0.iter().copied().filter(|edge| !mutual(edge)));
        let mut terms = Vec::new();
        let mut unmirrored = Vec::new();
        // A two-way block has an edge in each direction, but must be printed once. If the group
        // `(right, left)` exists too, print only one of the two. Otherwise the reverse edges are
        // grouped differently, so keep one direction of each edge and group those again below.
        for (left, right) in &two_way {
            if !two_way.contains(&(right.clone(), left.clone())) {
                unmirrored.extend(product(left, right).filter(|edge| edge.from < edge.to));
            } else if left < right {
                terms.push(format!("{} | {}", spaced(left), spaced(right)));
            }
        }
        for (left, right) in grouped(unmirrored.into_iter()) {
            terms.push(format!("{} | {}", spaced(&left), spaced(&right)));
        }
        for (from, to) in one_way {
            terms.push(format!("{} -> {}", spaced(&from), spaced(&to)));
        }
        if terms.is_empty() {
            return f.write_str("nothing");
        }
        f.write_str(&terms.join(", "))
    }
}

/// The endpoints on one side of a group of edges.
type Ends = BTreeSet<Endpoint>;

/// Groups `edges` into `(senders, receivers)` pairs, merging senders that have the same receivers.
fn grouped(edges: impl Iterator<Item = Edge>) -> Vec<(Ends, Ends)> {
    let mut receivers: BTreeMap<Endpoint, Ends> = BTreeMap::new();
    for edge in edges {
        receivers.entry(edge.from).or_default().insert(edge.to);
    }
    let mut groups: BTreeMap<Ends, Ends> = BTreeMap::new();
    for (from, to) in receivers {
        groups.entry(to).or_default().insert(from);
    }
    let mut groups: Vec<_> = groups.into_iter().map(|(to, from)| (from, to)).collect();
    groups.sort();
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(nodes: &[u16]) -> BTreeSet<Node> {
        nodes.iter().copied().map(Node).collect()
    }

    #[test]
    fn notation_groups_edges_into_terms() {
        let order: Vec<Node> = Node::first(5).collect();
        for (grudge, expected) in [
            (
                Grudge::halves(&set(&[1, 2]), &set(&[3, 4, 5])),
                "n1 n2 | n3 n4 n5",
            ),
            (Grudge::isolate(Node(3), 5), "n1 n2 n4 n5 | n3"),
            (Grudge::ring(&order), "n1 | n3 n4, n2 | n4 n5, n3 | n5"),
            (Grudge::one_way(&set(&[1]), &set(&[2, 3])), "n1 -> n2 n3"),
            // A node is never blocked from itself.
            (Grudge::one_way(&set(&[2]), &set(&[2, 3])), "n2 -> n3"),
            (Grudge::clients(&set(&[2, 4])), "clients | n2 n4"),
            (Grudge::default(), "nothing"),
        ] {
            assert_eq!(grudge.to_string(), expected);
        }
    }

    #[test]
    fn ring_gives_each_node_a_distinct_majority() {
        for count in 4..=50 {
            let order: Vec<Node> = Node::first(count).collect();
            let ring = Grudge::ring(&order);
            let seen = |node: Node| -> BTreeSet<Node> {
                let open = |other: &Node| !ring.contains(Edge::new(node, *other));
                order.iter().copied().filter(open).collect()
            };
            let views: BTreeSet<_> = order.iter().map(|node| seen(*node)).collect();
            assert_eq!(
                views.len(),
                usize::from(count),
                "{count} nodes: two nodes see the same majority"
            );
            for view in views {
                assert!(
                    view.len() > usize::from(count) / 2,
                    "{count} nodes: {view:?}"
                );
                assert!(count > 5 || view.len() == usize::from(count) / 2 + 1);
            }
        }
    }
}
