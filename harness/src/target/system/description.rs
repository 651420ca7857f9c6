//! The target description: the parsed and validated contents of a `target.toml`.
//!
//! A plan embeds the description and the contents of the files that it refers to, so that the run
//! can be repeated on another machine.

/// Returns a `SystemError` with the formatted message from the enclosing function.
macro_rules! bail {
    ($($message:tt)+) => { return Err(SystemError(format!($($message)+))) };
}

mod client;
mod external;
mod files;
mod groups;
mod operations;
mod option;
mod placeholder;
mod role;
mod shapes;
#[cfg(test)]
mod tests;
mod timeouts;
mod validation;

use super::SystemError;
use crate::config::alias::{Alias, HiddenKeys, Spellings};
use crate::config::capacity::Capacity;
use crate::config::guarantees::Guarantees;
use crate::config::span::Span;
use crate::config::toml_file;
pub(crate) use client::{ClientProgram, Protocol, UnsupportedOperation};
pub(crate) use external::{External, key_prefix};
pub(crate) use files::{build_command, embeddable};
pub(super) use operations::Action;
pub(crate) use operations::Logs;
use operations::{Admin, CustomFault};
use option::TargetOption;
use ordeal_nemesis::FaultClass;
use ordeal_workloads::WorkloadName;
pub(super) use placeholder::{Placeholders, SHARED, Site};
pub(crate) use role::Role;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Component, Path, PathBuf};
use timeouts::{Timeouts, Timing};

/// The name of the description in a target directory.
const FILE: &str = "target.toml";
const SIDECARS: Alias = Alias::new("beside", "sidecars");
const MIN_NODES: Alias = Alias::new("nodes", "min_nodes");
const HIDDEN_KEYS: HiddenKeys = HiddenKeys {
    aliases: &[
        SIDECARS,
        MIN_NODES,
        Alias::new("vary", "random_flags"),
        Alias::new("without", "unsupported_faults"),
    ],
    unlisted: &["times", "texts", "programs"],
};

