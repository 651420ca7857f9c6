//! Runs one stage of `ordeal target check` on its own cluster, and keeps the logs of a failure.

use crate::args::TargetCheckArgs;
use crate::command::run::runtime_failure;
use crate::command::set_up::{RunOptions, set_up};
use crate::failure::Failure;
use crate::output::console::print_error_line;
use crate::plan::{Plan, ResolvedPlan};
use crate::run::{RunError, RunSetting};
use crate::store::TemporaryDirectory;
use crate::target::Targets;
use crate::time::clock::RunClock;
use ordeal_nemesis::Node;
use ordeal_nemesis::process::internal::log_excerpt;
use std::path::Path;

/// The number of lines that are quoted from a log.
const LOG_LINES: usize = 10;

/// Enters a sandbox for `plan`, and returns the result of `stage` in it. A process can do that only
/// once. Without `--results`, the run directory is kept only after an error, or if `needs_logs`
/// returns true for the result.
pub(super) fn run_stage<T>(
    plan: Plan,
    args: &TargetCheckArgs,
    targets: &Targets,
    stage: impl AsyncFnOnce(ResolvedPlan, &RunSetting) -> Result<T, RunError>,
    needs_logs: impl FnOnce(&T) -> bool,
) -> Result<T, Failure> {
    let temporary = match args.results {
        None => Some(TemporaryDirectory::create()?),
        Some(_) => None,
    };
    let temporary_path = temporary.as_ref().map(TemporaryDirectory::path);
    let results = temporary_path.or(args.results.as_deref());
    let results = results.expect("the results directory is either temporary or given");

    // This runs after all processes have exited, for any reason, so none can still write there.
    let remove = || temporary.iter().for_each(TemporaryDirectory::remove);
    let options = RunOptions {
        cluster: None,
        is_generated: false,
        results,
        clock: RunClock::start(),
        limit: None,
    };
    let (plan, setting) = set_up(plan, options, targets, None, remove)?;
    let runtime = tokio::runtime::Runtime::new().map_err(runtime_failure)?;

    let nodes = plan.plan.cluster.nodes;
    let result = runtime.block_on(stage(plan, &setting));

    // Without `--results`, the logs are in a temporary directory, so quote them here.
    if let (Err(error), Some(_)) = (&result, &temporary) {
        for log in relevant_logs(error, nodes) {
            if let Some(tail) = log_tail(setting.directory.path(), &log) {
                print_error_line(tail);
            }
        }
    }

    let has_failed = match &result {
        Ok(value) => needs_logs(value),
        Err(error) => !matches!(error, RunError::InterruptedEarly),
    };
    if has_failed && temporary.as_ref().is_some_and(TemporaryDirectory::keep) {
        let path = setting.directory.path().display();
        print_error_line(format_args!("the logs stay in {path} until `ordeal clean`"));
    }
    Ok(result?)
}

/// Returns the logs that may explain `error` and that it does not quote, relative to the run
/// directory.
fn relevant_logs(error: &RunError, nodes: u16) -> Vec<String> {
    let node_log = |node: Node| format!("nodes/{node}/log.txt");
    let client_log = "clients.log".to_owned();
    match error {
        RunError::NeverServed { .. } | RunError::NotSetUp { .. } => {
            let node_logs = Node::first(nodes).map(node_log);
            [client_log, "commands.log".to_owned()]
                .into_iter()
                .chain(node_logs)
                .collect()
        }
        RunError::Client(_) => vec![client_log],
        _ => Vec::new(),
    }
}

/// Formats the last lines of `log`, if it exists.
fn log_tail(directory: &Path, log: &str) -> Option<String> {
    let path = Some(directory.join(log)).filter(|path| path.is_file())?;
    Some(match log_excerpt(&path, LOG_LINES).as_str() {
        "" => format!("{log} is empty"),
        excerpt => format!("last lines of {log}:\n  {}", excerpt.replace('\n', "\n  ")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn errors_select_the_relevant_logs() {
        let silent = RunError::NeverServed {
            within: std::time::Duration::ZERO,
            last: String::new(),
            cause: None,
            logs: String::new(),
        };
        let all = "clients.log commands.log nodes/n1/log.txt nodes/n2/log.txt";
        assert_eq!(relevant_logs(&silent, 2).join(" "), all);
        assert!(relevant_logs(&RunError::InterruptedEarly, 2).is_empty());
    }

    #[test]
    fn log_tail_quotes_the_last_lines() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        let lines: Vec<String> = (0..100).map(|line| format!("line {line}")).collect();
        fs::write(directory.join("log.txt"), lines.join("\n")).unwrap();
        fs::write(directory.join("clients.log"), "").unwrap();
        let tails = ["log.txt", "clients.log"].map(|log| log_tail(directory, log).unwrap());
        insta::assert_snapshot!(tails.join("\n"));
        assert_eq!(log_tail(directory, "absent"), None);
    }
}
