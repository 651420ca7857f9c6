//! Shards: replication groups that share the nodes of a role, and that only the nodes' statuses
//! reveal. The manual calls them reported groups.

use serde::{Deserialize, Serialize};

use crate::node::Node;

/// What a target declares about its shards.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sharding {
    /// The role whose nodes hold them.
    pub role: String,
    /// The usual number of members of each, for which steps are planned.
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
    /// Its own members, as in Raft.
    #[default]
    Members,
    /// The leaders of all shards, of which it needs a majority.
    Leaders,
}

/// The state of one shard.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Shard {
    /// The nodes that have a replica of it.
    pub members: Vec<Node>,
    /// The members that lead it, or could take over.
    pub candidates: Vec<Node>,
    /// The latest leader of every shard, including this one.
    pub all_leaders: Vec<Node>,
}
