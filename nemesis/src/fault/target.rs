//! The nodes that a fault targets. They are given by name, or by a word such as `leader` or
//! `minority`, which this file calls a *role*.

use std::{collections::BTreeSet, fmt};

use rand::{SeedableRng, rngs::ChaCha8Rng, seq::SliceRandom};

use super::notation::{NotationError, name_set};
use crate::{
    node::Node,
    text::spaced,
    topology::{majority, minority},
};

/// The nodes that a fault targets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Targets {
    /// An explicit list of nodes, fixed when the plan is made.
    Nodes(BTreeSet<Node>),
    /// One node, chosen randomly at injection time.
    One,
    /// The largest possible minority, chosen randomly at injection time.
    Minority,
    /// The smallest possible majority, chosen randomly at injection time.
    Majority,
    /// The leader at injection time.
    Leader,
    /// All nodes except the leader at injection time.
    Followers,
    /// All nodes.
    All,
}

/// The notation for each role.
const ROLES: [(&str, Targets); 6] = [
    ("one", Targets::One),
    ("minority", Targets::Minority),
    ("majority", Targets::Majority),
    ("leader", Targets::Leader),
    ("followers", Targets::Followers),
    ("all", Targets::All),
];

impl Targets {
    /// Returns the targets that consist of only `node`.
    pub fn one(node: Node) -> Self {
        Self::Nodes(BTreeSet::from([node]))
    }

    /// Returns true if resolving these targets requires the current leader.
    pub fn need_leader(&self) -> bool {
        matches!(self, Self::Leader | Self::Followers)
    }

    /// Returns the maximum number of targeted nodes in a cluster of `count` nodes.
    pub fn max_nodes(&self, count: u16) -> usize {
        let count = usize::from(count);
        match self {
            Self::Nodes(nodes) => nodes.len(),
            Self::One | Self::Leader => 1.min(count),
            Self::Minority => minority(count),
            Self::Majority => majority(count),
            Self::Followers => count.saturating_sub(1),
            Self::All => count,
        }
    }

    /// Returns every node that could be targeted in a cluster of `count` nodes. A role such as
    /// `leader` can match any node.
    pub fn possible(&self, count: u16) -> BTreeSet<Node> {
        match self {
            Self::Nodes(nodes) => nodes.clone(),
            _ if self.max_nodes(count) == 0 => BTreeSet::new(),
            _ => Node::first(count).collect(),
        }
    }

    /// Returns the targeted nodes in a cluster of `count` nodes, using `seed` for random roles. The
    /// result is empty if a required leader is unknown or if no node matches the role.
    pub fn resolve(&self, count: u16, leader: Option<Node>, seed: u64) -> BTreeSet<Node> {
        self.among(&Vec::from_iter(Node::first(count)), leader, seed)
    }

    /// Resolves the targets among `members` instead of a whole cluster.
    pub(crate) fn among(
        &self,
        members: &[Node],
        leader: Option<Node>,
        seed: u64,
    ) -> BTreeSet<Node> {
        let count = u16::try_from(members.len()).expect("the cluster size fits in a u16");
        match self {
            Self::Nodes(nodes) => nodes.clone(),
            Self::Leader => leader.into_iter().collect(),
            Self::Followers => {
                let is_follower = |node: &Node| leader.is_some_and(|leader| leader != *node);
                members.iter().copied().filter(is_follower).collect()
            }
            Self::One | Self::Minority | Self::Majority | Self::All => {
                let mut nodes = members.to_vec();
                nodes.shuffle(&mut ChaCha8Rng::seed_from_u64(seed));
                nodes.into_iter().take(self.max_nodes(count)).collect()
            }
        }
    }
}

/// Returns true if `word` selects nodes, as `leader` does.
pub(super) fn is_selector(word: &str) -> bool {
    ROLES.iter().any(|(role, _)| *role == word)
}

impl fmt::Display for Targets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Self::Nodes(nodes) = self {
            return f.write_str(&spaced(nodes));
        }
        let role = ROLES.iter().find(|(_, targets)| targets == self);
        f.write_str(role.map_or("", |(role, _)| role))
    }
}

/// Parses a role or a list of node names. `form` is the usage example for the error.
pub(super) fn targets(text: &str, form: &'static str) -> Result<Targets, NotationError> {
    match ROLES.into_iter().find(|(role, _)| *role == text) {
        Some((_, targets)) => Ok(targets),
        None => name_set(text, form).map(Targets::Nodes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolved(role: &str, count: u16, leader: Option<u16>, seed: u64) -> String {
        let targets = targets(role, "").unwrap();
        let nodes = targets.resolve(count, leader.map(Node), seed);
        let possible = targets.possible(count);
        assert!(nodes.is_subset(&possible), "{role} of {count}");
        assert!(nodes.len() <= targets.max_nodes(count), "{role} of {count}");
        spaced(&nodes)
    }

    #[test]
    fn roles_resolve_to_the_expected_nodes() {
        assert_eq!(resolved("leader", 5, Some(2), 0), "n2");
        assert_eq!(resolved("followers", 5, Some(2), 0), "n1 n3 n4 n5");
        assert_eq!(resolved("all", 3, None, 0), "n1 n2 n3");
        for (role, sizes) in [
            ("one", [1, 1, 1, 1, 1]),
            ("minority", [0, 0, 1, 1, 2]),
            ("majority", [1, 2, 2, 3, 3]),
        ] {
            for (count, size) in (1..).zip(sizes) {
                let nodes = resolved(role, count, None, 7);
                assert_eq!(nodes.split_whitespace().count(), size, "{role} of {count}");
                assert_eq!(
                    nodes,
                    resolved(role, count, None, 7),
                    "the same seed gives the same nodes"
                );
            }
        }
        let ones: BTreeSet<String> = (0..50).map(|seed| resolved("one", 5, None, seed)).collect();
        assert_eq!(ones.len(), 5, "every node is chosen by some seed");
    }

    #[test]
    fn unmatched_role_resolves_to_no_nodes() {
        for (role, count, leader) in [
            ("leader", 3, None),
            ("followers", 3, None),
            ("followers", 1, Some(1)),
            ("minority", 2, Some(1)),
            ("all", 0, None),
            ("one", 0, None),
        ] {
            assert_eq!(resolved(role, count, leader, 0), "", "{role} of {count}");
        }
    }
}
