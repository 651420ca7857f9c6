//! Validates `commands`, which has one literal command line for each node, and `ports`.

use super::super::line::ServerLine;
use super::super::{Description, MIN_NODES, SystemError};
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::AdminCommandKind;
use ordeal_nemesis::network::NODES_MAX;

pub(super) fn check_commands(description: &Description) -> Result<(), SystemError> {
    let Some(lines) = &description.commands else {
        if !description.ports.is_empty() {
            bail!("ports: requires `commands`; with `command`, all nodes use the same `port`");
        }
        if description.project.is_some() {
            bail!("project: requires `commands`; with `command`, set `workdir`");
        }
        return Ok(());
    };

    let count = lines.len();
    if !(1..=NODES_MAX.into()).contains(&count) {
        bail!("commands: must have one line for each of 1 to {NODES_MAX} nodes, got {count}");
    }
    if let Some(key) = conflicting_key(description) {
        bail!("{key}: cannot be combined with `commands`, which lists all nodes; remove one");
    }
    if description.workdir.is_some() {
        bail!("workdir: `commands` run in the project's directory; start a line with `cd DIR &&`");
    }
    if !description.prepare.is_empty() || description.first_prepare.is_some() {
        bail!(
            "prepare: cannot be combined with `commands`; put it into each line, as in \
             `test -d db || ./kv init; ./kv`"
        );
    }
    for (node, line) in (1..).map(Node).zip(lines) {
        if let Err(problem) = ServerLine::parse(line) {
            bail!("commands: cannot start {node} with {line:?}: {problem}");
        }
    }
    check_ports(description, count)
}

/// Returns a key that starts nodes in another way, or that allows another number of them.
fn conflicting_key(description: &Description) -> Option<&str> {
    let count = description.default_nodes();
    let admin_commands = description.admin.kinds();
    let keys = [
        ("command", !description.command.is_empty()),
        ("roles", description.has_roles()),
        ("image", description.image.is_some()),
        ("external", description.external.is_some()),
        ("join", description.join.is_some()),
        (
            "admin.add_member",
            admin_commands.contains(&AdminCommandKind::Membership),
        ),
        (
            description.spellings.name(MIN_NODES),
            description.min_nodes > count,
        ),
        ("max_nodes", description.max_nodes != Some(count)),
    ];
    keys.into_iter()
        .find(|(_, is_set)| *is_set)
        .map(|(key, _)| key)
}

fn check_ports(description: &Description, count: usize) -> Result<(), SystemError> {
    let ports = &description.ports;
    if ports.is_empty() {
        // `ordeal target check` finds the ports of a built-in client, but not those of a program.
        if description.port == 0 && description.client.is_program() {
            bail!(
                "ports: list the port on which each node serves clients, in the order of `commands`"
            );
        }
        return Ok(());
    }

    if ports.len() != count {
        bail!(
            "ports: must have one port for each of the {count} commands, got {}",
            ports.len()
        );
    }
    if ports.contains(&0) {
        bail!("ports: each must be a TCP port between 1 and 65535, got 0");
    }
    if description.port != 0 {
        bail!("port: cannot be combined with `ports`; remove one");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    fn parse(keys: &str) -> Result<Description, SystemError> {
        Description::parse(&format!("name = 'kv'\n{keys}"))
    }

    #[test]
    fn commands_fix_the_size_of_the_cluster() {
        let description = parse(r#"commands = ['kv 1', "kv '{\"id\": 2}' {data}"]"#).unwrap();
        let options = BTreeMap::new();
        assert_eq!(description.default_nodes(), 2);
        assert_eq!(description.min_nodes(&options), 2);
        assert!(description.check_roles(Some(2)).is_ok());
        assert!(description.check_roles(Some(3)).is_err());

        let stored = toml::to_string(&description).unwrap();
        assert_eq!(Description::parse(&stored).unwrap(), description);
    }

    #[test]
    fn keys_that_contradict_the_commands_are_rejected() {
        let errors = [
            "commands = []",
            "commands = ['a', 'b | c']",
            "commands = ['a']\ncommand = ['a']",
            "commands = ['a']\nroles.a.command = ['a']",
            "commands = ['a']\nimage = 'a'",
            "commands = ['a']\nmax_nodes = 3",
            "commands = ['a']\nports = [1, 2]",
            "commands = ['a']\nports = [0]",
            "commands = ['a']\nports = [1]\nport = 1",
            "commands = ['a']\nclient.command = ['c']",
            "command = ['a']\nports = [1]",
        ];
        let errors = errors.map(|keys| parse(keys).unwrap_err().to_string());
        insta::assert_snapshot!(errors.join("\n"));
    }
}
