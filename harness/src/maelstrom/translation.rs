//! Translates ordeal's requests into message bodies, and the bodies of replies into outcomes.

use super::services::{KEY_DOES_NOT_EXIST, PRECONDITION_FAILED};
use super::settings::MaelstromWorkload::{
    self, Broadcast, GCounter, GSet, LinKv, PnCounter, TxnListAppend,
};
use crate::target::Reply;
use ordeal_workloads::Request;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

/// Maelstrom's error codes that promise that an operation has not happened and never will. After
/// any other code, such as 0 (timeout) or 13 (crash), the operation is indeterminate.
const DEFINITE: [i64; 9] = [1, 10, 11, 12, 14, 20, 21, 22, 30];

/// Returns the name of the log that `request` accesses.
fn log_name(request: &Request) -> String {
    request.key.map_or(String::new(), |key| key.0.to_string())
}

/// Returns the `type` of the message for the operation `f`.
pub(super) fn message_type(workload: MaelstromWorkload, f: &str) -> &str {
    match f {
        "add" if workload == Broadcast => "broadcast",
        "read-set" => "read",
        "commit" => "commit_offsets",
        "committed" => "list_committed_offsets",
        f => f,
    }
}

/// Returns the body of the message for `request`, without `msg_id`.
pub(super) fn body(workload: MaelstromWorkload, request: &Request) -> Value {
    let key = request.key;
    let value = &request.value;
    let mut body = match (workload, request.f) {
        (Broadcast, "add") => json!({"message": value}),
        (GSet, "add") => json!({"element": value}),
        (_, "add") => json!({"delta": value}),
        (LinKv, "read") => json!({"key": key}),
        (_, "write") => json!({"key": key, "value": value}),
        (_, "cas") => json!({"key": key, "from": value[0], "to": value[1]}),
        (_, "echo") => json!({"echo": value}),
        (_, "txn") => json!({"txn": value}),
        (_, "send") => json!({"key": log_name(request), "msg": value}),
        (_, "poll" | "commit") => json!({"offsets": {log_name(request): value}}),
        (_, "committed") => json!({"keys": [log_name(request)]}),
        _ => json!({}),
    };
    body["type"] = message_type(workload, request.f).into();
    body
}

/// Returns the outcome of `request`, given the body of its `reply`.
///
/// # Errors
/// If the reply is malformed. The message states what is required.
pub(super) fn outcome(
    workload: MaelstromWorkload,
    request: &Request,
    reply: &Value,
) -> Result<Reply, String> {
    let kind = message_type(workload, request.f);
    match reply["type"].as_str() {
        Some("error") => {}
        Some(given) if given.strip_suffix("_ok") == Some(kind) => {
            return result(workload, request, reply).map(Reply::ok);
        }
        _ => return Err(format!("the type must be `{kind}_ok` or `error`")),
    }

    let code = match &reply["code"] {
        // Maelstrom's Go library omits the code 0.
        Value::Null => 0,
        code => code.as_i64().ok_or("`code` must be an integer")?,
    };
    let name = format!("ERROR_{code}");
    let text = reply["text"].as_str();
    let text = text.map_or_else(|| format!("error {code}"), str::to_owned);

    // Maelstrom itself ignores error codes in the `g-set` and counter workloads, so a node that
    // passes its tests may return a wrong one. Its errors are treated as indeterminate.
    let has_unreliable_codes = workload.is_eventual() && workload != Broadcast;
    Ok(match (workload, request.f, code) {
        (LinKv, "read", KEY_DOES_NOT_EXIST) => Reply::ok(Value::Null),
        // A counter may exist only after the first add, but the startup probe reads it before.
        (GCounter | PnCounter, "read", KEY_DOES_NOT_EXIST) => Reply::ok(0),
        (LinKv, "cas", KEY_DOES_NOT_EXIST | PRECONDITION_FAILED) => Reply::ok(false),
        _ if DEFINITE.contains(&code) && !has_unreliable_codes => Reply::fail(&name, text),
        _ => Reply::info(&name, text),
    })
}

