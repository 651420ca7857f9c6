//! The `[roles]` of a `target.toml`, and the topology that follows from them.

mod container;
mod promises;
mod start;

use super::{Description, Sidecar, StopSignal, SystemError, is_default, shapes};
use crate::config::names;
use ordeal_nemesis::internal::{self, Availability, Topology, is_reserved};
use ordeal_nemesis::network::NODES_MAX;
use ordeal_nemesis::{FaultClass, Node};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The number of nodes of a role without a `count`.
const DEFAULT_COUNT: u8 = 3;
/// The default size of a cluster without roles.
const UNIFORM_COUNT: u32 = 5;

/// A kind of node. `docs/reference/cluster.md` documents the keys.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Role {
    count: Option<u8>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) port: u16,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) ports: BTreeMap<String, u16>,
    serves_clients: Option<bool>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) after: Vec<String>,
    available: Option<Available>,
    pub(crate) group: Option<String>,
    reports_leader: Option<bool>,
    pub(crate) has_status: Option<bool>,
    protocol_events: Option<bool>,
    pub(crate) image: Option<String>,
    pub(crate) entrypoint: Option<Vec<String>>,
    pub(crate) workdir: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) volumes: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) volumes_from: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) scratch: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) mounts: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) hostnames: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) one_shot: bool,
    pub(crate) command: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    #[serde(deserialize_with = "shapes::nested")]
    pub(crate) prepare: Vec<Vec<String>>,
    #[serde(deserialize_with = "shapes::nested")]
    first_prepare: Option<Vec<Vec<String>>>,
    pub(crate) user: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) stop_signal: StopSignal,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) stop_codes: Vec<i32>,
    pub(crate) ready: Option<Vec<String>>,
    #[serde(skip_serializing_if = "is_default")]
    #[serde(deserialize_with = "shapes::nested")]
    pub(crate) bootstrap: Vec<Vec<String>>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) founder_flags: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) first_flags: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) joiner_flags: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) start_in_order: bool,
    pub(crate) recover: Option<Vec<String>>,
    pub(crate) join: Option<Vec<String>>,
    pub(crate) upgrade: Option<Vec<String>>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) can_downgrade: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) files: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) env: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) config: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) sidecars: BTreeMap<String, Sidecar>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) unsupported_faults: BTreeMap<FaultClass, String>,
    /// The role's name. [`Description::roles`] sets it.
    #[serde(skip)]
    pub(crate) name: String,
    /// The text that precedes the role's keys in messages, such as `roles.db.`.
    #[serde(skip)]
    pub(crate) prefix: String,
}

/// The value of a role's `available` key.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(
    untagged,
    expecting = "expected \"majority\", \"any\", \"all\" or a number of nodes"
)]
pub(super) enum Available {
    Rule(Rule),
    Count(u8),
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Rule {
    Majority,
    Any,
    All,
}

impl Role {
    fn serves_clients(&self) -> bool {
        self.serves_clients.unwrap_or(true)
    }

    fn count(&self) -> u16 {
        self.count.unwrap_or(DEFAULT_COUNT).into()
    }

    fn availability(&self) -> Availability {
        match self.available {
            None if self.one_shot => Availability::AtLeast(0),
            None | Some(Available::Rule(Rule::Majority)) => Availability::Majority,
            Some(Available::Rule(Rule::Any)) => Availability::AtLeast(1),
            Some(Available::Rule(Rule::All)) => Availability::All,
            Some(Available::Count(count)) => Availability::AtLeast(count.into()),
        }
    }

    /// Returns true if the client reports whether a node of this role is the leader.
    pub(crate) fn reports_leader(&self) -> bool {
        self.reports_leader == Some(true)
    }

    /// Returns true if the role's nodes are declared to report protocol events.
    pub(crate) fn reports_events(&self) -> bool {
        self.protocol_events == Some(true)
    }

    /// Returns the keys that the role sets.
    pub(super) fn keys(&self) -> impl Iterator<Item = String> + use<> {
        let mut table = toml::Table::try_from(self).unwrap_or_default();
        table.retain(|_, value| value.as_array().is_none_or(|list| !list.is_empty()));
        table.into_iter().map(|(key, _)| key)
    }

