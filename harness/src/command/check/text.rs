//! Renders the results of `ordeal check` for the terminal.

use super::{CheckedFile, FileOutcome, truncated_line_warning};
use crate::failure::Failure;
use crate::output::console::print_error_line;
use crate::output::printable;
use crate::report::{Summary, summary_text};
use crate::verdict::{AxisVerdict, Exit};
use ordeal_checker::finding::Finding;
use ordeal_checker::internal::Cycle;
use ordeal_checker::render::counted;
use ordeal_checker::verdict::Validity;
use ordeal_workloads::Axis;
use std::fmt::Write as _;
use std::path::Path;

/// The statuses in the list of several files, in the order in which they are counted.
const STATUSES: [&str; 4] = ["valid", "undecided", "failed", "rejected"];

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

/// Writes the first cycle in the anomalies of `outcomes` to `path`, or says that there is none.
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
        // The explanation of a single finding covers all its anomalies.
        let is_covered = explain && self.explanation.is_some() && self.findings.len() == 1;
        let anomalies_max = if is_covered { 0 } else { usize::MAX };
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
