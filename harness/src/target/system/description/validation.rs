//! Validates a description without accessing the file system. Each error names its key.

mod commands;
mod containers;
mod external;
mod names;
mod operations;
mod roles;

pub(super) use roles::check_roles;

use super::super::template;
use super::keys::Description;
use super::placeholder::{
    LIST_PLACEHOLDERS, NODE_PLACEHOLDERS, PLACEHOLDERS, common_names, port_names,
};
use super::placeholder::{Placeholders, SHARED, Site};
use super::templates::{self, Template};
use super::values::KeyedArgs;
use super::{MIN_NODES, SystemError, built_in_client, client, has_parent_component, join_names};
use ordeal_nemesis::network::NODES_MAX;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The upper limit of `client.max_concurrent_requests`.
const CONCURRENT_REQUESTS_MAX: u32 = 1024;

/// Validates `description`, and returns the first error.
pub(super) fn check(description: &Description) -> Result<(), SystemError> {
    commands::check_commands(description)?;
    check_values(description)?;
    built_in_client::check(description)?;
    check_roles(description, None)?;
    operations::check_operations(description)?;
    external::check_external(description)?;
    check_lists_and_options(description)?;
    check_guarantees(description)?;
    check_templates(description)?;
    check_list_entries(description)?;
    // This checks the paths of configuration files with the default of each option.
    description.resolve_options(&BTreeMap::new()).map(drop)
}

/// Validates the name, the workloads, the commands and the numeric keys.
fn check_values(description: &Description) -> Result<(), SystemError> {
    let name = &description.name;
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if name.is_empty() || !name.chars().all(is_allowed) {
        bail!("name must consist of letters, digits, `-`, `_` and `.`, got {name:?}");
    }
    if let Some(mix) = description.workloads.iter().find(|name| name.is_mix()) {
        let parts = join_names(mix.parts());
        bail!("workloads must not contain {mix}, which is a mix; list its parts instead: {parts}");
    }

    check_client_or_test_commands(description)?;

    // A list with `split` expands to one argument per node, and possibly to none, so it cannot be
    // the executable.
    let may_be_empty = |arg: &String| arg.is_empty() || description.split_list(arg).is_some();
    for KeyedArgs { key, args } in templates::commands(description, &description.roles()) {
        if args.first().is_none_or(may_be_empty) {
            bail!("{key} must start with an executable, got {args:?}");
        }
    }

    let concurrency_key = description
        .client
        .spellings
        .name(client::MAX_CONCURRENT_REQUESTS);
    let concurrency_key = format!("client.{concurrency_key}");
    let requests = description.client.max_concurrent_requests;
    for (key, value, max) in [
        (
            description.spellings.name(MIN_NODES),
            description.min_nodes,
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

/// Checks that the description has a client if it needs one, and no client if the Antithesis test
/// commands in its images take that place.
fn check_client_or_test_commands(description: &Description) -> Result<(), SystemError> {
    if description.test_commands {
        if !description.has_images() {
            bail!("test_commands: requires `image`");
        }
        if !description.client.is_absent() || !description.workloads.is_empty() {
            bail!("test_commands: remove `workloads` and [client], or this key");
        }
    } else if description.test_template.is_some() {
        bail!("test_template: requires `test_commands`");
    } else if description.client.is_absent() && needs_client(description) {
        bail!("client.command must start with an executable; add a [client] table that has one");
    }
    Ok(())
}

/// Returns true if the description lists a workload, or needs the client for status or setup.
fn needs_client(description: &Description) -> bool {
    let has_status = description
        .roles()
        .iter()
        .any(|role| role.has_status == Some(true));
    has_status || description.client.has_setup || !description.workloads.is_empty()
}

/// Validates the options, and the names of lists and options, which become placeholders.
fn check_lists_and_options(description: &Description) -> Result<(), SystemError> {
    let lists = description.lists.keys().map(|name| ("lists", name));
    let options = description.options.keys().map(|name| ("options", name));
    let ports = port_names(description)
        .into_iter()
        .map(|name| ("ports", name));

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
    for (name, option) in &description.options {
        let checked = option.check();
        checked.map_err(|error| SystemError::at(format!("options.{name}"), error))?;
    }
    Ok(())
}

/// Validates the guarantees of the target and of each option value.
fn check_guarantees(description: &Description) -> Result<(), SystemError> {
    let mut tables = vec![("guarantees".to_owned(), &description.guarantees)];
    for (name, option) in &description.options {
        for (value, guarantees) in &option.guarantees {
            let key = format!("options.{name}.guarantees.{value}");
            let known = option.check_value(name, value);
            known.map_err(|error| SystemError::at(&key, error))?;
            tables.push((key, guarantees));
        }
    }

    for (key, guarantees) in tables {
        let mut named = guarantees.levels.keys();
        if let Some(name) = named.find(|name| !description.workloads.contains(name)) {
            bail!("{key}: {name} is not in `workloads`; add it there, or remove it");
        }
        let checked = guarantees.check();
        checked.map_err(|error| SystemError::at(key, error))?;
    }
    Ok(())
}

/// Checks that each template outside the lists uses only the placeholders that are available to it.
fn check_templates(description: &Description) -> Result<(), SystemError> {
    let common = common_names(description);
    for Template { key, text } in description.templates() {
        let mut available = Vec::from_iter(common.iter().copied());
        available.extend(subject_placeholders(&key));
        if description.groups.is_some() && (key.starts_with("admin.") || key.starts_with("faults."))
        {
            available.push("group");
        }
        template::check(&text, &available).map_err(|error| SystemError::at(key, error))?;
    }
    Ok(())
}

/// Checks the placeholders in the template of each list, and that its role or group exists.
fn check_list_entries(description: &Description) -> Result<(), SystemError> {
    let available: Vec<&str> = port_names(description)
        .into_iter()
        .map(String::as_str)
        .chain(LIST_PLACEHOLDERS)
        .chain(NODE_PLACEHOLDERS)
        .collect();

    // The names of roles and groups are the same for any number of nodes.
    let topology = description.topology(0);
    for (name, list) in &description.lists {
        let checked = template::check(list.entry(), &available);
        checked.map_err(|error| SystemError::at(format!("lists.{name}"), error))?;
        if let Some(role) = list.role() {
            let found = crate::config::names::exact("role or group", role, topology.names());
            found.map_err(|error| SystemError::at(format!("lists.{name}.role"), error))?;
        }
    }
    Ok(())
}

/// Rejects configuration files outside the run directory. They would never be removed, and an
/// existing file of the host would be mistaken for the system's configuration.
pub(super) fn check_config_paths(
    description: &Description,
    options: &BTreeMap<String, String>,
) -> Result<(), SystemError> {
    let site = Site::example(description, Path::new("/run/target"));
    for role in &site.roles {
        let node = site.topology.members(Some(&role.name))[0];
        let values = Placeholders::new(description, options, &site, node);
        for text in role.config.keys() {
            let home = site.home(node);
            let shared = site.run_dir.join(SHARED);
            let path = home.join(values.fill(text));
            let secrets = values.value("secrets").into();
            let roots = [&home, &shared, &secrets, &site.dir];
            if !roots.iter().any(|root| path.starts_with(root)) || has_parent_component(&path) {
                bail!(
                    "{}config.{text}: the path is outside the run directory; start it with \
                     {{data}}/, {{home}}/ or {{dir}}/, and do not use `..`",
                    role.prefix
                );
            }
        }
    }
    Ok(())
}

/// Returns the additional placeholders of the command `key`, which name what it acts on: the
/// members of an admin command, or the details of a fault in an external cluster.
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
