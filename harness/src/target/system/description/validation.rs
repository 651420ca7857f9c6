//! Validates the values and the templates of a description.

use super::super::template;
use super::{Description, MIN_NODES, Role, SIDECARS, SystemError, client, join_names};
use ordeal_nemesis::network::NODES_MAX;
use std::collections::{BTreeMap, BTreeSet};

/// The placeholders that every template may use, in addition to the names of lists and options.
const PLACEHOLDERS: [&str; 11] = [
    "id", "ip", "port", "node", "data", "home", "dir", "cluster", "count", "seed", "flags",
];
/// The placeholders that the template of a node list may use.
const LIST_PLACEHOLDERS: [&str; 6] = ["id", "ip", "port", "node", "data", "home"];
/// The placeholders of a node that lists may also use. An option or a list of the same name takes
/// precedence, because released descriptions could define them.
const NODE_PLACEHOLDERS: [&str; 3] = ["host", "role", "index"];

/// The upper limit of `client.max_concurrent_requests`.
const CONCURRENT_REQUESTS_MAX: u32 = 1024;

impl Description {
    /// Returns all commands except `version`, each with its key in the file. `roles` are those of
    /// the description.
    pub(in crate::target::system) fn commands<'a>(
        &'a self,
        roles: &'a [Role],
    ) -> Vec<(String, &'a [String])> {
        let sidecars = self.spellings.name(SIDECARS);
        let mut commands: Vec<_> = roles
            .iter()
            .flat_map(|role| role.commands(sidecars))
            .collect();
        if !self.client.is_absent() {
            commands.insert(1, ("client.command".to_owned(), &self.client.command));
        }
        // An image has a command of its own.
        for role in roles.iter().filter(|role| role.image.is_some()) {
            let key = format!("{}command", role.prefix);
            commands.retain(|(other, command)| *other != key || !command.is_empty());
        }
        let bootstrap = self.bootstrap.iter().map(Vec::as_slice);
        commands.extend(bootstrap.map(|args| ("bootstrap".to_owned(), args)));
        commands.extend(self.operation_commands());
        // The nodes of an external cluster have no command.
        commands.retain(|(_, command)| self.external.is_none() || !command.is_empty());
        commands
    }

    /// Returns every string that may contain placeholders, each with its key in the file.
    pub(in crate::target::system) fn templates(&self) -> Vec<(String, String)> {
        let mut templates = self.argument_templates();
        for role in self.roles() {
            for (path, contents) in role.config {
                let key = format!("{}config.{path}", role.prefix);
                templates.extend([(key.clone(), path), (key, contents)]);
            }
        }
        templates
    }

    /// Returns the templates of command arguments and environment variables, each with its key.
    pub(super) fn argument_templates(&self) -> Vec<(String, String)> {
        let roles = self.roles();
        let mut commands = self.commands(&roles);
        commands.push(("version".to_owned(), &self.version));
        let mut templates = Vec::from_iter(
            self.env
                .iter()
                .map(|(name, text)| (format!("env.{name}"), text.clone())),
        );
        for role in &roles {
            for (key, flags) in [
                ("founder_flags", &role.founder_flags),
                ("first_flags", &role.first_flags),
                ("joiner_flags", &role.joiner_flags),
            ] {
                commands.push((format!("{}{key}", role.prefix), flags));
            }
            templates.extend(role.container_templates());
            for (name, text) in &role.env {
                templates.push((format!("{}env.{name}", role.prefix), text.clone()));
            }
        }
        let args = commands
            .iter()
            .flat_map(|(key, args)| args.iter().map(|arg| (key.clone(), arg.clone())));
        args.chain(templates).collect()
    }

    /// Validates the description without accessing the file system.
    ///
    /// # Errors
    /// The first invalid value, with its key.
    pub(in crate::target::system) fn check(&self) -> Result<(), SystemError> {
        self.check_values()?;
        self.check_roles(None)?;
        self.check_operations()?;
        self.check_lists_and_options()?;
        self.check_guarantees()?;
        self.check_templates()?;
        self.resolve_options(&BTreeMap::new()).map(drop)
    }

    /// Checks that each template uses only the placeholders that are available to it, and that the
    /// role or group of each list exists.
    fn check_templates(&self) -> Result<(), SystemError> {
        let ports = || self.port_names().into_iter();
        let defined = self.lists.keys().chain(self.options.keys()).chain(ports());
        let known = defined
            .map(String::as_str)
            .chain(PLACEHOLDERS)
            .chain(NODE_PLACEHOLDERS);
        let known: BTreeSet<&str> = known
            .chain(["shared", "prefix", "first_ip", "first_host"])
            .collect();
        for (key, text) in self.templates() {
            let mut known = Vec::from_iter(known.iter().copied());
            known.extend(subject_placeholders(&key));
            if self.groups.is_some() && (key.starts_with("admin.") || key.starts_with("faults.")) {
                known.push("group");
            }
            template::check(&text, &known).map_err(|error| SystemError::at(key, error))?;
        }
        let known_in_lists = ports()
            .map(String::as_str)
            .chain(LIST_PLACEHOLDERS)
            .chain(NODE_PLACEHOLDERS);
        let known_in_lists = Vec::from_iter(known_in_lists);
        // The names of roles and groups are the same for any number of nodes.
        let topology = self.topology(0);
        for (name, list) in &self.lists {
            let checked = template::check(list.parts().0, &known_in_lists);
            checked.map_err(|error| SystemError::at(format!("lists.{name}"), error))?;
            if let Some(role) = list.selection().0 {
                let known = crate::config::names::exact("role or group", role, topology.names());
                known.map_err(|error| SystemError::at(format!("lists.{name}.role"), error))?;
            }
        }
        Ok(())
    }

    /// Validates the name, the workloads, the commands and the numeric keys.
    fn check_values(&self) -> Result<(), SystemError> {
        let name = &self.name;
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        if name.is_empty() || !name.chars().all(is_allowed) {
            bail!("name must consist of letters, digits, `-`, `_` and `.`, got {name:?}");
        }
        if let Some(mix) = self.workloads.iter().find(|name| name.is_mix()) {
            let parts = join_names(mix.parts());
            bail!(
                "workloads must not contain {mix}, which is a mix; list its parts instead: {parts}"
            );
        }
        let has_client = !self.client.is_absent() || !self.workloads.is_empty();
        if self.test_commands && !self.has_images() {
            bail!("test_commands: requires `image`");
        } else if self.test_commands && has_client {
            bail!("test_commands: remove `workloads` and [client], or this key");
        } else if !self.test_commands && self.test_template.is_some() {
            bail!("test_template: requires `test_commands`");
        } else if !self.test_commands && self.client.is_absent() && self.needs_client() {
            bail!(
                "client.command must start with an executable; add a [client] table that has one"
            );
        }
        // A split list may have no entry.
        let may_be_empty = |arg: &String| arg.is_empty() || self.split_list(arg).is_some();
        for (key, command) in self.commands(&self.roles()) {
            if command.first().is_none_or(may_be_empty) {
                bail!("{key} must start with an executable, got {command:?}");
            }
        }
        let concurrency_key = self.client.spellings.name(client::MAX_CONCURRENT_REQUESTS);
        let concurrency_key = format!("client.{concurrency_key}");
        let requests = self.client.max_concurrent_requests;
        for (key, value, max) in [
            (
                self.spellings.name(MIN_NODES),
                self.min_nodes,
                NODES_MAX.into(),
            ),
            (&concurrency_key, requests, CONCURRENT_REQUESTS_MAX),
        ] {
            if !(1..=max).contains(&value) {
                bail!("{key} must be between 1 and {max}, got {value}");
            }
        }
        Ok(())
    }

    /// Returns true if even a run without a workload would use the client, or if it lists one.
    fn needs_client(&self) -> bool {
        let has_status = self
            .roles()
            .iter()
            .any(|role| role.has_status == Some(true));
        has_status || self.client.has_setup || !self.workloads.is_empty()
    }

    /// Validates the guarantees of the target and of each option value.
    fn check_guarantees(&self) -> Result<(), SystemError> {
        let mut tables = vec![("guarantees".to_owned(), &self.guarantees)];
        for (name, option) in &self.options {
            for (value, guarantees) in &option.guarantees {
                let key = format!("options.{name}.guarantees.{value}");
                let known = option.check_value(name, value);
                known.map_err(|error| SystemError::at(&key, error))?;
                tables.push((key, guarantees));
            }
        }
        for (key, guarantees) in tables {
            let mut named = guarantees.levels.keys();
            if let Some(name) = named.find(|name| !self.workloads.contains(name)) {
                bail!("{key}: {name} is not in `workloads`; add it there, or remove it");
            }
            let checked = guarantees.check();
            checked.map_err(|error| SystemError::at(key, error))?;
        }
        Ok(())
    }

    /// Returns the names in the `ports` of all roles.
    fn port_names(&self) -> BTreeSet<&String> {
        BTreeSet::from_iter(self.roles.values().flat_map(|role| role.ports.keys()))
    }

    /// Validates the options, and the names of lists and options, which become placeholders.
    fn check_lists_and_options(&self) -> Result<(), SystemError> {
        let lists = self.lists.keys().map(|name| ("lists", name));
        let options = self.options.keys().map(|name| ("options", name));
        let ports = self.port_names().into_iter().map(|name| ("ports", name));
        let mut used: BTreeSet<&str> = PLACEHOLDERS.into();
        for (table, name) in lists.chain(options).chain(ports) {
            let problem = if !template::is_name(name) {
                "must consist of letters, digits and `_`, and must not start with a digit"
            } else if !used.insert(name) {
                "is already used by another placeholder"
            } else {
                continue;
            };
            bail!("{table}.{name}: the name {name:?} {problem}");
        }
        for (name, option) in &self.options {
            let checked = option.check();
            checked.map_err(|error| SystemError::at(format!("options.{name}"), error))?;
        }
        Ok(())
    }
}

/// Returns the placeholders for the subject of the admin operation or fault command `key`.
fn subject_placeholders(key: &str) -> &'static [&'static str] {
    match key.strip_prefix("admin.") {
        Some("change_members") => &["members"],
        Some("transfer_leader" | "add_member" | "promote_member" | "remove_member") => {
            &["member", "member_id", "member_ip"]
        }
        _ if key.starts_with("external.") => {
            &["fault", "expiry", "peer_ip", "sources", "source_hosts"]
        }
        _ => &[],
    }
}
