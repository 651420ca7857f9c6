//! Receives the system calls that a seccomp filter has suspended, and replies to them.
//!
//! The *listener* is the file descriptor on which the kernel delivers those calls. Before Linux
//! 7.4, a signal can make a call fail with EINTR until it has been received. One thread therefore
//! only receives, at a high priority, and another does whatever may take time:
//!
//! ```text
//!  node ── call ──▶ filter ──▶ receiving thread ──▶ queue ──▶ serving thread ── reply ──▶ node
//! ```

use std::{
    fs::File,
    io,
    os::fd::{AsRawFd, OwnedFd},
    sync::{
        Arc,
        mpsc::{self, Receiver, RecvTimeoutError, Sender},
    },
    thread,
    time::Duration,
};

use nix::errno::Errno;
use rustix::event::{PollFd, PollFlags, poll};

use super::{call_rule::low_half, priority::raise_priority};

/// A suspended system call.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Syscall {
    /// The notification id, which the reply must carry.
    pub(crate) id: u64,
    /// The id of the calling thread.
    pub(crate) thread: u32,
    /// The system call number, one of `libc::SYS_…`.
    pub(crate) number: i64,
    /// The raw arguments.
    pub(crate) args: [u64; 6],
    /// The address of the instruction after the call.
    pub(crate) instruction_pointer: u64,
}

impl Syscall {
    /// Returns the argument `index` as a C `int`, without the upper half of its register.
    pub(crate) fn int(&self, index: usize) -> i32 {
        low_half(self.args[index]).cast_signed()
    }

    /// Opens the caller's memory for reading and writing.
    pub(crate) fn memory(&self) -> io::Result<File> {
        let path = format!("/proc/{}/mem", self.thread);
        File::options().read(true).write(true).open(path)
    }
}

/// The listener's decision for a suspended call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SyscallReply {
    /// Execute the call normally.
    Continue,
    /// Fail with this errno, without executing the call.
    Errno(i32),
    /// Return 0 without executing the call.
    FakeSuccess,
    /// Return this value without executing the call.
    Value(i64),
}

/// The listener of an installed filter.
pub(crate) struct CallListener {
    descriptor: Arc<OwnedFd>,
    /// The calls that have been received, oldest first.
    queue: Receiver<Syscall>,
}

impl CallListener {
    /// Starts the receiving thread, and the one that runs `serve`. Both end immediately if
    /// `await_descriptor` returns `None`, because the filter was never installed.
    pub(super) fn start(
        await_descriptor: impl FnOnce() -> Option<OwnedFd> + Send + 'static,
        serve: impl FnOnce(Self) + Send + 'static,
    ) -> io::Result<()> {
        let named = |name: &str| thread::Builder::new().name(name.to_owned());
        let (handover, listeners) = mpsc::channel();

        named("system calls").spawn(move || {
            if let Ok(listener) = listeners.recv() {
                serve(listener);
            }
        })?;

        named("call receiver").spawn(move || {
            raise_priority();
            let Some(descriptor) = await_descriptor().map(Arc::new) else {
                return;
            };
            wake_on_this_cpu(&descriptor);

            let (calls, queue) = mpsc::channel();
            let listener = Self {
                descriptor: Arc::clone(&descriptor),
                queue,
            };
            if handover.send(listener).is_ok() {
                forward_calls(&descriptor, &calls);
            }
        })?;
        Ok(())
    }

    /// Returns the descriptor for [`reply_to_syscall`].
    pub(crate) fn descriptor(&self) -> &OwnedFd {
        &self.descriptor
    }

    /// Waits up to `timeout` for the next suspended call. Returns `None` on timeout or if its
    /// caller no longer waits. Fails once the last process with this filter has exited.
    pub(crate) fn next_call(&self, timeout: Option<Duration>) -> io::Result<Option<Syscall>> {
        match self.queue.recv_timeout(timeout.unwrap_or(Duration::MAX)) {
            // The thread id and the addresses in an abandoned call may have been reused.
            Ok(call) => Ok(awaits_reply(&self.descriptor, call.id).then_some(call)),
            Err(RecvTimeoutError::Timeout) => Ok(None),
            Err(RecvTimeoutError::Disconnected) => Err(io::ErrorKind::BrokenPipe.into()),
        }
    }
}

/// Makes the caller and the listener hand their CPU to each other, which is several times faster
/// than waking another. Kernels before Linux 6.6 reject the request.
fn wake_on_this_cpu(listener: &OwnedFd) {
    const SYNC_WAKE_UP: libc::c_ulong = 1;
    let request = nix::request_code_write!(b'!', 4, size_of::<u64>());
    // SAFETY: SECCOMP_IOCTL_NOTIF_SET_FLAGS takes its flags by value.
    unsafe { libc::ioctl(listener.as_raw_fd(), request, SYNC_WAKE_UP) };
}

