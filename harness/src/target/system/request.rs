//! Requests to a client program, encoded as one JSON object per line.

use super::description::Protocol;
use crate::target::RequestContext;
use crate::time::clock::millis;
use serde::Serialize;
use serde_json::{Value, json};
use std::time::Duration;

/// A request to a client program, without its ID and timeout. The fields are those of a history.
#[derive(Clone, Debug, Serialize)]
pub(super) struct ProgramRequest {
    /// The name of the operation, such as `read`.
    f: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<Value>,
    /// The shard that the request concerns.
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<String>,
    #[serde(skip)]
    protocol: Protocol,
    #[serde(skip)]
    context: Option<Context>,
}

/// The fields that follow the timeout in the request for an operation.
#[derive(Clone, Copy, Debug, Serialize)]
struct Context {
    process: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    objects: Option<&'static str>,
}

/// A request as it is sent. Simple clients, such as the shell starter, rely on the field order.
#[derive(Serialize)]
struct RequestLine<'a> {
    id: u64,
    #[serde(flatten)]
    request: &'a ProgramRequest,
    #[serde(flatten)]
    timeout: Timeout,
    #[serde(flatten)]
    context: Option<Context>,
}

/// The timeout of a request in milliseconds, under the field name of each protocol version.
#[derive(Serialize)]
enum Timeout {
    #[serde(rename = "within_ms")]
    V1(u64),
    #[serde(rename = "timeout_ms")]
    V2(u64),
}

impl ProgramRequest {
    /// Returns the request for a workload operation. If `large_values` is true, some integers are
    /// replaced by large strings.
    pub(super) fn operation(
        protocol: Protocol,
        request: &ordeal_workloads::Request,
        large_values: bool,
    ) -> Self {
        let value = if large_values {
            request.stored()
        } else {
            request.value.clone()
        };
        ProgramRequest {
            key: Some(json!(request.key)),
            ..Self::control(protocol, request.f, Some(value))
        }
    }

    /// Adds the logical process and, to a transaction, the type of its objects. Protocol 1 has
    /// neither, because its clients may reject unknown fields.
    pub(super) fn with_context(mut self, context: RequestContext) -> Self {
        let objects = if context.is_on_lists {
            "lists"
        } else {
            "registers"
        };
        self.context = (self.protocol == Protocol::V2).then_some(Context {
            process: context.process,
            objects: (self.f == "txn" && !context.is_custom).then_some(objects),
        });
        self
    }

    /// Names the shard that an admin command or a custom fault concerns.
    pub(super) fn for_shard(mut self, shard: Option<&str>) -> Self {
        self.group = shard.map(str::to_owned);
        self
    }

    /// Returns the request for a node's status.
    pub(super) fn status(protocol: Protocol) -> Self {
        match protocol {
            Protocol::V1 => Self::control(protocol, "look", None),
            Protocol::V2 => Self::control(protocol, "status", None),
        }
    }

    /// Returns a request that has no key and is not recorded in the history.
    pub(super) fn control(protocol: Protocol, f: &str, value: Option<Value>) -> Self {
        ProgramRequest {
            f: f.to_owned(),
            key: None,
            value,
            group: None,
            context: None,
            protocol,
        }
    }

    /// Encodes the request as a line of JSON, including the newline.
    pub(super) fn encode(&self, id: u64, timeout: Duration) -> String {
        let line = RequestLine {
            id,
            request: self,
            context: self.context,
            timeout: match self.protocol {
                Protocol::V1 => Timeout::V1(millis(timeout)),
                Protocol::V2 => Timeout::V2(millis(timeout)),
            },
        };
        let mut line = serde_json::to_string(&line).expect("a request serializes to JSON");
        line.push('\n');
        line
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_workloads::{Key, Request};

    #[test]
    fn protocols_differ_in_the_names_of_status_and_timeout() {
        let cas = Request::of("cas", Key(3), json!([null, 18]));
        for (protocol, status, timeout) in [
            (Protocol::V1, "look", "within_ms"),
            (Protocol::V2, "status", "timeout_ms"),
        ] {
            let operation = ProgramRequest::operation(protocol, &cas, true);
            for (request, fields) in [
                (operation, r#""cas","key":3,"value":[null,18]"#),
                (ProgramRequest::status(protocol), &format!("\"{status}\"")),
                (
                    ProgramRequest::control(protocol, "setup", None),
                    "\"setup\"",
                ),
            ] {
                let expected = format!("{{\"id\":7,\"f\":{fields},\"{timeout}\":1000}}\n");
                assert_eq!(request.encode(7, Duration::from_secs(1)), expected);
            }
        }
    }
}
