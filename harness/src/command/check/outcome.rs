//! The results of `ordeal check`, as JSON and as text for the terminal.

use super::truncated_line_warning;
use crate::failure::Failure;
use crate::output::console::print_error_line;
use crate::output::printable;
use crate::report::{Summary, summary_text};
use crate::verdict::{AxisVerdict, Exit, Verdict};
use ordeal_checker::finding::Finding;
use ordeal_checker::format::Format;
use ordeal_checker::internal::Cycle;
use ordeal_checker::render::counted;
use ordeal_checker::verdict::Validity;
use ordeal_workloads::Axis;
use serde::Serialize;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

/// The statuses in the list of several files, in the order in which they are counted.
const STATUSES: [&str; 4] = ["valid", "undecided", "failed", "rejected"];

/// The result of checking one file or run directory, as `--json` prints it.
#[derive(Serialize)]
pub(super) struct CheckedFile {
    pub(super) path: PathBuf,
    pub(super) validity: Validity,
    pub(super) format: String,
    /// The model or workload that the history was checked against.
    #[serde(rename = "judged_as")]
    pub(super) checked_as: String,
    /// The options that were inferred because the user omitted them.
    pub(super) guessed: Vec<&'static str>,
    pub(super) events: usize,
    /// The number of the last line, if it was truncated and therefore ignored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) torn_line: Option<usize>,
    /// A caveat about the run that the history belongs to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) note: Option<&'static str>,
    /// Remarks on how the file was read, such as what determined the order of its events.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) notes: Vec<String>,
    pub(super) findings: Vec<Finding>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) explanation: Option<String>,
    /// The full verdict, if the argument was a run directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) verdict: Option<Verdict>,
    /// The terminal rendering of `verdict`.
    #[serde(skip)]
    pub(super) verdict_text: Option<String>,
    /// The workload, if this is the history of a run.
    #[serde(skip)]
    pub(super) workload: Option<String>,
    /// The axis, or category of the verdict, of each of `findings`. A finding beyond the end of
    /// this list is a consistency finding.
    #[serde(skip)]
    pub(super) axes: Vec<Axis>,
}

/// The outcome for one command-line argument.
#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum FileOutcome {
    Checked(Box<CheckedFile>),
    /// The file could not be checked.
    Rejected {
        path: PathBuf,
        error: String,
        #[serde(skip)]
        exit: Exit,
    },
}

impl FileOutcome {
    pub(super) fn exit(&self) -> Exit {
        match self {
            FileOutcome::Rejected { exit, .. } => *exit,
            FileOutcome::Checked(file) => file.exit(),
        }
    }

    /// Renders the result. It is empty for a rejected file, whose error was printed to stderr.
    /// The headline of a history includes the exit code if `is_only_file` is set.
    pub(super) fn to_text(&self, explain: bool, is_only_file: bool) -> String {
        let FileOutcome::Checked(file) = self else {
            return String::new();
        };
        let mut text = match (&file.verdict_text, file.note) {
            (Some(verdict), Some(note)) => format!("{verdict}\n{note}\n"),
            (Some(verdict), None) => verdict.clone(),
            (None, _) => file.history_text(explain, is_only_file),
        };
        if explain && let Some(explanation) = &file.explanation {
            let _ = write!(text, "\n{explanation}");
        } else if explain && file.exit().validity() == Validity::Invalid {
            text.push_str(
                "\nNone of these anomalies has a diagram; --json prints their details.\n",
            );
        }
        if !is_only_file {
            text.push('\n');
        }
        text
    }

    fn status(&self) -> &'static str {
        status_of(self.exit())
    }
}

fn status_of(exit: Exit) -> &'static str {
    let [valid, undecided, failed, rejected] = STATUSES;
    match exit {
        Exit::Valid | Exit::Known => valid,
        Exit::Violated | Exit::NoProgress => failed,
        Exit::Usage | Exit::Harness => rejected,
        Exit::Undecided | Exit::Interrupted(_) => undecided,
    }
}

/// Writes the first cycle in the anomalies of `outcomes` to `path`, or reports that there is none.
pub(super) fn write_dot(outcomes: &[FileOutcome], path: &Path) -> Result<(), Failure> {
    let findings = outcomes.iter().flat_map(|outcome| match outcome {
        FileOutcome::Checked(file) => &file.findings[..],
        FileOutcome::Rejected { .. } => &[],
    });
    let shown = printable::path(path);
    let Some(cycle) = findings
        .flat_map(|finding| &finding.anomalies)
        .find_map(Cycle::of)
    else {
        print_error_line(format_args!(
            "ordeal: no anomaly has a cycle, so {shown} is not written"
        ));
        return Ok(());
    };
    let written = std::fs::write(path, cycle.to_dot());
    written.map_err(|error| Failure::harness(format!("cannot write --dot {shown}: {error}")))
}

