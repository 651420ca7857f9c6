//! The conditions that end the startup with an error before its timeout.

use crate::evidence::NodeExit;
use crate::finding::facts::NodeOutput;
use crate::run::error::RunError;
use crate::run::runner::context::RunContext;
use ordeal_nemesis::process::UnexpectedExit;
use ordeal_nemesis::process::internal::log_excerpt;
use std::path::Path;

/// The number of lines that are quoted from the log of a node that exited.
const LOG_LINES: usize = 10;

/// Returns an error if the target's description has proved wrong, a node has exited, or the run was
/// interrupted.
pub(in crate::run::runner) fn check_startup(run: &RunContext<'_>) -> Result<(), RunError> {
    run.setting.declaration_error.check()?;
    check_no_exit(run)?;
    if run.setting.interrupt.is_requested() {
        return Err(RunError::InterruptedEarly);
    }
    Ok(())
}

/// Returns an error if a node has exited, unless it has requested a restart.
pub(in crate::run::runner) fn check_no_exit(run: &RunContext<'_>) -> Result<(), RunError> {
    let mut deaths = run.deployed.deaths().into_iter();
    let Some(NodeExit { process: death, .. }) = deaths.find(|exit| !exit.has_requested_restart)
    else {
        return Ok(());
    };
    // A mistake in the description, such as a port in use twice, may be the cause of the exit.
    run.setting.declaration_error.check()?;

    let log = run.setting.directory.node_log(death.node);
    Err(RunError::DiedAtStart {
        name: run.plan.node_names().of(death.node),
        log: quote_output(&death, &log),
        status: death.status,
    })
}

/// Returns an error if a node's seeded defects differ from the plan's, so that a run cannot
/// silently test the wrong configuration. Those defects are bugs that can be enabled on purpose.
pub(super) fn check_defects(run: &RunContext<'_>) -> Result<(), RunError> {
    let planned = &run.plan.cluster.defects;
    match run.cluster.find_defect_mismatch(planned) {
        None => Ok(()),
        Some((node, reported)) => Err(RunError::Defects {
            node,
            reported: reported.join(", "),
            planned: planned.join(", "),
        }),
    }
}

/// Quotes the line of output that best explains `death`. The choice of that line is a guess, so the
/// end of `log` is quoted as well.
fn quote_output(death: &UnexpectedExit, log: &Path) -> String {
    let cause = format!("{}; see {}", NodeOutput::from(death), log.display());
    let lines = Vec::from_iter(log_excerpt(log, LOG_LINES).lines().map(str::to_owned));

    // A campaign, which executes many runs, shows only the last two lines of a run's error. The
    // cause is therefore appended, unless it is already among the last two lines of the log.
    let mut last_lines = lines.iter().rev().take(2);
    let ends_with_cause = last_lines.any(|line| death.exit_message() == Some(line.as_str()));
    match lines.as_slice() {
        [] => cause,
        [_] if ends_with_cause => cause,
        _ if ends_with_cause => format!("{}; see {}", NodeOutput::Tail { lines }, log.display()),
        _ => format!("{}\n{cause}", NodeOutput::Tail { lines }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_nemesis::Node;

    #[test]
    fn exit_during_startup_quotes_the_end_of_the_log() {
        let log = tempfile::NamedTempFile::new().unwrap();
        for output in [
            "address in use",
            "starting\naddress in use",
            "error: address in use\nshutting down",
            "address in use\nshutting down",
        ] {
            std::fs::write(log.path(), output).unwrap();
            let death = UnexpectedExit {
                node: Node(1),
                pid: 7,
                status: String::new(),
                panic: None,
                log_tail: output.lines().map(str::to_owned).collect(),
            };
            let quoted = quote_output(&death, log.path());
            assert_eq!(quoted.matches("address in use").count(), 1, "{quoted}");
        }
    }
}
