//! Compares the state digests that the nodes of a group report for the same log index.
//!
//! A digest is a hash of a node's state. Replicas that have applied the same log must have the same
//! state, so two different digests for one index show that they have diverged.

use crate::finding::facts::NodeEventKind;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use std::collections::{BTreeMap, BTreeSet};

/// The number of indexes per group for which the first digest is kept.
const INDEXES_MAX: usize = 100_000;

/// The digests that were reported so far.
#[derive(Debug, Default)]
pub(in crate::run) struct Digests {
    /// For each group and index, the first digest and the node that reported it.
    first: BTreeMap<String, BTreeMap<u64, (Node, String)>>,
    /// For each group and node, the last index and time at which its digest equaled another's.
    agreed: BTreeMap<(String, Node), (u64, Time)>,
    /// The nodes that have diverged. Their later digests would only repeat that.
    diverged: BTreeSet<Node>,
    /// The number of digests that were compared with another node's.
    pub(in crate::run) compared: u64,
}

impl Digests {
    /// Records a digest of `node`. Returns an event if it contradicts an earlier one, which may be
    /// the node's own from before a restart.
    pub(in crate::run) fn record(
        &mut self,
        group: &str,
        node: Node,
        index: u64,
        digest: &str,
        time: Time,
    ) -> Option<NodeEventKind> {
        let by_index = self.first.entry(group.to_owned()).or_default();
        if by_index.len() > INDEXES_MAX {
            by_index.pop_first();
        }

        let (other, other_digest) = by_index
            .entry(index)
            .or_insert_with(|| (node, digest.to_owned()));
        if *other != node {
            self.compared += 1;
        }

        if other_digest == digest {
            if *other != node {
                for agreeing in [node, *other] {
                    self.agreed
                        .insert((group.to_owned(), agreeing), (index, time));
                }
            }
            return None;
        }
        let is_first_divergence = self.diverged.insert(node);
        let (agreed_index, since) = self.agreed.get(&(group.to_owned(), node)).copied().unzip();
        is_first_divergence.then(|| NodeEventKind::Divergence {
            index,
            digest: digest.to_owned(),
            other: *other,
            other_digest: other_digest.clone(),
            agreed_index,
            since,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digests_conflict_only_at_one_index_of_one_group() {
        let mut digests = Digests::default();
        let reports = [
            ("a", 1, 5, "x"),
            ("a", 2, 6, "y"),
            ("b", 3, 5, "z"),
            ("a", 2, 5, "x"),
            ("a", 4, 6, "x"),
        ];
        let conflicts = reports.map(|(group, node, index, digest)| {
            digests
                .record(group, Node(node), index, digest, Time(0))
                .is_some()
        });
        assert_eq!(conflicts, [false, false, false, false, true]);
        assert_eq!(digests.compared, 2);
    }
}
