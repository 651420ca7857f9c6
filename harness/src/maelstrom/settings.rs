//! The `[maelstrom]` table of a plan. Its keys are also flags of `ordeal maelstrom test`.

use super::services::SERVICES;
use clap::{Args, ValueEnum};
use ordeal_nemesis::Node;
use ordeal_workloads::WorkloadName;
use serde::{Deserialize, Serialize};
use std::num::NonZeroU16;

/// The settings of a Maelstrom test that other plans do not have.
#[derive(Args, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Settings {
    /// Workload to run
    #[arg(short, long, value_name = "NAME", default_value = "lin-kv")]
    pub(crate) workload: MaelstromWorkload,
    /// Mean delay of a message between nodes or with a service, in milliseconds
    #[arg(long, value_name = "MS", default_value_t = 0)]
    pub(crate) latency: u32,
    /// Distribution of that delay
    #[arg(long, value_name = "NAME", default_value = "constant")]
    pub(super) latency_dist: Distribution,
    /// Neighbors that the broadcast workload suggests
    #[arg(long, value_name = "NAME", default_value = "grid")]
    pub(super) topology: Topology,
    /// Share of the operations that must succeed: total, or a number from 0 to 1 [default: not
    /// checked]
    #[arg(long, value_name = "SHARE", value_parser = share)]
    pub(super) availability: Option<f64>,
    /// Number of keys that transactions and logs use at a time
    #[arg(long, value_name = "N", default_value = "10")]
    pub(super) key_count: NonZeroU16,
    /// Maximum number of steps in a transaction
    #[arg(long, value_name = "N", default_value = "4")]
    pub(super) max_txn_length: NonZeroU16,
    /// Number of writes after which transactions and logs move to a new key
    #[arg(long, value_name = "N", default_value = "16")]
    pub(super) max_writes_per_key: NonZeroU16,
    /// Write each message that a node sends to its log
    #[arg(long)]
    pub(super) log_net_send: bool,
    /// Write each message that a node receives to its log
    #[arg(long)]
    pub(super) log_net_recv: bool,
    /// Show the nodes' stderr, which is always in the run directory, as it is written
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) log_stderr: bool,
    /// Whether the nodes' ids start at `n0` instead of `n1`.
    #[arg(skip)]
    pub(crate) ids_from_zero: bool,
    /// The id of each node, if they are not numbered.
    #[arg(skip)]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) node_ids: Vec<String>,
}

impl Settings {
    /// Returns the id of `node` in messages.
    pub(crate) fn id(&self, node: Node) -> String {
        let listed = self.node_ids.get(usize::from(node.0) - 1).cloned();
        let number = if self.ids_from_zero {
            node.0 - 1
        } else {
            node.0
        };
        listed.unwrap_or_else(|| format!("n{number}"))
    }

    /// Checks that `node_ids` is empty, or has a distinct and unambiguous id for each of `nodes`.
    pub(crate) fn check_ids(&self, nodes: Option<u32>) -> Result<(), String> {
        let ids = &self.node_ids;
        let count = self.node_ids.len();
        if count > 0 && nodes != u32::try_from(count).ok() {
            return Err(format!(
                "maelstrom.node_ids has {count} ids, so `nodes` must be {count}"
            ));
        }
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.:".contains(c);
        for (index, id) in ids.iter().enumerate() {
            let is_client = id
                .strip_prefix('c')
                .is_some_and(|number| number.parse::<u64>().is_ok());
            let problem = if !(1..=64).contains(&id.len()) || !id.chars().all(is_plain) {
                "must consist of 1 to 64 letters, digits, `-`, `_`, `.` and `:`"
            } else if is_client || SERVICES.contains(&id.as_str()) {
                "belongs to a client or a service; choose another"
            } else if ids[..index].contains(id) {
                "is listed twice; remove one"
            } else {
                continue;
            };
            return Err(format!("the node id {:?} {problem}", format!("{id:.70}")));
        }
        Ok(())
    }
}

/// Parses the value of `--availability`.
fn share(text: &str) -> Result<f64, &'static str> {
    let number = if text == "total" { "1" } else { text };
    let share = number
        .parse()
        .ok()
        .filter(|share| (0.0..=1.0).contains(share));
    share.ok_or("expected `total` or a number from 0 to 1")
}

/// One of Maelstrom's workloads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum MaelstromWorkload {
    Echo,
    UniqueIds,
    Broadcast,
    GSet,
    GCounter,
    PnCounter,
    LinKv,
    TxnListAppend,
    TxnRwRegister,
    Kafka,
}

impl MaelstromWorkload {
    /// Returns the workload's name, and that of the built-in workload whose checks apply.
    fn names(self) -> (&'static str, Option<&'static str>) {
        match self {
            Self::Echo => ("echo", None),
            Self::UniqueIds => ("unique-ids", Some("unique-ids")),
            Self::Broadcast => ("broadcast", Some("set")),
            Self::GSet => ("g-set", Some("set")),
            Self::GCounter => ("g-counter", Some("counter")),
            Self::PnCounter => ("pn-counter", Some("counter")),
            Self::LinKv => ("lin-kv", Some("register")),
            Self::TxnListAppend => ("txn-list-append", Some("append")),
            Self::TxnRwRegister => ("txn-rw-register", Some("txn")),
            Self::Kafka => ("kafka", Some("log")),
        }
    }

    pub(crate) fn name(self) -> &'static str {
        self.names().0
    }

    /// Returns the `workload` of the plan: the built-in one whose checks apply, or else `custom`.
    pub(crate) fn base(self) -> WorkloadName {
        let parse = |name: &str| name.parse().expect("the workload is built in");
        self.names().1.map_or(WorkloadName::CUSTOM, parse)
    }

    /// Returns true if the workload adds elements to a set and reads the set.
    pub(super) fn is_set(self) -> bool {
        matches!(self, Self::Broadcast | Self::GSet)
    }

    /// Returns true if the workload is eventually consistent, so that only its final reads are
    /// checked.
    pub(crate) fn is_eventual(self) -> bool {
        self.is_set() || matches!(self, Self::GCounter | Self::PnCounter)
    }

    pub(crate) fn is_transactional(self) -> bool {
        matches!(self, Self::TxnListAppend | Self::TxnRwRegister)
    }
}

/// The distribution of the delay of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Distribution {
    Constant,
    Uniform,
    Exponential,
}

/// The graph of neighbors in the `topology` message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Topology {
    Grid,
    Line,
    Total,
    #[value(alias = "tree")]
    Tree2,
    Tree3,
    Tree4,
}
