//! The target description: the parsed and validated contents of a `target.toml`.
//!
//! A plan embeds the description and the contents of the files that it refers to, so that the run
//! can be repeated on another machine.
//!
//! `keys.rs` declares the keys, and `validation.rs` checks their values. This file has the queries
//! that the rest of the harness uses.
//!
//! A role is a kind of node, with its own command and count. A group is a set of roles that
//! replicate together. A template is a string with placeholders such as `{ip}`.

/// Returns a `SystemError` with the formatted message from the enclosing function.
macro_rules! bail {
    ($($message:tt)+) => { return Err(SystemError(format!($($message)+))) };
}

mod built_in_client;
mod client;
mod external;
mod files;
mod groups;
mod identity;
mod images;
mod keys;
mod line;
mod operations;
mod option;
mod placeholder;
mod role;
mod start;
mod templates;
#[cfg(test)]
mod tests;
mod timeouts;
mod validation;
mod values;

pub(crate) use built_in_client::Unknown;
pub(crate) use client::{ClientProgram, Protocol, UnsupportedOperation};
pub(crate) use external::{External, key_prefix};
#[cfg(test)]
pub(super) use files::referenced_files;
pub(crate) use files::{build_command, embeddable};
pub(crate) use identity::{installed_file, words_of};
pub(crate) use keys::{Description, Role};
pub(super) use operations::Action;
pub(crate) use operations::Logs;
pub(super) use placeholder::{Placeholders, SHARED, Site};
pub(super) use start::{main_command, prepare_commands};
pub(super) use values::{LineOrWords, StopSignal};

use super::SystemError;
use super::builtin::{Api, Service, Settings};
use crate::config::alias::{Alias, HiddenKeys, Spellings};
use crate::config::guarantees::Guarantees;
use crate::config::toml_file;
use crate::output::shell::shell_quote;
use crate::store::SECRETS_VARIABLE;
use crate::store::confined::UnsafePath;
use crate::target::Times;
use crate::target::build::{Checksums, Digest};
use line::ServerLine;
use operations::Admin;
use option::TargetOption;
use ordeal_nemesis::internal::{self, Availability, ClusterModel, Demand, Sharding, Topology};
use ordeal_nemesis::{FaultClass, Node};
use ordeal_workloads::WorkloadName;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};
use templates::Template;
use values::{KeyedArgs, NodeList};

/// The name of the description in a target directory.
const FILE: &str = "target.toml";
/// The default size of a cluster without roles.
const UNIFORM_COUNT: u32 = 5;

/// Renamed keys, each with its old and its new name. Both are accepted.
const SIDECARS: Alias = Alias::new("beside", "sidecars");
const MIN_NODES: Alias = Alias::new("nodes", "min_nodes");
/// The keys that error messages do not suggest: old names, and keys that only stored plans need.
const HIDDEN_KEYS: HiddenKeys = HiddenKeys {
    aliases: &[
        SIDECARS,
        MIN_NODES,
        Alias::new("vary", "random_flags"),
        Alias::new("without", "unsupported_faults"),
    ],
    unlisted: &["times", "texts", "programs"],
};

// `remote = "Self"` turns the derived code into inherent functions, which these impls wrap.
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
        built_in_client::complete(&mut description);

        // A file that sets no client protocol gets version 2 if it uses any of the newer keys. A
        // file with only older keys may have a client that knows only version 1.
        let has_new_timing_key = description.merge_timing()?;
        let has_new_key = has_new_timing_key
            || description.needs_plan()
            || spellings.has_new_name(HIDDEN_KEYS.aliases);
        description.client.resolve_protocol(has_new_key);

        description.spellings = spellings;
        description.complete_external();
        if description.has_literal_commands() {
            let count = description.default_nodes();
            description.max_nodes.get_or_insert(count);
        }
        Ok(description)
    }
}