    /// Returns the role's commands, each with its key. `sidecars_key` is the name that the file
    /// uses for the table of sidecars.
    pub(super) fn commands(&self, sidecars_key: &str) -> Vec<(String, &[String])> {
        let mut commands = vec![("command".to_owned(), &self.command)];
        for command in &self.prepare {
            commands.push(("prepare".to_owned(), command));
        }
        for command in self.first_prepare.iter().flatten() {
            commands.push(("first_prepare".to_owned(), command));
        }
        for command in &self.bootstrap {
            commands.push(("bootstrap".to_owned(), command));
        }
        let optional = [&self.ready, &self.recover, &self.join, &self.upgrade];
        for (key, command) in std::iter::zip(["ready", "recover", "join", "upgrade"], optional) {
            if let Some(command) = command {
                commands.push((key.to_owned(), command));
            }
        }
        for (name, sidecar) in &self.sidecars {
            commands.push((format!("{sidecars_key}.{name}.command"), &sidecar.command));
        }
        let with_prefix =
            |(key, command)| (format!("{}{key}", self.prefix), Vec::as_slice(command));
        commands.into_iter().map(with_prefix).collect()
    }
}

impl Description {
    /// Returns the roles in the order of their nodes, with the keys that they inherit.
    pub(crate) fn roles(&self) -> Vec<Role> {
        let declared = self.roles.iter().map(|(name, role)| Role {
            name: name.clone(),
            prefix: format!("roles.{name}."),
            ..role.clone()
        });
        let mut roles: Vec<Role> = declared.collect();
        if roles.is_empty() {
            roles.push(self.top_level_role());
        }
        for role in &mut roles {
            let client = &self.client;
            let serves_clients = role.serves_clients();
            let reports_leader = *role
                .reports_leader
                .get_or_insert(serves_clients && client.reports_leader);
            let has_status = role
                .has_status
                .unwrap_or(serves_clients && client.has_status);
            role.has_status = Some(reports_leader || has_status);
            role.port = if role.port == 0 { self.port } else { role.port };
            role.user = role.user.take().or_else(|| self.user.clone());
            let inherited = self.protocol_events.then_some(true);
            role.protocol_events = role.protocol_events.or(inherited);
            let role_env = std::mem::replace(&mut role.env, self.env.clone());
            role.env.extend(role_env);
        }
        // The roles that serve clients come first, and so get the lowest node numbers.
        roles.sort_by_key(|role| !role.serves_clients());
        roles
    }

    /// Returns the role that the top-level keys describe, without the keys that all roles inherit.
    fn top_level_role(&self) -> Role {
        Role {
            name: Topology::DEFAULT_ROLE.to_owned(),
            available: self.available,
            image: self.image.clone(),
            entrypoint: self.entrypoint.clone(),
            workdir: self.workdir.clone(),
            volumes: self.volumes.clone(),
            scratch: self.scratch.clone(),
            mounts: self.mounts.clone(),
            hostnames: self.hostnames.clone(),
            command: self.command.clone(),
            prepare: self.prepare.clone(),
            first_prepare: self.first_prepare.clone(),
            config: self.config.clone(),
            sidecars: self.sidecars.clone(),
            stop_signal: self.stop_signal,
            stop_codes: self.stop_codes.clone(),
            ready: self.ready.clone(),
            founder_flags: self.founder_flags.clone(),
            first_flags: self.first_flags.clone(),
            joiner_flags: self.joiner_flags.clone(),
            start_in_order: self.start_in_order,
            recover: self.recover.clone(),
            join: self.join.clone(),
            upgrade: self.upgrade.clone(),
            can_downgrade: self.can_downgrade,
            ..Role::default()
        }
    }

    /// Returns true if each node has its own host name and temporary directories.
    pub(crate) fn has_own_hosts(&self) -> bool {
        self.has_images() || self.own_host.unwrap_or(!self.roles.is_empty())
    }

    /// Returns true if the description declares roles, each with its number of nodes.
    pub(crate) fn has_roles(&self) -> bool {
        !self.roles.is_empty()
    }

    /// Returns the cluster size if the plan sets none.
    pub(crate) fn default_nodes(&self) -> u32 {
        let counts = self.roles.values().map(|role| u32::from(role.count()));
        counts
            .reduce(|sum, count| sum + count)
            .unwrap_or(UNIFORM_COUNT)
    }

    /// Returns the smallest cluster in which every role can be available.
    pub(super) fn min_role_nodes(&self) -> u32 {
        let roles = self.roles();
        let first_role_min = match roles[0].availability() {
            Availability::AtLeast(count) => count.max(1),
            _ => 1,
        };
        let other_counts = roles[1..].iter().map(|role| u32::from(role.count()));
        u32::from(first_role_min) + other_counts.sum::<u32>()
    }

