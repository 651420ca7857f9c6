//! The flags of `ordeal target`.

use super::option;
use crate::target::compose::Serves;
use clap::{Args, Subcommand};
use std::path::PathBuf;

/// The subcommands of `ordeal target`.
#[derive(Debug, Subcommand)]
pub(crate) enum TargetCommand {
    /// Create a directory with a working example: a target.toml, a server and any client
    New(NewArgs),
    /// Test a target's client, nodes, failover, restart and disks. For a built-in client, first
    /// learn the responses, and save them in target.toml
    Check(TargetCheckArgs),
    /// Print a source file that reports the protocol events of a Raft library
    Adapter(AdapterArgs),
}

/// Flags of `ordeal target adapter`.
#[derive(Args, Clone, Debug)]
pub(crate) struct AdapterArgs {
    /// The library. The top of the file shows the line to change
    #[arg(value_enum)]
    pub(crate) library: Library,
    /// For Go: the package that the file belongs to [default: main]
    #[arg(long, value_name = "NAME")]
    pub(crate) package: Option<String>,
    /// For etcd-raft: the library's version, from 3.4 to 3.7 [default: 3.4]
    #[arg(long, value_name = "VERSION")]
    pub(crate) library_version: Option<String>,
}

/// A Raft library that has an adapter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Library {
    /// `ordeal_events.go`, for hashicorp/raft
    HashicorpRaft,
    /// `ordeal_events.go`, for etcd's raft
    EtcdRaft,
    /// `ordeal_events.rs`, for openraft
    Openraft,
}

/// Flags of `ordeal target new`.
#[derive(Args, Clone, Debug)]
pub(crate) struct NewArgs {
    /// Directory to create; it may exist if it is empty
    #[arg(value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// Language of the client, or `http` for request templates without a program
    #[arg(long, value_enum, default_value_t = Language::Python)]
    pub(crate) client: Language,
    /// Start from a copy of a built-in system; see `ordeal list systems`
    #[arg(long, value_name = "NAME", conflicts_with = "client")]
    pub(crate) like: Option<String>,
    /// Convert the services of a compose file into roles, and pull their images. With --like, use
    /// that system's client
    #[arg(long, value_name = "FILE")]
    pub(crate) from: Option<PathBuf>,
    /// With --from: clients connect to this service and its replicas, on this port; repeatable
    #[arg(long, value_name = "SERVICE:PORT", requires = "from")]
    pub(crate) serves: Vec<Serves>,
}

/// The language of a starter client, or the protocol of a built-in one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Language {
    /// No program: `target.toml` describes the requests
    Http,
    /// `client.py`
    Python,
    /// `client.go`, which must be compiled
    Go,
    /// `client.rs`, which must be compiled
    Rust,
    /// `client.sh`
    Shell,
    /// `client.mjs`, for Node.js
    #[value(name = "javascript")]
    JavaScript,
}

/// Flags of `ordeal target check`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Exit codes:
  0   no test found a mistake (WEAK means that the system promises less than a run checks)
  1   the description, the client or the events are wrong, or a restarted node crashed
  64  invalid target.toml, or a missing executable
  70  the cluster did not start, or the client violated the protocol")]
pub(crate) struct TargetCheckArgs {
    /// Path of a target.toml or its directory, or a name from `ordeal list`
    #[arg(value_name = "NAME|PATH")]
    pub(crate) target: String,
    /// Set an option of the target; repeatable
    #[arg(long = "option", value_name = "NAME=VALUE", value_parser = option)]
    pub(crate) options: Vec<(String, String)>,
    /// Number of nodes to start [default: as in a run]
    #[arg(long, value_name = "N")]
    pub(crate) nodes: Option<u32>,
    /// Keep the node logs and other files of the check in DIR/runs
    #[arg(long, value_name = "DIR")]
    pub(crate) results: Option<PathBuf>,
    /// Only learn and save the next missing part of the description
    #[arg(long, hide = true)]
    pub(crate) learn_only: bool,
}
