//! Patches every executable that a node's processes run after the node has started.
//!
//! ```text
//!  node ── execve ──▶ seccomp filter ──▶ listener thread: attaches with ptrace, continues the call
//!                                          │ the executable is loaded but has not run yet
//!                                          ▼ patches its vDSO and detaches
//! ```

use std::{fs, io, os::fd::OwnedFd, process::Command, sync::Arc};

use super::{NodeClock, lock, patch::PatchedProcess};
use crate::sys::{self, PendingExec, Syscall, SyscallReply};

/// Installs a seccomp filter that reports the exec calls of `command`, unless the process gets
/// another listener. A disk backend's listener passes exec calls to [`NodeClock::follow`]
/// itself.
pub(super) fn start(clock: &Arc<NodeClock>, command: &mut Command) -> io::Result<()> {
    if !sys::can_filter_calls() {
        return Ok(());
    }
    let (name, clock) = (format!("execs of {}", clock.node), Arc::clone(clock));
    let socket = sys::spawn_listener(name, move |listener| serve(listener, &clock))?;
    sys::try_filter_before_exec(command, &sys::EXEC_CALLS, socket);
    Ok(())
}

/// Handles notifications until the last process with this filter has exited.
fn serve(listener: &OwnedFd, clock: &NodeClock) {
    while let Ok(call) = sys::receive_syscall(listener, None) {
        if let Some(call) = call {
            clock.follow(listener, &call);
        }
    }
}

impl NodeClock {
    /// Continues the intercepted exec `call`, and patches the new executable before it runs.
    pub(crate) fn follow(&self, listener: &OwnedFd, call: &Syscall) {
        let traced = i32::try_from(call.thread).ok().and_then(|thread| {
            let (process, parent) = origin(thread)?;
            PendingExec::seize(thread, process, parent == std::process::id())
        });
        // The reply fails only if the caller has exited.
        let _ = sys::reply_to_syscall(listener, call.id, SyscallReply::Continue);
        let Some(traced) = traced.and_then(PendingExec::await_exec) else {
            return;
        };
        let pid = traced.pid();
        let mut state = lock(&self.state);
        match PatchedProcess::inject(&traced, pid, &state.parameters) {
            Ok(patched) => {
                state.failures.remove(&pid);
                state.patched.insert(pid, patched);
            }
            // Let it run unpatched. The failure is reported when a skew is applied.
            Err(why) => drop(state.failures.insert(pid, why)),
        }
        drop(state);
        // Detaching fails harmlessly if the process has exited.
        let _ = traced.detach();
    }
}

/// Returns the pid and parent pid of the process that `thread` belongs to.
fn origin(thread: i32) -> Option<(i32, u32)> {
    let status = fs::read_to_string(format!("/proc/{thread}/status")).ok()?;
    let field = |name| status.lines().find_map(|line| line.strip_prefix(name));
    let process = field("Tgid:")?.trim().parse().ok()?;
    Some((process, field("PPid:")?.trim().parse().ok()?))
}
