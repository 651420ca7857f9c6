//! Supervises the main process of a node and its sidecars, so that they stop together.

use super::super::description::StopSignal;
use super::after_start::Attempts;
use super::children::{exit_code, next_signal, reap_child, signal_all, supervised_signals};
use super::{Launch, spawn_error};
use nix::sys::signal::Signal;
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::sys::wait::WaitStatus;
use nix::unistd::Pid;
use ordeal_nemesis::internal::spawn_unblocked;
use ordeal_nemesis::process::internal::{Ending, Irregularity};
use std::io;
use std::process::ExitCode;

/// Runs all processes until one exits or a stop signal arrives, and then stops the rest. Makes
/// the `attempts` of the node's `after_start` command meanwhile.
pub(super) fn supervise(launch: &Launch, attempts: Option<Attempts>) -> io::Result<ExitCode> {
    // Block the signals before starting any process, so that none is missed.
    let signals = supervised_signals();
    let stop_signal = main_stop_signal(launch)?;
    signals.thread_block()?;
    let signals = SignalFd::with_flags(&signals, SfdFlags::SFD_CLOEXEC | SfdFlags::SFD_NONBLOCK)?;
    let mut after_start = launch.after_start.as_ref().zip(attempts);

    let mut running: Vec<(Pid, &str)> = Vec::new();
    for (name, args) in &launch.programs {
        let child = spawn_unblocked(launch.command(args));
        let child = child.map_err(|error| spawn_error(args, &error))?;
        let pid = i32::try_from(child.id()).expect("a process ID fits in an i32");
        running.push((Pid::from_raw(pid), name));
    }

    let (main_pid, _) = running[0];
    // The launcher's exit code: that of the first process to exit unexpectedly, or else of the main
    // one.
    let mut code = None;
    // The exit code of the first process that crashed while the node was stopping.
    let mut crash_code = None;
    let mut is_stopping = false;
    // Whether a signal began the stop, and not the exit of a process.
    let mut was_requested = false;
    loop {
        let timeout = after_start
            .as_ref()
            .and_then(|(_, attempts)| attempts.time_left());
        let signal = next_signal(&signals, timeout)?;
        if signal.is_some_and(|signal| signal != Signal::SIGCHLD) && !is_stopping {
            is_stopping = true;
            was_requested = true;
            // The main process may need its sidecars in order to shut down.
            signal_all(&running[..1], stop_signal);
        }

        while let Some((pid, status)) = reap_child()? {
            if let Some((command, attempts)) = &mut after_start {
                attempts.observe(command, status);
            }
            // As the first process of a container, the launcher also reaps orphans.
            let Some(index) = running.iter().position(|(running, _)| *running == pid) else {
                continue;
            };
            let (_, name) = running.remove(index);
            if !is_stopping {
                report_unexpected_exit(launch, name, status);
                is_stopping = true;
                code = Some(exit_code(status));
                signal_all(&running, Signal::SIGTERM);
            } else if pid == main_pid && code.is_none() {
                code = Some(exit_code_after_stop(launch, status, stop_signal));
                signal_all(&running, stop_signal);
            } else if Ending::Code(exit_code(status).into()).is_crash_signal() {
                report_unexpected_exit(launch, name, status);
                crash_code = crash_code.or(Some(exit_code(status)));
            } else if let WaitStatus::Exited(_, sidecar_code @ 1..128) = status
                && was_requested
            {
                println!("{}", Irregularity::sidecar_line(name, sidecar_code));
            }
        }

        match &mut after_start {
            Some((_, attempts)) if is_stopping => attempts.cancel(),
            Some((command, attempts)) => attempts.advance(command, || {
                let mut process = launch.command(&command.args);
                // Only the node itself may report protocol events.
                process.env_remove(crate::target::EVENTS_VARIABLE);
                process
            }),
            None => {}
        }

        if running.is_empty() {
            let failure = code.filter(|code| *code != 0).or(crash_code);
            return Ok(ExitCode::from(failure.unwrap_or(0)));
        }
    }
}

/// Returns the signal that makes the main process shut down. The role's default, `TERM`, counts as
/// unset, so an image's `STOPSIGNAL` replaces it.
fn main_stop_signal(launch: &Launch) -> io::Result<Signal> {
    match (&launch.inside, launch.stop_signal) {
        (Some(image), StopSignal::Term) => image.stop_signal.clone().map_err(io::Error::other),
        (_, signal) => Ok(signal.into()),
    }
}

/// Maps the wait status of a process to the launcher's exit code. A graceful stop is 0. That
/// hides a declared code, so this prints it.
fn exit_code_after_stop(launch: &Launch, status: WaitStatus, stop_signal: Signal) -> u8 {
    match status {
        WaitStatus::Exited(_, code) if code != 0 && launch.stop_codes.contains(&code) => {
            println!("{}", Irregularity::stop_code_line(code));
            0
        }
        WaitStatus::Signaled(_, signal, _) if signal == stop_signal => 0,
        status => exit_code(status),
    }
}

/// Prints that the process `name` has exited with `status`, which no stop signal explains.
fn report_unexpected_exit(launch: &Launch, name: &str, status: WaitStatus) {
    // A container whose command succeeds is probably a job that lacks its declaration.
    let is_job = launch.inside.is_some() && matches!(status, WaitStatus::Exited(_, 0));
    let hint = if is_job {
        "; if it is a job, set `one_shot = true`"
    } else {
        ""
    };

    // ordeal quotes the end of a log to explain an exit. For a single server, this line would add
    // nothing, and would displace the server's own message.
    if is_job || launch.programs.len() > 1 {
        let code = exit_code(status);
        println!("ordeal launch: {name} exited unexpectedly with {code}{hint}");
    }
}
