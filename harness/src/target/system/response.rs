//! Responses of a client program: parsing, and validation against the request.
//!
//! The checkers work on integers. A large value is a long string that a client stores in place of
//! an integer, and that encodes it. A foreign value is one that no client can have written.

use crate::target::{Outcome, Reply};
use ordeal_nemesis::Node;
use ordeal_workloads::Request;
use ordeal_workloads::internal::placeholder_note;
use ordeal_workloads::large_value;
use ordeal_workloads::request::find_malformed_number;
use serde_json::{Map, Value};
use std::net::{IpAddr, Ipv4Addr};

/// The number of characters that are kept of a value that no client wrote.
const FOREIGN_CHARS_MAX: usize = 80;

/// One line of a client program's stdout.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct ProgramResponse {
    /// The ID of the request, if the program included it.
    pub(super) id: Option<u64>,
    /// The node that answered, as the program named it.
    node: Option<String>,
    /// The shard that holds the operation's object, if the program named it.
    pub(super) shard: Option<String>,
    /// The reply, not yet validated against the request.
    pub(super) reply: Reply,
}

impl ProgramResponse {
    /// Parses one line.
    ///
    /// # Errors
    /// If the line is not a valid response.
    pub(super) fn parse(line: &str) -> Result<Self, String> {
        let value: Value =
            serde_json::from_str(line).map_err(|error| format!("invalid JSON: {error}"))?;
        let Value::Object(mut fields) = value else {
            return Err("expected a JSON object".to_owned());
        };
        let mut number = |name: &str| match fields.remove(name) {
            None | Some(Value::Null) => Ok(None),
            Some(value) => {
                let invalid = || format!("`{name}` must be a non-negative integer, got {value}");
                value.as_u64().map(Some).ok_or_else(invalid)
            }
        };
        let id = number("id")?;
        let term = number("term")?;
        let log_index = number("index")?;
        // The elements that an indeterminate dequeue may have removed.
        let taken = fields.remove("taken");
        let node = match fields.remove("node") {
            None | Some(Value::Null) => None,
            Some(Value::String(node)) => Some(node),
            Some(other) => {
                return Err(format!(
                    "`node` must be a string such as \"n2\", got {other}"
                ));
            }
        };
        let shard = match fields.remove("group") {
            None | Some(Value::Null) => None,
            Some(Value::String(name)) => Some(name),
            Some(other) => return Err(format!("`group` must be a string, got {other}")),
        };
        let is_declined = match fields.remove("declined") {
            None | Some(Value::Null) => false,
            Some(Value::Bool(is_declined)) => is_declined,
            Some(other) => return Err(format!("`declined` must be true or false, got {other}")),
        };

        let mut reply = parse_outcome(fields, is_declined)?;
        if taken.is_some() && !reply.outcome.is_info() {
            return Err("`taken` is allowed only together with `info`".to_owned());
        }
        reply.term = term;
        reply.log_index = log_index;
        reply.taken = taken;
        Ok(ProgramResponse {
            id,
            node,
            shard,
            reply,
        })
    }

    /// Returns the address of the node that answered, if the program named one. `cluster` has the
    /// address of each node, starting with n1.
    ///
    /// # Errors
    /// If it is not the name, the IP address or the `ip:port` of a node in `cluster`.
    pub(super) fn responder(&self, cluster: &[Ipv4Addr]) -> Result<Option<IpAddr>, String> {
        let Some(name) = &self.node else {
            return Ok(None);
        };
        let node = find_node(cluster, "node", name)?;
        Ok(Some(cluster[usize::from(node.0) - 1].into()))
    }

    /// Replaces each intact large value with the integer that it represents, and truncates all
    /// other strings.
    pub(super) fn decode_large_values(mut self) -> Self {
        if let Outcome::Ok(result) = &mut self.reply.outcome {
            *result = decode_large_values(result.take());
        }
        self.reply.taken = self.reply.taken.map(decode_large_values);
        self
    }

