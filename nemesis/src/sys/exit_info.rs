//! Reads the exit status of a process that is not a child of this one.

use std::{
    mem,
    os::{
        fd::{AsRawFd, OwnedFd},
        unix::process::ExitStatusExt,
    },
    process::ExitStatus,
};

use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// The time for which to wait until the parent has reaped the process.
const REAP_TIMEOUT: Timespec = Timespec {
    tv_sec: 1,
    tv_nsec: 0,
};

/// Returns the status of the process behind `pidfd`, which has exited. Returns `None` before Linux
/// 6.15, and if its parent does not reap it.
pub(crate) fn reaped_status(pidfd: &OwnedFd) -> Option<ExitStatus> {
    // A kernel that lacks the request may also never report the reaping, so try it before waiting.
    if let Some(status) = request_status(pidfd).ok()? {
        return Some(status);
    }

    // Without requested events, `poll` returns at the hang-up that marks the reaping.
    let mut fds = [PollFd::new(pidfd, PollFlags::empty())];
    poll(&mut fds, Some(&REAP_TIMEOUT)).ok()?;
    request_status(pidfd).ok()?
}

/// Returns the exit status that the kernel has kept for `pidfd`, if the process has been reaped.
fn request_status(pidfd: &OwnedFd) -> nix::Result<Option<ExitStatus>> {
    let wanted = u64::from(libc::PIDFD_INFO_EXIT);
    // SAFETY: the structure has only integers, for which zero is valid.
    let mut info: libc::pidfd_info = unsafe { mem::zeroed() };
    info.mask = wanted;

    // SAFETY: the request encodes the size of `info`, and the kernel writes no more than that.
    let result = unsafe { libc::ioctl(pidfd.as_raw_fd(), libc::PIDFD_GET_INFO, &raw mut info) };
    nix::errno::Errno::result(result)?;
    Ok((info.mask & wanted != 0).then(|| ExitStatus::from_raw(info.exit_code)))
}
