//! The command line.

mod replication;

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::ValueEnum;
use thiserror::Error;

use crate::defect::{Defects, SeededDefect};
use crate::failpoint::{FailpointError, Failpoints};
use crate::peer::Membership;
use crate::protocol::{Consistency, FailpointRequest, Modes};
use crate::raft::{ConfChange, Config, Effect, Jitter, NodeId};
use replication::Replication;

pub(crate) use replication::Mode;

/// The flags of a node.
#[derive(Clone, Debug, clap::Args)]
pub struct NodeArgs {
    /// This node's number, from 1
    #[arg(long, value_name = "N")]
    id: NodeId,
    /// The cluster's name; nodes of another cluster are refused
    #[arg(long, value_name = "NAME")]
    cluster: String,
    /// A member and where its peers reach it; once for every member, this node included
    #[arg(long = "peer", value_name = "ID=HOST:PORT", required = true)]
    peers: Vec<Peer>,
    /// Where clients reach this node
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) listen_client: String,
    /// Where an administrator, or a harness, reaches this node: HOST:PORT or unix:PATH; left out:
    /// nowhere. Who reaches it can do anything to the node
    #[arg(long, value_name = "ADDRESS", overrides_with = "listen_admin")]
    pub(crate) listen_admin: Option<String>,
    /// Write down all that this node does, as NDJSON, at the end of this file
    #[arg(long, value_name = "FILE")]
    pub(crate) trace: Option<PathBuf>,
    /// What to do at a place in the code, as /v1/admin/failpoints takes it, from the start on:
    /// '{"site": "before_recover", "action": "crash"}'; may be given more than once
    #[arg(long = "failpoint", value_name = "JSON", value_parser = failpoint)]
    failpoints: Vec<FailpointRequest>,
    /// Where clients are told to reach this node; left out: where it listens for them
    #[arg(long, value_name = "HOST:PORT")]
    advertise_client: Option<String>,
    /// Where this node keeps its log; made if missing
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: PathBuf,
    /// Seeds the election time-outs
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) seed: u64,
    /// How long a tick is, how many make an election time-out, and what is switched on. Where it
    /// is given twice, the last one counts
    #[arg(long, value_enum, default_value_t = Profile::Fast, overrides_with = "profile")]
    profile: Profile,
    /// What to do with a write when another node leads [default: forward]
    #[arg(long, value_enum)]
    client_routing: Option<Routing>,
    /// Ask first whether an election could be won, without raising the term [default: on, but for
    /// the profile source-defaults]
    #[arg(long, value_enum)]
    pre_vote: Option<Switch>,
    /// A leader without a majority steps down, and nobody votes who still hears a leader
    /// [default: on]
    #[arg(long, value_enum)]
    check_quorum: Option<Switch>,
    /// How election time-outs are kept apart [default: etcd]
    #[arg(long, value_enum)]
    election_jitter: Option<Jitter>,
    /// How to make reads that do not say how: a majority confirms the leader, or its lease does, or
    /// an entry of the log does, or these in turn, or nothing does [default: linearizable]
    #[arg(long, value_enum)]
    read_mode: Option<ReadDefault>,
    /// Who votes at first, where that is not every --peer: `1,2,3`; the others are started with
    /// --join. What the log says goes before it
    #[arg(
        long,
        value_name = "ID,…",
        value_delimiter = ',',
        conflicts_with = "join"
    )]
    initial_voters: Vec<NodeId>,
    /// Wait to be taken into the cluster
    #[arg(long)]
    join: bool,
    /// How the voters are changed [default: joint]
    #[arg(long, value_enum)]
    conf_change: Option<ConfChange>,
    /// When a configuration takes effect; the same on all nodes [default: append]
    #[arg(long, value_enum)]
    conf_effective: Option<Effect>,
    /// Take a snapshot after so many applied entries
    #[arg(long, value_name = "N", default_value_t = 10_000,
          value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) snapshot_entries: u64,
    /// How many entries to keep below a snapshot, for followers that are only a little behind
    /// [default: 500]
    #[arg(long, value_name = "N")]
    snapshot_trailing: Option<u64>,
    /// How much of the log one message carries at most; a single entry may be larger [default: 256
    /// KiB]
    #[arg(long, value_name = "BYTES")]
    append_bytes: Option<usize>,
    /// In how many messages a snapshot is sent at least; none has more than 64 KiB [default: 1]
    #[arg(long, value_name = "N")]
    pub(crate) snapshot_chunks: Option<NonZeroUsize>,
    /// How large the files of the log are; a single write may be larger [default: 16 MiB]
    #[arg(long, value_name = "BYTES")]
    #[arg(value_parser = clap::value_parser!(u64).range(4096..=1 << 30))]
    pub(crate) log_file_bytes: Option<u64>,
    /// Take some messages in late, a second time or never, as a network may deliver them
    #[arg(long)]
    pub(crate) redeliver: bool,
    #[command(flatten)]
    pub(crate) replication: Replication,
    /// Switch on a seeded defect; may be given more than once
    #[arg(long = "defect", value_name = "NAME")]
    defects: Vec<SeededDefect>,
}

