//! What a client program is asked, one JSON object a line.

use crate::clock::millis;
use serde::Serialize;
use serde_json::{Value, json};
use std::time::Duration;

/// What is asked, in the words of the history.
#[derive(Clone, Debug, Serialize)]
pub(super) struct ProgramRequest {
    f: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<Value>,
}

/// Its line, with its members in this order.
#[derive(Serialize)]
struct RequestLine<'a> {
    id: u64,
    #[serde(flatten)]
    request: &'a ProgramRequest,
    within_ms: u64,
}

impl ProgramRequest {
    /// What a worker asks: with long texts in the place of some numbers, where the client takes
    /// them.
    pub(super) fn operation(request: &ordeal_workloads::Request, takes_texts: bool) -> Self {
        let value = if takes_texts {
            request.stored()
        } else {
            request.value.clone()
        };
        ProgramRequest {
            f: request.f,
            key: Some(json!(request.key)),
            value: Some(value),
        }
    }

    /// Something about the system, which is in no history.
    pub(super) fn about(f: &'static str) -> Self {
        ProgramRequest {
            f,
            key: None,
            value: None,
        }
    }

    /// As the program reads it, with the end of the line.
    pub(super) fn line(&self, id: u64, within: Duration) -> String {
        let line = RequestLine {
            id,
            request: self,
            within_ms: millis(within),
        };
        let mut line = serde_json::to_string(&line).expect("text and numbers");
        line.push('\n');
        line
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_workloads::{Key, Op};

    #[test]
    fn a_request_reads_as_the_protocol_shows_it() {
        let second = Duration::from_secs(1);
        let cas = Op::Cas {
            key: Key(3),
            expect: None,
            new: 18,
        };
        assert_eq!(
            ProgramRequest::operation(&(&cas).into(), true).line(7, second),
            "{\"id\":7,\"f\":\"cas\",\"key\":3,\"value\":[null,18],\"within_ms\":1000}\n"
        );
        assert_eq!(
            ProgramRequest::about("look").line(8, second),
            "{\"id\":8,\"f\":\"look\",\"within_ms\":1000}\n"
        );
    }
}
