//! `ordeal target check`: starts a target's cluster, tests it, and prints each result.

use crate::args::TargetCheckArgs;
use crate::command::run::runtime_failure;
use crate::command::set_up::{RunOptions, set_up};
use crate::failure::Failure;
use crate::output::console::print_error_line;
use crate::plan::{Draft, Plan, read_named_files, validate};
use crate::run::{InspectionResult, RunError, inspect, schedule_declared};
use crate::store::TemporaryDirectory;
use crate::target::Targets;
use crate::target::system::built_in;
use crate::time::clock::RunClock;
use crate::verdict::Exit;
use ordeal_nemesis::Node;
use ordeal_nemesis::process::internal::log_excerpt;
use std::path::Path;

/// The number of lines that are quoted from a log.
const LOG_LINES: usize = 10;

/// Returns the plan for `ordeal target check`: a small cluster, with only the faults that exercise
/// what the target declares, such as its own commands and its protocol events.
fn plan_of_check(args: &TargetCheckArgs, targets: &Targets) -> Result<Plan, Failure> {
    let mut draft = Draft {
        target: Some(args.target.clone()),
        nemesis: Some("none".to_owned()),
        options: (!args.options.is_empty()).then(|| args.options.iter().cloned().collect()),
        ..Draft::default()
    };
    read_named_files(&mut draft)?;
    let description = draft.system.clone().or_else(|| built_in(&args.target));
    if description
        .as_ref()
        .is_some_and(|system| system.test_commands)
    {
        return Err(Failure::usage(format!(
            "{} has test commands, and no client to check; use `ordeal run`",
            args.target
        )));
    }

    let options = draft.options.clone().unwrap_or_default();
    let min_nodes = description.map_or(1, |system| system.check_nodes(&options));
    draft.nodes = Some(args.nodes.unwrap_or(min_nodes));

    // The plan of a default run is built only to learn whether it uses the simulated FUSE disk. The
    // check then uses that disk too, so that it reveals a target that cannot work on it.
    let fixed_seed = || 1;
    let default_run = Draft {
        nemesis: None,
        ..draft.clone()
    };
    let default_run = validate(default_run, targets, fixed_seed);
    let mut plan = validate(draft, targets, fixed_seed)?;
    plan.backends.prefers_fuse = default_run.is_ok_and(|run| run.uses_fuse());
    if plan.capabilities().declares_admin_commands {
        schedule_declared(&mut plan);
    }
    Ok(plan)
}

/// Starts a cluster, tests the target's client, and prints each result. Without `--results`, the
/// run directory is kept only after a failure.
pub(super) fn check(args: &TargetCheckArgs, targets: &Targets) -> Result<Exit, Failure> {
    let plan = plan_of_check(args, targets)?;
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
        is_generated: false,
        results,
        clock: RunClock::start(),
        limit: None,
    };
    let (plan, setting) = set_up(plan, options, targets, None, remove)?;
    let runtime = tokio::runtime::Runtime::new().map_err(runtime_failure)?;

    let (mut tests, mut failures) = (0_usize, 0_usize);
    let mut print_result = |inspection: InspectionResult| {
        tests += 1;
        if inspection.result.is_err() {
            failures += 1;
        }
        print_inspection(&inspection);
    };
    let nodes = plan.plan.cluster.nodes;
    let inspected = runtime.block_on(inspect(plan, &setting, &mut print_result));
    // Without `--results`, the logs are in a temporary directory, so quote them here.
    if let (Err(error), Some(_)) = (&inspected, &temporary) {
        for log in relevant_logs(error, nodes) {
            if let Some(tail) = log_tail(setting.directory.path(), &log) {
                print_error_line(tail);
            }
        }
    }

    let has_failed = match &inspected {
        Ok(()) => failures > 0,
        Err(error) => !matches!(error, RunError::InterruptedEarly),
    };
    if has_failed && temporary.as_ref().is_some_and(TemporaryDirectory::keep) {
        let path = setting.directory.path().display();
        print_error_line(format_args!("the logs stay in {path} until `ordeal clean`"));
    }
    inspected?;

    let passed = tests - failures;
    print_error_line(format_args!("{passed} of {tests} tests passed"));
    Ok(match failures {
        0 => Exit::Valid,
        _ => Exit::Violated,
    })
}

fn print_inspection(inspection: &InspectionResult) {
    let (mark, detail) = match &inspection.result {
        Ok(detail) => ("ok   ", detail),
        Err(detail) => ("WRONG", detail),
    };
    print_error_line(format_args!("{mark}  {:<32} {detail}", inspection.name));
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