/// Returns the result in a successful `reply`.
fn result(workload: MaelstromWorkload, request: &Request, reply: &Value) -> Result<Value, String> {
    // Returns the field `name` if `is_valid` accepts it. `shape` describes a valid value.
    let field = |name: &str, is_valid: &dyn Fn(&Value) -> bool, shape: &str| {
        let value = reply.get(name).filter(|value| is_valid(value));
        value.ok_or_else(|| format!("`{name}` must be {shape}"))
    };
    let fits_request = |value: &Value| request.validate_result(value).is_ok();
    let is_register = |value: &Value| value.is_null() || value.is_i64();
    // Go encodes an empty list or map as null.
    let is_list = |value: &Value| {
        let items = value.as_array();
        items.map_or(value.is_null(), |items| items.iter().all(Value::is_i64))
    };
    let is_map = |value: &Value| value.is_null() || value.is_object();

    let result = match request.f {
        "echo" => field("echo", &|_| true, "the value of the request")?,
        "generate" => field("id", &|id| !id.is_null(), "a value other than null")?,
        "read" if workload == LinKv => field("value", &is_register, "an integer")?,
        "read" => field("value", &Value::is_i64, "an integer")?,
        "cas" => &Value::Bool(true),
        "read-set" => {
            let name = if workload == GSet {
                "value"
            } else {
                "messages"
            };
            let items = field(name, &is_list, "a list of integers")?.as_array();
            let mut elements = Vec::from_iter(items.into_iter().flatten().flat_map(Value::as_i64));
            // The order and repetitions mean nothing.
            elements.sort_unstable();
            elements.dedup();
            return Ok(elements.into());
        }
        "txn" => {
            // A step is `[function, key, value]`.
            let has_valid_value = |step: &Value| match workload {
                TxnListAppend => step[0] != "r" || is_list(&step[2]),
                _ => is_register(&step[2]),
            };
            let are_steps = |steps: &Value| {
                fits_request(steps) && steps.as_array().into_iter().flatten().all(has_valid_value)
            };
            let shape = "the steps of the request, with the result of each read filled in";
            field("txn", &are_steps, shape)?
        }
        "send" => field("offset", &fits_request, "a non-negative integer")?,
        "poll" => {
            let name = log_name(request);
            let has_log = |logs: &Value| {
                is_map(logs) && (logs[&name].is_null() || fits_request(&logs[&name]))
            };
            let shape = "a map from keys to lists of [offset, message] pairs";
            let records = field("msgs", &has_log, shape)?[&name].as_array();
            return Ok(records.cloned().unwrap_or_default().into());
        }
        "committed" => {
            let name = log_name(request);
            let has_offset = |offsets: &Value| is_map(offsets) && is_register(&offsets[&name]);
            &field("offsets", &has_offset, "a map from keys to integers")?[&name]
        }
        _ => &Value::Null,
    };
    Ok(result.clone())
}

/// Returns the JSON `line` with each integer beyond 64 bits as a string, or `None` if it has none.
/// The parser would round such ids, so that distinct ones could become equal.
pub(super) fn quote_large_integers(line: &str) -> Option<String> {
    // Scan for the tokens that are strings or numbers. A string is skipped as a whole, so that the
    // digits inside it are left alone.
    let mut quoted = String::new();
    let mut rest = line;
    while let Some(start) = rest.find(|c: char| c == '"' || c == '-' || c.is_ascii_digit()) {
        let (before, from) = rest.split_at(start);
        let is_string = from.starts_with('"');
        let length = if is_string {
            let mut strings = serde_json::Deserializer::from_str(from).into_iter::<IgnoredAny>();
            strings.next()?.ok()?;
            strings.byte_offset()
        } else {
            from.find(|c: char| !c.is_ascii_digit() && !"+-.eE".contains(c))?
        };

        let token = &from[..length];
        let is_integer = !is_string && !token.contains(['.', 'e', 'E']);
        let is_large = is_integer && token.parse::<i64>().is_err() && token.parse::<u64>().is_err();
        let quote = if is_large { "\"" } else { "" };
        quoted.extend([before, quote, token, quote]);
        rest = &from[length..];
    }
    Some(quoted + rest).filter(|quoted| quoted.len() > line.len())
}

