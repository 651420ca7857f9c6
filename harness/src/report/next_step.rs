//! Chooses the one step with which a user should continue after a failed run.

use super::Report;
use super::figure::at;
use super::summary::ignored_sync_warning;
use crate::finding::facts::Hint;
use crate::output::shell::shell_quote;
use ordeal_checker::finding::Validity;
use std::fmt;

/// A command and its purpose, or an instruction.
pub(super) struct NextStep {
    pub(super) command: Option<String>,
    pub(super) purpose: &'static str,
}

/// Displays a line that a shell accepts, if there is a command.
impl fmt::Display for NextStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.command {
            Some(command) => write!(f, "{command}  # {}", self.purpose),
            None => f.write_str(self.purpose),
        }
    }
}

/// Returns the next step, if the run has failed. Doubts about the result come first, and then the
/// search for its cause.
pub(super) fn next_step(report: &Report<'_>) -> Option<NextStep> {
    if report.summary.exit.validity() != Validity::Invalid {
        return None;
    }
    let run = &report.run;
    let verdict = run.verdict;
    let instruction = |purpose| NextStep {
        command: None,
        purpose,
    };
    let command = |name: &str, flags: &str, purpose| NextStep {
        command: Some(format!(
            "{} {name} {}{flags}",
            run.program,
            shell_quote(run.directory)
        )),
        purpose,
    };

    if ignored_sync_warning(verdict).is_some() {
        return Some(command(
            "replay",
            " --disk ext4",
            "rules out the simulated disk",
        ));
    }
    if verdict.hints.iter().any(has_suggestion) {
        return Some(instruction(
            "check what your system promises, and if that is less, declare it as shown above",
        ));
    }

    let incident = verdict.groups.first().map(|group| &group.first);
    if incident.is_some_and(|incident| incident.likely_cause.is_some()) {
        return Some(instruction(
            "to prove the cause, make the client name the node that answered (request.node)",
        ));
    }

    // A node's own failure explains itself in its log. So does a violation that needs no fault, or
    // whose faults are known, because shrinking then adds little.
    let needs_shrinking = incident.is_some_and(|incident| {
        let is_wrong_result = incident.axis.is_about_history();
        is_wrong_result && !incident.candidates.is_empty() && incident.necessary.is_none()
    });
    Some(match incident.and_then(|incident| incident.time) {
        _ if needs_shrinking => command("shrink", "", "finds a short scenario that causes it"),
        Some(time) if run.logs.has_times() => {
            let around = format!(" --around {}", at(time).replace(' ', ""));
            command("logs", &around, "shows what the nodes did")
        }
        _ => instruction("read the report, which has the end of each node's log"),
    })
}

fn has_suggestion(hint: &Hint) -> bool {
    match hint {
        Hint::NeededNoFault { suggestion } | Hint::NothingStored { suggestion } => {
            suggestion.is_some()
        }
        Hint::DependsOnRule(_) => false,
    }
}
