//! Installs the clock patch in every executable that a node's processes run after it has started.
//!
//! The patch is code in the vDSO that adds the node's clock *skew*, or error, to the time. Each
//! exec maps a new, unpatched vDSO.
//!
//! ```text
//!  node ── execve ──▶ seccomp filter ──▶ a new thread: attaches with ptrace, continues the call
//!                                          │ the executable is loaded but has not run yet
//!                                          ▼ patches its vDSO and detaches
//! ```

use std::{fs, os::fd::OwnedFd, sync::Arc, thread};

use super::{NodeClock, lock, patch::PatchedProcess};
use crate::sys::{self, PendingExec, Syscall, SyscallReply};

impl NodeClock {
    /// Continues the intercepted exec `call`, and patches the new executable before it runs.
    ///
    /// The work runs on a new thread, because the thread that serves the seccomp `listener` must
    /// not wait for the caller. If the exec fails, the caller may make another intercepted call
    /// before ptrace has stopped it, and it cannot stop until that call has a reply.
    pub(super) fn follow(self: &Arc<Self>, listener: &OwnedFd, call: &Syscall) {
        let tracer = listener.try_clone().and_then(|listener| {
            let (clock, call) = (Arc::clone(self), *call);
            let builder = thread::Builder::new().name("exec tracer".to_owned());
            builder.spawn(move || clock.trace_exec(&listener, &call))
        });

        if tracer.is_err() {
            // Let it run unpatched. That is reported when a skew is applied.
            let _ = sys::reply_to_syscall(listener, call.id, SyscallReply::Continue);
        }
    }

    /// Does the work of [`NodeClock::follow`]. If the caller is still traced for an exec that has
    /// failed, that tracer patches the new executable.
    fn trace_exec(&self, listener: &OwnedFd, call: &Syscall) {
        let traced = i32::try_from(call.thread).ok().and_then(|thread| {
            let (process, parent) = pid_and_parent(thread)?;
            let is_own_child = parent == std::process::id();
            PendingExec::seize(thread, process, is_own_child)
        });
        // The reply fails only if the caller has exited.
        let _ = sys::reply_to_syscall(listener, call.id, SyscallReply::Continue);
        let Some(traced) = traced.and_then(PendingExec::await_exec) else {
            return;
        };
        let pid = traced.pid();
        let mut state = lock(&self.state);
        match PatchedProcess::inject(&traced, pid, &self.wall.parameters()) {
            Ok(patched) => {
                state.failures.remove(&pid);
                state.patched.insert(pid, patched);
            }
            // Let it run unpatched. The failure is reported when a skew is applied.
            Err(why) => {
                state.failures.insert(pid, why);
            }
        }
        drop(state);
        // Detaching fails harmlessly if the process has exited.
        let _ = traced.detach();
    }
}

/// Returns the pid and parent pid of the process that `thread` belongs to.
fn pid_and_parent(thread: i32) -> Option<(i32, u32)> {
    let status = fs::read_to_string(format!("/proc/{thread}/status")).ok()?;
    let field = |name| status.lines().find_map(|line| line.strip_prefix(name));
    let process = field("Tgid:")?.trim().parse().ok()?;
    Some((process, field("PPid:")?.trim().parse().ok()?))
}
