//! The keys of a `target.toml`: those of a [`Role`], and those at the top level.
//!
//! A description without `[roles]` has a single role, whose keys are at the top level. Such a key
//! is declared in [`Role`] only, and a `from_role` block of [`Description`] names it.
//!
//! Do not reorder the keys. A plan stores them in this order, and the digest of a build is computed
//! from that text.

mod macros;

use super::super::builtin::Learned;
use super::client::ClientProgram;
use super::external::External;
use super::groups::Groups;
use super::operations::{Admin, CustomFault, Logs};
use super::option::TargetOption;
use super::timeouts::{Timeouts, Timing};
use super::values::{self, Available, Commands, LineOrWords, NodeList, Sidecar, StopSignal};
use super::values::{is_default, is_one, is_true, one, yes};
use crate::config::alias::Spellings;
use crate::config::capacity::Capacity;
use crate::config::guarantees::Guarantees;
#[cfg(test)]
use crate::config::schema::generation as schema;
use crate::config::span::Span;
use macros::{declare_description, declare_role};
use ordeal_nemesis::FaultClass;
use ordeal_workloads::WorkloadName;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;

declare_role! {
    /// A kind of node. `docs/reference/cluster.md` documents the keys.
    #[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
    #[cfg_attr(test, derive(schemars::JsonSchema))]
    #[serde(default, deny_unknown_fields)]
    pub(crate) struct Role {
        /// The number of nodes.
        pub(super) count: Option<u8>,
        /// The TCP port on which each node serves clients.
        #[serde(skip_serializing_if = "is_default")]
        pub(crate) port: u16,
        /// Further ports by name. Each name is a placeholder.
        #[serde(skip_serializing_if = "is_default")]
        pub(crate) ports: BTreeMap<String, u16>,
        /// Whether clients send operations to these nodes. The default is true.
        pub(super) serves_clients: Option<bool>,
        /// The roles that must be ready before this one starts for the first time.
        #[serde(skip_serializing_if = "is_default")]
        pub(crate) after: Vec<String>,
        /// How many nodes must be running and connected for the cluster to serve.
        pub(super) available: Option<Available>,
        /// The replication group. Roles share one if they elect a leader together.
        pub(crate) group: Option<String>,
        /// Whether the status of these nodes names their leader.
        pub(super) reports_leader: Option<bool>,
        /// Whether the client answers status requests for these nodes.
        pub(crate) has_status: Option<bool>,
        /// Whether these nodes report protocol events.
        pub(super) protocol_events: Option<bool>,
        /// The container image: an archive, an OCI layout or a name.
        pub(crate) image: Option<String>,
        /// The replacement for the image's `ENTRYPOINT`.
        pub(crate) entrypoint: Option<Vec<String>>,
        /// The working directory of a node's commands.
        pub(crate) workdir: Option<String>,
        /// Further directories of the container that are on the node's disk.
        #[serde(skip_serializing_if = "is_default")]
        pub(crate) volumes: Vec<String>,
        /// For each volume that starts as a copy, its source as `ROLE:PATH`.
        #[serde(skip_serializing_if = "is_default")]
        pub(crate) volumes_from: BTreeMap<String, String>,
        /// The paths outside the volumes that hold no data.
        #[serde(skip_serializing_if = "is_default")]
        pub(crate) scratch: Vec<String>,
        /// The source of each mounted path in the container.
        #[serde(skip_serializing_if = "is_default")]
        pub(crate) mounts: BTreeMap<String, String>,
        /// Further names of a node. The first is its host name.
        #[serde(skip_serializing_if = "is_default")]
        pub(crate) hostnames: Vec<String>,
        /// Whether the command is a job that runs once, instead of a server.
        #[serde(skip_serializing_if = "is_default")]
        pub(crate) one_shot: bool,
        /// The command that runs one node.
        pub(crate) command: Vec<String>,
        /// Commands that initialize an empty data directory before the node starts.
        #[serde(skip_serializing_if = "is_default")]
        pub(crate) prepare: Commands,
        /// The replacement for `prepare` on the first node of the group.
        pub(super) first_prepare: Option<Commands>,
        /// The user that runs the nodes.
        pub(crate) user: Option<String>,
        /// The signal that makes a node shut down gracefully.
        #[serde(skip_serializing_if = "is_default")]
        pub(crate) stop_signal: StopSignal,
        /// Exit codes other than 0 that indicate a graceful shutdown.
        #[serde(skip_serializing_if = "is_default")]
        pub(crate) stop_codes: Vec<i32>,
        /// A command that succeeds once the node is ready.
        pub(crate) ready: Option<Vec<String>>,
        /// A command that is repeated after every start of a node until it succeeds.
        pub(crate) after_start: Option<LineOrWords>,
        /// Commands that run once, for the role's first node, after all its nodes are ready.
        #[serde(skip_serializing_if = "is_default")]
        pub(crate) bootstrap: Commands,
        /// Arguments for the node that creates the group.
        #[serde(skip_serializing_if = "is_default")]
        pub(crate) founder_flags: Vec<String>,
        /// Arguments for the first node of the group, at every start.
        #[serde(skip_serializing_if = "is_default")]
        pub(crate) first_flags: Vec<String>,
        /// Arguments for all other nodes of the group, at every start.
        #[serde(skip_serializing_if = "is_default")]
        pub(crate) joiner_flags: Vec<String>,
        /// Whether each node starts for the first time only once the previous one is ready.
        #[serde(skip_serializing_if = "is_default")]
        pub(crate) start_in_order: bool,
        /// A command that runs for each node after the whole group was down.
        pub(crate) recover: Option<Vec<String>>,
        /// The replacement for `command` on a node that a membership change adds.
        pub(crate) join: Option<Vec<String>>,
        /// The replacement for `command` on an upgraded node.
        pub(crate) upgrade: Option<Vec<String>>,
        /// Whether an upgraded node may return to `command`.
        #[serde(skip_serializing_if = "is_default")]
        pub(crate) can_downgrade: bool,
        /// Files that the nodes need, other than those that a template mentions.
        #[serde(skip_serializing_if = "is_default")]
        pub(crate) files: Vec<String>,
        /// Environment variables for all processes of a node.
        #[serde(skip_serializing_if = "is_default")]
        pub(crate) env: BTreeMap<String, String>,
        /// Templates of configuration files, by path. Missing ones are written before a start.
        #[serde(skip_serializing_if = "is_default")]
        pub(crate) config: BTreeMap<String, String>,
        /// Additional processes of each node, by name.
        #[serde(skip_serializing_if = "is_default")]
        pub(crate) sidecars: BTreeMap<String, Sidecar>,
        /// Fault classes that the role is not designed to tolerate, each with the reason.
        #[serde(skip_serializing_if = "is_default")]
        #[cfg_attr(test, schemars(with = "schema::FaultReasons"))]
        pub(crate) unsupported_faults: BTreeMap<FaultClass, String>,
        /// The role's name. It is not a key: [`Description::roles`] sets it.
        #[serde(skip)]
        pub(crate) name: String,
        /// The text that precedes the role's keys in messages, such as `roles.db.`.
        #[serde(skip)]
        pub(crate) prefix: String,
    }
}

