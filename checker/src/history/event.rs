//! The events of a history file: invocations and completions that no model has interpreted yet.
//!
//! `docs/reference/run-directory.md` describes the format. Values remain JSON here, and a workload
//! or a model gives them their meaning.

use super::{Process, Time};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The type of an event: an invocation, or one of the three kinds of completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EventKind {
    /// A process started an operation.
    Invoke,
    /// The operation took effect.
    Ok,
    /// The operation did not take effect, and never will.
    Fail,
    /// The operation is indeterminate: it may or may not take effect.
    Info,
}

/// The error of a `fail` or `info` completion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventError {
    /// A short upper-case code from the target or from the client, such as `TIMEOUT` or `REFUSED`.
    pub code: String,
    /// A description of the error.
    pub message: String,
}

/// One event of a history file, such as a line of `history.jsonl`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// The position of the event in the history. It orders events of different processes that have
    /// equal times.
    pub index: u64,
    /// The process that performs the operation.
    pub process: Process,
    /// Whether this is an invocation or a completion, and which kind of completion.
    #[serde(rename = "type")]
    pub kind: EventKind,
    /// The function of the operation, such as `read`, `write`, `cas` or `add`.
    pub f: String,
    /// The key of the object that the operation accesses, if there are several independent objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<Value>,
    /// The argument of an invocation, or the result of an `ok` completion.
    #[serde(default)]
    pub value: Value,
    /// The time in nanoseconds since the start of the run, as measured by the worker.
    pub time: Time,
    /// The node that the request was sent to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The term in which the operation took effect, as reported by the target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
    /// The log index at which the operation took effect, as reported by the target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_index: Option<u64>,
    /// The error, if the completion is `fail` or `info`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<EventError>,
    /// The phase of the run (`warm-up`, `recovery` or `final`), or `None` in the main phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<String>,
}

impl Event {
    /// Returns an event without contents, to be overwritten.
    pub(crate) fn blank() -> Event {
        Event {
            index: 0,
            process: Process(0),
            kind: EventKind::Invoke,
            f: String::new(),
            key: None,
            value: Value::Null,
            time: Time(0),
            node: None,
            term: None,
            log_index: None,
            error: None,
            phase: None,
        }
    }
}

/// The location of an event in its file, in the form that is easiest for a reader to look up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Position {
    /// A line number, starting at 1.
    Line(u64),
    /// An [`Event::index`], for files that have several events on one line.
    Index(u64),
}
