//! Detects changes of one node's role in each shard.
//!
//! The status of a node with shards lists its *replicas*: one entry for each shard that it holds.

use crate::target::parts::Replica;
use std::collections::BTreeMap;

/// The role and the term that one node last had in each shard.
#[derive(Default)]
pub(super) struct ShardRoles(BTreeMap<String, ShardRole>);

#[derive(Clone, Copy, PartialEq)]
pub(super) struct ShardRole {
    pub(super) name: &'static str,
    pub(super) term: Option<u64>,
}

impl ShardRoles {
    /// Takes the node's `replicas`, or `None` if it does not respond. Returns the changed roles.
    pub(super) fn update(
        &mut self,
        replicas: Option<&BTreeMap<String, Replica>>,
    ) -> BTreeMap<String, ShardRole> {
        let current = replicas.into_iter().flatten().map(|(shard, replica)| {
            let name = if replica.leads { "leader" } else { "member" };
            (
                shard.clone(),
                ShardRole {
                    name,
                    term: Some(replica.term),
                },
            )
        });
        let before = std::mem::replace(&mut self.0, current.collect());

        // A shard that is no longer listed gets a role that says why: the node has left the shard,
        // or does not respond at all.
        let name = if replicas.is_some() { "left" } else { "silent" };
        let absent = ShardRole { name, term: None };
        let mut changes = self.0.clone();
        for shard in before.keys() {
            changes.entry(shard.clone()).or_insert(absent);
        }
        changes.retain(|shard, role| before.get(shard) != Some(role));
        changes
    }
}
