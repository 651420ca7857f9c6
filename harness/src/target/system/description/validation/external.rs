//! Validates the description of an external cluster, whose nodes already run and which ordeal does
//! not start.

use super::super::values::{KeyedArgs, is_default};
use super::super::{Description, SystemError, templates};
use super::roles::check_roles;
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::AdminCommandKind;

/// The keys that a role of an external cluster may have. All others concern how its nodes start.
const ROLE_KEYS: &str = "count port ports serves_clients after available group reports_leader \
                         has_status ready bootstrap files env unsupported_faults";

/// Validates `[external]`, and that the other keys fit an external cluster.
pub(super) fn check_external(description: &Description) -> Result<(), SystemError> {
    let Some(external) = &description.external else {
        return Ok(());
    };
    external.check()?;
    if let Some(key) = unsupported_key(description) {
        bail!("{key}: this key is for nodes that ordeal starts; remove it, or [external]");
    }

    let client_args = &description.client.command;
    // A built-in client puts the prefix before `{key}` by itself.
    let is_built_in = description.client.built_in().is_some();
    if !is_built_in && !client_args.iter().any(|arg| arg.contains("{prefix}")) {
        let message = "the client of an external cluster must put a prefix before all keys, \
                       so that a run touches no other data; pass it {prefix}";
        return Err(SystemError::at("client.command", message));
    }
    check_external_placeholders(description)?;

    // Nodes are numbered role by role, so `external.nodes` must list them in that order.
    let count = u16::try_from(external.nodes.len()).expect("the length is valid");
    check_roles(description, Some(count))?;
    let topology = description.topology(count);
    for (node, listed) in Node::first(count).zip(&external.nodes) {
        let expected = &topology.role_of(node).name;
        if description.roles.is_empty() && listed.role.is_some() {
            bail!("external.nodes: {node} has a role, but there are no [roles]");
        } else if !description.roles.is_empty() && listed.role.as_ref() != Some(expected) {
            let roles = topology.roles.iter();
            let order = Vec::from_iter(roles.map(|role| format!("{} {}", role.count, role.name)));
            bail!(
                "external.nodes: {node} must have `role = \"{expected}\"`; the roles' counts \
                 and order are: {}",
                order.join(", ")
            );
        }
    }
    Ok(())
}

/// Rejects lists and options that would hide `{host}` or `{prefix}`. Also rejects placeholders that
/// depend on the run directory in `heal` commands: `ordeal heal` repeats those commands after a
/// killed run, with other values.
fn check_external_placeholders(description: &Description) -> Result<(), SystemError> {
    let lists = description.lists.keys().map(|name| ("lists", name));
    let mut names = lists.chain(description.options.keys().map(|name| ("options", name)));
    if let Some((table, name)) = names.find(|(_, name)| *name == "host" || *name == "prefix") {
        let message = "an external cluster defines this placeholder; choose another name";
        return Err(SystemError::at(format!("{table}.{name}"), message));
    }

    let commands = templates::operation_commands(description);
    for KeyedArgs { key, args } in commands
        .iter()
        .filter(|command| command.key.ends_with(".heal"))
    {
        let mut of_run = ["{prefix}", "{cluster}", "{home}", "{data}", "{shared}"].into_iter();
        if let Some(name) = of_run.find(|name| args.iter().any(|arg| arg.contains(*name))) {
            bail!("{key}: {name} has another value in `ordeal heal`; do not use it");
        }
    }
    Ok(())
}

/// Returns a key that is set although it applies only to nodes that ordeal starts.
fn unsupported_key(description: &Description) -> Option<String> {
    let has_members = description
        .admin
        .kinds()
        .contains(&AdminCommandKind::Membership);
    let general = [
        ("own_host", description.has_own_hosts()),
        ("random_flags", !description.random_flags.is_empty()),
        ("protocol_events", description.protocol_events),
        ("logs", !is_default(&description.logs)),
        ("admin.add_member", has_members),
    ];
    if let Some((key, _)) = general.iter().find(|(_, is_set)| *is_set) {
        return Some((*key).to_owned());
    }

    description.roles().iter().find_map(|role| {
        let is_allowed = |key: &str| ROLE_KEYS.split(' ').any(|known| known == key);
        let key = role.keys().find(|key| !is_allowed(key))?;
        Some(format!("{}{key}", role.prefix))
    })
}
