//! `ordeal check`: checks stored runs and history files, including histories from other tools.
//!
//! A run directory gets a full verdict. The history file of a run gets only the checks of its
//! workload. Files of protocol events are checked together, for Raft's invariants. Any other file
//! is checked against a model by the file checker.

mod custom;
mod events;
mod outcome;
mod run;
mod workload;

use self::workload::RunWorkload;
use super::source::{
    history_in, incomplete_run_warning, open_history, text_history, unknown_format,
};
use crate::args::{CheckArgs, Limit};
use crate::checks::attach_operations;
use crate::config::file_kind::{FileKind, misplaced};
use crate::config::unreadable::with_fix;
use crate::failure::Failure;
use crate::finding::details;
use crate::output::console::{exit_after_printing, print};
use crate::verdict::Exit;
use ordeal_checker::budget::Budget;
use ordeal_checker::check::{CheckError, FileError, check_file};
use ordeal_checker::finding::Finding;
use ordeal_checker::format::{EventReader, Format};
use ordeal_nemesis::allocator::release_free_memory;
use ordeal_workloads::WorkloadName;
use ordeal_workloads::check::{CheckResult, DEFAULT_BUDGET, HistoryCheck, checks_per_pass};
use outcome::{CheckedFile, FileOutcome};
use std::fs::Metadata;
use std::path::Path;

impl From<CheckError> for Failure {
    fn from(error: CheckError) -> Self {
        match &error {
            CheckError::File(FileError::Io { path, source }) => {
                Failure::in_file(path, with_fix(path, source))
            }
            CheckError::File(FileError::UnknownFormat(path)) => unknown_format(path),
            CheckError::File(FileError::Empty(..)) => Failure::new(Exit::Undecided, error),
            _ => Failure::usage(error),
        }
    }
}

/// Checks every file, prints the results, and returns the most severe exit status.
pub(crate) fn check(args: &CheckArgs) -> Exit {
    let mut outcomes = Vec::new();
    let mut printed = Ok(());
    // Files of protocol events are checked together, and have one outcome.
    let are_events = events::are_events(args);
    let subjects = if are_events {
        &args.files[..1]
    } else {
        &args.files
    };

    for path in subjects {
        // If the check fails and the file looks like another kind, such as a plan, say so instead.
        // The history reader has its own advice for Jepsen's results.
        let accepted = [FileKind::History, FileKind::JepsenResults];
        let explain = |failure| misplaced(path, &accepted).map_or(failure, Failure::usage);
        let checked = if are_events {
            events::check(args)
        } else {
            check_path(path, args).map_err(explain)
        };
        let outcome = match checked {
            Ok(checked) => FileOutcome::Checked(Box::new(checked)),
            Err(failure) => FileOutcome::Rejected {
                path: path.clone(),
                error: failure.to_string(),
                exit: failure.report(),
            },
        };

        if !args.json {
            let text = outcome.to_text(args.explain, subjects.len() == 1);
            printed = printed.and_then(|()| print(&text));
        }
        outcomes.push(outcome);
    }

    if args.json {
        let text = serde_json::to_string_pretty(&outcomes).expect("the results are serializable");
        printed = print(&format!("{text}\n"));
    } else if outcomes.len() > 1 {
        printed = printed.and_then(|()| print(&outcome::table(&outcomes)));
    }
    let worst = outcomes.iter().map(FileOutcome::exit).reduce(Exit::worse);
    let exit = exit_after_printing(printed, worst.unwrap_or(Exit::Usage));

    if let Some(path) = &args.dot
        && let Err(failure) = outcome::write_dot(&outcomes, path)
    {
        return exit.worse(failure.report());
    }
    exit
}

/// Returns the warning that the truncated last line, number `line`, was ignored.
pub(super) fn truncated_line_warning(line: usize) -> String {
    format!("ignored line {line}: the last line is truncated (its writer may have been killed)")
}