/// One `ID=HOST:PORT`.
#[derive(Clone, Debug)]
struct Peer {
    id: NodeId,
    address: String,
}

/// How fast the clock of elections runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Profile {
    /// Ticks of 10 ms, heartbeats every 30 ms, elections after 300 to 590 ms
    Fast,
    /// The pace of etcd: heartbeats every 100 ms, elections after 1 to 1.9 s
    #[value(alias = "etcd")]
    EtcdDefault,
    /// As etcd 3.4 comes: its pace, and no pre-vote
    SourceDefaults,
}

/// What a node that does not lead does with a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Routing {
    /// Sends it to the leader and passes on the answer.
    Forward,
    /// Refuses it, and sends the client to the leader.
    Redirect,
    /// Refuses it, and names the leader.
    Reject,
}

/// On or off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Switch {
    On,
    Off,
}

/// How reads are made that do not say how.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ReadDefault {
    /// The leader confirms its leadership
    #[value(alias = "index")]
    Linearizable,
    /// The leader relies on its lease, and so on clocks
    Lease,
    /// An entry of the log stands for the read
    Log,
    /// Each of these in turn, read by read
    InTurn,
    /// From what this node has applied: may be old
    Local,
}

impl ReadDefault {
    /// How the read of that number is made.
    pub(crate) fn of(self, number: usize) -> Consistency {
        use Consistency::{Lease, Linearizable, Local, Log};
        match self {
            Self::Linearizable => Linearizable,
            Self::Lease => Lease,
            Self::Log => Log,
            Self::InTurn => [Linearizable, Lease, Log][number % 3],
            Self::Local => Local,
        }
    }
}

