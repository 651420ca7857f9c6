//! Init, the second of the sandbox's three processes: *outer* (which the user started), init and
//! the *harness* (which runs the test).
//!
//! Init is pid 1 of the sandbox. It sets up the mounts, forks the harness, reaps orphans, and exits
//! when the harness or outer does. Without namespaces, the run's processes inherit a [`Mark`]
//! instead, by which init finds and kills them before it exits.

use std::{
    io::Write,
    os::fd::{AsFd, OwnedFd},
    time::Duration,
};

use nix::{
    errno::Errno,
    mount::{MsFlags, mount},
    poll::{PollFd, PollFlags, PollTimeout, poll},
    sys::{
        prctl::{set_child_subreaper, set_name, set_pdeathsig},
        signal::{SigSet, Signal, kill},
        signalfd::{SfdFlags, SignalFd},
        wait::{WaitPidFlag, WaitStatus, waitpid},
    },
    unistd::{ForkResult, Pid, setsid},
};

use super::{
    INTERNAL_ERROR,
    guard::destroy,
    namespaces::{MOUNT_PROC, SET_MARK},
    outer::{exit_code, report_text},
};
use crate::{mark::Mark, sys};

/// Sets up the sandbox and forks. Returns only in the harness.
///
/// `outer` is a pidfd of the outer process, `watched` are the blocked signals to handle, and
/// `report` is the pipe that tells outer about a failed setup.
pub(super) fn run(outer: &OwnedFd, watched: &SigSet, mark: Option<Mark>, report: OwnedFd) {
    let (call, errno) = match set_up(outer, watched, mark) {
        Ok(ForkSide::Harness) => return,
        Ok(ForkSide::Init { harness, signals }) => {
            drop(report);
            let code = supervise(outer, &signals, harness);
            if let Some(mark) = mark {
                destroy(mark, Some(std::process::id()));
            }
            sys::exit_now(code)
        }
        Err(failed) => failed,
    };
    let text = report_text(call, errno);
    // If the write fails, outer has exited and the error cannot be reported.
    let _ = std::fs::File::from(report).write_all(text.as_bytes());
    sys::exit_now(INTERNAL_ERROR)
}

/// The process in which `set_up` has returned.
enum ForkSide {
    Init { harness: Pid, signals: SignalFd },
    Harness,
}

type FailedCall = (&'static str, Errno);

/// Ties this process's life to that of outer, and gives the new pid namespace its own `/proc`.
fn become_pid_1(outer: &OwnedFd) -> Result<(), FailedCall> {
    set_pdeathsig(Signal::SIGKILL).map_err(|e| ("prctl PR_SET_PDEATHSIG", e))?;
    // Outer may have exited before the parent-death signal was set. The parent pid of pid 1 is
    // always 0, so check the pidfd instead. `supervise` keeps watching it.
    if sys::await_exit([outer], Some(Duration::ZERO)) {
        sys::exit_now(128 + Signal::SIGKILL as i32);
    }
    // Keep mounts made in the sandbox from propagating to the host.
    let private = MsFlags::MS_REC | MsFlags::MS_PRIVATE;
    mount(None::<&str>, "/", None::<&str>, private, None::<&str>)
        .map_err(|e| ("mount private /", e))?;
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    mount(Some("proc"), "/proc", Some("proc"), flags, None::<&str>).map_err(|e| (MOUNT_PROC, e))
}

fn set_up(outer: &OwnedFd, watched: &SigSet, mark: Option<Mark>) -> Result<ForkSide, FailedCall> {
    let adopt_orphans = || set_child_subreaper(true).map_err(|e| ("prctl", e));
    if mark.is_some() {
        adopt_orphans()?;
    } else {
        become_pid_1(outer)?;
    }

    setsid().map_err(|e| ("setsid", e))?;
    let signals = SignalFd::with_flags(watched, SfdFlags::SFD_CLOEXEC | SfdFlags::SFD_NONBLOCK)
        .map_err(|e| ("signalfd", e))?;

    match sys::fork_single_threaded() {
        Ok(ForkResult::Parent { child: harness }) => {
            if mark.is_some() {
                // The name only protects this process from `pkill ordeal`.
                let _ = set_name(c"run-guard");
            }
            Ok(ForkSide::Init { harness, signals })
        }
        Ok(ForkResult::Child) => {
            setsid().map_err(|e| ("setsid", e))?;
            if let Some(mark) = mark {
                mark.apply().map_err(|e| (SET_MARK, e))?;
                // The Yama security module may let a process access the memory of its descendants
                // only. The harness rewrites the nodes' system calls, so it must adopt their
                // orphans.
                adopt_orphans()?;
            }
            Ok(ForkSide::Harness)
        }
        Err(error) => Err((
            "fork",
            Errno::from_raw(error.raw_os_error().unwrap_or(libc::EIO)),
        )),
    }
}

/// Forwards signals to the harness until it or the outer process exits. Returns the exit code.
fn supervise(outer: &OwnedFd, signals: &SignalFd, harness: Pid) -> i32 {
    loop {
        let mut fds = [
            PollFd::new(signals.as_fd(), PollFlags::POLLIN),
            PollFd::new(outer.as_fd(), PollFlags::POLLIN),
        ];
        // If the poll is interrupted, the loop repeats it.
        let _ = poll(&mut fds, PollTimeout::NONE);
        if sys::await_exit([outer], Some(Duration::ZERO)) {
            return 128 + Signal::SIGKILL as i32;
        }
        while let Ok(Some(info)) = signals.read_signal() {
            let signal = i32::try_from(info.ssi_signo)
                .ok()
                .and_then(|n| Signal::try_from(n).ok());
            match signal {
                Some(Signal::SIGCHLD) => {
                    if let Some(code) = reap(harness) {
                        return code;
                    }
                }
                // If the harness has already exited, SIGCHLD follows.
                Some(signal) => {
                    let _ = kill(harness, signal);
                }
                None => {}
            }
        }
    }
}

/// Reaps all exited children, including orphans. Returns the harness's code if it is among them.
fn reap(harness: Pid) -> Option<i32> {
    loop {
        let status = waitpid(None, Some(WaitPidFlag::WNOHANG));
        match status {
            Ok(WaitStatus::Exited(pid, _) | WaitStatus::Signaled(pid, _, _)) if pid == harness => {
                return Some(exit_code(status).unwrap_or(INTERNAL_ERROR));
            }
            Ok(WaitStatus::Exited(..) | WaitStatus::Signaled(..)) => {}
            _ => return None,
        }
    }
}