/// Checks one argument with the most specific method that applies: as a finished run, with a
/// user-defined workload, as the history of a built-in workload, or else against a model.
fn check_path(path: &Path, args: &CheckArgs) -> Result<CheckedFile, Failure> {
    if let Some(run) = run::finished_run(path, args) {
        return run::check(&run, args);
    }
    if args.loss_window.is_some() {
        let message = "--loss-window needs the faults of a finished run; pass its directory";
        return Err(Failure::in_file(path, message));
    }
    if args.verbose {
        let message = "--verbose lists the checks of a finished run; for a history, use --explain";
        return Err(Failure::in_file(path, message));
    }

    let argument = path;
    let path = history_in(path)?;
    if let Some(workload) = custom::workload_of(&path, args)? {
        return custom::check(&path, &workload, args);
    }
    if let Some(mut workload) = RunWorkload::of(&path, args)? {
        if let Some(requested) = &args.level {
            let applied = workload.guarantees.request(requested, &workload.components);
            applied.map_err(|reason| invalid_level(&path, &reason))?;
        }
        return check_run_history(&path, &workload, args);
    }
    check_other_history(argument, &path, args)
}

/// Checks the history at `path`, which no run of ordeal wrote. The user named it as `argument`.
fn check_other_history(
    argument: &Path,
    path: &Path,
    args: &CheckArgs,
) -> Result<CheckedFile, Failure> {
    if let Some(levels) = &args.level
        && levels.single().is_none()
    {
        let reason = "only a run has workloads; give one level, such as --level serializable";
        return Err(invalid_level(path, reason));
    }

    let mut result = check_file(path, &args.options())?;
    // Some Maelstrom runs of the log workload have the results of their last polls only in
    // `history.txt`. Use that file instead if it has the same model and number of events.
    if details::lacks_poll_results(&result.finding)
        && let Some(text) = text_history(argument, path)
        && let Ok(complete) = check_file(&text, &args.options())
        && (complete.model, complete.events) == (result.model, result.events)
    {
        result = complete;
    }

    let mut guessed = Vec::new();
    if args.format.is_none() {
        guessed.push("format");
    }
    if args.model.is_none() {
        guessed.push("model");
    }
    Ok(CheckedFile {
        note: incomplete_run_warning(path),
        notes: result.notes.iter().map(ToString::to_string).collect(),
        path: result.path,
        validity: result.finding.validity,
        format: result.format.to_string(),
        checked_as: result.model.to_string(),
        guessed,
        events: result.events,
        torn_line: result.torn,
        findings: vec![result.finding],
        explanation: result.explanation,
        verdict: None,
        verdict_text: None,
        workload: None,
        axes: Vec::new(),
    })
}

fn invalid_level(path: &Path, reason: &str) -> Failure {
    Failure::in_file(path, format!("invalid level: {reason}"))
}

/// Returns true if `path` is the history of a run, whose first event always has a `phase`.
fn is_run_history(path: &Path, args: &CheckArgs) -> Result<bool, Failure> {
    // A pipe can be read only once, and a run always writes a regular file.
    let is_file = std::fs::metadata(path).is_ok_and(|file| file.is_file());
    if !is_file || !matches!(args.format, None | Some(Format::Jsonl)) {
        return Ok(false);
    }
    // The checker reports a malformed first line later.
    let first = open_jsonl(path)?.next();
    Ok(first.is_some_and(|line| line.is_ok_and(|(_, event)| event.phase.is_some())))
}

/// Opens a run's history as a stream of events with their line numbers.
fn open_jsonl(path: &Path) -> Result<EventReader, Failure> {
    open_history(path, Some(Format::Jsonl))
}

/// Returns the search budget that `--budget` specifies.
fn budget(args: &CheckArgs) -> Budget {
    let mut budget = DEFAULT_BUDGET;
    for limit in &args.limits {
        match limit {
            Limit::States(states) => budget.states_max = *states,
            Limit::Bytes(bytes) => budget.bytes_max = *bytes,
            Limit::Time(time) => budget.wall_max = Some(time.0),
        }
    }
    budget
}

/// A low estimate of the size of one event in a history file, in bytes. The number of events is
/// estimated from the file size with it.
const EVENT_BYTES: u64 = 150;

/// Estimates the number of events in `path`. Returns 0 for a pipe, which can be read only once.
fn estimate_events(path: &Path) -> u64 {
    let file = path.metadata().ok().filter(Metadata::is_file);
    file.map_or(0, |file| file.len() / EVENT_BYTES)
}

/// The outcome of reading a history for some of its checks.
#[derive(Default)]
struct Pass {
    results: Vec<CheckResult>,
    events: usize,
    /// The number of the last line, if it is truncated.
    torn_line: Option<usize>,
}