/// Why flags make no sense, beyond what a parser of flags can tell.
#[derive(Debug, Error)]
pub(crate) enum ArgsError {
    #[error("{0:?} is not a peer: write ID=HOST:PORT, such as 1=127.0.0.1:7001")]
    Peer(String),
    #[error("node ids begin at 1")]
    ZeroId,
    #[error("--peer {0} is given twice")]
    PeerTwice(NodeId),
    #[error("--peer gives nodes {0} and {1} one address, {2}")]
    AddressTwice(NodeId, NodeId, String),
    #[error("--id {0} has no --peer of its own: it tells where this node listens for its peers")]
    NoOwnPeer(NodeId),
    #[error("--initial-voters names {0}, which has no --peer")]
    VoterWithoutPeer(NodeId),
    #[error("--cluster must be one line of 1 to 100 characters, without parentheses")]
    Cluster,
    #[error("{0} is for --replication {1}; leave it out, or choose that mode")]
    OtherMode(&'static str, &'static str),
    #[error("{0} has no effect with --replication {1}; leave it out")]
    NoEffect(&'static str, String),
    #[error("defects are mistakes of Raft's: leave --defect out, or use --replication raft")]
    DefectsOfRaft,
    #[error("--failpoint: {0}")]
    Failpoint(#[from] FailpointError),
    #[error("this build carries no defects; build it with the feature `defects`")]
    NoDefects,
}

impl FromStr for Peer {
    type Err = ArgsError;

    fn from_str(text: &str) -> Result<Self, ArgsError> {
        let wrong = || ArgsError::Peer(text.to_owned());
        let (id, address) = text.split_once('=').ok_or_else(wrong)?;
        let id = id.parse().map_err(|_| wrong())?;
        if id == 0 {
            return Err(ArgsError::ZeroId);
        }
        let (host, port) = address.rsplit_once(':').ok_or_else(wrong)?;
        if host.is_empty() || port.parse::<u16>().is_err() {
            return Err(wrong());
        }
        Ok(Self {
            id,
            address: address.to_owned(),
        })
    }
}

/// The flags, checked.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    /// For the flags that are used as they were given.
    pub(crate) args: NodeArgs,
    pub(crate) membership: Membership,
    /// The other modes take their pace from it too.
    pub(crate) raft: Config,
    pub(crate) tick: Duration,
    pub(crate) routing: Routing,
    pub(crate) default_read: ReadDefault,
    pub(crate) failpoints: Failpoints,
}

impl Settings {
    /// The switches, as the status tells them.
    pub(crate) fn modes(&self) -> Modes {
        Modes {
            pre_vote: self.raft.pre_vote,
            check_quorum: self.raft.check_quorum,
            election_jitter: name_of(&self.raft.jitter),
            client_routing: name_of(&self.routing),
            replication: self.args.replication.name(),
            replication_flags: self.replication_flags(),
            read_mode: name_of(&self.default_read),
        }
    }

    /// The names of the defects that are switched on.
    pub(crate) fn defect_names(&self) -> Vec<String> {
        let defects = self.raft.defects.seeded();
        defects.map(|defect| defect.to_string()).collect()
    }
}

impl NodeArgs {
    /// Refuses what makes no sense.
    pub(crate) fn into_settings(self) -> Result<Settings, ArgsError> {
        if self.id == 0 {
            return Err(ArgsError::ZeroId);
        }
        if !is_name(&self.cluster) {
            return Err(ArgsError::Cluster);
        }
        self.replication.check()?;
        self.check_effect()?;
        let addresses = addresses(self.id, self.peers.clone())?;
        let founders = founders(self.join, &self.initial_voters, &addresses)?;
        if !self.defects.is_empty() && !Defects::COMPILED_IN {
            return Err(ArgsError::NoDefects);
        }
        if !self.defects.is_empty() && self.replication.mode != Mode::Raft {
            return Err(ArgsError::DefectsOfRaft);
        }
        let (tick_ms, heartbeat_ticks, election_ticks) = match self.profile {
            Profile::Fast => (10, 3, 30),
            Profile::EtcdDefault | Profile::SourceDefaults => (100, 1, 10),
        };
        let is_on = |switch| switch == Switch::On;
        let asks_first = self.profile != Profile::SourceDefaults;
        let client = self.advertise_client.as_ref();
        Ok(Settings {
            raft: Config {
                heartbeat_ticks,
                election_ticks,
                pre_vote: self.pre_vote.map_or(asks_first, is_on),
                check_quorum: self.check_quorum.is_none_or(is_on),
                jitter: self.election_jitter.unwrap_or_default(),
                conf_change: self.conf_change.unwrap_or_default(),
                conf_effective: self.conf_effective.unwrap_or_default(),
                trailing_entries: self.snapshot_trailing.unwrap_or(500),
                append_bytes_max: self.append_bytes.unwrap_or(256 << 10),
                defects: self.defects.iter().copied().collect(),
                ..Config::new(self.id, founders.clone())
            },
            membership: Membership {
                id: self.id,
                cluster: self.cluster.clone(),
                family: self.replication.family(),
                addresses,
                founders,
                client: client.unwrap_or(&self.listen_client).clone(),
            },
            tick: Duration::from_millis(tick_ms),
            routing: self.client_routing.unwrap_or(Routing::Forward),
            default_read: self.read_mode.unwrap_or(ReadDefault::Linearizable),
            failpoints: Failpoints::of(&self.failpoints)?,
            args: self,
        })
    }

