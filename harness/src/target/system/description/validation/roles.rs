//! Validates the roles, their groups and the size of the cluster.
//!
//! A role is a kind of node, and roles that replicate together share a `group`. The `[groups]`
//! table is something else: it describes the shards that the nodes report.

use super::super::SystemError;
use super::super::client::Protocol;
use super::super::keys::{self, Description, Role};
use super::containers;
use super::names::{check_name, check_role_name};
use ordeal_nemesis::backend::AdminCommandKind;
use ordeal_nemesis::internal::{Availability, Electorate};
use ordeal_nemesis::network::NODES_MAX;
use std::collections::{BTreeMap, BTreeSet};

/// Validates the roles and their references to each other, and that they fit into `nodes`
/// nodes if that is given.
pub(in crate::target::system::description) fn check_roles(
    description: &Description,
    nodes: Option<u16>,
) -> Result<(), SystemError> {
    let roles = description.roles();
    let top_level = keys::top_level_role(description);
    if description.has_roles() && top_level != Role::default() {
        let key = top_level.keys().next().unwrap_or("command".to_owned());
        bail!("{key}: with [roles], this key belongs to a role; move it there");
    }

    let count = description.default_nodes();
    if count > NODES_MAX.into() {
        bail!("roles: a cluster has at most {NODES_MAX} nodes, got {count}");
    }
    // The roles that serve clients are sorted first.
    if !roles[0].serves_clients() {
        bail!("roles: no role serves clients; remove one `serves_clients = false`");
    }

    roles
        .iter()
        .try_for_each(|role| check_role(description, role))?;
    if description.has_literal_commands()
        && let Some(nodes) = nodes.filter(|nodes| u32::from(*nodes) != count)
    {
        bail!("commands: the target has {count} nodes, but `nodes` is {nodes}; remove `nodes`");
    }
    if let Some(nodes) = nodes.filter(|nodes| u32::from(*nodes) < description.min_role_nodes()) {
        bail!("roles: they do not fit into {nodes} nodes");
    }

    check_sizes_and_availability(description)?;
    check_groups(description)?;
    containers::check_digests(description)?;
    check_start_order(&roles)
}

fn check_role(description: &Description, role: &Role) -> Result<(), SystemError> {
    let prefix = &role.prefix;
    // Without [roles], the only role has all nodes of the smallest cluster.
    let count = if description.has_roles() {
        role.count()
    } else if description.has_literal_commands() {
        description.default_nodes().try_into().unwrap_or(u16::MAX)
    } else {
        role.count()
            .max(description.min_nodes.try_into().unwrap_or(u16::MAX))
    };

    check_name(prefix.trim_end_matches('.'), &role.name)?;
    containers::check_keys(role)?;
    containers::check_volumes_from(description, role)?;

    if let Some(group) = &role.group {
        check_name(&format!("{prefix}group"), group)?;
        // Faults name roles and groups alike, so a group may share its name only with its own role.
        let group_of_namesake = description
            .roles
            .get(group)
            .and_then(|other| other.group.as_ref());
        if group_of_namesake.is_some_and(|other| other != group) {
            bail!("{prefix}group: {group} is a role of another group; choose another name");
        }
    }
    for name in &role.after {
        check_role_name(description, &format!("{prefix}after"), name)?;
    }

    if count == 0 {
        bail!("{prefix}count: must be at least 1, got 0");
    }
    if let Availability::AtLeast(needed) = role.availability()
        && needed > count
    {
        let key = if description.has_roles() {
            "count"
        } else if description.has_literal_commands() {
            bail!("available: {needed} exceeds the {count} nodes of `commands`; lower it");
        } else {
            "min_nodes"
        };
        bail!("{prefix}available: {needed} exceeds {count} nodes; raise `{key}`");
    }
    if role.port == 0 && needs_port(description, role) {
        bail!("{prefix}port: set it to a TCP port between 1 and 65535");
    }
    if role.one_shot && role.after_start.is_some() {
        bail!("{prefix}after_start: a `one_shot` role has no server to wait for; remove one");
    }
    if role.can_downgrade && role.upgrade.is_none() {
        bail!("{prefix}can_downgrade: requires an `upgrade` command");
    }
    if role.join.is_some() && role.upgrade.is_some() {
        bail!(
            "{prefix}upgrade: cannot be combined with `join`, which names one version; remove \
             one"
        );
    }
    Ok(())
}

/// Returns true if `role` must declare a port. A role in a container needs one only if a client
/// program connects to it, because the container shows whether it is up. The ports of `commands`
/// have their own rules.
fn needs_port(description: &Description, role: &Role) -> bool {
    let has_clients = role.serves_clients() && !description.test_commands;
    !description.has_literal_commands() && (role.image.is_none() || has_clients)
}

/// Validates `partial_partitions` and `max_nodes`.
fn check_sizes_and_availability(description: &Description) -> Result<(), SystemError> {
    if description.partial_partitions && description.demand().is_none() {
        bail!("partial_partitions: requires `available` for every role");
    }

    let least = description.min_nodes(&BTreeMap::new());
    match description.max_nodes {
        Some(most) if !(least..=NODES_MAX.into()).contains(&most) => {
            bail!("max_nodes: must be between {least} and {NODES_MAX}, got {most}")
        }
        _ => Ok(()),
    }
}

/// Validates `has_leader` and `[groups]`.
fn check_groups(description: &Description) -> Result<(), SystemError> {
    if !description.has_leader && (description.reports_leader() || !description.failover) {
        bail!(
            "has_leader: `false` contradicts `reports_leader = true` and `failover = false`; \
             remove one of them"
        );
    }
    let Some(sharding) = description.sharding() else {
        return Ok(());
    };

    let mut roles = description.roles().into_iter();
    let Some(role) = roles.find(|role| role.name == sharding.role) else {
        // There is no such role, so this returns the error that lists the known ones.
        return check_role_name(description, "groups.role", &sharding.role);
    };
    let needed = if role.has_status != Some(true) {
        "a status: set `reports_leader` or `has_status`"
    } else if description.client.protocol() != Protocol::V2 {
        "`client.protocol = 2`"
    } else if sharding.electorate == Electorate::Leaders && !role.reports_leader() {
        "`reports_leader = true`, because of `elected_by`"
    } else if role.group.is_some() || !description.failover {
        "a role without `group`, and a target without `failover = false`"
    } else if description
        .admin
        .kinds()
        .contains(&AdminCommandKind::Membership)
    {
        "a custom fault with `kind = \"move\"` in place of the membership commands of [admin]"
    } else {
        return Ok(());
    };
    bail!("groups: this table requires {needed}")
}

/// Checks that no role waits for itself through `after`. Each round removes the roles that cannot
/// be part of a cycle. If roles remain and a round removes none, there is one.
fn check_start_order(roles: &[Role]) -> Result<(), SystemError> {
    let mut candidates: Vec<&Role> = roles.iter().collect();
    loop {
        let names: BTreeSet<&str> = candidates.iter().map(|role| role.name.as_str()).collect();
        // A role is not part of a cycle if it waits for no role, or if no role waits for it.
        let awaited: BTreeSet<&String> = candidates.iter().flat_map(|role| &role.after).collect();
        candidates.retain(|role| {
            awaited.contains(&role.name)
                && role.after.iter().any(|name| names.contains(name.as_str()))
        });

        match candidates.first() {
            None => return Ok(()),
            Some(role) if candidates.len() == names.len() => {
                let prefix = &role.prefix;
                let names = Vec::from_iter(names).join(", ");
                bail!("{prefix}after: the start order of {names} is circular; remove an entry");
            }
            Some(_) => {}
        }
    }
}
