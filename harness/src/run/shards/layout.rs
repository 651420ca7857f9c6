//! The members and the leaders of the shards, as the nodes report them.
//!
//! A node's status lists its *replicas*: one entry for each shard that it holds, by shard name.

use crate::target::parts::Replica;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::Shard;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct Layout {
    /// The last report of each node. A node that falls silent keeps its replicas.
    replicas: BTreeMap<Node, BTreeMap<String, Replica>>,
    /// The nodes that did not respond to their latest poll.
    silent: BTreeSet<Node>,
    /// The node whose claim to lead each shard is the newest.
    newest_claims: BTreeMap<String, Node>,
}

impl Layout {
    /// Records the `replicas` that `node` reports, which are `None` if it does not respond.
    pub(super) fn update(&mut self, node: Node, replicas: Option<&BTreeMap<String, Replica>>) {
        let Some(replicas) = replicas else {
            self.silent.insert(node);
            return;
        };

        self.silent.remove(&node);
        let before = self
            .replicas
            .insert(node, replicas.clone())
            .unwrap_or_default();
        for (name, replica) in replicas {
            if replica.leads && !before.get(name).is_some_and(|old| old.leads) {
                self.newest_claims.insert(name.clone(), node);
            }
        }
    }

    pub(super) fn names(&self) -> BTreeSet<String> {
        self.replicas
            .values()
            .flat_map(BTreeMap::keys)
            .cloned()
            .collect()
    }

    fn replicas_of(&self, name: &str) -> impl Iterator<Item = (Node, &Replica)> {
        let all = self.replicas.iter();
        all.filter_map(move |(node, replicas)| Some((*node, replicas.get(name)?)))
    }

    /// Returns the leader with the highest term, or else the node that last claimed to lead.
    fn latest_leader(&self, name: &str) -> Option<Node> {
        let newest = self.newest_claims.get(name).copied();
        let claims = self.replicas_of(name).filter(|(_, replica)| replica.leads);
        let best = claims.max_by_key(|(node, replica)| (replica.term, Some(*node) == newest));
        best.map(|(node, _)| node).or(newest)
    }

    /// Returns true if a node that still responds claims to lead the shard `name`.
    pub(super) fn has_leader(&self, name: &str) -> bool {
        self.replicas_of(name)
            .any(|(node, replica)| replica.leads && !self.silent.contains(&node))
    }

    /// Returns the state of a shard. Its members are those that its leader lists, or else the
    /// nodes that report it.
    pub(super) fn shard(&self, name: &str) -> Shard {
        let replicas = BTreeMap::from_iter(self.replicas_of(name));
        let leader = self
            .latest_leader(name)
            .and_then(|node| replicas.get(&node));
        let members = match leader.and_then(|replica| replica.members.as_ref()) {
            Some(listed) => Vec::from_iter(listed.iter().copied()),
            None => Vec::from_iter(replicas.keys().copied()),
        };

        let mut candidates = members.clone();
        candidates.retain(|node| replicas.get(node).is_some_and(|replica| replica.can_lead));
        let all_leaders = self
            .names()
            .into_iter()
            .filter_map(|name| self.latest_leader(&name));
        Shard {
            members,
            candidates,
            all_leaders: all_leaders.collect(),
        }
    }
}