    /// Refuses flags that the mode of replication has no use for: who gives them expects something
    /// of them.
    fn check_effect(&self) -> Result<(), ArgsError> {
        let of_raft = [
            ("--join", self.join),
            ("--initial-voters", !self.initial_voters.is_empty()),
            ("--pre-vote", self.pre_vote.is_some()),
            ("--check-quorum", self.check_quorum.is_some()),
            ("--election-jitter", self.election_jitter.is_some()),
            ("--conf-change", self.conf_change.is_some()),
            ("--conf-effective", self.conf_effective.is_some()),
            ("--append-bytes", self.append_bytes.is_some()),
            ("--snapshot-chunks", self.snapshot_chunks.is_some()),
            ("--redeliver", self.redeliver),
        ];
        let of_a_log = [
            ("--client-routing", self.client_routing.is_some()),
            ("--read-mode", self.read_mode.is_some()),
            ("--snapshot-trailing", self.snapshot_trailing.is_some()),
        ];
        let useless: &[&[(&'static str, bool)]] = match self.replication.mode {
            Mode::Raft => &[],
            Mode::Quorum => &[&of_raft, &of_a_log],
            _ => &[&of_raft],
        };
        let given = useless.iter().copied().flatten().find(|(_, given)| *given);
        match given {
            Some(&(flag, _)) => Err(ArgsError::NoEffect(flag, self.replication.name())),
            None => Ok(()),
        }
    }
}

/// A value as its flag takes it.
fn name_of(value: &impl ValueEnum) -> String {
    let value = value.to_possible_value().expect("no value is skipped");
    value.get_name().to_owned()
}

fn failpoint(json: &str) -> Result<FailpointRequest, serde_json::Error> {
    serde_json::from_str(json)
}

fn is_name(cluster: &str) -> bool {
    // What is in parentheses names the way of replication on disk and on the wire.
    let is_one_line = !cluster.contains(|c: char| c.is_control() || "()".contains(c));
    is_one_line && (1..=100).contains(&cluster.chars().count())
}

/// Who votes at first: those who are named, and otherwise everyone; nobody where the node joins.
fn founders(
    joins: bool,
    named: &[NodeId],
    addresses: &BTreeMap<NodeId, String>,
) -> Result<BTreeSet<NodeId>, ArgsError> {
    let founders: BTreeSet<NodeId> = match (joins, named.is_empty()) {
        (true, _) => BTreeSet::new(),
        (false, true) => addresses.keys().copied().collect(),
        (false, false) => named.iter().copied().collect(),
    };
    match founders.iter().find(|id| !addresses.contains_key(id)) {
        Some(&id) => Err(ArgsError::VoterWithoutPeer(id)),
        None => Ok(founders),
    }
}

/// Where each node is; `id` has to be among them.
fn addresses(id: NodeId, peers: Vec<Peer>) -> Result<BTreeMap<NodeId, String>, ArgsError> {
    let mut addresses = BTreeMap::new();
    for Peer { id: peer, address } in peers {
        // A node may listen wherever there is room, but nobody can be reached there.
        if peer != id && address.ends_with(":0") {
            return Err(ArgsError::Peer(format!("{peer}={address}")));
        }
        if addresses.insert(peer, address).is_some() {
            return Err(ArgsError::PeerTwice(peer));
        }
    }
    for (one, address) in &addresses {
        let mut others = addresses.range(one + 1..);
        if let Some((other, _)) = others.find(|&(_, other)| other == address) {
            return Err(ArgsError::AddressTwice(*one, *other, address.clone()));
        }
    }
    if addresses.contains_key(&id) {
        Ok(addresses)
    } else {
        Err(ArgsError::NoOwnPeer(id))
    }
}

#[cfg(test)]
mod tests;