impl Description {
    // Reading and validating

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
        files::load_files(&mut description, directory)?;
        let loaded = built_in_client::load_schema(&mut description, directory);
        loaded.map_err(|error| SystemError::at(file.display(), error))?;
        description.source = Some(absolute);
        Ok(description)
    }

    /// Returns the name of the target that the regular file `file` describes.
    pub(crate) fn name_in(file: &Path) -> Option<String> {
        if !file.is_file() {
            return None;
        }
        let text = embeddable(file).ok()??;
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

    /// Moves `timeouts`, `status_interval` and `settle_time` into `timing`. Returns true if the
    /// description has any of these three keys.
    ///
    /// # Errors
    /// If `[times]` sets one of the same values.
    fn merge_timing<E: de::Error>(&mut self) -> Result<bool, E> {
        let timeouts = self.timeouts.take();
        let interval = self.status_interval.take();
        let settle = self.settle_time.take();
        self.timing
            .merge(timeouts.unwrap_or_default(), interval, settle)?;
        Ok(timeouts.is_some() || interval.is_some() || settle.is_some())
    }

    /// Selects the fault commands of an external cluster, and marks the classes without commands
    /// as unsupported.
    fn complete_external(&mut self) {
        let Some(external) = &mut self.external else {
            return;
        };
        external.select_commands();
        if let Some((name, text)) = external.script() {
            self.embedded_files.insert(name.to_owned(), text.to_owned());
        }

        for class in FaultClass::ALL {
            if let Some(reason) = external.unsupported_reason(class) {
                self.unsupported_faults.entry(class).or_insert(reason);
            }
        }
        // With roles, `own_host` would default to true, but it applies only to nodes that ordeal
        // starts.
        self.own_host.get_or_insert(false);
    }

    /// Validates the description without accessing the file system.
    ///
    /// # Errors
    /// The first invalid value, with its key.
    pub(super) fn check(&self) -> Result<(), SystemError> {
        validation::check(self)
    }

    /// Validates the roles and their references to each other, and that they fit into `nodes`
    /// nodes if that is given.
    pub(crate) fn check_roles(&self, nodes: Option<u16>) -> Result<(), SystemError> {
        validation::check_roles(self, nodes)
    }

    // Options

    /// Returns the value of every option: the one in `options`, or else the default.
    ///
    /// # Errors
    /// If an option is unknown or has an invalid value, or if a value moves a configuration file
    /// out of the run directory.
    pub(crate) fn resolve_options(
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

        validation::check_config_paths(self, &resolved)?;
        Ok(resolved)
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

    /// Returns what the system guarantees with `options`.
    pub(crate) fn guarantees_with(&self, options: &BTreeMap<String, String>) -> Guarantees {
        let selected = self.selected(options);
        let selected =
            Vec::from_iter(selected.filter_map(|(option, value)| option.guarantees.get(value)));
        self.guarantees.clone().replaced_by(&selected)
    }

    // Roles and topology

    /// Returns the roles in the order of their nodes, with the keys that they inherit.
    pub(crate) fn roles(&self) -> Vec<Role> {
        let declared = self.roles.iter().map(|(name, role)| Role {
            name: name.clone(),
            prefix: format!("roles.{name}."),
            ..role.clone()
        });
        let mut roles: Vec<Role> = declared.collect();
        if roles.is_empty() {
            roles.push(Role {
                name: Topology::DEFAULT_ROLE.to_owned(),
                ..keys::top_level_role(self)
            });
        }

        for role in &mut roles {
            self.inherit(role);
        }

        // The roles that serve clients come first, and so get the lowest node numbers.
        roles.sort_by_key(|role| !role.serves_clients());
        roles
    }

    /// Gives `role` the top-level values of the inherited keys that it does not set.
    fn inherit(&self, role: &mut Role) {
        // The keys of `[client]` are defaults only for the roles that serve clients.
        let client_reports_leader = role.serves_clients() && self.client.reports_leader;
        let client_has_status = role.serves_clients() && self.client.has_status;
        let reports_leader = role.reports_leader.unwrap_or(client_reports_leader);
        let has_status = role.has_status.unwrap_or(client_has_status);
        role.reports_leader = Some(reports_leader);
        role.has_status = Some(reports_leader || has_status);

        if role.port == 0 {
            role.port = self.port;
        }
        if role.user.is_none() {
            role.user.clone_from(&self.user);
        }
        if role.protocol_events.is_none() && self.protocol_events {
            role.protocol_events = Some(true);
        }
        for (name, value) in &self.env {
            role.env
                .entry(name.clone())
                .or_insert_with(|| value.clone());
        }
    }

    /// Returns true if each node has its own command line, in `commands`.
    pub(crate) fn has_literal_commands(&self) -> bool {
        self.commands.is_some()
    }

    /// Returns true if the description declares roles, each with its number of nodes.
    pub(crate) fn has_roles(&self) -> bool {
        !self.roles.is_empty()
    }

    /// Returns the topology of a cluster of `nodes` nodes. The first role gets all nodes that the
    /// other roles do not have.
    pub(crate) fn topology(&self, nodes: u16) -> Topology {
        let declared = self.roles();
        let roles = declared.iter().map(|role| internal::Role {
            name: role.name.clone(),
            group: role.group_name().to_owned(),
            count: role.count(),
            serves_clients: role.serves_clients(),
            reports_leader: role.reports_leader(),
            availability: role.availability(),
        });
        let mut roles: Vec<internal::Role> = roles.collect();

        let others: u16 = roles[1..].iter().map(|role| role.count).sum();
        roles[0].count = nodes.saturating_sub(others);

        let is_admin = |role: &Role| self.admin.role.as_ref() == Some(&role.name);
        Topology {
            roles,
            admin_role: declared.iter().position(is_admin).unwrap_or(0),
            primary: (!self.failover).then_some(Node(1)),
            has_leader: self.has_leader,
            sharding: self.sharding(),
        }
    }

    /// Returns the rules of the shards, if the nodes report any.
    fn sharding(&self) -> Option<Sharding> {
        let groups = self.groups.as_ref()?;
        Some(groups.sharding(&self.roles()[0].name))
    }

    /// Returns the topology of a cluster of `nodes` nodes, and the faults that apply to it.
    pub(crate) fn model(&self, nodes: u16) -> ClusterModel {
        let roles = self.roles();
        let custom = (self.faults.iter())
            .map(|(name, fault)| (name.clone(), fault.declaration(&roles[0].name)));
        let upgradable = roles.iter().filter(|role| role.upgrade.is_some());
        let upgrades = upgradable.map(|role| (role.name.clone(), role.can_downgrade));
        ClusterModel {
            topology: self.topology(nodes),
            admin: self.admin.kinds(),
            events: self.logs.events.keys().cloned().collect(),
            custom: custom.collect(),
            upgrades: upgrades.collect(),
        }
    }

    /// Returns true if `group` has only jobs (`one_shot` roles), which finish before the first
    /// fault.
    pub(crate) fn is_idle(&self, group: &str) -> bool {
        let is_member = |role: &Role| role.group_name() == group;
        self.roles()
            .into_iter()
            .filter(is_member)
            .all(|role| role.one_shot)
    }

    /// Returns true if nodes with empty disks form a new cluster merely by being started again,
    /// without any step that only a first start has.
    pub(crate) fn starts_again_as_new(&self) -> bool {
        let is_plain = |role: &Role| {
            role.first_prepare.is_none()
                && role.recover.is_none()
                && role.bootstrap.is_empty()
                && role.founder_flags.is_empty()
        };
        let has_one_plain_role = matches!(&self.roles()[..], [only] if is_plain(only));
        has_one_plain_role && self.bootstrap.is_empty() && !self.client.has_setup
    }

    // Cluster sizes

    /// Returns the cluster size if the plan sets none.
    pub(crate) fn default_nodes(&self) -> u32 {
        if let Some(lines) = &self.commands {
            return u32::try_from(lines.len()).unwrap_or(u32::MAX);
        }
        let counts = self.roles.values().map(|role| u32::from(role.count()));
        counts
            .reduce(|sum, count| sum + count)
            .unwrap_or(UNIFORM_COUNT)
    }

    /// Returns the minimum cluster size for `options`. Options that are not set use their defaults.
    pub(crate) fn min_nodes(&self, options: &BTreeMap<String, String>) -> u32 {
        let selected = self.selected(options);
        let needed = selected.map(|(option, value)| option.min_nodes(value));
        needed.fold(self.min_nodes.max(self.min_role_nodes()), u32::max)
    }

    /// Returns the smallest cluster in which every role can be available.
    fn min_role_nodes(&self) -> u32 {
        if self.has_literal_commands() {
            return self.default_nodes();
        }
        let roles = self.roles();
        let first_role_min = match roles[0].availability() {
            Availability::AtLeast(count) => count.max(1),
            _ => 1,
        };
        let other_counts = roles[1..].iter().map(|role| u32::from(role.count()));
        u32::from(first_role_min) + other_counts.sum::<u32>()
    }

    /// Returns the number of nodes in `[external]`, or 0 without that table.
    pub(crate) fn external_nodes(&self) -> u32 {
        let count = self
            .external
            .as_ref()
            .map_or(0, |external| external.nodes.len());
        u32::try_from(count).unwrap_or(u32::MAX)
    }

    // Capabilities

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

    /// Returns true if each node has its own host name and temporary directories.
    pub(crate) fn has_own_hosts(&self) -> bool {
        self.has_images() || self.own_host.unwrap_or(!self.roles.is_empty())
    }

    /// Returns true if a command may use the directory for secrets: if the description or one of
    /// its scripts mentions that, or if a command can run files that ordeal does not read.
    fn may_use_secrets(&self) -> bool {
        let text = toml::to_string(self).unwrap_or_default();
        text.contains("{secrets}")
            || text.contains(SECRETS_VARIABLE)
            || self.has_literal_commands()
            || self.roles().iter().any(|role| role.after_start.is_some())
    }

    /// Returns the kind of partitions under which the target guarantees service. Returns `None`
    /// unless every role declares, in `available`, how many nodes it needs.
    pub(crate) fn demand(&self) -> Option<Demand> {
        let mut roles = self.roles().into_iter();
        let is_declared = roles.all(|role| role.available.is_some() || role.one_shot);
        is_declared.then_some(if self.partial_partitions {
            Demand::PartialPartitions
        } else {
            Demand::CleanPartitions
        })
    }

    /// Returns true if the description has keys that the public `Target` trait cannot express. It
    /// can then run only as the `target.toml` of a plan, and not as a target in Rust.
    pub(super) fn needs_plan(&self) -> bool {
        let commands = [&self.ready, &self.recover, &self.join, &self.upgrade];
        commands.iter().any(|command| command.is_some())
            || self.has_literal_commands()
            || self.after_start.is_some()
            || self.has_own_hosts()
            || self.external.is_some()
            || self.groups.is_some()
            || self.client.has_status
            || self.client.built_in().is_some()
            || self.admin != Admin::default()
            || !(self.roles.is_empty() && self.faults.is_empty())
            || !(self.bootstrap.is_empty() && self.founder_flags.is_empty())
            || self.start_in_order
    }

    /// Returns the timeout of a lifecycle command, an admin command or a step of a custom fault.
    pub(crate) fn command_timeout(&self) -> Duration {
        self.timing.command_timeout()
    }

    /// Returns the target's timeouts and intervals, with defaults for those that are not set.
    pub(crate) fn times(&self) -> Times {
        self.timing.times()
    }

    // The built-in client

    /// Returns the interface of the built-in client, if there is one.
    ///
    /// # Errors
    /// If its `.proto` file is invalid, or does not fit its templates.
    pub(crate) fn api(&self) -> Result<Option<Api>, SystemError> {
        built_in_client::api(self)
    }

    /// Returns what the built-in clients of the run in `run_dir` share. `addresses` has the client
    /// address of each node, and `options` the value of every option.
    pub(crate) fn service(
        &self,
        api: Arc<Api>,
        addresses: Vec<SocketAddr>,
        options: &BTreeMap<String, String>,
        run_dir: &Path,
    ) -> Arc<Service> {
        let prefix = self.external.as_ref().map(|_| key_prefix(run_dir));
        let settings = Settings {
            addresses,
            options: options.clone(),
            key_prefix: prefix.unwrap_or_default(),
            has_fixed_leader: !self.failover,
            has_large_values: self.client.large_values,
        };
        Arc::new(Service::new(api, settings))
    }

    /// Returns what experiments must find out next, before the target can run.
    pub(crate) fn next_unknown(&self) -> Option<Unknown> {
        built_in_client::next_unknown(self)
    }

    /// Lets the cluster start for those experiments. Until the ports are known, one stands for all.
    pub(crate) fn prepare_for_learning(&mut self) {
        if let Some(Unknown::Ports(port)) = self.next_unknown() {
            self.port = port;
        }
        self.is_for_learning = true;
    }

    /// Returns an error if the target cannot run before `ordeal target check` has completed it.
    pub(crate) fn require_learned(&self) -> Result<(), SystemError> {
        let missing = match (self.next_unknown(), self.client.built_in()) {
            _ if self.is_for_learning => return Ok(()),
            (Some(Unknown::Ports(_)), _) => "the client port of each node".to_owned(),
            (Some(Unknown::Rules), Some((_, requests))) => requests.missing_rules().join(", "),
            _ => return Ok(()),
        };
        let path = self.source.as_deref().unwrap_or(Path::new(FILE));
        bail!(
            "target {} lacks {missing}, and a run does not guess; learn and save what is missing \
             with `ordeal target check {}`",
            self.name,
            shell_quote(&path.to_string_lossy())
        );
    }

    // Templates

    /// Returns every string that may contain placeholders.
    pub(super) fn templates(&self) -> Vec<Template> {
        let mut all = templates::arguments(self);
        all.extend(templates::lines(self));
        all.extend(templates::config_files(self));
        all
    }

    /// Returns the commands that are known to run outside a container. `roles` are those of the
    /// description.
    pub(super) fn host_commands<'a>(&'a self, roles: &'a [Role]) -> Vec<KeyedArgs<'a>> {
        let is_on_host = |key: &str| {
            let mut hosted = roles.iter().filter(|role| role.image.is_none());
            key == "client.command" || hosted.any(|role| key.starts_with(&role.prefix))
        };
        let mut commands = templates::commands(self, roles);
        if self.has_images() {
            commands.retain(|command| is_on_host(&command.key));
        }
        commands
    }

    /// Returns the directory and the program of each line of `commands` whose program must exist
    /// before the line runs.
    pub(super) fn server_programs(&self) -> Vec<(PathBuf, String)> {
        let project = self.project.clone().unwrap_or_default();
        let located =
            |line: ServerLine<'_>| Some((project.join(line.directory()), line.program()?));
        self.server_lines().filter_map(located).collect()
    }

    /// Returns the valid lines of `commands`.
    fn server_lines(&self) -> impl Iterator<Item = ServerLine<'_>> {
        let lines = self.commands.iter().flatten();
        lines.filter_map(|line| ServerLine::parse(line).ok())
    }

    /// Returns the list whose placeholder is all of `arg`, if that list has `split`, which turns
    /// each of its entries into a separate argument.
    fn split_list(&self, arg: &str) -> Option<&NodeList> {
        let list = self.lists.get(arg.strip_prefix('{')?.strip_suffix('}')?)?;
        list.is_split().then_some(list)
    }

    // Files and images

    /// Copies the files that are not embedded into the plan's `directory` and makes their paths
    /// relative, so that the directory is self-contained.
    ///
    /// # Errors
    /// If a file cannot be copied.
    pub(crate) fn copy_programs(&mut self, directory: &Path) -> io::Result<()> {
        files::copy_programs(&mut self.programs, directory)
    }

    /// Resolves the relative paths of copied files against the plan's `directory`.
    ///
    /// # Errors
    /// If a path leads out of `directory`, or to a special file.
    pub(crate) fn resolve_programs(&mut self, directory: &Path) -> Result<(), UnsafePath> {
        files::resolve_programs(&mut self.programs, directory)
    }

    /// Returns true if some node runs in a container.
    pub(crate) fn has_images(&self) -> bool {
        self.image.is_some() || self.roles.values().any(|role| role.image.is_some())
    }

    /// Unpacks the images that are not in the cache, and records the digests of all.
    ///
    /// # Errors
    /// If an image is unavailable or invalid, or a mounted path of the machine does not exist.
    pub(crate) fn fetch_images(&mut self) -> Result<(), SystemError> {
        images::fetch(self)
    }

    /// Returns the directory of the image of `role` in the cache.
    pub(super) fn unpacked_image(&self, role: &Role) -> Option<&Path> {
        Some(self.unpacked_images.get(role.image.as_ref()?)?)
    }

    /// Lists the images with the start of their digests, if there are any.
    pub(super) fn describe_images(&self) -> Option<String> {
        images::describe(self)
    }

    // The identity of the build

    /// Returns the digest and the checksums of the description, its own files, and the
    /// installed programs that its commands name.
    pub(crate) fn identify(&self, options: &BTreeMap<String, String>) -> (Digest, Checksums) {
        identity::identify(self, options)
    }

    /// Returns true if `other` has the same keys and files, apart from the digests of images that a
    /// run has added to this description.
    pub(crate) fn has_files_of(&self, other: &Description) -> bool {
        let mut other = other.clone();
        other.image_digests.clone_from(&self.image_digests);

        let (_, own_files) = identity::identify_own_files(self);
        let (_, other_files) = identity::identify_own_files(&other);
        own_files == other_files
    }

    /// Returns the files of this machine that the commands and the variables name, by that name.
    pub(crate) fn installed_files(
        &self,
        options: &BTreeMap<String, String>,
    ) -> BTreeMap<String, PathBuf> {
        identity::installed_files(self, options)
    }

    /// Returns the programs that the target's own scripts name by an absolute path, which may begin
    /// with a variable. These include launchers, which exit before a run lists its processes.
    pub(crate) fn programs_in_scripts(&self) -> BTreeSet<PathBuf> {
        identity::programs_in_scripts(self)
    }
}

/// Returns true if `path` has a `..` component.
fn has_parent_component(path: impl AsRef<Path>) -> bool {
    let mut parts = path.as_ref().components();
    parts.any(|part| part == Component::ParentDir)
}

fn join_names(workloads: impl Iterator<Item = WorkloadName>) -> String {
    let names: Vec<&str> = workloads.map(WorkloadName::as_str).collect();
    names.join(", ")
}
