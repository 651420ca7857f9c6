//! Executes one run as a child process that exits when this process does.

use super::pool::RunPool;
use super::shard::Shard;
use crate::config::span::Span;
use crate::evaluate::open_with_findings;
use crate::evidence::StoredRun;
use crate::external::UndoLog;
use crate::failure::Failure;
use crate::output::printable;
use crate::output::shell::quoted_path;
use crate::store::{confined, lock_directory};
use crate::verdict::{Exit, Verdict};
use ordeal_nemesis::process::internal::log_excerpt;
use std::fmt::Display;
use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};

/// The result of a child run.
#[derive(Debug)]
pub(crate) enum ChildRun {
    /// The run has a verdict, either stored or computed from its evidence.
    Checked(Box<CheckedChild>),
    /// The run was interrupted before it had a verdict.
    Interrupted,
    /// The run has no readable verdict.
    Failed { message: String, exit_code: u8 },
}

/// A child run that has a verdict.
#[derive(Debug)]
pub(crate) struct CheckedChild {
    pub(crate) run: StoredRun,
    pub(crate) verdict: Verdict,
}

/// The settings of a child run that its plan does not have.
#[derive(Clone, Debug, Default)]
pub(crate) struct ChildOptions {
    /// Whether the child may generate the schedule again, without the faults that this machine
    /// lacks.
    pub(crate) is_generated: bool,
    /// The `target.toml` from which the plan's target was just read.
    pub(crate) target_file: Option<PathBuf>,
    /// The file of known findings, instead of the one next to `target_file`.
    pub(crate) known: Option<PathBuf>,
    /// The limit on the whole run.
    pub(crate) limit: Option<Span>,
    /// The share of the plan's episodes to play, if the child is one of several clusters.
    pub(crate) cluster: Option<Shard>,
    pub(crate) keeps_data: bool,
    pub(crate) is_verbose: bool,
}

/// Creates `directory` and locks it until the returned file is dropped, so that two commands do not
/// delete each other's runs.
///
/// # Errors
/// If the directory cannot be created, or is already locked.
pub(crate) fn claim(directory: &Path) -> Result<File, Failure> {
    let held = fs::create_dir_all(directory).and_then(|()| lock_directory(directory));
    let held = held.map_err(Failure::writing(directory))?;
    held.ok_or_else(|| {
        Failure::usage(format!(
            "another ordeal command is using {}; wait for it to finish, or choose another \
             directory with --results",
            printable::path(directory)
        ))
    })
}

/// Runs `plan` in `directory`, which receives `plan.toml`, the child's output in `log.txt`, and
/// `runs`. Replaces the results of an earlier attempt.
///
/// # Errors
/// If the child cannot be started.
pub(crate) fn run(
    pool: &RunPool,
    plan: &str,
    options: &ChildOptions,
    directory: &Path,
) -> Result<ChildRun, Failure> {
    let path = directory.join("plan.toml");
    let log = directory.join("log.txt");
    let runs = confined::entry(directory)?.join("runs");
    let earlier = runs.join("latest");
    // The undo log lists the faults that are still active in an external cluster. It must not be
    // deleted with the earlier attempt.
    if UndoLog::is_needed(&earlier) {
        return Err(Failure::usage(format!(
            "an earlier attempt may have left faults active; first run `ordeal heal {}`",
            quoted_path(&earlier)
        )));
    }

    let prepare_directory = || {
        if runs.symlink_metadata().is_ok() {
            fs::remove_dir_all(&runs)?;
        }
        fs::create_dir_all(directory)?;
        confined::create(&path)?.write_all(plan.as_bytes())?;
        confined::create(&log)
    };
    let stdout = prepare_directory().map_err(Failure::writing(directory))?;
    let stderr = stdout.try_clone().map_err(not_started)?;

    let mut command = command(&path, options, directory);
    command.stdin(Stdio::null()).stdout(stdout).stderr(stderr);
    // In its own process group, the child gets Ctrl-C only when this process forwards it.
    let status = pool.run(command.process_group(0));
    let status = status.map_err(not_started)?;
    Ok(match status {
        Some(status) => read_result(status, pool.has_ended(), &runs, &log),
        None => ChildRun::Interrupted,
    })
}

/// Returns the `ordeal run` command for the `plan` file, with its results in `directory`.
fn command(plan: &Path, options: &ChildOptions, directory: &Path) -> Command {
    // This path stays valid even if the binary has been replaced on disk.
    let mut command = Command::new("/proc/self/exe");
    // The child prints its name in the command that reproduces its run.
    command.arg0(std::env::args_os().next().unwrap_or_default());
    let own_pid = std::process::id().to_string();
    command.args(["run", "--with-parent", &own_pid]).arg(plan);

    if options.is_generated {
        // This hidden flag lets the child generate the plan's faults again.
        command.arg("--drawn");
    }
    if let Some(file) = &options.target_file {
        command.arg("--target-file").arg(file);
    }
    if let Some(file) = &options.known {
        command.arg("--known").arg(file);
    }
    if let Some(limit) = options.limit {
        command.arg(format!("--limit={limit}"));
    }
    if let Some(cluster) = options.cluster {
        command.arg(format!("--cluster={cluster}"));
    }
    command.args(options.keeps_data.then_some("--keep-data"));
    command.args(options.is_verbose.then_some("--verbose"));

    // The parent has already checked that the user allows faults on an external cluster.
    command.arg("--allow-faults");
    command.arg("--results").arg(directory);
    command
}