    /// Validates the response against `request`, and replaces every non-integer value that was read
    /// with a placeholder; see [`ForeignValues`].
    ///
    /// # Errors
    /// If the result has the wrong type for `request`.
    pub(super) fn into_reply(self, request: &Request) -> Result<Reply, String> {
        let mut reply = self.reply;
        let mut foreign = ForeignValues::default();
        let is_register_or_set = matches!(
            (request.f, request.key),
            ("read" | "write" | "cas" | "delete", Some(_)) | ("add" | "remove" | "read-set", None)
        );
        if is_register_or_set {
            reply.taken = None;
            if let Outcome::Ok(result) = &mut reply.outcome {
                normalize_register_or_set_result(request.f, result, &mut foreign)?;
            }
            return Ok(foreign.annotate(reply));
        }
        if let Some(taken) = &reply.taken {
            request.validate_result(taken)?;
        }
        if let Outcome::Ok(result) = &mut reply.outcome {
            request.validate_result(result)?;
            match request.f {
                "read" => normalize_read(result, &mut foreign),
                "txn" => normalize_transaction(result, &mut foreign),
                _ => {}
            }
        }
        Ok(foreign.annotate(reply))
    }
}

/// Converts the `fields` of a response that remain once the optional ones are removed. There must
/// be exactly one. `is_declined` marks a failure that a working node chose, such as a held lock.
fn parse_outcome(fields: Map<String, Value>, is_declined: bool) -> Result<Reply, String> {
    let mut outcomes = fields.into_iter();
    let expected = "expected exactly one of the fields `ok`, `fail` and `info`";
    let (Some((name, value)), None) = (outcomes.next(), outcomes.next()) else {
        return Err(expected.to_owned());
    };
    let reason = |value: Value| match value {
        Value::String(reason) => reason,
        other => other.to_string(),
    };
    match name.as_str() {
        "fail" if is_declined => Ok(Reply::declined(reason(value))),
        "ok" | "info" if is_declined => {
            Err("`declined` is allowed only together with `fail`".to_owned())
        }
        "ok" => Ok(Reply::ok(value)),
        "fail" => Ok(Reply::fail("FAIL", reason(value))),
        "info" => Ok(Reply::info("INFO", reason(value))),
        other => Err(format!("unknown field `{other}`; {expected}")),
    }
}

/// Returns the node of `cluster` that has the name, IP address or `ip:port` `text`, which is from
/// the response's `field`.
pub(super) fn find_node(cluster: &[Ipv4Addr], field: &str, text: &str) -> Result<Node, String> {
    let host = text.rsplit_once(':').map_or(text, |(host, _)| host);
    let mut nodes = (1..).map(Node).zip(cluster);
    let found = nodes.find(|(node, ip)| host == node.to_string() || host == ip.to_string());
    found.map(|(node, _)| node).ok_or_else(|| {
        format!(
            "`{field}` is {text:?}, which is not a node of the cluster; use a name from n1 to \
             n{}, or that node's IP address or ip:port",
            cluster.len()
        )
    })
}

fn decode_large_values(value: Value) -> Value {
    match value {
        Value::String(text) => match large_value::decode(&text) {
            Some(number) => number.into(),
            None => String::from_iter(text.chars().take(FOREIGN_CHARS_MAX)).into(),
        },
        Value::Array(items) => items.into_iter().map(decode_large_values).collect(),
        other => other,
    }
}

/// Validates and normalizes the result of the register or set operation `f`.
fn normalize_register_or_set_result(
    f: &str,
    result: &mut Value,
    foreign: &mut ForeignValues,
) -> Result<(), String> {
    let values = match (f, result) {
        ("cas", Value::Bool(_)) | ("read", Value::Null) => return Ok(()),
        ("cas", other) => return Err(format!("cas must return true or false, got {other}")),
        ("read", value) => std::slice::from_mut(value),
        ("read-set", Value::Array(elements)) => elements.as_mut_slice(),
        ("read-set", other) => return Err(format!("read-set must return a list, got {other}")),
        // A write has no result, so anything that the client returned is discarded.
        (_, ignored) => {
            *ignored = Value::Null;
            return Ok(());
        }
    };
    if let Some(value) = values.iter().find_map(find_malformed_number) {
        return Err(format!(
            "numbers must be JSON integers such as 17, got {value}"
        ));
    }
    foreign.replace(values);
    Ok(())
}

/// Replaces the non-integer values in the result of a read, or in each field of it.
fn normalize_read(result: &mut Value, foreign: &mut ForeignValues) {
    match result {
        Value::Null => {}
        Value::Object(fields) => foreign.replace(fields.values_mut()),
        value => foreign.replace([value]),
    }
}

