//! Notices the crash of a server that has detached itself from the process that started it.
//!
//! Another process reaps such a daemon, and the status of the node's root is unrelated to it.

use std::{
    os::{fd::OwnedFd, unix::process::ExitStatusExt},
    process::ExitStatus,
};

use rustix::process::{Pid, PidfdFlags, pidfd_open};

use super::ending::Ending;
use crate::{process_tree::ProcessScan, sys::reaped_status};

/// Follows the daemon's main process, which is the oldest that outlives the root. The crash of a
/// younger one is that of a child, which its parent may survive.
#[derive(Default)]
pub(super) struct Daemon {
    /// The pid and the pidfd of the main process.
    main: Option<(i32, OwnedFd)>,
    /// The status of the first main process that died of a crash signal.
    pub(super) crash: Option<ExitStatus>,
}

impl Daemon {
    /// Takes the next `scan` of the processes that have outlived the root.
    pub(super) fn observe(&mut self, scan: &ProcessScan) {
        let is_running = |pid: i32| scan.processes().any(|(other, _)| other == pid);
        if let Some((_, pidfd)) = self.main.take_if(|(pid, _)| !is_running(*pid)) {
            self.crash = self.crash.or_else(|| crash_status(&pidfd));
        }

        if self.main.is_none() {
            // The scan is sorted by pid, and pids rise until they wrap around.
            self.main = scan.processes().next().and_then(|(pid, _)| {
                let pidfd = pidfd_open(Pid::from_raw(pid)?, PidfdFlags::empty());
                Some((pid, pidfd.ok()?))
            });
        }
    }
}

/// Returns the status of the exited process behind `pidfd`, if it is known to be a crash.
fn crash_status(pidfd: &OwnedFd) -> Option<ExitStatus> {
    let status = reaped_status(pidfd)?;
    let ending = Ending::Signal(status.signal()?);
    ending.is_crash_signal().then_some(status)
}
