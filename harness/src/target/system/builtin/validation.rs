//! Validates the table of a built-in client, without accessing the file system.

use super::super::template;
use super::matcher::Matchers;
use super::operation::Operation;
use super::response::{CLOSED, Status};
use super::table::{Purpose, Requests, Transport};
use super::wire;

/// The placeholders that any request may use, in addition to the target's options.
const PLACEHOLDERS: [&str; 7] = ["id", "ip", "port", "node", "process", "request", "uuid"];

/// What one kind of template may and must contain.
struct Form {
    /// The placeholders that the template must use.
    required: &'static [&'static str],
    /// Further placeholders that it may use.
    optional: &'static [&'static str],
    rules: &'static [&'static str],
}

impl Form {
    /// Returns the form of the template `key`.
    fn of(key: &str) -> Form {
        let (required, optional, rules): (&[_], &[_], &[_]) = match key {
            "write" => (&["key", "value"], &[], &["at", "ok", "fail"]),
            "read" => (
                &["key"],
                &[],
                &["at", "ok", "value", "decode", "version", "absent"],
            ),
            "delete" => (&["key"], &[], &["ok", "fail"]),
            "cas" => (
                &["key", "value"],
                &["old", "version"],
                &["ok", "mismatch", "fail"],
            ),
            "create" => (&["key", "value"], &[], &["ok", "mismatch", "fail"]),
            "status" => (&[], &[], &["ok", "is_leader", "term"]),
            _ => (&[], &[], &["ok"]),
        };
        Form {
            required,
            optional,
            rules,
        }
    }
}

/// Validates `requests`, whose templates may also use the placeholders `options`.
///
/// # Errors
/// The first mistake, with its key.
pub(crate) fn check(
    transport: Transport,
    requests: &Requests,
    options: &[&str],
) -> Result<(), String> {
    let table = transport.key();
    check_table(transport, requests, options).map_err(|error| format!("{table}.{error}"))?;
    for (key, operation) in requests.templates() {
        let checked = check_placeholders(key, operation, options)
            .and_then(|()| check_rules(transport, key, operation))
            .and_then(|()| wire::check_request(transport, requests, operation));
        checked.map_err(|error| format!("{table}.{key}: {error}"))?;
    }
    check_cas(requests).map_err(|error| format!("{table}.{error}"))
}

/// Validates the keys that belong to no template. An error starts with the key.
fn check_table(transport: Transport, requests: &Requests, options: &[&str]) -> Result<(), String> {
    if requests.port == Some(0) {
        return Err("port must be between 1 and 65535, got 0".to_owned());
    }
    match (transport, &requests.proto) {
        (Transport::Grpc, None) => {
            return Err("proto is missing; name the service's .proto file".to_owned());
        }
        (Transport::Grpc, Some(_)) | (_, None) => {}
        (_, Some(_)) => return Err("proto applies only to [client.grpc]".to_owned()),
    }
    if requests.line_ending.is_some() && transport != Transport::Line {
        return Err("line_ending applies only to [client.line]".to_owned());
    }

    let known = [&PLACEHOLDERS, options].concat();
    for (name, text) in &requests.headers {
        let mut used = text.placeholders();
        let checked = used.try_for_each(|name| template::check(&format!("{{{name}}}"), &known));
        checked.map_err(|error| format!("headers.{name}: {error}"))?;
    }

    let mut statuses = requests.fail.iter().flat_map(Matchers::statuses);
    let checked = statuses.try_for_each(|status| check_status(transport, status));
    checked.map_err(|error| format!("fail: {error}"))
}

fn check_placeholders(key: &str, operation: &Operation, options: &[&str]) -> Result<(), String> {
    if operation.request.is_empty() {
        return Err("`request` is missing or empty".to_owned());
    }

    let form = Form::of(key);
    let known = [form.required, form.optional, &PLACEHOLDERS, options].concat();
    for name in operation.placeholders() {
        template::check(&format!("{{{name}}}"), &known)?;
    }
    match form.required.iter().find(|name| !operation.uses(name)) {
        Some(name) => Err(format!(
            "the request does not contain {{{name}}}; put it into `request` or `body`"
        )),
        None => Ok(()),
    }
}

fn check_rules(transport: Transport, key: &str, operation: &Operation) -> Result<(), String> {
    let allowed = Form::of(key).rules;
    for (rule, _) in operation.rules() {
        if !allowed.contains(&rule) {
            let allowed = allowed.join(", ");
            return Err(format!(
                "`{rule}` does not apply to this request; its rules are {allowed}"
            ));
        }
    }
    let mut statuses = operation.matchers().flat_map(Matchers::statuses);
    statuses.try_for_each(|status| check_status(transport, status))
}

/// Rejects a status that no response of `transport` can have, because it would never match.
fn check_status(transport: Transport, status: &Status) -> Result<(), String> {
    let names: &[&str] = match (transport, status) {
        (Transport::Http, Status::Code(100..600)) => return Ok(()),
        (Transport::Http, _) => {
            return Err(format!(
                "`status` must be a number from 100 to 599 without quotes, got {status}"
            ));
        }
        (Transport::Line, Status::Name(name)) if name == CLOSED => return Ok(()),
        (Transport::Line, _) => {
            return Err("a line has no `status`; match its text with `body`".to_owned());
        }
        (Transport::Resp, _) => &wire::RESP_TYPES,
        (Transport::Grpc, _) => &wire::GRPC_STATUSES,
    };
    match status {
        Status::Name(name) if names.contains(&name.as_str()) => Ok(()),
        _ => Err(format!(
            "unknown status {status}; expected one of: {}",
            names.join(", ")
        )),
    }
}

/// Checks that `cas` and `create` have what they need. An error starts with the key.
fn check_cas(requests: &Requests) -> Result<(), String> {
    let Some(cas) = &requests.cas else {
        return match requests.create {
            Some(_) => Err("create is a kind of compare-and-set; add `cas`".to_owned()),
            None => Ok(()),
        };
    };

    if !cas.uses("old") && !cas.uses("version") {
        return Err("cas: the request has no condition; add {old} or {version}".to_owned());
    }
    if cas.uses("version") && requests.read.version.is_none() {
        return Err(
            "read.version is missing; `cas` uses {version}, so name its place in the response to \
             a read, such as version = \"/version\""
                .to_owned(),
        );
    }

    // Like `fail`, this rule claims that a request had no effect, which no experiment can prove.
    for purpose in [Purpose::Cas, Purpose::Create] {
        let operation = requests.get(purpose);
        if operation.is_some_and(|operation| operation.mismatch.is_none()) {
            return Err(format!(
                "{}.mismatch is missing; describe the response to a condition that does not hold, \
                 such as mismatch = {{ \"/succeeded\" = false }}",
                purpose.key()
            ));
        }
    }
    Ok(())
}