/// The configuration of an external target: how to start its nodes and its client.
///
/// `docs/reference/target-toml.md` documents the keys.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub(crate) struct Description {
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
    pub(crate) workloads: Vec<WorkloadName>,
    /// What the system guarantees, unless an option says otherwise.
    #[serde(default, skip_serializing_if = "Guarantees::is_empty")]
    guarantees: Guarantees,
    /// The TCP port on which each node serves clients.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) port: u16,
    /// The minimum cluster size.
    #[serde(rename(serialize = "nodes"))]
    #[serde(default = "one", skip_serializing_if = "is_one")]
    min_nodes: u32,
    /// The largest cluster size that a seed may select.
    pub(crate) max_nodes: Option<u32>,
    /// Whether `available` also holds under partitions that do not split the nodes into sides.
    #[serde(default, skip_serializing_if = "is_default")]
    partial_partitions: bool,
    /// Whether another node takes over if `n1` is unavailable.
    #[serde(default = "yes", skip_serializing_if = "is_true")]
    pub(crate) failover: bool,
    /// Whether any node ever leads the others, even if the client does not report that.
    #[serde(default = "yes", skip_serializing_if = "is_true")]
    has_leader: bool,
    /// The capacity of each node's disk, if the default is too small.
    pub(crate) disk_capacity: Option<Capacity>,
    /// The default request rate in operations per second, for a system that is slow.
    pub(crate) rate: Option<std::num::NonZeroU16>,
    /// From here to `readers`: the defaults of the plan's keys with these names.
    pub(crate) op_timeout: Option<Span>,
    pub(crate) full_read_timeout: Option<Span>,
    pub(crate) concurrency: Option<u32>,
    pub(crate) long_timeout_clients: Option<u32>,
    pub(crate) readers: Option<u32>,
    /// The command that runs one node, unless the description has roles.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) command: Vec<String>,
    /// The signal that makes a node shut down gracefully.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) stop_signal: StopSignal,
    /// Exit codes other than 0 that indicate a graceful shutdown.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) stop_codes: Vec<i32>,
    /// Commands that initialize an empty data directory before the node starts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(deserialize_with = "shapes::nested")]
    pub(crate) prepare: Vec<Vec<String>>,
    /// From here to `hostnames`: the keys of the only [`Role`] of a description without `[roles]`.
    user: Option<String>,
    #[serde(default, deserialize_with = "shapes::nested")]
    first_prepare: Option<Vec<Vec<String>>>,
    available: Option<role::Available>,
    ready: Option<Vec<String>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    founder_flags: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    first_flags: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    joiner_flags: Vec<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    start_in_order: bool,
    recover: Option<Vec<String>>,
    join: Option<Vec<String>>,
    upgrade: Option<Vec<String>>,
    #[serde(default, skip_serializing_if = "is_default")]
    can_downgrade: bool,
    image: Option<String>,
    entrypoint: Option<Vec<String>>,
    workdir: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    volumes: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    scratch: Vec<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    mounts: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    hostnames: Vec<String>,
    /// The digest of each image, by the value of `image`. A run records them in its plan.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) image_digests: BTreeMap<String, String>,
    /// The directory of each image in the cache, once it is unpacked.
    #[serde(skip)]
    unpacked_images: BTreeMap<String, PathBuf>,
    /// Whether the images' Antithesis test commands replace the client and the workload.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) test_commands: bool,
    /// The template whose test commands run. Without it, the seed selects one.
    pub(crate) test_template: Option<String>,
    /// Commands that initialize the cluster once all nodes are ready.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(deserialize_with = "shapes::nested")]
    pub(crate) bootstrap: Vec<Vec<String>>,
    /// Whether each node has its own host name and temporary directories.
    own_host: Option<bool>,
    /// Whether the system checksums its files and syncs their directories.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) detects_corruption: bool,
    /// Whether the nodes report protocol events, unless their role says otherwise.
    #[serde(default, skip_serializing_if = "is_default")]
    protocol_events: bool,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    roles: BTreeMap<String, Role>,
    /// The rules of the shards, if the nodes report any.
    groups: Option<groups::Groups>,
    /// The nodes, if they already run elsewhere.
    pub(crate) external: Option<External>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) admin: Admin,
    /// The custom faults, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) faults: BTreeMap<String, CustomFault>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) logs: Logs,
    /// Files that the target needs, other than those that a template mentions as `{dir}/NAME`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) files: Vec<String>,
    /// Environment variables for all processes of a node.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) env: BTreeMap<String, String>,
    /// Templates of configuration files, by path. Missing files are written before a node starts.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) config: BTreeMap<String, String>,
    /// Additional processes of each node, by name.
    #[serde(rename(serialize = "beside"))]
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) sidecars: BTreeMap<String, Sidecar>,
    /// Placeholders that expand to one entry per node, such as a peer list, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) lists: BTreeMap<String, NodeList>,
    /// The settings that `--option NAME=VALUE` selects, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) options: BTreeMap<String, TargetOption>,
    /// Lists of alternative node flags. Each run picks one flag from each list.
    #[serde(rename(serialize = "vary"))]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(deserialize_with = "shapes::nested")]
    pub(crate) random_flags: Vec<Vec<String>>,
    #[serde(default = "ClientProgram::absent")]
    #[serde(skip_serializing_if = "ClientProgram::is_absent")]
    pub(crate) client: ClientProgram,
    /// Fault classes that the system is not designed to tolerate, each with the reason.
    #[serde(rename(serialize = "without"))]
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) unsupported_faults: BTreeMap<FaultClass, String>,
    /// Input only, like the next two fields: deserialization moves the values to `timing`.
    #[serde(skip_serializing)]
    timeouts: Option<Timeouts>,
    #[serde(skip_serializing)]
    status_interval: Option<Span>,
    #[serde(skip_serializing)]
    settle_time: Option<Span>,
    #[serde(rename = "times", default, skip_serializing_if = "is_default")]
    timing: Timing,
    /// The contents of the target's small text files, by name. [`Description::read`] loads them.
    #[serde(rename = "texts", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) embedded_files: BTreeMap<String, String>,
    /// The paths of the target's binary or large files, by name. In a stored plan, a relative path
    /// starts at the plan's directory.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) programs: BTreeMap<String, PathBuf>,
    /// The absolute path of the file that the description was read from. A plan does not store it.
    #[serde(skip)]
    pub(crate) source: Option<PathBuf>,
    #[serde(skip)]
    spellings: Spellings,
}

impl Serialize for Description {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Description::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for Description {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut spellings = Spellings::default();
        let table = HIDDEN_KEYS.resolve(deserializer, &mut spellings);
        let mut description = Description::deserialize(table)?;
        let has_new_timing_key = description.merge_timing()?;
        let has_new_key = has_new_timing_key
            || description.needs_plan()
            || spellings.has_new_name(HIDDEN_KEYS.aliases);
        description.client.resolve_protocol(has_new_key);
        description.spellings = spellings;
        description.complete_external();
        Ok(description)
    }
}

