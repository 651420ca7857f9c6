//! One run, as a process of its own that ends with this one.

use super::pool::RunPool;
use crate::evidence::StoredRun;
use crate::failure::Failure;
use crate::printable;
use crate::run::open_judged;
use crate::store::{hold, last_lines};
use crate::verdict::{Exit, Verdict};
use std::fmt::Display;
use std::fs::{self, File};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};

/// What a run came to.
#[derive(Debug)]
pub(crate) enum ChildRun {
    /// It has a verdict: its own, or what it left amounts to one.
    Judged(Box<(StoredRun, Verdict)>),
    /// It was told to end, and convicts nobody.
    Interrupted,
    /// Nobody can read one: what is known of it, and its exit code.
    Failed(String, u8),
}

/// Makes the folder for many runs, and has it until the file is dropped: two commands would remove
/// each other's.
///
/// # Errors
/// If it cannot be made, or somebody has it.
pub(crate) fn claim(folder: &Path) -> Result<File, Failure> {
    let held = fs::create_dir_all(folder).and_then(|()| hold(folder));
    let held = held.map_err(Failure::writing(folder))?;
    held.ok_or_else(|| {
        Failure::usage(format!(
            "another ordeal is at work in {}: wait for its end, or choose another folder with \
             --results",
            printable::path(folder)
        ))
    })
}

/// Runs that plan in a folder of its own, which gets `plan.toml`, `log.txt` with all that was said,
/// and `runs`. Whatever an earlier attempt has left there is removed. Faults that were drawn just
/// now are drawn again where this machine cannot do all of them.
///
/// # Errors
/// If it cannot be begun.
pub(crate) fn run(
    pool: &RunPool,
    plan: &str,
    is_drawn: bool,
    folder: &Path,
) -> Result<ChildRun, Failure> {
    let (path, log) = (folder.join("plan.toml"), folder.join("log.txt"));
    let runs = folder.join("runs");
    let write = || {
        if runs.exists() {
            fs::remove_dir_all(&runs)?;
        }
        fs::create_dir_all(folder)?;
        fs::write(&path, plan)?;
        File::create(&log)
    };
    let out = write().map_err(Failure::writing(folder))?;
    let again = out.try_clone().map_err(not_started)?;
    let mut command = command(&path, is_drawn, folder);
    command.stdin(Stdio::null()).stdout(out).stderr(again);
    // A terminal's Ctrl-C reaches this process alone, which passes it on.
    let ended = pool.run(command.process_group(0));
    let ended = ended.map_err(not_started)?;
    Ok(match ended {
        Some(status) => judged(status, pool.has_ended(), &runs, &log),
        None => ChildRun::Interrupted,
    })
}

fn command(plan: &Path, is_drawn: bool, folder: &Path) -> Command {
    // The program that runs, even if its file was replaced meanwhile.
    let mut command = Command::new("/proc/self/exe");
    let own = std::process::id().to_string();
    command.args(["run", "--with-parent", &own]).arg(plan);
    command.args(is_drawn.then_some("--drawn"));
    command.arg("--results").arg(folder);
    command
}

fn judged(status: ExitStatus, is_ended: bool, runs: &Path, log: &Path) -> ChildRun {
    match status.code() {
        Some(0..=3) => match open_judged(runs) {
            Ok(found) => ChildRun::Judged(Box::new(found)),
            // On a full disk that may be all that is left of a violation.
            Err(why) => ChildRun::Failed(
                format!("what it found cannot be read: {why}"),
                match status.code() {
                    Some(1) => Exit::Violated.code(),
                    Some(3) => Exit::NoProgress.code(),
                    _ => Exit::Harness.code(),
                },
            ),
        },
        // By a signal, or as a shell tells of one.
        None | Some(128..) if is_ended => ChildRun::Interrupted,
        code => {
            let code = code.unwrap_or_else(|| i32::from(Exit::Harness.code()));
            let said = format!("{}\n{status}", last_lines(log, 3));
            let said = said.lines().map(|line| line.trim_start_matches("ordeal: "));
            let code = u8::try_from(code).unwrap_or(u8::MAX);
            let said: Vec<_> = said
                .map(str::trim)
                .filter(|line| !line.is_empty())
                .collect();
            ChildRun::Failed(said.join("; "), code)
        }
    }
}

