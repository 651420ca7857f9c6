//! The outer process, which forwards signals to the sandbox and exits with the harness's code.
//!
//! After Ctrl-C, a shell script continues with its next command unless the current one was killed
//! by SIGINT; an exit code does not break a loop. If the harness exits with 130 after Ctrl-C, this
//! process therefore kills itself with SIGINT.

use std::{
    fs::File,
    io::{self, Read},
    os::fd::OwnedFd,
};

use nix::{
    errno::Errno,
    sys::{
        signal::{SigSet, Signal, kill, raise},
        signalfd::{SfdFlags, SignalFd},
        wait::{WaitPidFlag, WaitStatus, waitpid},
    },
    unistd::Pid,
};

use super::{INTERNAL_ERROR, SandboxError};
use crate::sys;

/// Waits for `init`, the sandbox's first process and the harness's parent, to exit. Then runs
/// `cleanup`, and exits with the harness's code. `watched` are the blocked signals to handle.
///
/// Returns only if the sandbox could not be set up, with the error that init wrote to the pipe
/// `failure`.
pub(super) fn supervise(
    init: Pid,
    watched: &SigSet,
    failure: OwnedFd,
    cleanup: impl FnOnce(),
) -> SandboxError {
    let mut report = String::new();
    // The read ends when init and the harness have closed the pipe, after the setup succeeded or
    // failed.
    let read = File::from(failure).read_to_string(&mut report);
    if let Some(error) = parse_report(&report) {
        // Init is already exiting, so reaping it is best effort.
        let _ = waitpid(init, None);
        return error;
    }
    if let Err(source) = read {
        return SandboxError::call("read init's report", source);
    }

    let signals = match SignalFd::with_flags(watched, SfdFlags::SFD_CLOEXEC) {
        Ok(signals) => signals,
        Err(errno) => return SandboxError::call("signalfd", errno),
    };

    let mut is_from_terminal = false;
    loop {
        let Ok(Some(info)) = signals.read_signal() else {
            continue;
        };
        let number = i32::try_from(info.ssi_signo).unwrap_or(0);
        match Signal::try_from(number) {
            Ok(Signal::SIGCHLD) => {
                if let Some(code) = exit_code(waitpid(init, Some(WaitPidFlag::WNOHANG))) {
                    cleanup();
                    if is_from_terminal && code == 128 + Signal::SIGINT as i32 {
                        die_interrupted();
                    }
                    sys::exit_now(code);
                }
            }
            Ok(signal) => {
                // A sender pid of 0 means the terminal. `si_code` is not reliable, because the
                // kernel may have had no memory to queue it.
                is_from_terminal |= signal == Signal::SIGINT && info.ssi_pid == 0;
                // If init has already exited, SIGCHLD follows.
                let _ = kill(init, signal);
            }
            Err(_) => {}
        }
    }
}

/// Terminates this process with SIGINT. Returns if that fails, so that the caller can exit
/// normally.
fn die_interrupted() {
    let interrupt: SigSet = [Signal::SIGINT].into_iter().collect();
    let is_deliverable =
        sys::reset_signal(Signal::SIGINT).is_ok() && interrupt.thread_unblock().is_ok();
    if is_deliverable {
        let _ = raise(Signal::SIGINT);
    }
}

/// Converts a wait status to a shell-style exit code. Returns `None` if the child is still running.
pub(super) fn exit_code(status: nix::Result<WaitStatus>) -> Option<i32> {
    match status {
        Ok(WaitStatus::Exited(_, code)) => Some(code),
        Ok(WaitStatus::Signaled(_, signal, _)) => Some(128 + signal as i32),
        // The child was reaped elsewhere, so its exit code is lost.
        Err(Errno::ECHILD) => Some(INTERNAL_ERROR),
        _ => None,
    }
}

/// Encodes a setup failure as `errno call`, for init to send to the outer process.
pub(super) fn report_text(call: &str, errno: Errno) -> String {
    format!("{} {call}", errno as i32)
}

fn parse_report(report: &str) -> Option<SandboxError> {
    let (errno, call) = report.split_once(' ')?;
    let source = io::Error::from_raw_os_error(errno.parse().ok()?);
    Some(super::namespaces::explain(call, source))
}