impl CheckedFile {
    /// Creates the result for the history of a run from the `findings` of its workload.
    pub(super) fn of_run(
        path: PathBuf,
        workload: &str,
        events: usize,
        findings: Vec<Finding>,
    ) -> Self {
        CheckedFile {
            path,
            validity: Validity::worst(findings.iter().map(|finding| finding.validity)),
            format: Format::Jsonl.to_string(),
            checked_as: format!("a run's {workload} workload"),
            guessed: Vec::new(),
            events,
            torn_line: None,
            note: None,
            notes: Vec::new(),
            findings,
            explanation: None,
            verdict: None,
            verdict_text: None,
            workload: Some(workload.to_owned()),
            axes: Vec::new(),
        }
    }

    fn exit(&self) -> Exit {
        match (&self.verdict, self.validity) {
            (Some(verdict), _) => verdict.exit_status(),
            (None, Validity::Valid) => Exit::Valid,
            (None, Validity::Unknown) => Exit::Undecided,
            (None, Validity::Invalid) => Exit::Violated,
        }
    }

    fn findings_on(&self, axis: Axis) -> Vec<Finding> {
        let axes = self
            .axes
            .iter()
            .copied()
            .chain(std::iter::repeat(Axis::Consistency));
        let on_axis = self
            .findings
            .iter()
            .zip(axes)
            .filter(|(_, other)| *other == axis);
        on_axis.map(|(finding, _)| finding.clone()).collect()
    }

    /// Renders the result for a history file, which has only consistency and durability findings.
    fn history_text(&self, explain: bool, is_only_file: bool) -> String {
        let consistency = AxisVerdict::of(self.findings_on(Axis::Consistency));
        let durability = self.findings_on(Axis::Durability);
        let durability = (!durability.is_empty()).then(|| AxisVerdict::of(durability));

        let (subject, name) = match &self.workload {
            Some(workload) => ("workload", workload.as_str()),
            None => ("model", self.checked_as.as_str()),
        };
        let mut summary = Summary::of_history(
            self.exit(),
            subject,
            name,
            &consistency,
            durability.as_ref(),
        );
        summary.exit_code = is_only_file.then(|| self.exit().code());
        let notes = self
            .torn_line
            .map(truncated_line_warning)
            .into_iter()
            .chain(self.note.map(str::to_owned));
        summary.notes = notes
            .chain(self.notes.clone())
            .map(|note| ("note", note).into())
            .collect();

        let inferred = match self.guessed.as_slice() {
            [] => String::new(),
            options => format!("; {} inferred", options.join(" and ")),
        };
        let path = printable::path(&self.path);
        let events = counted(self.events, "event");
        let file = format!("{path} ({}, {events}{inferred})", self.format);
        // If there is only one finding, `--explain` prints all its anomalies, so the summary lists
        // none.
        let is_fully_explained = explain && self.explanation.is_some() && self.findings.len() == 1;
        let anomalies_max = if is_fully_explained { 0 } else { usize::MAX };
        summary_text(
            &summary,
            (anomalies_max, "the output of --json"),
            &[("file", file)],
        )
    }
}

/// Renders one line per file, and the number of files with each status.
pub(super) fn table(outcomes: &[FileOutcome]) -> String {
    let mut text = String::new();
    for outcome in outcomes {
        let (path, torn) = match outcome {
            FileOutcome::Rejected { path, .. } => (path, None),
            FileOutcome::Checked(file) => (&file.path, file.torn_line),
        };
        let torn = torn.map_or(String::new(), |line| {
            format!(" (truncated line {line} ignored)")
        });
        let _ = writeln!(
            text,
            "{:<12}{}{torn}",
            outcome.status(),
            printable::path(path)
        );
    }

    let counts = STATUSES.map(|status| {
        let matching = outcomes.iter().filter(|outcome| outcome.status() == status);
        format!("{} {status}", matching.count())
    });
    let files = counted(outcomes.len(), "file");
    let _ = writeln!(text, "\n{files}: {}", counts.join(", "));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_with_only_known_findings_is_listed_as_valid() {
        assert_eq!(status_of(Exit::Known), "valid");
    }
}
