//! The JSON Lines files that a run writes while it is in progress.

use crate::failure::Failure;
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::FaultUpdate;
use ordeal_nemesis::scenario::StepEvent;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::path::Path;

/// One line of `faults.jsonl`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum FaultLine {
    Fault(FaultUpdate),
    Step(StepEvent),
}

/// One line of `cluster.jsonl` or `groups.jsonl`: a change in a node's reported role or term.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Observation {
    /// The time at which the change was observed.
    pub(crate) time: Time,
    pub(crate) node: String,
    /// The node's role, or `silent` if it did not respond.
    pub(crate) role: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) term: Option<u64>,
    /// The shard in which it has that role. Only `groups.jsonl` has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) group: Option<String>,
}

/// One line of `clocks.jsonl`: up to two measurements of the offset of a node's wall clock. A node
/// that has no process and does not respond gets no line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClockReading {
    /// The time at which the status poll started.
    pub(crate) time: Time,
    pub(crate) node: String,
    /// The process whose memory was read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) pid: Option<u32>,
    /// The offset that is injected into the process, in nanoseconds, as read from its memory. It is
    /// available for any executable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) set_ns: Option<i64>,
    /// The offset of the time that the node reported, in nanoseconds, accurate to half the
    /// round-trip time. It is `None` if the target does not report its time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "told_ns")]
    pub(crate) reported_ns: Option<i64>,
}

/// Parses every complete line of a file, ignoring a truncated last line. A missing file has no
/// lines.
pub(super) fn all<T: DeserializeOwned>(path: &Path) -> Result<Vec<T>, Failure> {
    let text = super::read_text(path)?.unwrap_or_default();
    let complete = text.rfind('\n').map_or("", |end| &text[..end]);
    let lines = (1..).zip(complete.lines());
    let read = lines.map(|(number, line)| {
        serde_json::from_str(line)
            .map_err(|error| Failure::in_file(path, format!("line {number}: {error}")))
    });
    read.collect()
}

impl FaultLine {
    /// Separates fault events from scenario step events.
    pub(crate) fn split(lines: Vec<Self>) -> (Vec<FaultUpdate>, Vec<StepEvent>) {
        let mut faults = Vec::new();
        let mut steps = Vec::new();
        for line in lines {
            match line {
                FaultLine::Fault(event) => faults.push(event),
                FaultLine::Step(event) => steps.push(event),
            }
        }
        (faults, steps)
    }

    /// Returns the fault and the time of each of `updates`.
    pub(crate) fn times(updates: &[FaultUpdate]) -> Vec<(u32, Time)> {
        Vec::from_iter(
            updates
                .iter()
                .map(|update| (update.fault, Time(update.time_ns))),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;
    use std::fs;

    fn read(text: &str) -> Result<usize, String> {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("faults.jsonl");
        fs::write(&path, text).unwrap();
        let lines = all::<Value>(&path).map(|lines| lines.len());
        lines.map_err(|error| error.to_string())
    }

    #[test]
    fn ignores_truncated_line_and_rejects_malformed_one() {
        assert_eq!(read("{}\n{}\n"), Ok(2));
        assert_eq!(read("{}\n{\"time_ns\":"), Ok(1));
        assert_eq!(read("{\"time"), Ok(0));
        let error = read("{}\n}\n{}\n").unwrap_err();
        let (_, message) = error.split_once("faults.jsonl").unwrap();
        insta::assert_snapshot!(format!("faults.jsonl{message}"));
        let missing = all::<Value>(Path::new("/nowhere/faults.jsonl")).unwrap();
        assert!(missing.is_empty());
    }
}
