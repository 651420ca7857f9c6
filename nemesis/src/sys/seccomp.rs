//! Seccomp user notification: a filter that suspends selected system calls until a listener
//! replies.
//!
//! The child installs the filter between fork and exec, and sends the listener's descriptor to the
//! parent over a socket. See `linux/seccomp.h` and seccomp_unotify(2).

use std::{
    fs::File,
    io::{self, IoSlice, IoSliceMut},
    mem::MaybeUninit,
    os::{
        fd::{AsFd, AsRawFd, FromRawFd, OwnedFd},
        unix::{net::UnixStream, process::CommandExt},
    },
    process::Command,
    thread,
    time::Duration,
};

use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    net::{
        RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
        SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
    },
};

use super::call_rule::{AUDIT_ARCH, CallRule, low_half, program};

/// Returns true if filters are implemented for this CPU architecture.
pub(crate) fn can_filter_calls() -> bool {
    AUDIT_ARCH.is_some()
}

/// The flags with which a process sends its listener. They mean nothing for a Unix socket. A filter
/// must let this one call pass, because nobody can reply to it yet.
pub(crate) const HANDOVER: SendFlags = SendFlags::CONFIRM.union(SendFlags::DONTROUTE);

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

/// The system calls that replace the calling process's executable.
pub(crate) const EXEC_CALLS: [i64; 2] = [libc::SYS_execve, libc::SYS_execveat];

/// A filter, with the thread that waits for its listener.
pub(crate) struct Filter {
    steps: Vec<libc::sock_filter>,
    is_required: bool,
    /// The socket through which the filtered process sends the listener.
    socket: OwnedFd,
}

impl Filter {
    /// Prepares a filter that suspends `calls`, and starts a thread that passes its listener to
    /// `serve`. A filter that `is_required` also fails the setup of io_uring, which would bypass
    /// it. Any other is skipped in a process that already has a listener or cannot have one.
    pub(crate) fn new(
        calls: &[CallRule],
        is_required: bool,
        serve: impl FnOnce(&OwnedFd) + Send + 'static,
    ) -> io::Result<Self> {
        let (receiver, sender) = UnixStream::pair()?;
        let thread = thread::Builder::new().name("system calls".to_owned());
        thread.spawn(move || {
            // No listener arrives if the filter is never installed.
            if let Ok(Some(listener)) = receive_listener(&receiver.into()) {
                wake_on_this_cpu(&listener);
                serve(&listener);
            }
        })?;
        let blocked = is_required.then_some(libc::SYS_io_uring_setup);
        Ok(Self {
            steps: program(calls, blocked.as_slice()),
            is_required,
            socket: sender.into(),
        })
    }

    /// Applies the filter to the calling thread and whatever it starts.
    pub(crate) fn install(&self) -> io::Result<()> {
        if self.is_required {
            nix::sys::prctl::set_no_new_privs()?;
        } else if !can_filter_calls() {
            return Ok(());
        }
        match install(&self.steps) {
            Err(_) if !self.is_required => Ok(()),
            listener => send(&self.socket, &listener?),
        }
    }

    /// Applies the filter to `command` and its descendants.
    pub(crate) fn install_before_exec(self, command: &mut Command) {
        // SAFETY: between fork and exec, the closure calls only prctl, seccomp, sendmsg and close,
        // on memory that was allocated earlier. It does not allocate or lock.
        unsafe { command.pre_exec(move || self.install()) };
    }
}

fn install(filter: &[libc::sock_filter]) -> io::Result<OwnedFd> {
    let program = libc::sock_fprog {
        len: u16::try_from(filter.len()).unwrap_or(u16::MAX),
        filter: filter.as_ptr().cast_mut(),
    };
    // Since Linux 5.19, the second flag keeps signals from restarting a suspended call.
    let listener = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER;
    for flags in [
        listener | libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV,
        listener,
    ] {
        // SAFETY: `program` points to `filter`, which is live and only read.
        let fd = unsafe {
            let mode = libc::SECCOMP_SET_MODE_FILTER;
            libc::syscall(libc::SYS_seccomp, mode, flags, &raw const program)
        };
        if let Ok(fd @ 0..) = i32::try_from(fd) {
            // SAFETY: the descriptor was just opened and has no other owner.
            return Ok(unsafe { OwnedFd::from_raw_fd(fd) });
        }
        let error = io::Error::last_os_error();
        if error.raw_os_error() != Some(libc::EINVAL) {
            return Err(error);
        }
    }
    Err(io::Error::from_raw_os_error(libc::EINVAL))
}

