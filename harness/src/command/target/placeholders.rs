//! Adapts the placeholders of a built-in client to the roles of a converted compose file.
//!
//! A *role* is a kind of node in a `target.toml`. A client's command can contain placeholders:
//! `{role}`, the name of a port, or the name of a *list*, which expands to an item for each node of
//! a role. Those of a built-in system refer to roles that the converted target does not have.

use toml::{Table, Value};

/// Returns the roles of `description` by name.
fn roles(description: &Table) -> impl Iterator<Item = (&String, &Value)> {
    let roles = description.get("roles").and_then(Value::as_table);
    roles.into_iter().flatten()
}

fn serves_clients(role: &Value) -> bool {
    role.get("serves_clients") != Some(&Value::Boolean(false))
}

/// Returns the first role of `description` that serves clients.
pub(super) fn serving_role(description: &Table) -> Option<(&String, &Value)> {
    roles(description).find(|(_, role)| serves_clients(role))
}

/// Replaces `{role}` and named ports in `command` with those of the serving role of `built_in`.
pub(super) fn fill_role(command: &mut Value, built_in: &Table) {
    let Some((name, role)) = serving_role(built_in) else {
        return;
    };
    let ports = role.get("ports").and_then(Value::as_table);
    for word in command.as_array_mut().into_iter().flatten() {
        let Value::String(word) = word else { continue };
        *word = word.replace("{role}", name);
        for (port, number) in ports.into_iter().flatten() {
            *word = word.replace(&format!("{{{port}}}"), &number.to_string());
        }
    }
}

/// Returns the lists that the client of `built_in` uses, for the roles of `converted`. Adds a note
/// for each, because its nodes are a guess.
pub(super) fn lists(built_in: &Table, converted: &Table, notes: &mut Vec<String>) -> Table {
    let mut lists = Table::new();
    let declared = built_in.get("lists").and_then(Value::as_table);
    for (name, list) in declared.into_iter().flatten() {
        let command = built_in["client"]["command"].to_string();
        if !command.contains(&format!("{{{name}}}")) {
            continue;
        }
        // A list that is not a table is short for one with only the key `each`.
        let mut list = match list {
            Value::Table(keys) => keys.clone(),
            each => Table::from_iter([("each".to_owned(), each.clone())]),
        };
        let role = list.remove("role");
        let role = role.and_then(|name| built_in.get("roles")?.get(name.as_str()?));
        if let Some(group) = counterpart(role, converted) {
            notes.push(format!(
                "the client gets the nodes of {group} as its {name}; if that is wrong, change \
                 lists.{name}.role"
            ));
            list.insert("role".to_owned(), group.into());
        }
        lists.insert(name.clone(), list.into());
    }
    lists
}

/// Guesses which role of `converted` corresponds to the built-in `role`. Returns the name of that
/// role's group, or its own name if it has no group.
///
/// A `role` that serves no clients is matched by its port. Otherwise, or if no port matches, the
/// result is the role that serves clients.
fn counterpart<'a>(role: Option<&Value>, converted: &'a Table) -> Option<&'a str> {
    let supporting_role = role.filter(|role| !serves_clients(role));
    let with_same_port = supporting_role
        .and_then(|role| roles(converted).find(|(_, other)| other.get("port") == role.get("port")));
    let (name, found) = with_same_port.or_else(|| serving_role(converted))?;
    Some(found.get("group").and_then(Value::as_str).unwrap_or(name))
}
