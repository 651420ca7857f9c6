//! Describes the response to one operation as part of a sentence.

use super::figure::at;
use super::operation::{completion_text, end, result_text, write_text};
use super::transaction::steps;
use super::value::brief;
use crate::checks::diagnosis::Subject;
use crate::verdict::Verdict;
use ordeal_workloads::internal::PROBE_KEY;
use ordeal_workloads::pairing::Operation;

/// The meaning of the `node` of an operation, which decides whether a sentence may say that this
/// node answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Voice {
    /// The node that answered.
    Responder,
    /// Only the node that the request was sent to. A driver may have routed it to another one.
    Addressee,
}

impl Voice {
    pub(super) fn of(verdict: &Verdict) -> Self {
        if verdict.knows_responders() {
            Voice::Responder
        } else {
            Voice::Addressee
        }
    }
}

/// Describes the response to `operation`: `n3 returned 3032 for key 2 at 6.020 s`, or
/// `read k2 (sent to n3) returned 3032 at 6.020 s`.
pub(super) fn response(operation: &Operation, subject: &Subject, voice: Voice) -> String {
    let node = node(operation);
    let time = time(operation);
    let invocation = &operation.invocation;
    let request = write_text(operation, subject);
    // The text of a transaction already has the results of its reads.
    let result = if steps(operation).is_some() {
        None
    } else {
        result_text(operation, subject)
    };
    let Some(success) = operation.success() else {
        let outcome = completion_text(operation, subject);
        return format!("{request} (sent to {node}) ended at {time} ({outcome})");
    };

    let is_rejected = success.value == false;
    if voice == Voice::Addressee {
        let sent = format!("(sent to {node})");
        return match (invocation.f.as_str(), result) {
            ("cas" | "release", _) if is_rejected => {
                format!("{request} {sent} was rejected at {time}")
            }
            ("acquire", _) => format!("{request} {sent} was granted at {time}"),
            (_, Some(value)) => format!("{request} {sent} returned {value} at {time}"),
            (_, None) => format!("{request} {sent} was acknowledged at {time}"),
        };
    }

    match (invocation.f.as_str(), result) {
        ("cas" | "release", Some(_)) if is_rejected => {
            format!("{node} rejected {request} at {time}")
        }
        ("acquire", _) => {
            let lock = key(operation);
            let holder = brief(&invocation.value);
            format!("{node} granted the lock on {lock} to {holder} at {time}")
        }
        ("read", Some(value)) if invocation.key.is_some() => {
            format!("{node} returned {value} for {} at {time}", key(operation))
        }
        (_, Some(value)) => format!("{node} returned {value} for {request} at {time}"),
        (_, None) => format!("{node} acknowledged {request} at {time}"),
    }
}

/// Returns the name of the operation's node for a sentence.
pub(super) fn node(operation: &Operation) -> &str {
    operation.node().unwrap_or("a node")
}

/// Names the operation's key for a sentence: `key 2`.
pub(super) fn key(operation: &Operation) -> String {
    match &operation.invocation.key {
        None => "the object".to_owned(),
        Some(key) if key.as_u64() == Some(PROBE_KEY.0) => "the recovery probe's key".to_owned(),
        Some(key) => format!("key {}", brief(key)),
    }
}

/// Formats the time at which `operation` completed, or else at which it was invoked.
pub(super) fn time(operation: &Operation) -> String {
    at(end(operation))
}
