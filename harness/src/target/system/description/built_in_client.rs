//! The keys of a description that follow from its built-in client, and those that it still lacks.

use super::super::builtin::{self, Api, Requests};
use super::SystemError;
use super::client::UnsupportedOperation;
use super::keys::Description;
use super::operations::{Action, Admin};
use ordeal_nemesis::internal::CustomStep;
use ordeal_workloads::WorkloadName;
use std::path::Path;

/// What `ordeal target check` must find out next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unknown {
    /// The client port of each node of `commands`, given this port of one of them.
    Ports(u16),
    /// The rules that classify responses.
    Rules,
}

/// Applies `[learned]`, and sets the keys that the user of a client program would write.
pub(super) fn complete(description: &mut Description) {
    let learned = description.learned.take().unwrap_or_default();
    let Some(requests) = description.client.built_in_mut() else {
        return;
    };
    learned.apply_to(requests);
    let requests = requests.clone();

    if description.port == 0 && description.ports.is_empty() {
        match (&description.commands, requests.port) {
            (None, Some(port)) => description.port = port,
            // Ports that were learned for other commands are found again.
            (Some(lines), Some(port))
                if learned.ports.len() == lines.len() && learned.ports.contains(&port) =>
            {
                description.ports = learned.ports;
            }
            _ => {}
        }
    }
    if description.workloads.is_empty() {
        description.workloads.push(WorkloadName::REGISTER);
    }

    let can_find_leader = requests.writes_need_leader() && description.failover;
    let client = &mut description.client;
    client.reports_leader |= requests.status_names_leader() || can_find_leader;
    client.has_status |= requests.has_status();
    client.has_setup |= requests.has_setup();
    client.deletes |= requests.has_delete();
    if !requests.has_cas() {
        client.unsupported = vec![UnsupportedOperation::Cas];
    }
}

/// Validates the built-in client, if there is one, and the keys that must agree with it.
pub(super) fn check(description: &Description) -> Result<(), SystemError> {
    let client = &description.client;
    let mut tables = client.built_in_tables();
    let Some((transport, requests)) = tables.next() else {
        return Ok(());
    };

    let table = transport.key();
    if let Some((other, _)) = tables.next() {
        bail!("[{table}] and [{}] are both set; keep one", other.key());
    }
    if !client.command.is_empty() {
        bail!("client.command and [{table}] are both set; keep one");
    }
    let options = Vec::from_iter(description.options.keys().map(String::as_str));
    builtin::check(transport, requests, &options).map_err(SystemError)?;

    if description.workloads != [WorkloadName::REGISTER] {
        bail!("workloads: [{table}] implements only \"register\"; others need a client program");
    }
    if description.groups.is_some() {
        bail!("groups: [{table}] reports no groups; they need a client program");
    }
    check_port(description, table, requests)?;
    check_capabilities(description, table, requests)?;

    let missing = requests.missing_rules();
    if description.external.is_some() && !missing.is_empty() {
        bail!(
            "{table}: rules are learned only on nodes that ordeal starts; for an external \
             cluster, write {}",
            missing.join(", ")
        );
    }
    Ok(())
}

fn check_port(
    description: &Description,
    table: &str,
    requests: &Requests,
) -> Result<(), SystemError> {
    let written = match description.port {
        0 => description.ports.clone(),
        port => vec![port],
    };
    match requests.port {
        None if written.is_empty() && !description.has_roles() => {
            bail!("{table}.port is missing; set it to the port on which one node serves clients")
        }
        Some(port) if !written.is_empty() && !written.contains(&port) => {
            bail!("{table}.port is {port}, but the top level says {written:?}; remove one of them")
        }
        _ => Ok(()),
    }
}

