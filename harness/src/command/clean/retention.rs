//! Removes old runs, keeping the most recent ones and those with violations.

use super::{Remover, is_running};
use crate::args::CleanArgs;
use crate::evidence::is_finished;
use crate::external::UndoLog;
use crate::output::console::print_error_line;
use crate::output::printable;
use crate::output::shell::quoted_path;
use crate::store::{RunProcesses, clusters, files, link_latest, lock_directory, size};
use ordeal_checker::render::counted;
use ordeal_checker::verdict::Validity;
use serde::Deserialize;
use std::fs::{self, File};
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};

/// The prefix of a run directory during its removal, so that a partial one is never taken for a
/// run.
pub(super) const REMOVED: &str = ".removed-";

/// The state of a run, which determines whether it may be removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RunState {
    /// The run is still in progress, or has left faults active in an external cluster.
    Running,
    /// The run found a violation, or its verdict is unreadable.
    Violated,
    /// The run has ended without a violation.
    Finished,
}

/// Removes the runs that are not to be kept, and prints them and the space freed.
pub(super) fn prune(runs: &Path, directories: &[PathBuf], args: &CleanArgs, remover: &mut Remover) {
    let all: Vec<&PathBuf> = directories
        .iter()
        .filter(|directory| is_run(directory))
        .collect();
    let states: Vec<RunState> = all.iter().map(|run| state(run)).collect();
    let is_removed = to_remove(&states, args.keep, args.violated);
    let mut removed = 0_usize;
    let mut freed = 0;
    for (run, _) in all
        .iter()
        .zip(is_removed)
        .filter(|(_, is_removed)| *is_removed)
    {
        let bytes: u64 = files(run).iter().map(|file| file.bytes).sum();
        let label = format!("{} ({})", printable::path(run), size(bytes));
        if remover.remove(&label, || remove(run)) {
            removed += 1;
            freed += bytes;
        }
    }
    if !remover.is_dry
        && let Err(error) = settle_latest(runs)
    {
        remover.report_failure(&format!("cannot update the `latest` link: {error}"));
    }
    let verb = if remover.is_dry { "would be " } else { "" };
    let kept = all.len() - removed;
    let removed = counted(removed, "run");
    let freed = size(freed);
    print_error_line(format_args!(
        "{removed} {verb}removed ({freed}), {kept} kept"
    ));
}

/// Returns for each of `runs`, oldest first, whether to remove it.
fn to_remove(runs: &[RunState], keep: usize, violated_too: bool) -> Vec<bool> {
    let old_count = runs.len().saturating_sub(keep);
    let is_removed = |(index, state): (usize, &RunState)| match state {
        RunState::Running => false,
        RunState::Violated => index < old_count && violated_too,
        RunState::Finished => index < old_count,
    };
    runs.iter().enumerate().map(is_removed).collect()
}

/// Returns true if `directory` has the name and contents of a run. A renamed run is kept.
fn is_run(directory: &Path) -> bool {
    let name = directory.file_name().unwrap_or_default().to_string_lossy();
    let is_stamp = |stamp: &str| {
        stamp.len() == "20261128T215839Z".len()
            && stamp.ends_with('Z')
            && stamp
                .chars()
                .all(|character| character.is_ascii_digit() || "TZ".contains(character))
    };
    let has_run_name = name
        .split_once('-')
        .is_some_and(|(stamp, _)| is_stamp(stamp));
    let is_directory = directory
        .symlink_metadata()
        .is_ok_and(|metadata| metadata.is_dir());
    let has_run_contents = |directory: &Path| {
        let mut entries = fs::read_dir(directory).into_iter().flatten();
        let is_empty = entries.next().is_none();
        is_empty
            || directory.join("plan.toml").exists()
            || matches!(RunProcesses::of(directory), Ok(Some(_)))
    };
    has_run_name && is_directory && has_run_contents(directory)
}

/// Classifies `run`. A run counts as violated unless it clearly is not, so that no evidence is
/// lost.
fn state(run: &Path) -> RunState {
    let is_held = lock_directory(run).is_ok_and(|held| held.is_none());
    if is_held || matches!(RunProcesses::of(run), Ok(Some(processes)) if is_running(&processes)) {
        return RunState::Running;
    }
    if UndoLog::is_needed(run) {
        let run = quoted_path(run);
        print_error_line(format_args!("kept until `ordeal heal {run}` has run"));
        return RunState::Running;
    }

    // A run that was killed has no verdict of the whole, but some of its clusters may have one.
    let of_clusters = clusters::unmoved_runs(run).into_iter();
    let mut states = of_clusters.map(|cluster| state(&cluster));
    if let Some(state) = states.find(|state| *state != RunState::Finished) {
        return state;
    }

    let path = run.join("verdict.json");
    match path.symlink_metadata() {
        // A run that was killed has no verdict, and may be removed. A run that finished without one
        // is kept, because it may have found a violation on a full disk.
        Err(error) if error.kind() == io::ErrorKind::NotFound && !is_finished(run) => {
            RunState::Finished
        }
        Ok(file) if file.is_file() && has_no_violation(&path) == Some(true) => RunState::Finished,
        _ => RunState::Violated,
    }
}

