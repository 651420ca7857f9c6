//! Safe wrappers for system calls that `nix` and `rustix` do not cover safely. Apart from
//! `allocator.rs`, this is the crate's only unsafe code.
//!
//! Each `unsafe` block has a `SAFETY` comment that explains why the function is safe for any
//! caller.
#![allow(unsafe_code)]

mod block;
mod boot;
mod call_listener;
mod call_rule;
mod exit_info;
#[cfg(target_arch = "x86_64")]
mod kernel_clock;
mod name_service;
mod packet_socket;
mod priority;
#[cfg(target_arch = "x86_64")]
mod ptrace;
mod seccomp;
#[cfg(target_arch = "x86_64")]
pub(crate) mod skew;
mod socket_drops;
mod terminal;
mod tun;

use std::{
    io, os::fd::OwnedFd, os::unix::process::CommandExt, process::Command, sync::Arc, time::Duration,
};

use nix::{
    sched::{CloneFlags, setns},
    sys::{
        resource::{Resource, setrlimit},
        signal::{SigHandler, SigSet, Signal, signal},
    },
    unistd::{ForkResult, fork},
};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

pub(crate) use block::{attach_loop_device, shut_down_file_system, spawn_isolated};
pub(crate) use boot::Boot;
pub use boot::{Machine, show_boot_id};
pub(crate) use call_listener::{Syscall, SyscallReply, reply_to_syscall};
pub(crate) use call_rule::CallRule;
pub(crate) use exit_info::reaped_status;
#[cfg(target_arch = "x86_64")]
pub(crate) use kernel_clock::KernelClock;
pub use name_service::use_built_in_name_services;
pub(crate) use packet_socket::{open_packet_socket, overrun};
pub(crate) use priority::raise_priority;
#[cfg(target_arch = "x86_64")]
pub(crate) use ptrace::{
    PendingExec, RESTART_UNLESS_HANDLED, TracedProcess, restart_calls, trace_from_exec,
};
pub(crate) use seccomp::{EXEC_CALLS, Filter, HANDOVER, can_filter_calls};
pub(crate) use socket_drops::{drop_packets, dropped_packets};
pub use terminal::{control_terminal_before_exec, copy_window_size};
pub(crate) use tun::{
    assign, configure_interface, open_tun, raise_loopback, set_mtu, switch_offloads_off,
};

/// Forks the current process, which must have a single thread.
///
/// # Panics
///
/// Panics if there are other threads, because the child could inherit locks that are never
/// released.
pub(crate) fn fork_single_threaded() -> io::Result<ForkResult> {
    let threads = std::fs::read_dir("/proc/self/task")?.count();
    assert_eq!(threads, 1, "forking with other threads alive");
    // SAFETY: fork is unsound only in a multithreaded process, whose locks and invariants the child
    // could inherit in any state. The check above found one thread, and only this thread could have
    // started another since.
    Ok(unsafe { fork() }?)
}

/// Exits immediately without running destructors or flushing buffers, which a forked process shares
/// with its parent.
pub(crate) fn exit_now(code: i32) -> ! {
    // SAFETY: _exit takes no pointers and does not return.
    unsafe { libc::_exit(code) }
}

/// Waits up to `timeout` for any process in `pidfds` to exit. Returns true if one has exited.
pub(crate) fn await_exit<'a>(
    pidfds: impl IntoIterator<Item = &'a OwnedFd>,
    timeout: Option<Duration>,
) -> bool {
    let timeout = timeout.and_then(|timeout| Timespec::try_from(timeout).ok());
    let mut fds = Vec::from_iter(pidfds.into_iter().map(|fd| PollFd::new(fd, PollFlags::IN)));
    loop {
        // Retry on EINTR, the only error possible with open pidfds.
        if let Ok(ended) = poll(&mut fds, timeout.as_ref()) {
            return ended > 0;
        }
    }
}

/// Resets the signal `which` to its default disposition.
pub(crate) fn reset_signal(which: Signal) -> io::Result<()> {
    // SAFETY: the default disposition installs no handler, so no unsound handler can run.
    unsafe { signal(which, SigHandler::SigDfl) }?;
    Ok(())
}

