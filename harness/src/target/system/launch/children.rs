//! Starts, signals and reaps the processes that a launcher supervises.

use super::super::description::StopSignal;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{SigSet, Signal, kill};
use nix::sys::signalfd::SignalFd;
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;
use std::io;
use std::os::fd::AsFd;
use std::time::Duration;

/// Returns the exit code that a shell would report for `status`.
pub(super) fn exit_code(status: WaitStatus) -> u8 {
    match status {
        WaitStatus::Exited(_, code) => u8::try_from(code).unwrap_or(1),
        WaitStatus::Signaled(_, signal, _) => 128 + u8::try_from(signal as i32).unwrap_or(0),
        _ => 1,
    }
}

impl From<StopSignal> for Signal {
    fn from(signal: StopSignal) -> Self {
        match signal {
            StopSignal::Term => Signal::SIGTERM,
            StopSignal::Int => Signal::SIGINT,
            StopSignal::Quit => Signal::SIGQUIT,
            StopSignal::Usr1 => Signal::SIGUSR1,
            StopSignal::Usr2 => Signal::SIGUSR2,
        }
    }
}

/// Returns the signals that a supervising launcher waits for.
pub(super) fn supervised_signals() -> SigSet {
    SigSet::from_iter([Signal::SIGTERM, Signal::SIGINT, Signal::SIGCHLD])
}

/// Returns the next of `signals`, or `None` if none arrives within `timeout`.
pub(super) fn next_signal(
    signals: &SignalFd,
    timeout: Option<Duration>,
) -> io::Result<Option<Signal>> {
    // Rounding down would wake the caller just before it has something to do.
    let timeout = timeout.map_or(PollTimeout::NONE, |timeout| {
        PollTimeout::try_from(timeout + Duration::from_millis(1)).unwrap_or(PollTimeout::MAX)
    });
    match poll(
        &mut [PollFd::new(signals.as_fd(), PollFlags::POLLIN)],
        timeout,
    ) {
        Ok(_) | Err(nix::Error::EINTR) => {}
        Err(error) => return Err(error.into()),
    }
    let received = signals.read_signal()?;
    Ok(received.and_then(|info| Signal::try_from(info.ssi_signo.cast_signed()).ok()))
}

/// Reaps one child that has exited, if there is any, without blocking.
pub(super) fn reap_child() -> io::Result<Option<(Pid, WaitStatus)>> {
    match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
        Ok(status) => Ok(status.pid().map(|pid| (pid, status))),
        Err(nix::Error::ECHILD) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

pub(super) fn signal_all(running: &[(Pid, &str)], signal: Signal) {
    for (pid, _) in running {
        // If the process has already exited, the caller reaps it next.
        let _ = kill(*pid, signal);
    }
}
