//! `ordeal replay --pause-on-violation`: repeats a plan on the terminal until it has a violation.

use crate::campaign::Replays;
use crate::failure::Failure;
use crate::output::console::print_error_line;
use crate::plan::Plan;
use crate::store::confined;
use crate::verdict::Exit;
use nix::sys::signal::{SigSet, Signal};
use ordeal_nemesis::internal::spawn_unblocked;
use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Command, ExitStatus};

/// Runs `plan` up to `times` times, one after another, and stops at the first run that is neither
/// valid nor undecided. Without such a run, the result is valid if at least one run was.
pub(super) fn replay_until_paused(
    replays: &Replays<'_>,
    plan: &Plan,
    times: u32,
) -> Result<Exit, Failure> {
    let file = replays.directory.join("paused.toml");
    confined::replace(&file, plan.to_toml()).map_err(Failure::writing(&file))?;
    let mut exit = Exit::Undecided;
    for number in 1..=times {
        print_error_line(format_args!("ordeal: replay {number} of at most {times}"));
        let status = run_once(replays, plan, &file)
            .map_err(|error| Failure::harness(format!("cannot start a run: {error}")))?;
        match exit_of(status) {
            Exit::Valid => exit = Exit::Valid,
            Exit::Undecided => {}
            Exit::NoProgress => return Ok(Exit::Violated),
            other => return Ok(other),
        }
    }
    print_error_line(format_args!("ordeal: {} did not recur", replays.sought));
    Ok(exit)
}

/// Runs the plan in `file` as a child process that shares this terminal, for its prompt.
fn run_once(replays: &Replays<'_>, plan: &Plan, file: &Path) -> io::Result<ExitStatus> {
    let mut command = Command::new(std::env::current_exe()?);
    command.arg("run").arg(file).arg("--pause-on-violation");
    command.arg("--results").arg(&replays.directory);
    command.arg("--known").arg(&replays.known);
    command.args(["--with-parent", &std::process::id().to_string()]);
    if let Some(target_file) = plan.cluster.target_file() {
        command.arg("--target-file").arg(target_file);
    }
    // The terminal sends Ctrl-C to both processes. Block it in this one, because at the child's
    // prompt it may only cancel a line.
    SigSet::from(Signal::SIGINT).thread_block()?;
    spawn_unblocked(command)?.wait()
}

/// Decodes the exit code of a run. As in a shell, 128 plus N stands for signal N.
fn exit_of(status: ExitStatus) -> Exit {
    let code = status.code().or(status.signal().map(|signal| 128 + signal));
    match code.and_then(|code| u8::try_from(code).ok()) {
        Some(0) => Exit::Valid,
        Some(1) => Exit::Violated,
        Some(2) => Exit::Undecided,
        Some(3) => Exit::NoProgress,
        Some(64) => Exit::Usage,
        Some(code @ 129..) => Exit::Interrupted(code - 128),
        _ => Exit::Harness,
    }
}