/// Replaces the non-integer values that the read steps of a transaction returned.
fn normalize_transaction(steps: &mut Value, foreign: &mut ForeignValues) {
    let steps = steps.as_array_mut().into_iter().flatten();
    // A read step is `["r", key, value]`.
    for read in steps.filter(|step| step[0] == "r") {
        match &mut read[2] {
            Value::Null => {}
            Value::Array(items) => foreign.replace(items),
            value => foreign.replace([value]),
        }
    }
}

/// Notes on the values in one result that no client wrote.
///
/// Such a value is evidence against the system, not an error of the client, so the operation stays
/// ok. The history holds a placeholder integer for the value, and a note that maps it back.
#[derive(Default)]
pub(in crate::target) struct ForeignValues(Vec<String>);

impl ForeignValues {
    /// Replaces each of `values` that is not an integer with its placeholder, and notes it.
    pub(in crate::target) fn replace<'a>(
        &mut self,
        values: impl IntoIterator<Item = &'a mut Value>,
    ) {
        for value in values.into_iter().filter(|value| !value.is_i64()) {
            let placeholder = placeholder(value);
            self.0.push(placeholder_note(value, placeholder));
            *value = placeholder.into();
        }
    }

    /// Adds the notes to `reply` if it is ok. They become the `error` of its history event.
    pub(in crate::target) fn annotate(self, mut reply: Reply) -> Reply {
        if reply.outcome.ok().is_some() {
            reply.code = self.0.join("\n");
        }
        reply
    }
}

