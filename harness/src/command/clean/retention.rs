//! Thins out old runs: the last ones stay, and those that found a violation.

use super::super::check::counted;
use super::{Remover, is_going_on};
use crate::args::CleanArgs;
use crate::console::say;
use crate::evidence::is_finished;
use crate::printable;
use crate::store::{RunProcesses, files, hold, point_latest, size};
use ordeal_checker::verdict::Validity;
use serde::Deserialize;
use std::fs::{self, File};
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};

/// How a folder is called while it is being removed: half a run is none any more.
pub(super) const REMOVED: &str = ".removed-";

/// What speaks for or against a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RunState {
    /// It goes on still.
    GoesOn,
    /// It found that something is violated, or nobody can read what it found.
    Violated,
    /// Anything else.
    Over,
}

/// Removes runs until only those are left that are to be kept, and says which, and how much room
/// that gave.
pub(super) fn prune(runs: &Path, folders: &[PathBuf], args: &CleanArgs, remover: &mut Remover) {
    let all: Vec<&PathBuf> = folders.iter().filter(|folder| is_run(folder)).collect();
    let states: Vec<RunState> = all.iter().map(|run| state(run)).collect();
    let goes = to_remove(&states, args.keep, args.violated);
    let (mut removed, mut room) = (0_usize, 0);
    for (run, _) in all.iter().zip(goes).filter(|(_, goes)| *goes) {
        let bytes: u64 = files(run).iter().map(|file| file.bytes).sum();
        let told = format!("{} ({})", printable::path(run), size(bytes));
        if remover.remove(&told, || remove(run)) {
            removed += 1;
            room += bytes;
        }
    }
    if !remover.is_dry
        && let Err(error) = settle_latest(runs)
    {
        remover.fails(&format!("cannot point `latest` at the last run: {error}"));
    }
    let verb = if remover.is_dry { "would be " } else { "" };
    let (kept, removed) = (all.len() - removed, counted(removed, "run"));
    let room = size(room);
    say(format_args!("{removed} {verb}removed, {room}; {kept} kept"));
}

/// Which of these runs are to go; the last one is the newest.
fn to_remove(runs: &[RunState], keep: usize, violated_too: bool) -> Vec<bool> {
    let old = runs.len().saturating_sub(keep);
    let goes = |(place, state): (usize, &RunState)| match state {
        RunState::GoesOn => false,
        RunState::Violated => place < old && violated_too,
        RunState::Over => place < old,
    };
    runs.iter().enumerate().map(goes).collect()
}

/// Whether this is a folder as `ordeal run` makes and names it. One that has another name was given
/// it by somebody who wants to keep it.
fn is_run(folder: &Path) -> bool {
    let name = folder.file_name().unwrap_or_default().to_string_lossy();
    let is_stamp = |stamp: &str| {
        stamp.len() == "20261128T215839Z".len()
            && stamp.ends_with('Z')
            && stamp
                .chars()
                .all(|sign| sign.is_ascii_digit() || "TZ".contains(sign))
    };
    let is_named = name
        .split_once('-')
        .is_some_and(|(stamp, _)| is_stamp(stamp));
    let is_folder = folder.symlink_metadata().is_ok_and(|it| it.is_dir());
    let is_begun = |folder: &Path| {
        let mut entries = fs::read_dir(folder).into_iter().flatten();
        let is_empty = entries.next().is_none();
        is_empty
            || folder.join("plan.toml").exists()
            || matches!(RunProcesses::of(folder), Ok(Some(_)))
    };
    is_named && is_folder && is_begun(folder)
}

fn state(run: &Path) -> RunState {
    let is_held = hold(run).is_ok_and(|held| held.is_none());
    if is_held || matches!(RunProcesses::of(run), Ok(Some(processes)) if is_going_on(&processes)) {
        return RunState::GoesOn;
    }
    let path = run.join("verdict.json");
    match path.symlink_metadata() {
        // Where it was judged, what was found had no room, and may be anything.
        Err(error) if error.kind() == io::ErrorKind::NotFound && !is_finished(run) => {
            RunState::Over
        }
        Ok(file) if file.is_file() && is_sound(&path) == Some(true) => RunState::Over,
        _ => RunState::Violated,
    }
}