/// Passes each call to `calls`, until no process has the filter or no thread serves it.
fn forward_calls(listener: &OwnedFd, calls: &Sender<Syscall>) {
    while let Some(call) = receive_syscall(listener) {
        if calls.send(call).is_err() {
            return;
        }
    }
}

/// Waits for the next suspended call. Returns `None` once the last process with this filter has
/// exited.
pub(super) fn receive_syscall(listener: &OwnedFd) -> Option<Syscall> {
    loop {
        let mut fds = [PollFd::new(listener, PollFlags::IN)];
        // An error, in the result or as an event, means that the poll was interrupted.
        let _ = poll(&mut fds, None);
        let events = fds[0].revents();

        if events.contains(PollFlags::HUP) {
            return None;
        }
        if events.contains(PollFlags::IN)
            && let Some(call) = take_notification(listener)
        {
            return Some(call);
        }
    }
}

/// Receives the call that a poll has announced, unless a signal has withdrawn it since.
fn take_notification(listener: &OwnedFd) -> Option<Syscall> {
    // SAFETY: seccomp_notif is a C struct of integers, so all zeros is a valid value. The kernel
    // also requires it to be zeroed.
    let mut notification: libc::seccomp_notif = unsafe { std::mem::zeroed() };
    // SAFETY: the ioctl takes a pointer to a seccomp_notif, and `notification` is a live local.
    let received = unsafe {
        let request = libc::SECCOMP_IOCTL_NOTIF_RECV;
        libc::ioctl(listener.as_raw_fd(), request, &raw mut notification)
    };

    (received >= 0).then_some(Syscall {
        id: notification.id,
        thread: notification.pid,
        number: notification.data.nr.into(),
        args: notification.data.args,
        instruction_pointer: notification.data.instruction_pointer,
    })
}

/// Returns true if the call `id` has been received, and its caller still waits for the reply. If
/// the check fails for another reason, the caller is assumed to be waiting.
pub(super) fn awaits_reply(listener: &OwnedFd, id: u64) -> bool {
    // SAFETY: the ioctl takes a pointer to an id, which is a live local and only read.
    let result = unsafe {
        let request = libc::SECCOMP_IOCTL_NOTIF_ID_VALID;
        libc::ioctl(listener.as_raw_fd(), request, &raw const id)
    };
    Errno::result(result) != Err(Errno::ENOENT)
}

/// Replies to the suspended call `id`. Returns false if its caller has exited.
pub(crate) fn reply_to_syscall(listener: &OwnedFd, id: u64, reply: SyscallReply) -> bool {
    let continues = u32::try_from(libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE).unwrap_or(1);
    let (val, error, flags) = match reply {
        SyscallReply::Continue => (0, 0, continues),
        SyscallReply::Errno(number) => (0, -number, 0),
        SyscallReply::FakeSuccess => (0, 0, 0),
        SyscallReply::Value(value) => (value, 0, 0),
    };
    let mut response = libc::seccomp_notif_resp {
        id,
        val,
        error,
        flags,
    };
    // SAFETY: the ioctl takes a pointer to a seccomp_notif_resp, and `response` is a live local.
    let sent = unsafe {
        let request = libc::SECCOMP_IOCTL_NOTIF_SEND;
        libc::ioctl(listener.as_raw_fd(), request, &raw mut response)
    };
    sent == 0
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::sys::Filter;

    #[test]
    fn queued_call_of_a_killed_process_is_dropped() {
        let (handover, listeners) = mpsc::channel();
        let serve = move |listener: CallListener| handover.send(listener).unwrap();
        let filter = Filter::new(&[libc::SYS_getppid.into()], true, serve).unwrap();
        let mut command = Command::new("sh");
        filter.install_before_exec(command.args(["-c", ": $PPID"]));
        let mut caller = command.spawn().unwrap();

        let CallListener { descriptor, queue } = listeners.recv().unwrap();
        let call = queue.recv().unwrap();
        let (calls, queue) = mpsc::channel();
        let listener = CallListener { descriptor, queue };
        let is_served = || {
            calls.send(call).unwrap();
            listener.next_call(None).unwrap().is_some()
        };
        let is_served_while_alive = is_served();

        caller.kill().unwrap();
        caller.wait().unwrap();
        assert_eq!((is_served_while_alive, is_served()), (true, false));
    }
}