/// Configures `command` to unblock all signals before exec.
pub(crate) fn unblock_before_exec(command: &mut Command) {
    // SAFETY: between fork and exec, the closure calls only sigemptyset and pthread_sigmask.
    unsafe { command.pre_exec(|| Ok(SigSet::empty().thread_set_mask()?)) };
}

/// Configures `command` to enter `namespace` before exec, with all signals unblocked and at their
/// default disposition.
pub(crate) fn enter_before_exec(command: &mut Command, namespace: Arc<OwnedFd>) {
    let prepare = move || {
        setns(namespace.as_ref(), CloneFlags::CLONE_NEWNET)?;
        reset_inheritance()
    };
    // SAFETY: between fork and exec, the closure calls only setns, close_range, signal, sigemptyset
    // and pthread_sigmask. It does not allocate, lock, or access state shared with other threads.
    unsafe { command.pre_exec(prepare) };
}

/// Configures `command` to set `RLIMIT_LOCKS` to `mark` before exec, with all signals unblocked and
/// at their default disposition. Linux ignores that limit, so it serves as an inherited tag by
/// which a node's processes can be found.
pub(crate) fn mark_before_exec(command: &mut Command, mark: u64) {
    let prepare = move || {
        setrlimit(Resource::RLIMIT_LOCKS, mark, mark)?;
        reset_inheritance()
    };
    // SAFETY: as in `enter_before_exec`, with setrlimit in place of setns.
    unsafe { command.pre_exec(prepare) };
}

/// Configures `command` to enter `boot` before exec, which gives it the boot id and the shared
/// memory of its node's latest simulated reboot.
pub(crate) fn boot_before_exec(command: &mut Command, boot: Arc<Boot>) {
    // SAFETY: `Boot::enter` calls only setns, unshare, mount and umount2, on paths that were
    // allocated earlier. It does not allocate or lock.
    unsafe { command.pre_exec(move || boot.enter()) };
}

/// Makes spawning `command` fail with the error number of `error`.
pub(crate) fn fail_before_exec(command: &mut Command, error: &io::Error) {
    let number = error.raw_os_error().unwrap_or(libc::EIO);
    // SAFETY: the closure makes no call and does not allocate.
    unsafe { command.pre_exec(move || Err(io::Error::from_raw_os_error(number))) };
}

/// Keeps the next program from inheriting the state of signals, and descriptors other than the
/// standard streams. Those can come from whatever started the harness.
fn reset_inheritance() -> io::Result<()> {
    // SAFETY: this only sets a flag, and closes nothing that the code before exec still uses.
    unsafe {
        libc::syscall(
            libc::SYS_close_range,
            3,
            u32::MAX,
            libc::CLOSE_RANGE_CLOEXEC,
        )
    };
    for number in 1..=libc::SIGRTMAX() {
        // SAFETY: signal is async-signal-safe, and the default disposition installs no handler.
        // The call fails for SIGKILL, SIGSTOP and the C library's internal signals, which already
        // have their default disposition.
        unsafe { libc::signal(number, libc::SIG_DFL) };
    }
    Ok(SigSet::empty().thread_set_mask()?)
}

/// Removes the System V shared memory segment `id`, if it still exists.
pub(crate) fn remove_shared_memory(id: i32) {
    // SAFETY: IPC_RMID ignores the pointer.
    unsafe { libc::shmctl(id, libc::IPC_RMID, std::ptr::null_mut()) };
}

/// Finds `program` on the `PATH`, or in the directories of administrative commands, which an
/// unprivileged user's `PATH` often omits.
pub(crate) fn find_program(program: &str) -> Option<std::path::PathBuf> {
    let mut path = std::env::var_os("PATH").unwrap_or_default();
    path.push(":/usr/local/sbin:/usr/sbin:/sbin");
    let mut candidates = std::env::split_paths(&path).map(|directory| directory.join(program));
    candidates.find(|candidate| candidate.is_file())
}