/// A run in that folder that convicts its target. Where nobody has taken it down, as on a full
/// disk, it counts as it is: done again, it may find nothing.
pub(crate) fn convicted(folder: &Path) -> Option<ChildRun> {
    let found = open_judged(&folder.join("runs")).ok()?;
    let is_convicted = matches!(found.1.exit(), Exit::Violated | Exit::NoProgress);
    is_convicted.then(|| ChildRun::Judged(Box::new(found)))
}

/// A run's process cannot be started.
pub(crate) fn not_started(error: impl Display) -> Failure {
    Failure::harness(format!("cannot start a run: {error}"))
}

/// The run in that folder ended without a verdict.
pub(crate) fn no_verdict(says: &str, folder: &Path) -> Failure {
    let log = printable::path(&folder.join("log.txt"));
    Failure::harness(format!("a run ended without a verdict ({says}); see {log}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::tests::unjudged;
    use std::os::unix::process::ExitStatusExt as _;

    fn ended(code: i32, runs: &Path) -> ChildRun {
        judged(ExitStatus::from_raw(code << 8), false, runs, Path::new(""))
    }

    #[test]
    fn a_violation_counts_whatever_of_it_found_room() {
        let runs = tempfile::tempdir().unwrap();
        unjudged(&runs.path().join("latest"));
        let ChildRun::Judged(found) = ended(1, runs.path()) else {
            panic!("there is all that a verdict rests on");
        };
        assert_eq!(found.1.exit(), Exit::Violated);
        fs::remove_file(runs.path().join("latest/course.json")).unwrap();
        for (code, counts) in [(0, 70), (1, 1), (2, 70), (3, 3)] {
            let ChildRun::Failed(why, exit) = ended(code, runs.path()) else {
                panic!("nothing tells how it went");
            };
            assert_eq!(exit, counts);
            assert!(why.contains("has neither course.json"), "{why}");
        }
    }

    #[test]
    fn what_convicts_is_not_done_again() {
        let case = tempfile::tempdir().unwrap();
        let run = case.path().join("runs/latest");
        assert!(convicted(case.path()).is_none());
        unjudged(&run);
        assert!(matches!(convicted(case.path()), Some(ChildRun::Judged(_))));
        let verdict = include_str!("../../tests/runs/earlier/verdict.json");
        let valid = verdict.replace("\"invalid\"", "\"valid\"");
        fs::write(run.join("verdict.json"), valid).unwrap();
        assert!(convicted(case.path()).is_none(), "nothing is violated");
    }

    #[test]
    fn a_run_is_told_whether_its_faults_may_be_drawn_again() {
        let has_flag = |is_drawn| {
            let command = command(Path::new("plan.toml"), is_drawn, Path::new("x"));
            command.get_args().any(|word| word == "--drawn")
        };
        assert!(has_flag(true) && !has_flag(false));
    }

    #[test]
    fn two_commands_do_not_work_in_one_folder() {
        let results = tempfile::tempdir().unwrap();
        let folder = results.path().join("replays/x");
        let held = claim(&folder).unwrap();
        let refused = claim(&folder).unwrap_err();
        assert_eq!(refused.exit, Exit::Usage, "{refused}");
        drop(held);
        claim(&folder).unwrap();
    }

    #[test]
    fn the_last_lines_of_a_run_without_a_verdict_stay_apart() {
        let log = tempfile::NamedTempFile::new().unwrap();
        fs::write(&log, "\nordeal: no room\nordeal: it failed\n").unwrap();
        let status = ExitStatus::from_raw(70 << 8);
        let ChildRun::Failed(why, _) = judged(status, false, Path::new(""), log.path()) else {
            panic!("it has no verdict");
        };
        assert_eq!(why, "no room; it failed; exit status: 70");
    }
}