/// Interprets the exit `status` of a child. `was_stopped` is true if the pool signaled it to stop.
fn read_result(status: ExitStatus, was_stopped: bool, runs: &Path, log: &Path) -> ChildRun {
    match status.code() {
        // These are the exit codes of a run that has a verdict.
        Some(code @ 0..=3) => match open_with_findings(runs) {
            Ok((run, verdict)) => ChildRun::Checked(Box::new(CheckedChild { run, verdict })),
            Err(why) => {
                // On a full disk, the exit code may be the only record of a violation.
                let exit = match code {
                    1 => Exit::Violated,
                    3 => Exit::NoProgress,
                    _ => Exit::Harness,
                };
                ChildRun::Failed {
                    message: format!("cannot read the run's results: {why}"),
                    exit_code: exit.code(),
                }
            }
        },
        // Killed by a signal, or exited with 128 plus a signal number.
        None | Some(128..) if was_stopped => ChildRun::Interrupted,
        code => ChildRun::Failed {
            message: describe_failure(status, log),
            exit_code: match code {
                Some(code) => u8::try_from(code).unwrap_or(u8::MAX),
                None => Exit::Harness.code(),
            },
        },
    }
}

/// Joins the end of a failed child's `log` and its exit `status` into one line.
fn describe_failure(status: ExitStatus, log: &Path) -> String {
    let output = format!("{}\n{status}", log_excerpt(log, 3));
    let lines = output
        .lines()
        .map(|line| line.trim_start_matches("ordeal: ").trim());
    Vec::from_iter(lines.filter(|line| !line.is_empty())).join("; ")
}

/// Returns the run in `directory` if an earlier command left one there with a violation that is not
/// a known finding.
///
/// Such a run can be missing from the journal, for example because the disk was full. It must not
/// be repeated, because the violation might not recur.
pub(crate) fn earlier_violation(directory: &Path) -> Option<ChildRun> {
    let runs = confined::inside(directory, "runs").ok()?;
    let (run, verdict) = open_with_findings(&runs).ok()?;
    let is_violated = matches!(verdict.status(), Exit::Violated | Exit::NoProgress);
    is_violated.then(|| ChildRun::Checked(Box::new(CheckedChild { run, verdict })))
}

/// Returns the error for a child process that cannot be started.
pub(crate) fn not_started(error: impl Display) -> Failure {
    Failure::harness(format!("cannot start a run: {error}"))
}

/// Returns the error for the run in `directory` that exited without a verdict.
pub(crate) fn no_verdict(reason: &str, directory: &Path) -> Failure {
    let log = printable::path(&directory.join("log.txt"));
    Failure::harness(format!(
        "a run exited without a verdict ({reason}); see {log}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::run_without_verdict;
    use std::os::unix::process::ExitStatusExt as _;

    fn ended(code: i32, runs: &Path) -> ChildRun {
        read_result(ExitStatus::from_raw(code << 8), false, runs, Path::new(""))
    }

    #[test]
    fn violation_counts_even_if_files_are_missing() {
        let runs = tempfile::tempdir().unwrap();
        run_without_verdict(&runs.path().join("latest"));
        let ChildRun::Checked(found) = ended(1, runs.path()) else {
            panic!("the evidence is complete, so there must be a verdict");
        };
        assert_eq!(found.verdict.exit(), Exit::Violated);
        fs::remove_file(runs.path().join("latest/course.json")).unwrap();
        for (code, expected) in [(0, 70), (1, 1), (2, 70), (3, 3)] {
            let ChildRun::Failed { message, exit_code } = ended(code, runs.path()) else {
                panic!("there can be no verdict without course.json");
            };
            assert_eq!(exit_code, expected);
            assert!(message.contains("course.json"), "{message}");
        }
    }

    #[test]
    fn run_with_a_violation_is_not_repeated() {
        let case = tempfile::tempdir().unwrap();
        let run = case.path().join("runs/latest");
        assert!(earlier_violation(case.path()).is_none());
        run_without_verdict(&run);
        assert!(matches!(
            earlier_violation(case.path()),
            Some(ChildRun::Checked(_))
        ));
        let verdict = include_str!("../../tests/runs/earlier/verdict.json");
        let valid = verdict.replace("\"invalid\"", "\"valid\"");
        fs::write(run.join("verdict.json"), valid).unwrap();
        assert!(earlier_violation(case.path()).is_none(), "the run is valid");
    }

    #[test]
    fn child_may_regenerate_only_generated_schedules() {
        let has_flag = |is_generated| {
            let options = ChildOptions {
                is_generated,
                ..ChildOptions::default()
            };
            let command = command(Path::new("plan.toml"), &options, Path::new("x"));
            command.get_args().any(|arg| arg == "--drawn")
        };
        assert!(has_flag(true) && !has_flag(false));
    }

    #[test]
    fn directory_is_locked_against_a_second_command() {
        let results = tempfile::tempdir().unwrap();
        let directory = results.path().join("replays/x");
        let held = claim(&directory).unwrap();
        let refused = claim(&directory).unwrap_err();
        assert_eq!(refused.exit, Exit::Usage, "{refused}");
        drop(held);
        claim(&directory).unwrap();
    }

    #[test]
    fn failed_run_quotes_its_last_lines() {
        let log = tempfile::NamedTempFile::new().unwrap();
        fs::write(&log, "\nordeal: no room\nordeal: it failed\n").unwrap();
        let status = ExitStatus::from_raw(70 << 8);
        let ChildRun::Failed { message, .. } =
            read_result(status, false, Path::new(""), log.path())
        else {
            panic!("expected a run without a verdict");
        };
        assert_eq!(message, "no room; it failed; exit status: 70");
    }
}