/// The size of a control message with one descriptor, including alignment.
const CONTROL_BYTES: usize = rustix::cmsg_space!(ScmRights(1));

/// Sends `descriptor` through `socket`. It runs between fork and exec, so it must not allocate.
fn send(socket: &OwnedFd, descriptor: &OwnedFd) -> io::Result<()> {
    let descriptors = [descriptor.as_fd()];
    let mut space = [MaybeUninit::uninit(); CONTROL_BYTES];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&descriptors));
    let data = [IoSlice::new(&[0])];
    sendmsg(socket, &data, &mut control, HANDOVER)?;
    Ok(())
}

/// Makes the caller and the listener hand their CPU to each other, which is several times faster
/// than waking another. Kernels before Linux 6.6 reject the request.
fn wake_on_this_cpu(listener: &OwnedFd) {
    const SYNC_WAKE_UP: libc::c_ulong = 1;
    let request = nix::request_code_write!(b'!', 4, size_of::<u64>());
    // SAFETY: SECCOMP_IOCTL_NOTIF_SET_FLAGS takes its flags by value.
    unsafe { libc::ioctl(listener.as_raw_fd(), request, SYNC_WAKE_UP) };
}

/// Receives the listener from `socket`. Returns `None` if the command closed it without sending
/// one.
fn receive_listener(socket: &OwnedFd) -> io::Result<Option<OwnedFd>> {
    let mut byte = [0];
    let mut space = [MaybeUninit::uninit(); CONTROL_BYTES];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let mut data = [IoSliceMut::new(&mut byte)];
    recvmsg(socket, &mut data, &mut control, RecvFlags::CMSG_CLOEXEC)?;
    Ok(match control.drain().next() {
        Some(RecvAncillaryMessage::ScmRights(mut descriptors)) => descriptors.next(),
        _ => None,
    })
}

/// Waits up to `timeout` for the next suspended call. Returns `None` on timeout or if its caller
/// has exited. Fails once the last process with this filter has exited.
pub(crate) fn receive_syscall(
    listener: &OwnedFd,
    timeout: Option<Duration>,
) -> io::Result<Option<Syscall>> {
    let timeout = timeout.and_then(|timeout| Timespec::try_from(timeout).ok());
    let mut fds = [PollFd::new(listener, PollFlags::IN)];
    // If the poll is interrupted, this returns `None` and the caller retries.
    let _ = poll(&mut fds, timeout.as_ref());
    if fds[0].revents().intersects(PollFlags::HUP | PollFlags::ERR) {
        return Err(io::ErrorKind::BrokenPipe.into());
    }
    if !fds[0].revents().contains(PollFlags::IN) {
        return Ok(None);
    }
    // SAFETY: seccomp_notif is a C struct of integers, so all zeros is a valid value. The kernel
    // also requires it to be zeroed.
    let mut notification: libc::seccomp_notif = unsafe { std::mem::zeroed() };
    // SAFETY: the ioctl takes a pointer to a seccomp_notif, and `notification` is a live local.
    let received = unsafe {
        let request = libc::SECCOMP_IOCTL_NOTIF_RECV;
        libc::ioctl(listener.as_raw_fd(), request, &raw mut notification)
    };
    Ok((received >= 0).then_some(Syscall {
        id: notification.id,
        thread: notification.pid,
        number: notification.data.nr.into(),
        args: notification.data.args,
        instruction_pointer: notification.data.instruction_pointer,
    }))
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