    /// Returns the topology of a cluster of `nodes` nodes. The first role gets those that the other
    /// roles leave.
    pub(crate) fn topology(&self, nodes: u16) -> Topology {
        let declared = self.roles();
        let roles = declared.iter().map(|role| internal::Role {
            name: role.name.clone(),
            group: role.group.clone().unwrap_or_else(|| role.name.clone()),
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

    /// Validates the roles and their references to each other, and that they fit into `nodes`
    /// nodes if that is given.
    pub(crate) fn check_roles(&self, nodes: Option<u16>) -> Result<(), SystemError> {
        let roles = self.roles();
        let top_level = self.top_level_role();
        let count = self.default_nodes();
        let unset = Role {
            name: Topology::DEFAULT_ROLE.to_owned(),
            ..Role::default()
        };
        if !self.roles.is_empty() && top_level != unset {
            let key = top_level.keys().next().unwrap_or("command".to_owned());
            bail!("{key}: with [roles], this key belongs to a role; move it there");
        }
        if count > NODES_MAX.into() {
            bail!("roles: a cluster has at most {NODES_MAX} nodes, got {count}");
        }
        if !roles[0].serves_clients() {
            bail!("roles: no role serves clients; remove one `serves_clients = false`");
        }
        roles.iter().try_for_each(|role| self.check_role(role))?;
        if let Some(nodes) = nodes.filter(|nodes| u32::from(*nodes) < self.min_role_nodes()) {
            bail!("roles: they do not fit into {nodes} nodes");
        }
        self.check_promises()?;
        self.check_groups()?;
        self.check_images()?;
        start::check_order(&roles)
    }

    fn check_role(&self, role: &Role) -> Result<(), SystemError> {
        let prefix = &role.prefix;
        // Without [roles], the only role has all nodes of the smallest cluster.
        let count = if self.has_roles() {
            role.count()
        } else {
            role.count()
                .max(self.min_nodes.try_into().unwrap_or(u16::MAX))
        };
        check_name(prefix.trim_end_matches('.'), &role.name)?;
        role.check_container()?;
        self.check_volumes_from(role)?;
        if let Some(group) = &role.group {
            check_name(&format!("{prefix}group"), group)?;
            let group_of_namesake = self.roles.get(group).and_then(|other| other.group.as_ref());
            if group_of_namesake.is_some_and(|other| other != group) {
                bail!("{prefix}group: {group} is a role of another group; choose another name");
            }
        }
        for name in &role.after {
            self.check_role_name(&format!("{prefix}after"), name)?;
        }
        match role.availability() {
            _ if count == 0 => bail!("{prefix}count: must be at least 1, got 0"),
            Availability::AtLeast(needed) if needed > count => {
                let key = if self.has_roles() {
                    "count"
                } else {
                    "min_nodes"
                };
                bail!("{prefix}available: {needed} exceeds {count} nodes; raise `{key}`")
            }
            _ if role.port == 0 && self.needs_port(role) => {
                bail!("{prefix}port: set it to a TCP port between 1 and 65535")
            }
            _ if role.can_downgrade && role.upgrade.is_none() => {
                bail!("{prefix}can_downgrade: requires an `upgrade` command")
            }
            _ if role.join.is_some() && role.upgrade.is_some() => bail!(
                "{prefix}upgrade: cannot be combined with `join`, which names one version; remove \
                 one"
            ),
            _ => Ok(()),
        }
    }

    /// Checks that `name`, the value of `key`, is a role.
    pub(super) fn check_role_name(&self, key: &str, name: &str) -> Result<(), SystemError> {
        let known = names::exact("role", name, self.roles.keys().map(String::as_str));
        known.map(drop).map_err(|error| SystemError::at(key, error))
    }
}

/// Checks that `name` can stand for a role, a group or a custom fault in the notation of faults.
pub(super) fn check_name(key: &str, name: &str) -> Result<(), SystemError> {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if !name.starts_with(|c: char| c.is_ascii_lowercase()) || !name.chars().all(is_plain) {
        bail!(
            "{key}: the name {name:?} must start with a lowercase letter, and consist of lowercase \
             letters, digits and `-`"
        );
    } else if is_reserved(name) {
        bail!("{key}: {name:?} has a meaning in the notation of faults; choose another name");
    }
    Ok(())
}
