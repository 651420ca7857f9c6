//! The substitute for a sandbox on a machine that forbids namespaces.
//!
//! Like a real sandbox, it has three processes: the outer one that the user started, its child
//! *init*, and the harness. The harness and its descendants carry a [`Mark`], an inherited tag, and
//! both init and the outer process kill everything with that mark before they exit. Nothing leaks
//! unless both are killed together. Init has its own session and process name, so `pkill ordeal`
//! does not reach it.

use std::io::{self, Read as _, Write as _};

use nix::{
    sys::wait::{WaitPidFlag, WaitStatus, waitpid},
    unistd::ForkResult,
};

use super::{SandboxError, enter, enter_as};
use crate::{mark::Mark, sys};

/// Like [`enter_with_cleanup`](super::enter_with_cleanup), without namespaces. Returns the mark
/// of this process and its descendants.
///
/// # Errors
///
/// Fails if this process has several threads, or cannot fork.
pub fn enter_unprivileged(cleanup: impl FnOnce()) -> Result<Mark, SandboxError> {
    let mark = Mark::fresh();
    let cleanup = || {
        // The outer process may have unrelated children, so select by the mark alone.
        destroy(mark, None);
        cleanup();
    };
    enter_as(Some(mark), cleanup).map(|_| mark)
}

/// Returns the reason why a sandbox cannot be created, if it cannot. A child process tries it,
/// because a failed attempt can leave its caller in a useless user namespace.
///
/// # Errors
///
/// Fails if this process cannot fork.
///
/// # Panics
///
/// Panics if this process has more than one thread.
pub fn namespace_obstacle() -> io::Result<Option<String>> {
    let (mut reader, mut writer) = io::pipe()?;
    let ForkResult::Parent { child } = sys::fork_single_threaded()? else {
        // The parent is waiting for the end of the pipe, so the write cannot fail.
        let _ = enter().map_err(|error| write!(writer, "{error}"));
        sys::exit_now(0)
    };
    drop(writer);
    let mut reason = String::new();
    let read = reader.read_to_string(&mut reason);
    // The call fails if SIGCHLD is ignored, and then the child needs no reaping.
    let _ = waitpid(child, None);
    Ok((read? > 0).then_some(reason))
}

/// Kills the processes that have `mark` or descend from `parent`, and reaps those that this process
/// has adopted.
pub(super) fn destroy(mark: Mark, parent: Option<u32>) {
    // Nothing more can be done about a process that survives SIGKILL.
    let _ = mark.destroy(parent);
    let reap = || waitpid(None, Some(WaitPidFlag::WNOHANG));
    while reap().is_ok_and(|status| status != WaitStatus::StillAlive) {}
}