declare_description! {
    /// The configuration of an external target: how to start its nodes and its client.
    ///
    /// `docs/reference/target-toml.md` documents the keys.
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    #[cfg_attr(test, derive(schemars::JsonSchema))]
    #[cfg_attr(test, schemars(transform = &super::HIDDEN_KEYS))]
    #[serde(remote = "Self")]
    pub(crate) struct Description;

    own {
        /// The target's name on the command line and in reports.
        pub(crate) name: String,
        /// A one-line description of the system.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        pub(crate) summary: String,
        /// Installation instructions, shown if one of the system's executables is missing.
        pub(crate) install: Option<String>,
        /// A command whose first line of output is the system's version.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub(crate) version: Vec<String>,
        /// The workloads that the client implements.
        #[serde(default)]
        #[cfg_attr(test, schemars(with = "Vec<schema::Workload>"))]
        pub(crate) workloads: Vec<WorkloadName>,
        /// What the system guarantees, unless an option says otherwise.
        #[serde(default, skip_serializing_if = "Guarantees::is_empty")]
        pub(super) guarantees: Guarantees,
        /// The TCP port on which each node serves clients.
        #[serde(default, skip_serializing_if = "is_default")]
        pub(crate) port: u16,
        /// The minimum cluster size.
        #[serde(rename(serialize = "nodes"))]
        #[serde(default = "one", skip_serializing_if = "is_one")]
        pub(super) min_nodes: u32,
        /// The largest cluster size that a seed may select.
        pub(crate) max_nodes: Option<u32>,
        /// Whether `available` also holds under partitions that do not split the nodes into sides.
        #[serde(default, skip_serializing_if = "is_default")]
        pub(super) partial_partitions: bool,
        /// Whether another node takes over if `n1` is unavailable.
        #[serde(default = "yes", skip_serializing_if = "is_true")]
        pub(crate) failover: bool,
        /// Whether any node ever leads the others, even if the client does not report that.
        #[serde(default = "yes", skip_serializing_if = "is_true")]
        pub(super) has_leader: bool,
        /// The capacity of each node's disk, if the default is too small.
        pub(crate) disk_capacity: Option<Capacity>,
        /// The default request rate in operations per second, for a system that is slow.
        pub(crate) rate: Option<std::num::NonZeroU16>,
        /// The default timeout of an operation.
        pub(crate) op_timeout: Option<Span>,
        /// The default timeout of a read of a whole collection.
        pub(crate) full_read_timeout: Option<Span>,
        /// The default number of workers.
        pub(crate) concurrency: Option<u32>,
        /// The default number of workers with a long timeout.
        pub(crate) long_timeout_clients: Option<u32>,
        /// The default number of workers that only read.
        pub(crate) readers: Option<u32>,
        /// One shell line for each node, which starts it in the project's directory.
        pub(crate) commands: Option<Vec<String>>,
        /// The TCP port on which each node of `commands` serves clients.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub(crate) ports: Vec<u16>,
        /// The directory in which `commands` run. It is absolute once the description is read.
        pub(crate) project: Option<PathBuf>,
        /// Whether a healed node counts as available only once it serves again.
        #[serde(default, skip_serializing_if = "is_default")]
        pub(crate) rejoins: bool,
    }
    from_role {
        command,
        stop_signal,
        stop_codes,
        prepare,
    }
    own {
        /// The user that runs the nodes, unless their role names another.
        pub(super) user: Option<String>,
    }
    from_role {
        first_prepare,
        available,
        ready,
        after_start,
        founder_flags,
        first_flags,
        joiner_flags,
        start_in_order,
        recover,
        join,
        upgrade,
        can_downgrade,
        image,
        entrypoint,
        workdir,
        volumes,
        scratch,
        mounts,
        hostnames,
    }
    own {
        /// The digest of each image, by the value of `image`. A run records them in its plan.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        pub(in crate::target::system) image_digests: BTreeMap<String, String>,
        /// The directory of each image in the cache, once it is unpacked.
        #[serde(skip)]
        pub(super) unpacked_images: BTreeMap<String, PathBuf>,
        /// Whether the images' Antithesis test commands replace the client and the workload.
        #[serde(default, skip_serializing_if = "is_default")]
        pub(crate) test_commands: bool,
        /// The template whose test commands run. Without it, the seed selects one.
        pub(crate) test_template: Option<String>,
        /// Commands that initialize the cluster once all nodes are ready.
        #[serde(default, skip_serializing_if = "is_default")]
        pub(crate) bootstrap: Commands,
        /// Whether each node has its own host name and temporary directories.
        pub(super) own_host: Option<bool>,
        /// Whether the system checksums its files and syncs their directories.
        #[serde(default, skip_serializing_if = "is_default")]
        pub(crate) detects_corruption: bool,
        /// Whether the nodes report protocol events, unless their role says otherwise.
        #[serde(default, skip_serializing_if = "is_default")]
        pub(super) protocol_events: bool,
        /// The kinds of nodes, by name, if there are several.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        pub(super) roles: BTreeMap<String, Role>,
        /// The rules of the groups, if the nodes report many.
        pub(super) groups: Option<Groups>,
        /// The nodes, if they already run elsewhere.
        pub(crate) external: Option<External>,
        /// The admin commands, such as a transfer of the leadership.
        #[serde(default, skip_serializing_if = "is_default")]
        pub(crate) admin: Admin,
        /// The custom faults, by name.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        pub(crate) faults: BTreeMap<String, CustomFault>,
        /// Patterns for the lines of the nodes' logs.
        #[serde(default, skip_serializing_if = "is_default")]
        pub(crate) logs: Logs,
        /// Files that the target needs, other than those that a template mentions as `{dir}/NAME`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub(crate) files: Vec<String>,
        /// Environment variables for all processes of a node.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        pub(crate) env: BTreeMap<String, String>,
    }
    from_role {
        config,
        #[serde(rename(serialize = "beside"))]
        sidecars,
    }
    own {
        /// Placeholders that expand to one entry per node, such as a peer list, by name.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        pub(crate) lists: BTreeMap<String, NodeList>,
        /// The settings that `--option NAME=VALUE` selects, by name.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        pub(crate) options: BTreeMap<String, TargetOption>,
        /// Lists of alternative node flags. Each run picks one flag from each list.
        #[serde(rename(serialize = "vary"))]
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        #[serde(deserialize_with = "values::nested")]
        pub(crate) random_flags: Vec<Vec<String>>,
        /// The client: a program, or the requests of a built-in one.
        #[serde(default = "ClientProgram::absent")]
        #[serde(skip_serializing_if = "ClientProgram::is_absent")]
        pub(crate) client: ClientProgram,
        /// The ports and rules that `ordeal target check` has found.
        #[serde(skip_serializing)]
        pub(super) learned: Option<Learned>,
        /// Whether this is the description for those experiments, which may still lack the rules.
        #[serde(skip)]
        pub(super) is_for_learning: bool,
        /// Fault classes that the system is not designed to tolerate, each with the reason.
        #[serde(rename(serialize = "without"))]
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        #[cfg_attr(test, schemars(with = "schema::FaultReasons"))]
        pub(crate) unsupported_faults: BTreeMap<FaultClass, String>,
        /// The time that the nodes get to start, to restart, to elect a leader and to stop.
        #[serde(skip_serializing)]
        pub(super) timeouts: Option<Timeouts>,
        /// The interval between status polls.
        #[serde(skip_serializing)]
        pub(super) status_interval: Option<Span>,
        /// The time that replicas get to converge before the final reads.
        #[serde(skip_serializing)]
        pub(super) settle_time: Option<Span>,
        /// The stored form of the timeouts, to which deserialization moves the three keys above.
        #[serde(rename = "times", default, skip_serializing_if = "is_default")]
        pub(super) timing: Timing,
        /// The contents of the target's small text files, by name.
        #[serde(rename = "texts", default, skip_serializing_if = "BTreeMap::is_empty")]
        pub(crate) embedded_files: BTreeMap<String, String>,
        /// The paths of the target's binary or large files, by name. In a stored plan, a relative
        /// path starts at the plan's directory.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        pub(crate) programs: BTreeMap<String, PathBuf>,
        /// The absolute path of the file that the description was read from. A plan does not store
        /// it.
        #[serde(skip)]
        pub(crate) source: Option<PathBuf>,
        /// The name under which the file has each renamed key, for error messages.
        #[serde(skip)]
        pub(super) spellings: Spellings,
    }
}