/// Returns a negative hash of `value`. Clients never write negative integers, so checkers treat it
/// as a value that was never written.
fn placeholder(value: &Value) -> i64 {
    // FNV-1a, truncated to 40 bits.
    let mix = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    let hash = value.to_string().bytes().fold(0xcbf2_9ce4_8422_2325, mix);
    -1 - i64::try_from(hash >> 24).expect("40 bits fit in an i64")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::fuzz::fuzz;
    use ordeal_workloads::Key;
    use serde_json::json;

    /// Returns a request for the register or set operation `f`.
    fn request(f: &'static str) -> Request {
        match f {
            "read" => Request::of(f, Key(1), Value::Null),
            "write" => Request::of(f, Key(1), 2),
            "cas" => Request::of(f, Key(1), json!([null, 2])),
            "add" => Request::keyless(f, 5),
            _ => Request::keyless(f, Value::Null),
        }
    }

    fn reply(f: &'static str, line: &str) -> Result<Reply, String> {
        ProgramResponse::parse(line)?.into_reply(&request(f))
    }

    #[test]
    fn valid_responses_become_replies() {
        let declined =
            |is_declined: bool| json!({ "fail": "no", "declined": is_declined }).to_string();
        let with_term = Reply {
            term: Some(2),
            ..Reply::ok(17)
        };
        for (f, line, expected) in [
            ("read", r#"{"ok":null}"#, Reply::ok(Value::Null)),
            ("read", r#"{"id":3,"ok":17,"term":2}"#, with_term),
            ("write", r#"{"ok":null}"#, Reply::ok(Value::Null)),
            ("write", r#"{"ok":"done"}"#, Reply::ok(Value::Null)),
            ("add", r#"{"ok":1}"#, Reply::ok(Value::Null)),
            ("cas", r#"{"ok":false}"#, Reply::ok(false)),
            ("read-set", r#"{"ok":[1,1]}"#, Reply::ok(json!([1, 1]))),
            ("write", r#"{"fail":"no"}"#, Reply::fail("FAIL", "no")),
            ("write", &declined(true), Reply::declined("no")),
            ("write", &declined(false), Reply::fail("FAIL", "no")),
            ("write", r#"{"info":"?"}"#, Reply::info("INFO", "?")),
        ] {
            assert_eq!(reply(f, line), Ok(expected), "{f}: {line}");
        }
    }

    #[test]
    fn responder_is_a_name_or_an_address_in_the_cluster() {
        let cluster = [1, 2].map(|host| Ipv4Addr::new(10, 77, 0, host));
        let responder = |node: Value| {
            let line = json!({ "ok": null, "node": node }).to_string();
            ProgramResponse::parse(&line).unwrap().responder(&cluster)
        };
        for node in ["n2", "10.77.0.2", "10.77.0.2:6379"] {
            assert_eq!(responder(node.into()), Ok(Some(cluster[1].into())));
        }
        assert_eq!(responder(Value::Null), Ok(None));
        for node in ["n0", "n3", "10.77.0.3", "10.77.0.3:1", "primary"] {
            assert!(responder(node.into()).unwrap_err().contains(node));
        }
    }

    #[test]
    fn only_intact_large_values_decode_to_integers() {
        let values =
            (1..500).filter_map(|number| Some((number, large_value::encode(number, 900)?)));
        let (number, intact) = values.max_by_key(|(_, text)| text.len()).unwrap();
        let decode = |text: &str| {
            let response = ProgramResponse::parse(&json!({ "ok": [text] }).to_string()).unwrap();
            response.decode_large_values().reply.outcome
        };
        assert_eq!(decode(&intact), Outcome::Ok(json!([number])));
        let cut = &intact[..intact.len() - 1];
        assert_eq!(decode(cut), Outcome::Ok(json!([cut[..FOREIGN_CHARS_MAX]])));
    }

    #[test]
    fn foreign_value_becomes_a_negative_integer() {
        let replacement = placeholder(&json!("abc"));
        assert!(replacement < 0);
        assert_ne!(replacement, placeholder(&json!("abd")));
        let reply = reply("read", r#"{"ok":"abc"}"#).unwrap();
        assert_eq!(reply.outcome, Outcome::Ok(json!(replacement)));
        let error = reply.error().unwrap();
        assert_eq!(error.code, "FOREIGN_VALUE");
        assert_eq!(error.message, placeholder_note(&json!("abc"), replacement));
    }

    #[test]
    fn foreign_value_in_a_transaction_is_replaced() {
        let steps = json!([["r", 3, null], ["append", 4, 5]]);
        let request = Request::keyless("txn", steps);
        let reply = |read: &str| {
            let line = format!(r#"{{"ok":[["r",3{read}],["append",4,5]]}}"#);
            ProgramResponse::parse(&line)?.into_reply(&request)
        };
        let expected = json!([["r", 3, [1, placeholder(&json!("abc"))]], ["append", 4, 5]]);
        let foreign = reply(r#",[1,"abc"]"#).unwrap();
        assert_eq!(foreign.outcome.ok(), Some(&expected));
        assert_eq!(foreign.error().unwrap().code, "FOREIGN_VALUE");
        assert_eq!(reply(",[1]").unwrap().error(), None);
        assert!(reply("").is_err(), "a step must have three elements");
    }

    #[test]
    fn invalid_responses_are_rejected() {
        let responses = [
            ("cas", "ok"),
            ("cas", "[1]"),
            ("cas", "{}"),
            ("cas", r#"{"ok":1,"fail":"x"}"#),
            ("cas", r#"{"yes":1}"#),
            ("cas", r#"{"id":"a","ok":1}"#),
            ("cas", r#"{"ok":true,"taken":1}"#),
            ("cas", r#"{"ok":true,"declined":true}"#),
            ("cas", r#"{"fail":"x","declined":1}"#),
            ("cas", r#"{"ok":true,"node":2}"#),
            ("cas", r#"{"ok":1}"#),
            ("read", r#"{"ok":"17"}"#),
            ("read", r#"{"ok":17.0}"#),
            ("read-set", r#"{"ok":1}"#),
        ];
        let errors =
            responses.map(|(f, line)| format!("{f} {line} => {}", reply(f, line).unwrap_err()));
        insta::assert_snapshot!(errors.join("\n"));
    }

    #[test]
    fn responses_fuzzed() {
        let samples = [
            r#"{"id":3,"ok":17,"term":2,"index":40}"#,
            r#"{"id":4,"ok":[1,2,17]}"#,
            r#"{"id":5,"ok":true}"#,
            r#"{"id":6,"ok":null}"#,
            r#"{"id":7,"fail":"not the leader: n2 is"}"#,
            r#"{"id":7,"fail":"held","declined":true,"node":"n2"}"#,
            r#"{"id":8,"info":"no answer within 1 s"}"#,
            r#"{"id":9,"ok":{"leader":true,"term":3}}"#,
        ];
        let requests = ["read", "write", "cas", "add", "read-set"].map(request);
        fuzz("answers", samples.map(str::to_owned), move |line| {
            let response = match ProgramResponse::parse(line) {
                Ok(response) => response,
                Err(message) => {
                    assert!(!message.is_empty());
                    return false;
                }
            };
            let replies = requests
                .iter()
                .map(|request| response.clone().into_reply(request));
            // A write accepts any result, so every response that parses fits some request.
            replies.filter_map(Result::ok).count() > 0
        });
    }
}