/// Runs `checks` in one pass over the file.
fn check_in_one_pass(
    path: &Path,
    workload: WorkloadName,
    checks: &[HistoryCheck],
    budget: &Budget,
) -> Result<Pass, Failure> {
    let mut checkers: Vec<_> = checks.iter().map(HistoryCheck::start).collect();
    let mut count = 0;
    let mut lines = open_jsonl(path)?;
    for event in lines.by_ref() {
        let (line, event) = event.map_err(|source| Failure::in_file(path, source))?;
        for checker in &mut checkers {
            if let Err(why) = checker.observe(line, &event) {
                let message = format!("not a valid history of the {workload} workload: {why}");
                return Err(Failure::in_file(path, message));
            }
        }
        count += 1;
    }

    let torn_line = lines.torn();
    if count == 0 {
        return Err(match lines.into_torn() {
            Some(torn) => Failure::in_file(path, torn),
            None => CheckError::from(FileError::Empty(path.to_owned(), Format::Jsonl)).into(),
        });
    }
    let results = checkers.into_iter().map(|checker| checker.finish(budget));
    Ok(Pass {
        results: results.collect(),
        events: count,
        torn_line,
    })
}

/// Runs the checks of `workload` on the history file of a run.
fn check_run_history(
    path: &Path,
    workload: &RunWorkload,
    args: &CheckArgs,
) -> Result<CheckedFile, Failure> {
    let guarantees = &workload.guarantees;
    let budget = budget(args);
    let checks = guarantees.checks(&*workload.load);
    let ignored_window = guarantees.loss_window.map(|window| {
        format!("the plan's loss window of {window} applies only if the run directory is checked")
    });

    let mut results = Vec::new();
    let mut last_pass = Pass::default();
    // Each check holds its state in memory, so a long history is read several times, each time for
    // a few of the checks.
    for group in checks.chunks(checks_per_pass(checks.len(), estimate_events(path))) {
        // Return the memory of the previous checks to the OS, which matters for long histories.
        release_free_memory();
        last_pass = check_in_one_pass(path, workload.name, group, &budget)?;
        results.append(&mut last_pass.results);
    }
    let Pass {
        events, torn_line, ..
    } = last_pass;

    let explanations = results
        .iter()
        .filter_map(|result| result.explanation.clone());
    let explanation = explanations.reduce(|all, next| format!("{all}\n{next}"));
    let findings = results.into_iter().map(|result| result.finding);
    let mut findings: Vec<Finding> = findings.collect();
    // Read the file again to add the operations that the findings refer to. A pipe cannot be
    // reread.
    if path.is_file() {
        let reopen = || open_jsonl(path).map(|lines| lines.flatten().map(|(_, event)| Ok(event)));
        attach_operations(&mut findings, reopen)?;
    }

    Ok(CheckedFile {
        note: incomplete_run_warning(path),
        notes: Vec::from_iter(workload.unreadable_plan.clone().or(ignored_window)),
        guessed: Vec::from_iter(workload.is_guessed.then_some("workload")),
        torn_line,
        explanation,
        axes: checks.iter().map(HistoryCheck::axis).collect(),
        ..CheckedFile::of_run(path.to_owned(), workload.name.as_str(), events, findings)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command};
    use crate::tests::fuzz::{finding_files, fuzz};
    use clap::Parser;
    use std::fs;

    /// Returns the first 20 and the last 6 lines of `history`.
    fn excerpt(history: &str) -> String {
        let lines: Vec<&str> = history.lines().collect();
        let end = lines.len() - 6;
        [&lines[..20], &lines[end..]].concat().join("\n") + "\n"
    }

    #[test]
    fn fuzzed_run_histories_never_panic() {
        let histories = finding_files("history.jsonl");
        let samples: Vec<String> = histories.iter().map(|text| excerpt(text)).collect();
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("history.jsonl");
        let argv = ["ordeal", "check", "--budget=10000", path.to_str().unwrap()];
        let Command::Check(args) = Cli::try_parse_from(argv).unwrap().command else {
            unreachable!("the arguments select `check`");
        };
        fuzz("histories of runs", samples, move |text| {
            fs::write(dir.path().join("history.jsonl"), text).unwrap();
            match check_path(dir.path(), &args) {
                Ok(checked) => {
                    let text = FileOutcome::Checked(Box::new(checked)).to_text(true, true);
                    assert!(text.contains("history.jsonl"), "{text}");
                    true
                }
                Err(failure) => {
                    assert!(failure.to_string().contains("history.jsonl"), "{failure}");
                    false
                }
            }
        });
    }
}
