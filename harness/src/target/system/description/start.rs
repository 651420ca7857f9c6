//! The commands and arguments that depend on how a node starts.
//!
//! - The *first* node of a group has the lowest number. It gets `first_flags` at every start,
//!   and `first_prepare` initializes its data directory until the group has been founded.
//! - Every other node is a *joiner*, and gets `joiner_flags` at every start.
//! - The *founder* creates the group, and also gets `founder_flags`. It is the first node at the
//!   first start, and the node that `recover` selects after the whole group was down.
//! - An *added* node has entered the group through a membership change. If its role has a `join`
//!   command, the node runs that instead of `command`. Without one, spares run `command` from the
//!   beginning, and a removed node keeps running with its data.

use super::line::ServerLine;
use super::placeholder::Placeholders;
use crate::target::parts::Start;

/// Returns the commands that initialize the node's data directory.
pub(in crate::target::system) fn prepare_commands(
    values: &Placeholders<'_>,
    start: &Start,
) -> Vec<Vec<String>> {
    let role = values.site.role(values.node);
    // A first node that is wiped, or removed and added again, must not create a second cluster.
    let is_founded = start.is_returning || start.joined.is_some();
    let is_first = values.node == values.site.first_of_group(values.node);

    let commands = match &role.first_prepare {
        Some(commands) if is_first && !is_founded => commands,
        _ => &role.prepare,
    };
    commands.iter().map(|args| values.fill_all(args)).collect()
}

/// Returns the command of the node's main process.
pub(in crate::target::system) fn main_command(
    values: &Placeholders<'_>,
    start: &Start,
) -> Vec<String> {
    let role = values.site.role(values.node);
    let flags = start_flags(values, start);
    let command = match (&role.upgrade, &role.join, &values.description.commands) {
        (Some(upgrade), ..) if start.is_upgraded => upgrade,
        (_, Some(join), _) if start.joined.is_some() => join,
        (.., Some(lines)) => {
            let line = ServerLine::parse(&lines[usize::from(values.node.0) - 1]);
            let script = line
                .expect("lines are validated when they are read")
                .script();
            let flags = &flags;
            return Placeholders { flags, ..*values }.shell_command(&script);
        }
        _ => &role.command,
    };

    let args = command.iter().flat_map(|arg| match arg.as_str() {
        "{flags}" => flags.clone(),
        _ => values.fill_all(std::slice::from_ref(arg)),
    });
    let mut args: Vec<String> = args.collect();
    // Node flags go to the main process only, and come last if its command has no `{flags}`.
    if !command.iter().any(|arg| arg == "{flags}") {
        args.extend(flags);
    }
    args
}

/// Returns the arguments that replace `{flags}` in the node's command.
fn start_flags(values: &Placeholders<'_>, start: &Start) -> Vec<String> {
    let role = values.site.role(values.node);
    let runs_join_command = start.joined.is_some() && role.join.is_some();
    let first_or_joiner_flags: &[String] = if runs_join_command {
        // That command already says how to join.
        &[]
    } else if values.node == values.site.first_of_group(values.node) {
        &role.first_flags
    } else {
        &role.joiner_flags
    };

    let mut flags = values.fill_all(first_or_joiner_flags);
    flags.extend_from_slice(values.flags);
    if start.is_founder {
        flags.extend(values.fill_all(&role.founder_flags));
    }
    flags
}

#[cfg(test)]
mod tests {
    use super::super::{Description, Site};
    use super::*;
    use ordeal_nemesis::Node;
    use std::collections::{BTreeMap, BTreeSet};
    use std::path::Path;

    #[test]
    fn first_node_creates_the_cluster_that_the_others_join() {
        let common = "name = 'kv'\nport = 80\n\
                      lists.others = { each = '{host}', omit_self = true, split = true }";
        let keys = "command = ['kv']\nfirst_prepare = [['create', '--with={others}']]\n\
                    prepare = [['join', '{others}']]";
        let roles = "roles.a = { count = 1, command = ['proxy'] }\n[roles.b]\ncount = 2";
        let options = BTreeMap::new();
        let addresses = [1, 2, 3].map(|id| [10, 0, 0, id].into());
        for (header, node, members, expected) in [
            ("", 1, None, "create|--with=n2,n3"),
            ("", 2, None, "join|n1|n3"),
            ("", 1, Some(2), "join|n2"),
            ("", 1, Some(1), "join"),
            (roles, 2, None, "create|--with=n1,n3"),
            (roles, 3, None, "join|n1|n2"),
        ] {
            let description = Description::parse(&format!("{common}\n{header}\n{keys}")).unwrap();
            let stored = toml::to_string(&description).unwrap();
            assert_eq!(Description::parse(&stored).unwrap(), description);
            let site = Site::new(&description, [Path::new("/run"); 2], &addresses, 3);
            let start = Start {
                joined: members.map(|count| Node::first(count).collect()),
                ..Start::default()
            };
            let values = Placeholders {
                members: start.joined.as_ref(),
                ..Placeholders::new(&description, &options, &site, Node(node))
            };
            assert_eq!(prepare_commands(&values, &start)[0].join("|"), expected);
            let wiped = Start {
                is_returning: true,
                ..start.clone()
            };
            assert_eq!(prepare_commands(&values, &wiped)[0][0], "join");
        }
    }

    #[test]
    fn first_node_of_a_group_has_other_arguments_than_its_joiners() {
        let text = "name = 'kv'\nworkloads = ['set']\nport = 80\nclient.command = ['c']\n\
                    roles.a = { count = 1, command = ['proxy'] }\n[roles.b]\ncommand = ['kv']\n\
                    join = ['kv', 'add']\nfirst_flags = ['init']\nfounder_flags = ['--new']\n\
                    joiner_flags = ['join', '{first_host}={first_ip}']";
        let description = Description::parse(text).unwrap();
        let options = BTreeMap::new();
        let addresses = [1, 2, 3, 4].map(|id| [10, 0, 0, id].into());
        let site = Site::new(&description, [Path::new("/run"); 2], &addresses, 4);
        for (node, is_founder, is_added, expected) in [
            (2, true, false, "init --new"),
            (2, false, false, "init"),
            (4, false, false, "join n2=10.0.0.2"),
            (2, false, true, ""),
        ] {
            let start = Start {
                is_founder,
                joined: is_added.then(BTreeSet::new),
                ..Start::default()
            };
            let values = Placeholders::new(&description, &options, &site, Node(node));
            assert_eq!(start_flags(&values, &start).join(" "), expected);
        }
    }
}
