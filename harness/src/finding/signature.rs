//! The identity of a finding, which is the same in every run and build that has it.

use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::facts::{NodeEvent, NodeEventKind};
use crate::output::printable;
use ordeal_nemesis::process::UnexpectedExit;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The number of characters of a message that identify a finding.
const MESSAGE_CHARS_MAX: usize = 200;
/// The names of months and days in the timestamps of logs.
const DATE_WORDS: [&str; 19] = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec", "Mon",
    "Tue", "Wed", "Thu", "Fri", "Sat", "Sun",
];

/// A description of a violation without the details of one run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Signature {
    pub(crate) kind: AnomalyKind,
    /// The [`masked`] crash message, log line or assertion, if the node itself reported the error.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) message: Option<String>,
    /// The workload whose check found the violation, if a workload's check did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) workload: Option<String>,
    /// The class of the fault that is the likely cause, if there is no message and one stands out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cause: Option<String>,
}

impl Signature {
    /// Returns a signature that has only its `kind`.
    pub(crate) fn of_kind(kind: AnomalyKind) -> Self {
        Signature {
            kind,
            message: None,
            workload: None,
            cause: None,
        }
    }

    /// Returns the signature of an error that a node reported with `message`.
    pub(crate) fn with_message(kind: AnomalyKind, message: &str) -> Self {
        Signature {
            message: Some(identifying_part(message)),
            ..Signature::of_kind(kind)
        }
    }

    /// Returns the signature of a crash. The last output of a process that a signal killed says
    /// nothing about the reason, so such a crash has only its status.
    pub(crate) fn of_crash(exit: &UnexpectedExit) -> Self {
        let has_explained = exit.panic.is_some() || exit.is_self_terminated();
        let message = if has_explained {
            exit.exit_message()
        } else {
            None
        };
        Signature::with_message(AnomalyKind::Crash, message.unwrap_or(&exit.status))
    }

    /// Returns the signature of evidence from inside a node, if it can be a violation.
    pub(crate) fn of_event(event: &NodeEvent) -> Option<Self> {
        let (kind, property) = event.kind.anomaly()?;
        let kind = AnomalyKind::named(kind);
        Some(match (&event.kind, property) {
            (NodeEventKind::LogFailure { line, .. }, _) => Signature::with_message(kind, line),
            (_, Some(property)) => Signature::with_message(kind, property),
            (_, None) => Signature::of_kind(kind),
        })
    }

    /// Returns the part that says what went wrong: the kind and the message. The workload and the
    /// cause say where a run happened to meet it, and differ between seeds.
    pub(crate) fn symptom(&self) -> Signature {
        Signature {
            message: self.message.clone(),
            ..Signature::of_kind(self.kind.clone())
        }
    }

    /// Describes the workload and the cause: `in set, after partition`. It may be empty.
    pub(crate) fn circumstances(&self) -> String {
        let workload = self.workload.iter().map(|name| format!("in {name}"));
        let cause = self.cause.iter().map(|class| format!("after {class}"));
        Vec::from_iter(workload.chain(cause)).join(", ")
    }
}

impl fmt::Display for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.kind)?;
        if let Some(message) = &self.message {
            write!(f, ": {}", printable::line(message))?;
        }
        match self.circumstances().as_str() {
            "" => Ok(()),
            circumstances => write!(f, " {circumstances}"),
        }
    }
}

/// Returns the start of the [`masked`] `message`.
pub(crate) fn identifying_part(message: &str) -> String {
    let start = String::from_iter(masked(message).chars().take(MESSAGE_CHARS_MAX));
    start.trim_end().to_owned()
}

/// Removes what differs between runs from `message`: the run directory in paths, and each number,
/// identifier with a digit, and date. A list of these becomes a single `#`.
///
/// For example, `Jan 5 12:00:01 lost peer n3` becomes `# lost peer #`.
pub(crate) fn masked(message: &str) -> String {
    let words = message.split_whitespace();
    let words = words.map(|word| word.rsplit_once("/nodes/").map_or(word, |(_, file)| file));
    let text = Vec::from_iter(words).join(" ");
    let mut masked = String::new();
    let mut rest = text.as_str();
    while let Some(first) = rest.chars().next() {
        // A token is a run of letters and digits, or a single other character.
        let length = rest.find(|c: char| !c.is_alphanumeric());
        let (token, after) = rest.split_at(length.unwrap_or(rest.len()).max(first.len_utf8()));
        rest = after;
        let has_digit = token.contains(|c: char| c.is_ascii_digit());
        if has_digit || token == "#" || DATE_WORDS.contains(&token) {
            let before_gap = masked.trim_end_matches([' ', ',', '.', ':', '-', '+', '/']);
            if before_gap.ends_with('#') {
                masked.truncate(before_gap.len());
            } else {
                masked.push('#');
            }
        } else {
            masked.push_str(token);
        }
    }
    masked
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::parse;
    use serde_json::json;

    #[test]
    fn masking_removes_what_differs_between_runs() {
        for (one, other) in [
            ("index 12, length 7", "index 3, length 100"),
            ("peer 8e9e05c52164694d at 0x7fa0", "peer a1b2 at 0x55dd"),
            ("voters [1, 2, 3] differ", "voters [4] differ"),
            (
                "7:M 31 Dec 2026 12:00:01.5 full",
                "9:M 1 Jan 2027 3:04:05.6 full",
            ),
            (
                "/a/nodes/n2/data/7.wal is bad",
                "/b/c/nodes/n1/data/12.wal is bad",
            ),
        ] {
            assert_eq!(masked(one), masked(other));
            assert_eq!(masked(&masked(one)), masked(one));
        }
        assert_ne!(masked("n1 is down"), masked("n1 is gone"));
        assert_eq!(masked("größe 3 → é"), "größe # → é");
    }

    #[test]
    fn killed_process_is_identified_by_its_signal() {
        let message = |status: &str| {
            let exit = json!({ "node": "n1", "pid": 9, "status": status, "log_tail": ["term 4"] });
            Signature::of_crash(&parse(exit)).message.unwrap()
        };
        assert_eq!(message("signal: 11 (SIGSEGV)"), "signal: # (SIGSEGV)");
        assert_eq!(message("exit status: 1"), "term #");
    }
}