/// Returns whether the verdict file has no violation, or `None` if it is unreadable.
fn has_no_violation(verdict: &Path) -> Option<bool> {
    #[derive(Deserialize)]
    struct Verdict {
        consistency: Axis,
        durability: Axis,
        progress: Axis,
        trace: Option<Axis>,
        assertions: Option<Axis>,
    }
    #[derive(Deserialize)]
    struct Axis {
        validity: Validity,
    }
    let file = BufReader::new(File::open(verdict).ok()?);
    let verdict: Verdict = serde_json::from_reader(file).ok()?;
    let axes = [verdict.consistency, verdict.durability, verdict.progress];
    let mut all_axes = axes.iter().chain(&verdict.trace).chain(&verdict.assertions);
    Some(all_axes.all(|result| result.validity != Validity::Invalid))
}

/// Removes `run` without following symbolic links. Returns false if another process has locked it.
fn remove(run: &Path) -> io::Result<bool> {
    // Hold the lock until the directory is gone.
    let Some(_held) = lock_directory(run)? else {
        return Ok(false);
    };
    let name = run.file_name().unwrap_or_default().to_string_lossy();
    let away = run.with_file_name(format!("{REMOVED}{name}"));
    fs::rename(run, &away)?;
    fs::remove_dir_all(&away)?;
    Ok(true)
}

/// Points a dangling `latest` link at the most recent remaining run.
fn settle_latest(runs: &Path) -> io::Result<()> {
    let latest = runs.join("latest");
    if !latest.is_symlink() || latest.exists() {
        return Ok(());
    }
    let entries = fs::read_dir(runs)?.flatten().map(|entry| entry.path());
    match entries.filter(|entry| is_run(entry)).max() {
        Some(last) => link_latest(runs, &last).map_err(io::Error::other),
        None => fs::remove_file(&latest),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use RunState::{Finished, Running, Violated};
    use std::os::unix::fs::symlink;

    #[test]
    fn keeps_recent_violated_and_running_runs() {
        let runs = [Running, Finished, Violated, Finished, Finished, Violated];
        let is_removed = |keep, violated| to_remove(&runs, keep, violated);
        assert_eq!(
            is_removed(2, false),
            [false, true, false, true, false, false]
        );
        assert_eq!(is_removed(2, true), [false, true, true, true, false, false]);
        assert_eq!(is_removed(0, true), [false, true, true, true, true, true]);
        assert!(!is_removed(9, true).contains(&true));
    }

    #[test]
    fn trace_violations_and_missing_verdicts_are_kept() {
        let run = tempfile::tempdir().unwrap();
        let state_with = |name: &str, text: &str| {
            fs::write(run.path().join(name), text).unwrap();
            state(run.path())
        };
        let verdict = |trace: &str| {
            let axis = "{\"validity\":\"valid\"}";
            let axes = ["consistency", "durability", "progress"];
            let axes = axes.map(|name| format!("\"{name}\":{axis},"));
            format!("{{{}\"trace\":{trace}}}", axes.concat())
        };
        assert_eq!(state_with("plan.toml", ""), Finished);
        assert_eq!(state_with("verdict.json", &verdict("null")), Finished);
        let invalid = verdict("{\"validity\":\"invalid\"}");
        assert_eq!(state_with("verdict.json", &invalid), Violated);
        fs::remove_file(run.path().join("verdict.json")).unwrap();
        assert_eq!(state_with("course.json", "{}"), Violated);
    }

    #[test]
    fn killed_run_is_kept_for_the_violation_of_a_cluster() {
        let run = tempfile::tempdir().unwrap();
        let runs = run.path().join("clusters/2/runs");
        fs::create_dir_all(runs.join("first")).unwrap();
        symlink("first", runs.join("latest")).unwrap();
        assert_eq!(state(run.path()), Finished);

        let verdict = r#"{"consistency": {"validity": "invalid"},
            "durability": {"validity": "valid"}, "progress": {"validity": "valid"}}"#;
        fs::write(runs.join("first/verdict.json"), verdict).unwrap();
        assert_eq!(state(run.path()), Violated);
    }

    #[test]
    fn recognizes_only_real_run_directories() {
        let runs = tempfile::tempdir().unwrap();
        for (name, file, is_one) in [
            ("20261128T215839Z-raft-set-1", Some("plan.toml"), true),
            ("20261128T215839Z-raft-set-2", None, true),
            ("20261128T215839Z-notes", Some("notes.txt"), false),
            ("the-one-to-keep", Some("plan.toml"), false),
        ] {
            let directory = runs.path().join(name);
            fs::create_dir(&directory).unwrap();
            if let Some(file) = file {
                fs::write(directory.join(file), "").unwrap();
            }
            assert_eq!(is_run(&directory), is_one, "{name}");
        }
        let link = runs.path().join("20261128T215839Z-raft-set-3");
        symlink("20261128T215839Z-raft-set-1", &link).unwrap();
        assert!(!is_run(&link));
    }
}