#[cfg(test)]
mod tests {
    use super::MaelstromWorkload::{GCounter, Kafka, TxnRwRegister};
    use super::*;
    use crate::target::Outcome;
    use ordeal_workloads::Key;

    /// Returns the result of a success, and otherwise `fail`, `info` or `malformed`.
    fn classify(workload: MaelstromWorkload, request: &Request, reply: &str) -> Value {
        let reply = outcome(workload, request, &serde_json::from_str(reply).unwrap());
        match reply.map(|reply| reply.outcome) {
            Ok(Outcome::Ok(result)) => result,
            Ok(Outcome::Fail(_)) => json!("fail"),
            Ok(Outcome::Info(_)) => json!("info"),
            Err(_) => json!("malformed"),
        }
    }

    #[test]
    fn only_definite_errors_are_failures() {
        let request = |f| Request::of(f, Key(1), json!([1, 2]));
        for (workload, f, code, expected) in [
            (LinKv, "write", "11", json!("fail")),
            (LinKv, "write", "0", json!("info")),
            (LinKv, "write", "13", json!("info")),
            (LinKv, "write", "1000", json!("info")),
            (LinKv, "write", "null", json!("info")),
            (LinKv, "write", "[11]", json!("malformed")),
            (LinKv, "read", "20", json!(null)),
            (LinKv, "cas", "20", json!(false)),
            (LinKv, "cas", "22", json!(false)),
            (Kafka, "send", "22", json!("fail")),
            (Broadcast, "add", "11", json!("fail")),
            (GCounter, "add", "11", json!("info")),
            (GCounter, "read", "20", json!(0)),
        ] {
            let reply = format!(r#"{{"type":"error","code":{code}}}"#);
            assert_eq!(
                classify(workload, &request(f), &reply),
                expected,
                "{f} {code}"
            );
        }
    }

    #[test]
    fn only_integers_beyond_64_bits_are_quoted() {
        let line = |id: &str| format!(r#"{{"a\" 18446744073709551616":[1e30,-1,true],"id":{id}}}"#);
        assert_eq!(quote_large_integers(&line("18446744073709551615")), None);
        let quoted = quote_large_integers(&line("18446744073709551616"));
        assert_eq!(quoted, Some(line("\"18446744073709551616\"")));
    }

    #[test]
    fn results_are_normalized_or_rejected() {
        let read = Request::keyless("read-set", ());
        let poll = Request::of("poll", Key(3), 0);
        let txn = Request::keyless("txn", json!([["r", 1, null]]));
        let bad = json!("malformed");
        #[rustfmt::skip]
        let cases = [
            (Broadcast, &read, r#"{"type":"read_ok","messages":[2,1,2]}"#, json!([1, 2])),
            (Broadcast, &read, r#"{"type":"read_ok","messages":null}"#, json!([])),
            (Broadcast, &read, r#"{"type":"read_ok","value":[1]}"#, bad.clone()),
            (Broadcast, &read, r#"{"type":"read","messages":[]}"#, bad.clone()),
            (GSet, &read, r#"{"type":"read_ok","value":["1"]}"#, bad.clone()),
            (Kafka, &poll, r#"{"type":"poll_ok","msgs":{"4":[[0,1]]}}"#, json!([])),
            (Kafka, &poll, r#"{"type":"poll_ok","msgs":{"3":[[0,1]]}}"#, json!([[0, 1]])),
            (Kafka, &poll, r#"{"type":"poll_ok","msgs":{"3":[1]}}"#, bad.clone()),
            (TxnRwRegister, &txn, r#"{"type":"txn_ok","txn":[["r",1,[2]]]}"#, bad.clone()),
            (TxnListAppend, &txn, r#"{"type":"txn_ok","txn":[["r",2,[2]]]}"#, bad),
            (TxnListAppend, &txn, r#"{"type":"txn_ok","txn":[["r",1,[]]]}"#, json!([["r", 1, []]])),
        ];
        for (workload, request, reply, expected) in cases {
            assert_eq!(classify(workload, request, reply), expected, "{reply}");
        }
    }
}
