//! A node's clock in every program that its processes execute.
//!
//! ```text
//!  node ── execve ──▶ kernel: filter ──▶ a thread of ours: traces it, lets the call go on
//!                                          │ the program is loaded, and has not run yet
//!                                          ▼ the code goes into its vdso; it is let go
//! ```

use std::{fs, io, os::fd::OwnedFd, process::Command, sync::Arc};

use super::{NodeClock, lock, patch::PatchedProcess};
use crate::sys::{self, PendingExec, Syscall, SyscallReply};

/// Follows a command that is about to be spawned, unless somebody else's filter is in the way: that
/// of a disk has its calls answered by [`NodeClock::follow`] too.
pub(super) fn start(clock: &Arc<NodeClock>, command: &mut Command) -> io::Result<()> {
    if !sys::can_filter_calls() {
        return Ok(());
    }
    let (name, clock) = (format!("programs of {}", clock.node), Arc::clone(clock));
    let socket = sys::spawn_listener(name, move |listener| serve(listener, &clock))?;
    sys::follow_before_exec(command, socket);
    Ok(())
}

/// Answers until the last process with this filter is gone.
fn serve(listener: &OwnedFd, clock: &NodeClock) {
    while let Ok(call) = sys::receive_syscall(listener, None) {
        if let Some(call) = call {
            clock.follow(listener, &call);
        }
    }
}

impl NodeClock {
    /// Lets a process execute a program, which gets this node's clock before it runs.
    pub(crate) fn follow(&self, listener: &OwnedFd, call: &Syscall) {
        let traced = i32::try_from(call.thread).ok().and_then(|thread| {
            let (process, parent) = origin(thread)?;
            PendingExec::seize(thread, process, parent == std::process::id())
        });
        // Nobody is there any more: then nobody waits.
        let _ = sys::reply_to_syscall(listener, call.id, SyscallReply::Continue);
        let Some(traced) = traced.and_then(PendingExec::await_exec) else {
            return;
        };
        let pid = traced.pid();
        let mut state = lock(&self.state);
        match PatchedProcess::put(&traced, pid, &state.parameters) {
            Ok(patched) => {
                state.refused.remove(&pid);
                state.patched.insert(pid, patched);
            }
            // It runs nevertheless, and is told of when its clock is to be wrong.
            Err(why) => drop(state.refused.insert(pid, why)),
        }
        drop(state);
        // One that has ended needs not be let go.
        let _ = traced.detach();
    }
}

/// The process that a thread belongs to, and that one's parent.
fn origin(thread: i32) -> Option<(i32, u32)> {
    let status = fs::read_to_string(format!("/proc/{thread}/status")).ok()?;
    let field = |name| status.lines().find_map(|line| line.strip_prefix(name));
    let process = field("Tgid:")?.trim().parse().ok()?;
    Some((process, field("PPid:")?.trim().parse().ok()?))
}