fn yes() -> bool {
    true
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "required by serde")]
fn is_true(value: &bool) -> bool {
    *value
}

fn one() -> u32 {
    1
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "required by serde")]
fn is_one(count: &u32) -> bool {
    *count == 1
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// A process that is started, paused and killed together with a node's main process.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Sidecar {
    pub(crate) command: Vec<String>,
}

/// A template that is expanded once per node.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(untagged)]
pub(crate) enum NodeList {
    /// Entries separated by commas.
    Commas(String),
    /// Entries with further settings.
    Separated(SeparatedList),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SeparatedList {
    pub(crate) each: String,
    pub(crate) join: Option<String>,
    /// The role or group whose nodes are listed.
    pub(crate) role: Option<String>,
    /// Whether spare nodes are listed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) spares: bool,
    /// Whether the node for which the list is expanded is left out.
    #[serde(default, skip_serializing_if = "is_default")]
    omit_self: bool,
    /// Whether an argument that consists of the list becomes one argument per entry.
    #[serde(default, skip_serializing_if = "is_default")]
    split: bool,
}

impl NodeList {
    fn omits_self(&self) -> bool {
        matches!(self, NodeList::Separated(list) if list.omit_self)
    }

    /// Returns the template of one entry, and the separator.
    pub(super) fn parts(&self) -> (&str, &str) {
        match self {
            NodeList::Commas(each) => (each, ","),
            NodeList::Separated(list) => (&list.each, list.join.as_deref().unwrap_or(",")),
        }
    }

    /// Returns the role or group to which the list is limited, and whether it includes spares.
    fn selection(&self) -> (Option<&str>, bool) {
        match self {
            NodeList::Commas(_) => (None, false),
            NodeList::Separated(list) => (list.role.as_deref(), list.spares),
        }
    }
}

/// A signal that makes a node shut down gracefully.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum StopSignal {
    #[default]
    Term,
    Int,
    Quit,
    Usr1,
    Usr2,
}

impl Description {
    /// Reads the description at `path` and loads the files that it refers to. `path` is either the
    /// file or a directory that contains a `target.toml`.
    ///
    /// # Errors
    /// If the description is unreadable or invalid, or refers to a missing file.
    pub(crate) fn read(path: &Path) -> Result<Self, SystemError> {
        let file = if path.is_dir() {
            path.join(FILE)
        } else {
            path.to_owned()
        };
        let unreadable = |error| SystemError::unreadable(&file, &error);
        let text = fs::read_to_string(&file).map_err(unreadable)?;
        let absolute = file.canonicalize().map_err(unreadable)?;
        let directory = absolute.parent().expect("a file has a parent directory");
        let mut description = Description::from_toml(&text, &file)?;
        let checked = description.check();
        checked.map_err(|error| SystemError::at(file.display(), error))?;
        description.load_files(directory)?;
        description.source = Some(absolute);
        Ok(description)
    }

    /// Returns the name of the target that the regular file `file` describes.
    pub(crate) fn name_in(file: &Path) -> Option<String> {
        let text = embeddable(Some(file).filter(|file| file.is_file())?).ok()??;
        Some(Description::from_toml(&text, file).ok()?.name)
    }

    /// Parses and validates a description without loading its files.
    ///
    /// # Errors
    /// If `text` is not a valid description.
    pub(super) fn parse(text: &str) -> Result<Self, SystemError> {
        let description = Description::from_toml(text, Path::new(FILE))?;
        description.check()?;
        Ok(description)
    }

    /// Deserializes `text` without validating it. `file` is used in error messages only.
    fn from_toml(text: &str, file: &Path) -> Result<Self, SystemError> {
        let file = file.display();
        toml_file::parse(text)
            .map_err(|error| SystemError(format!("invalid target description {file}: {error}")))
    }

    /// Returns the list that the argument `arg` consists of, if that list has `split`.
    fn split_list(&self, arg: &str) -> Option<&NodeList> {
        let list = self.lists.get(arg.strip_prefix('{')?.strip_suffix('}')?)?;
        matches!(list, NodeList::Separated(settings) if settings.split).then_some(list)
    }

