//! Files of one object a line, as a run takes them down.

use crate::failure::Failure;
use ordeal_checker::history::Time;
use ordeal_nemesis::injector::FaultEvent;
use ordeal_nemesis::scenario::StepEvent;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::path::Path;

/// One line of `faults.jsonl`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum FaultLine {
    /// Of a fault.
    Fault(FaultEvent),
    /// Of a scenario's step.
    Step(StepEvent),
}

/// One line of `cluster.jsonl`: what a node said of itself when that changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Observation {
    /// When it was seen.
    pub(crate) time: Time,
    /// Which node.
    pub(crate) node: String,
    /// Its role, or `silent` where it did not answer.
    pub(crate) role: String,
    /// Its term.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) term: Option<u64>,
}

/// One line of `clocks.jsonl`: how wrong a node's wall clock was, by up to two witnesses. Who has
/// no process, or does not answer, has none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClockReading {
    /// When it was asked.
    pub(crate) time: Time,
    /// Which node.
    pub(crate) node: String,
    /// The process whose memory was read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) pid: Option<u32>,
    /// How far ahead whoever asks in that process for the time is told to be, in nanoseconds: what
    /// stands in its memory, read from there. Any program has this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) set_ns: Option<i64>,
    /// How far ahead the time was that the node told, in nanoseconds, right to half of its answer's
    /// way; where the target tells the time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) told_ns: Option<i64>,
}

/// Every line of a file; none where there is no such file. A last line that was cut off is left
/// out.
pub(super) fn all<T: DeserializeOwned>(path: &Path) -> Result<Vec<T>, Failure> {
    let text = super::text(path)?.unwrap_or_default();
    let whole = text.rfind('\n').map_or("", |end| &text[..end]);
    let lines = (1..).zip(whole.lines());
    let read = lines.map(|(number, line)| {
        serde_json::from_str(line)
            .map_err(|error| Failure::in_file(path, format!("line {number}: {error}")))
    });
    read.collect()
}

impl FaultLine {
    /// The events of faults, and those of steps.
    pub(crate) fn split(lines: Vec<Self>) -> (Vec<FaultEvent>, Vec<StepEvent>) {
        let (mut faults, mut steps) = (Vec::new(), Vec::new());
        for line in lines {
            match line {
                FaultLine::Fault(event) => faults.push(event),
                FaultLine::Step(event) => steps.push(event),
            }
        }
        (faults, steps)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;
    use std::fs;

    fn read(text: &str) -> Result<usize, String> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("faults.jsonl");
        fs::write(&path, text).unwrap();
        let lines = all::<Value>(&path).map(|lines| lines.len());
        lines.map_err(|error| error.to_string())
    }

    #[test]
    fn a_line_that_a_kill_cut_off_is_left_out_and_a_wrong_one_is_named() {
        assert_eq!(read("{}\n{}\n"), Ok(2));
        assert_eq!(read("{}\n{\"time_ns\":"), Ok(1));
        assert_eq!(read("{\"time"), Ok(0));
        let wrong = read("{}\n}\n{}\n").unwrap_err();
        assert!(wrong.contains("faults.jsonl: line 2: "), "{wrong}");
        let missing = all::<Value>(Path::new("/nowhere/faults.jsonl")).unwrap();
        assert!(missing.is_empty());
    }
}