/// Rejects the keys of `[client]` that claim what the templates cannot do.
fn check_capabilities(
    description: &Description,
    table: &str,
    requests: &Requests,
) -> Result<(), SystemError> {
    let client = &description.client;
    let has_leader = requests.has_status() || requests.writes_need_leader();
    for (key, is_claimed, template, is_present) in [
        ("deletes", client.deletes, "delete", requests.has_delete()),
        ("has_setup", client.has_setup, "setup", requests.has_setup()),
        (
            "has_status",
            client.has_status,
            "status",
            requests.has_status(),
        ),
        (
            "reports_leader",
            client.reports_leader,
            "status",
            has_leader,
        ),
    ] {
        if is_claimed && !is_present {
            bail!("client.{key}: [{table}] has no `{template}`; add that, or remove this key");
        }
    }

    match first_request_to_program(description) {
        Some(key) => bail!("{key}: \"client\" needs a client program; write a command instead"),
        None => Ok(()),
    }
}

/// Returns the key of an admin command or a custom fault whose value is `"client"`.
fn first_request_to_program(description: &Description) -> Option<String> {
    for command in Admin::examples() {
        if let (key, Some(Action::Request(_))) = description.admin.operation(&command) {
            return Some(format!("admin.{key}"));
        }
    }
    for (name, fault) in &description.faults {
        for step in [CustomStep::Inject, CustomStep::Confirm, CustomStep::Heal] {
            if let (key, Some(Action::Request(_))) = fault.step(step) {
                return Some(format!("faults.{name}.{key}"));
            }
        }
    }
    None
}

/// Embeds the client's `.proto` files, which are below `directory`, and checks its templates
/// against them.
pub(super) fn load_schema(
    description: &mut Description,
    directory: &Path,
) -> Result<(), SystemError> {
    if let Some(requests) = description.client.built_in_mut() {
        let embedded = builtin::embed_sources(requests, directory);
        embedded.map_err(|error| SystemError::at("client.grpc.proto", error))?;
    }
    api(description).map(drop)
}

/// Returns the interface of the built-in client, if there is one.
pub(super) fn api(description: &Description) -> Result<Option<Api>, SystemError> {
    let built_in = description.client.built_in();
    let api = built_in.map(|(transport, requests)| Api::new(transport, requests));
    api.transpose().map_err(SystemError)
}