    /// Returns each option with its value in `options`, or else with its default.
    fn selected<'a>(
        &'a self,
        options: &'a BTreeMap<String, String>,
    ) -> impl Iterator<Item = (&'a TargetOption, &'a str)> {
        let value = |name: &String| options.get(name).map(String::as_str);
        let all = self.options.iter();
        all.map(move |(name, option)| (option, value(name).unwrap_or(option.default_value())))
    }

    /// Returns the minimum cluster size for `options`. Options that are not set use their defaults.
    pub(crate) fn min_nodes(&self, options: &BTreeMap<String, String>) -> u32 {
        let selected = self.selected(options);
        let needed = selected.map(|(option, value)| option.min_nodes(value));
        needed.fold(self.min_nodes.max(self.min_role_nodes()), u32::max)
    }

    /// Returns what the system guarantees with `options`.
    pub(crate) fn guarantees_with(&self, options: &BTreeMap<String, String>) -> Guarantees {
        let selected = self.selected(options);
        let selected =
            Vec::from_iter(selected.filter_map(|(option, value)| option.guarantees.get(value)));
        self.guarantees.clone().replaced_by(&selected)
    }

    /// Returns the cluster size for `ordeal target check`: the smallest on which everything that
    /// the description declares can be tried.
    pub(crate) fn check_nodes(&self, options: &BTreeMap<String, String>) -> u32 {
        if self.external.is_some() {
            return self.external_nodes();
        }
        let needs_peers = !self.admin.kinds().is_empty()
            || self.first_prepare.is_some()
            || self.roles().iter().any(Role::reports_events)
            || self.lists.values().any(NodeList::omits_self);
        let needed = match (self.roles.is_empty(), needs_peers) {
            (true, false) => 1,
            (true, true) => 3,
            (false, _) => self.default_nodes(),
        };
        let allowed = needed.min(self.max_nodes.unwrap_or(needed));
        self.min_nodes(options).max(allowed)
    }

    /// Returns the target's entry in `ordeal list`: its summary, workloads and install command.
    pub(crate) fn describe(&self) -> String {
        let workloads = join_names(self.workloads.iter().copied());
        let install = self.install.as_ref();
        let install = install.map_or_else(String::new, |install| format!("; {install}"));
        format!("{} ({workloads}{install})", self.summary)
    }

    /// Returns true if the client reports the leader of some role.
    pub(crate) fn reports_leader(&self) -> bool {
        self.roles().iter().any(Role::reports_leader)
    }

    /// Returns true if some role has a `join` command.
    pub(crate) fn has_join(&self) -> bool {
        self.roles().iter().any(|role| role.join.is_some())
    }

    /// Returns true if the description has keys that the public `Target` trait cannot express.
    pub(super) fn needs_plan(&self) -> bool {
        let commands = [&self.ready, &self.recover, &self.join, &self.upgrade];
        commands.iter().any(|command| command.is_some())
            || self.has_own_hosts()
            || self.external.is_some()
            || self.groups.is_some()
            || self.client.has_status
            || self.admin != Admin::default()
            || !(self.roles.is_empty() && self.faults.is_empty())
            || !(self.bootstrap.is_empty() && self.founder_flags.is_empty())
            || self.start_in_order
    }

    /// Returns the value of every option: the one in `options`, or else the default.
    ///
    /// # Errors
    /// If an option is unknown or has an invalid value, or if a value moves a configuration file
    /// out of the run directory.
    pub(super) fn resolve_options(
        &self,
        options: &BTreeMap<String, String>,
    ) -> Result<BTreeMap<String, String>, SystemError> {
        let defaults = self.options.iter();
        let mut resolved: BTreeMap<String, String> = defaults
            .map(|(name, option)| (name.clone(), option.default_value().to_owned()))
            .collect();
        for (name, value) in options {
            let names = self.options.keys().map(String::as_str);
            crate::config::names::exact("option", name, names)?;
            self.options[name].check_value(name, value)?;
            resolved.insert(name.clone(), value.clone());
        }
        self.check_config_paths(&resolved)?;
        Ok(resolved)
    }
}

/// Returns true if `path` has a `..` component.
fn climbs(path: impl AsRef<Path>) -> bool {
    let mut parts = path.as_ref().components();
    parts.any(|part| part == Component::ParentDir)
}

fn join_names(workloads: impl Iterator<Item = WorkloadName>) -> String {
    let names: Vec<&str> = workloads.map(WorkloadName::as_str).collect();
    names.join(", ")
}
