//! Shards: replication groups that share the nodes of one role, each holding a part of the data.
//! The target does not list them: they are discovered from the nodes' statuses, which is why the
//! manual calls them reported groups. A run's steps act on one shard at a time, its *focus*.

use serde::{Deserialize, Serialize};

use crate::node::Node;

/// What a target declares about its shards.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sharding {
    /// The role whose nodes hold the shards.
    pub role: String,
    /// The usual number of members of a shard. Steps are planned for this number, because the
    /// actual members are unknown before the run.
    pub replicas: u16,
    /// The nodes that elect a shard's leader.
    pub electorate: Electorate,
    /// The shard on which steps currently act. It is unknown before a run.
    pub focus: Option<Shard>,
}

/// The nodes that elect a shard's leader.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Electorate {
    /// The shard's own members, as in Raft.
    #[default]
    Members,
    /// The leaders of all shards. A majority of them must be reachable to elect a new leader.
    Leaders,
}

/// The state of one shard.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Shard {
    /// The nodes that have a replica of the shard.
    pub members: Vec<Node>,
    /// The members that lead the shard, or could take it over.
    pub candidates: Vec<Node>,
    /// The latest leader of every shard, including this one.
    pub all_leaders: Vec<Node>,
}
