//! The responses of the status, hash and log endpoints.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use serde_json::Value;

use super::NodeId;

/// The role of a node in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Receives entries from a leader.
    Follower,
    /// Runs a pre-vote to find out whether it could win an election.
    PreCandidate,
    /// Requests votes in an election.
    Candidate,
    /// Accepts and replicates writes, as a Raft leader or as a primary.
    Leader,
    /// Serves as one of the equal replicas in leaderless mode.
    Replica,
}

/// The node's main settings, spelled as on the command line.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Modes {
    /// Whether the node runs a pre-vote before an election.
    pub pre_vote: bool,
    /// Whether a leader steps down without a majority, and voters deny votes while they are in
    /// contact with a leader.
    pub check_quorum: bool,
    /// How election timeouts are randomized: `etcd`, `sofa` or `none`.
    pub election_jitter: String,
    /// How a follower handles writes: `forward`, `redirect` or `reject`.
    pub client_routing: String,
    /// The default read mode: `linearizable`, `lease`, `log`, `in-turn` or `local`.
    #[serde(default)]
    pub read_mode: String,
    /// The replication mode: `raft`, `sync`, `semisync`, `async` or `quorum`.
    #[serde(default)]
    pub replication: String,
    /// A human-readable summary of the replication mode's parameters. Empty if it has none.
    #[serde(default)]
    pub replication_flags: String,
}

/// A node's view of itself and its cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Status {
    /// The node's ID.
    pub id: NodeId,
    /// The cluster name.
    pub cluster: String,
    /// A number that identifies this process incarnation and changes on every restart.
    pub boot: u64,
    /// The process ID, with which a harness can detect a restart.
    pub pid: u32,
    /// The node's current role.
    pub role: Role,
    /// The node's current term.
    pub term: u64,
    /// The candidate that the node voted for in this term.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vote: Option<NodeId>,
    /// The current leader, if the node knows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<NodeId>,
    /// The highest index known to be committed.
    pub commit: u64,
    /// The highest index applied to the state machine.
    pub applied: u64,
    /// The hashes of the state machine at index `applied`.
    #[serde(default)]
    pub hash: StateHash,
    /// The highest index in the log.
    pub last: u64,
    /// The lowest index in the log, or `last + 1` if the log is empty.
    #[serde(default)]
    pub first: u64,
    /// The last index that the latest snapshot covers, or 0 if there is no snapshot.
    #[serde(default)]
    pub snapshot: u64,
    /// The number of snapshots installed from leaders since startup.
    #[serde(default)]
    pub installed: u64,
    /// The voters of the active configuration.
    pub voters: Vec<NodeId>,
    /// The voters of the old configuration during joint consensus, when both majorities must agree.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outgoing: Vec<NodeId>,
    /// The members that receive the log but do not vote.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub learners: Vec<NodeId>,
    /// The replication progress of each follower. Only a leader reports it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub progress: Vec<FollowerProgress>,
    /// The log index of the active configuration, or 0 for the initial one. The configuration is
    /// committed once `commit` reaches this index.
    #[serde(default)]
    pub members_index: u64,
    /// The time left on the leader's lease in milliseconds, if the node holds one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease_ms: Option<u64>,
    /// Whether the node is a semi-synchronous primary that has stopped waiting for its backups.
    #[serde(default)]
    pub is_alone: bool,
    /// The time since a backup last heard from its primary, in milliseconds. An operator uses it to
    /// decide when to fail over. Absent in modes without promotion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub silent_ms: Option<u64>,
    /// The node's main settings.
    #[serde(default)]
    pub modes: Modes,
    /// The speed of the node's clock relative to real time.
    #[serde(default = "default_clock_rate")]
    pub clock_rate: f64,
    /// The enabled seeded defects. Empty for a correct node.
    pub defects: Vec<String>,
    /// The node's wall-clock time in nanoseconds since the Unix epoch, or 0 if not reported. The
    /// node's behavior does not depend on it.
    #[serde(default)]
    pub wall_ns: u64,
    /// Milliseconds since the process started.
    pub uptime_ms: u64,
}

/// A leader's view of one follower's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FollowerProgress {
    /// The follower's ID.
    pub id: NodeId,
    /// The highest index that the follower is known to have stored durably.
    pub matched: u64,
    /// The index of the next entry to send.
    pub next: u64,
    /// The replication state: `probe`, `replicate` or `snapshot`.
    pub state: String,
}

fn default_clock_rate() -> f64 {
    1.0
}

/// The hashes of a state machine at one log index. If two nodes have different hashes for the same
/// index, their state machines have diverged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateHash {
    /// The index of the last applied entry.
    pub index: u64,
    /// The hash of all entries up to `index`, in order.
    pub chain: Digest,
    /// The hash of all keys, values, versions and indexes.
    #[serde(rename = "state_hash")]
    pub state: Digest,
    /// The hash of all sessions, their cached results and the log time.
    #[serde(rename = "sessions_hash")]
    pub sessions: Digest,
}

/// A 64-bit hash. It is serialized as 16 hexadecimal digits, because some JSON parsers lose
/// precision on large integers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Digest(pub u64);

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl Serialize for Digest {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Digest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let number = u64::from_str_radix(&text, 16).ok();
        number
            .filter(|_| text.len() == 16)
            .map(Self)
            .ok_or_else(|| de::Error::custom("a hash must have 16 hexadecimal digits"))
    }
}

/// One log entry in the response to `GET /v1/log`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LoggedEntry {
    /// The entry's index.
    pub index: u64,
    /// The term of the leader that created the entry.
    pub term: u64,
    /// The entry type: `noop`, `command` or `members`.
    pub kind: String,
    /// The decoded command or configuration, if the entry has a valid one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<Value>,
    /// Whether the node has applied the entry.
    pub applied: bool,
    /// The hash of all entries up to this one, if the node applied it recently.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chain: Option<Digest>,
}

/// A range of a node's log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LogResponse {
    /// The entries in index order. Entries that were discarded after a snapshot are omitted.
    pub entries: Vec<LoggedEntry>,
}
