//! Lists the commands and the other templates of a description, each with its key in the file.
//!
//! A template is a string with placeholders such as `{ip}`. Validation checks these lists, and uses
//! the keys in its messages.

use super::keys::{Description, Role};
use super::values::{KeyedArgs, LineOrWords};
use super::{SIDECARS, line, placeholder};
use std::collections::BTreeMap;

/// A string that may contain placeholders, with the key that error messages name.
pub(in crate::target::system) struct Template {
    pub(crate) key: String,
    pub(crate) text: String,
}

/// Returns all commands except `version`. `roles` are those of `description`.
pub(super) fn commands<'a>(description: &'a Description, roles: &'a [Role]) -> Vec<KeyedArgs<'a>> {
    let sidecars_key = description.spellings.name(SIDECARS);
    let of_roles = roles
        .iter()
        .flat_map(|role| role.templates(sidecars_key).commands);
    let mut commands = Vec::from_iter(of_roles);
    if !description.client.command.is_empty() {
        // Validation reports the first error in this list. The client's command is second, after
        // that of the first role.
        let key = "client.command".to_owned();
        let args = &description.client.command;
        commands.insert(1, KeyedArgs { key, args });
    }

    // A role with an image needs no command, because the image has its own.
    for role in roles.iter().filter(|role| role.image.is_some()) {
        let key = format!("{}command", role.prefix);
        commands.retain(|command| command.key != key || !command.args.is_empty());
    }

    for args in description.bootstrap.iter() {
        let key = "bootstrap".to_owned();
        commands.push(KeyedArgs { key, args });
    }
    commands.extend(operation_commands(description));

    // The nodes of an external cluster have no command.
    if description.external.is_some() {
        commands.retain(|command| !command.args.is_empty());
    }
    if description.has_literal_commands() {
        commands.retain(|command| command.key != "command");
    }
    commands
}

/// Returns the commands of all admin commands and faults.
pub(super) fn operation_commands(description: &Description) -> Vec<KeyedArgs<'_>> {
    let mut commands = description.admin.commands();
    for (name, fault) in &description.faults {
        commands.extend(fault.commands(name));
    }
    if let Some(external) = &description.external {
        commands.extend(external.commands());
    }
    commands
}

/// Returns the templates of command arguments, container settings and environment variables.
pub(super) fn arguments(description: &Description) -> Vec<Template> {
    let roles = description.roles();
    let sidecars_key = description.spellings.name(SIDECARS);

    let mut lists = commands(description, &roles);
    lists.push(KeyedArgs {
        key: "version".to_owned(),
        args: &description.version,
    });
    lists.extend(
        roles
            .iter()
            .flat_map(|role| role.templates(sidecars_key).flags),
    );

    let mut templates = per_argument(&lists);
    templates.extend(variables("", &description.env));
    for role in &roles {
        templates.extend(per_argument(&role.templates(sidecars_key).container));
        templates.extend(variables(&role.prefix, &role.env));
    }
    templates
}

/// Returns the shell lines as templates.
pub(super) fn lines(description: &Description) -> Vec<Template> {
    let names = placeholder::common_names(description);
    let template = |key: String, text: &str| Template {
        key,
        text: line::to_template(text, |name| names.contains(name)),
    };

    let lines = description.commands.iter().flatten();
    let mut templates = Vec::from_iter(lines.map(|text| template("commands".to_owned(), text)));
    for role in description.roles() {
        if let Some(LineOrWords::Line(text)) = &role.after_start {
            templates.push(template(format!("{}after_start", role.prefix), text));
        }
    }
    templates
}

/// Returns the templates of the paths and the contents of configuration files.
pub(super) fn config_files(description: &Description) -> Vec<Template> {
    let mut templates = Vec::new();
    for role in description.roles() {
        for (path, contents) in role.config {
            let key = format!("{}config.{path}", role.prefix);
            for text in [path, contents] {
                let key = key.clone();
                templates.push(Template { key, text });
            }
        }
    }
    templates
}

/// Returns one template for each argument in `lists`.
fn per_argument(lists: &[KeyedArgs<'_>]) -> Vec<Template> {
    let mut templates = Vec::new();
    for list in lists {
        templates.extend(list.args.iter().map(|arg| Template {
            key: list.key.clone(),
            text: arg.clone(),
        }));
    }
    templates
}

/// Returns the templates of the `env` table whose key starts with `prefix`.
fn variables(prefix: &str, env: &BTreeMap<String, String>) -> Vec<Template> {
    let templates = env.iter().map(|(name, text)| Template {
        key: format!("{prefix}env.{name}"),
        text: text.clone(),
    });
    templates.collect()
}