/// Whether nothing is violated by a verdict; none where it cannot be read.
fn is_sound(verdict: &Path) -> Option<bool> {
    #[derive(Deserialize)]
    struct Verdict {
        consistency: Axis,
        durability: Axis,
        progress: Axis,
        trace: Option<Axis>,
    }
    #[derive(Deserialize)]
    struct Axis {
        validity: Validity,
    }
    let file = BufReader::new(File::open(verdict).ok()?);
    let verdict: Verdict = serde_json::from_reader(file).ok()?;
    let axes = [verdict.consistency, verdict.durability, verdict.progress];
    let mut answers = axes.iter().chain(&verdict.trace);
    Some(answers.all(|answer| answer.validity != Validity::Invalid))
}

/// Removes a run that nobody has; none other. Links in it are removed, and not followed.
fn remove(run: &Path) -> io::Result<bool> {
    // Held to the end, so that nobody else begins with it.
    let Some(_held) = hold(run)? else {
        // Somebody else removes it, or has just begun to look into it.
        return Ok(false);
    };
    let name = run.file_name().unwrap_or_default().to_string_lossy();
    let away = run.with_file_name(format!("{REMOVED}{name}"));
    fs::rename(run, &away)?;
    fs::remove_dir_all(&away)?;
    Ok(true)
}

/// `latest` leads to the last run that is left.
fn settle_latest(runs: &Path) -> io::Result<()> {
    let latest = runs.join("latest");
    if !latest.is_symlink() || latest.exists() {
        return Ok(());
    }
    let entries = fs::read_dir(runs)?.flatten().map(|entry| entry.path());
    match entries.filter(|entry| is_run(entry)).max() {
        Some(last) => point_latest(runs, &last).map_err(io::Error::other),
        None => fs::remove_file(&latest),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use RunState::{GoesOn, Over, Violated};
    use std::os::unix::fs::symlink;

    #[test]
    fn the_last_ones_stay_and_the_violated_and_whatever_goes_on() {
        let runs = [GoesOn, Over, Violated, Over, Over, Violated];
        let goes = |keep, violated| to_remove(&runs, keep, violated);
        assert_eq!(goes(2, false), [false, true, false, true, false, false]);
        assert_eq!(goes(2, true), [false, true, true, true, false, false]);
        assert_eq!(goes(0, true), [false, true, true, true, true, true]);
        assert!(!goes(9, true).contains(&true));
    }

    #[test]
    fn who_is_convicted_by_traces_alone_stays_and_who_found_no_room_for_a_verdict() {
        let run = tempfile::tempdir().unwrap();
        let stands = |name: &str, text: &str| {
            fs::write(run.path().join(name), text).unwrap();
            state(run.path())
        };
        let verdict = |trace: &str| {
            let axis = "{\"validity\":\"valid\"}";
            let axes = ["consistency", "durability", "progress"];
            let axes = axes.map(|name| format!("\"{name}\":{axis},"));
            format!("{{{}\"trace\":{trace}}}", axes.concat())
        };
        assert_eq!(stands("plan.toml", ""), Over);
        assert_eq!(stands("verdict.json", &verdict("null")), Over);
        let invalid = verdict("{\"validity\":\"invalid\"}");
        assert_eq!(stands("verdict.json", &invalid), Violated);
        fs::remove_file(run.path().join("verdict.json")).unwrap();
        assert_eq!(stands("course.json", "{}"), Violated);
    }

    #[test]
    fn only_what_a_run_made_is_a_run() {
        let runs = tempfile::tempdir().unwrap();
        for (name, file, is_one) in [
            ("20261128T215839Z-raft-set-1", Some("plan.toml"), true),
            ("20261128T215839Z-raft-set-2", None, true),
            ("20261128T215839Z-notes", Some("notes.txt"), false),
            ("the-one-to-keep", Some("plan.toml"), false),
        ] {
            let folder = runs.path().join(name);
            fs::create_dir(&folder).unwrap();
            if let Some(file) = file {
                fs::write(folder.join(file), "").unwrap();
            }
            assert_eq!(is_run(&folder), is_one, "{name}");
        }
        let link = runs.path().join("20261128T215839Z-raft-set-3");
        symlink("20261128T215839Z-raft-set-1", &link).unwrap();
        assert!(!is_run(&link));
    }
}