pub(super) fn next_unknown(description: &Description) -> Option<Unknown> {
    let (_, requests) = description.client.built_in()?;
    let lacks_ports =
        description.has_literal_commands() && description.port == 0 && description.ports.is_empty();
    if lacks_ports {
        return requests.port.map(Unknown::Ports);
    }
    (!requests.missing_rules().is_empty()).then_some(Unknown::Rules)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    const HTTP: &str = "name = 'kv'
commands = ['kv 1', 'kv 2']
[client.http]
port = 81
write = { request = 'PUT /{key}', body = '{value}' }
read = 'GET /{key}'
";
    const LEARNED: &str = "[learned]
ports = [81, 82]
write = { at = 'leader', ok.status = 200 }
read = { ok.status = 200, value = '(.+)', absent.status = 404 }
";

    #[test]
    fn ports_are_learned_before_rules_and_a_plan_stores_both() {
        let unknown = |text: &str| Description::parse(text).unwrap().next_unknown();
        assert_eq!(unknown(HTTP), Some(Unknown::Ports(81)));
        let with_ports = format!("{HTTP}[learned]\nports = [81, 82]");
        assert_eq!(unknown(&with_ports), Some(Unknown::Rules));
        let moved = with_ports.replace("port = 81", "port = 91");
        assert_eq!(unknown(&moved), Some(Unknown::Ports(91)));

        let complete = Description::parse(&format!("{HTTP}{LEARNED}")).unwrap();
        assert!(complete.require_learned().is_ok() && complete.reports_leader());
        let stored = toml::to_string(&complete).unwrap();
        assert_eq!(Description::parse(&stored).unwrap(), complete);
    }

    #[test]
    fn written_rule_takes_precedence_over_a_learned_one() {
        let written = HTTP.replace("body = '{value}'", "body = '{value}', at = 'any'");
        let description = Description::parse(&format!("{written}{LEARNED}")).unwrap();
        assert!(!description.reports_leader());
    }

    #[test]
    fn invalid_templates_are_rejected() {
        let cas = "port = 81\ncas = 'PUT /{key}/{value}/";
        let edits = [
            ("PUT /{key}", "PUT /{kye}".to_owned()),
            ("PUT /{key}", "/{key}".into()),
            ("PUT /{key}", "PUT http://localhost:81/{key}".into()),
            ("body = '{value}'", "body = 'x'".into()),
            (
                "body = '{value}'",
                "body = '{value}', absent.status = 404".into(),
            ),
            (
                "body = '{value}'",
                "body = '{value}', ok.status = '200'".into(),
            ),
            (
                "body = '{value}'",
                "body = '{value}', headers.'a b' = 'c'".into(),
            ),
            ("port = 81\n", String::new()),
            ("port = 81", "port = 81\nproto = 'kv.proto'".into()),
            ("port = 81", format!("{cas}'")),
            ("port = 81", format!("{cas}{{old}}'")),
            ("port = 81", format!("{cas}{{version}}'")),
            ("client.http", "client.line".into()),
            ("client.http", "client.grpc".into()),
            ("[client.http]", "workloads = ['set']\n[client.http]".into()),
            ("[client.http]", "port = 80\n[client.http]".into()),
            (
                "[client.http]",
                "admin.snapshot = 'client'\n[client.http]".into(),
            ),
            (
                "[client.http]",
                "[client]\ndeletes = true\n[client.http]".into(),
            ),
            (
                "[client.http]",
                "[client]\ncommand = ['c']\n[client.http]".into(),
            ),
        ];
        let errors = edits.map(|(from, to)| {
            let error = Description::parse(&HTTP.replace(from, &to)).unwrap_err();
            format!("{to:?} => {error}")
        });
        insta::assert_snapshot!(errors.join("\n"));
    }

    const GRPC: &str = "name = 'kv'
command = ['kv']
[client.grpc]
port = 81
proto = 'api/kv.proto'
write = { request = 'Kv/Put', body = { key = '{key}', value = '{value}' } }
read = { request = 'Get', body.key = '{key}' }
";
    const PROTO: &str = "syntax = 'proto3';\nimport 'api/entry.proto';\nservice Kv {\n\
                         rpc Get(Entry) returns (Entry);\nrpc Put(Entry) returns (Entry);\n}";

    /// Reads a gRPC target in whose files `from` is replaced by `to`.
    fn read_grpc(from: &str, to: &str) -> Result<Description, String> {
        let directory = tempfile::tempdir().unwrap();
        let entry = "syntax = 'proto3'; message Entry { string key = 1; bytes value = 2; }";
        fs::create_dir(directory.path().join("api")).unwrap();
        for (name, text) in [
            ("target.toml", GRPC),
            ("api/kv.proto", PROTO),
            ("api/entry.proto", entry),
        ] {
            fs::write(directory.path().join(name), text.replace(from, to)).unwrap();
        }
        let path = directory.path().to_str().unwrap();
        Description::read(directory.path()).map_err(|error| error.0.replace(path, "DIR"))
    }

    #[test]
    fn plan_has_the_proto_file_and_its_imports() {
        let stored = toml::to_string(&read_grpc("", "").unwrap()).unwrap();
        assert!(
            Description::parse(&stored)
                .unwrap()
                .api()
                .unwrap()
                .is_some()
        );
    }

    #[test]
    fn invalid_proto_files_are_rejected() {
        let edits = [
            ("'api/kv.proto'", "'kv.proto'"),
            ("service Kv {", "service Kv"),
            ("import 'api/entry", "import 'api/other"),
            ("Get(Entry)", "Get(Key)"),
            ("Get(Entry)", "Get(stream Entry)"),
            ("'Kv/Put'", "'Kv/Set'"),
            ("body.key", "body.name"),
            ("string key", "Entry key"),
        ];
        let errors =
            edits.map(|(from, to)| format!("{to} => {}", read_grpc(from, to).unwrap_err()));
        insta::assert_snapshot!(errors.join("\n"));
    }
}
