//! Seccomp user notification: a filter that suspends selected system calls until a listener
//! replies.
//!
//! The child installs the filter between fork and exec, and sends the listener's descriptor to the
//! parent over a socket. See `linux/seccomp.h` and seccomp_unotify(2).

use std::{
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

/// The audit architecture (`linux/audit.h`) for which the `libc::SYS_…` numbers are valid.
#[cfg(target_arch = "x86_64")]
const AUDIT_ARCH: Option<u32> = Some(0xc000_003e);
#[cfg(target_arch = "aarch64")]
const AUDIT_ARCH: Option<u32> = Some(0xc000_00b7);
#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
const AUDIT_ARCH: Option<u32> = None;

/// Returns true if filters are implemented for this CPU architecture.
pub(crate) fn can_filter_calls() -> bool {
    AUDIT_ARCH.is_some()
}

/// The flags with which a process sends its listener. They mean nothing for a Unix socket. A filter
/// must let this one call pass, because nobody can reply to it yet.
pub(crate) const HANDOVER: SendFlags = SendFlags::CONFIRM.union(SendFlags::DONTROUTE);

/// The condition under which a filter suspends a system call.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CallRule {
    /// The system call number, one of `libc::SYS_…`.
    pub(crate) number: i64,
    /// The index of an argument, a value for its low 32 bits, and whether the two must be equal.
    argument: Option<(u32, u32, bool)>,
}

impl CallRule {
    pub(crate) fn only_if(number: i64, argument: u32, value: u32) -> Self {
        let argument = Some((argument, value, true));
        Self { number, argument }
    }

    pub(crate) fn unless(number: i64, argument: u32, value: u32) -> Self {
        let argument = Some((argument, value, false));
        Self { number, argument }
    }
}

impl From<i64> for CallRule {
    fn from(number: i64) -> Self {
        let argument = None;
        Self { number, argument }
    }
}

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

/// Builds a BPF program that suspends `calls`, fails `blocked` with ENOSYS, and allows everything
/// else.
fn program(calls: &[CallRule], blocked: &[i64]) -> Vec<libc::sock_filter> {
    const LOAD: u32 = libc::BPF_LD | libc::BPF_W | libc::BPF_ABS;
    const IS: u32 = libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K;
    const RETURN: u32 = libc::BPF_RET | libc::BPF_K;
    // Offsets in `struct seccomp_data`.
    const NUMBER: u32 = 0;
    const ARCH: u32 = 4;
    const ARGUMENTS: u32 = 16;
    let code = |code: u32| u16::try_from(code).expect("codes are 16 bits");
    let step = |opcode: u32, k: u32| libc::sock_filter {
        code: code(opcode),
        jt: 0,
        jf: 0,
        k,
    };
    let skip = |k: u32, [jt, jf]: [u8; 2]| libc::sock_filter {
        jt,
        jf,
        ..step(IS, k)
    };
    let number = |call: i64| u32::try_from(call).expect("numbers of calls are small");
    let missing = libc::SECCOMP_RET_ERRNO | u32::try_from(libc::ENOSYS).expect("a small number");
    let [allow, suspend] = [libc::SECCOMP_RET_ALLOW, libc::SECCOMP_RET_USER_NOTIF];
    // Other architectures number their calls differently. Such a program may escape a disk fault,
    // which is then not confirmed, but it must not escape a partition.
    let guards_network = calls.iter().any(|it| it.number == libc::SYS_connect);
    let foreign = if guards_network {
        libc::SECCOMP_RET_KILL_PROCESS
    } else {
        allow
    };
    let mut steps = vec![
        step(LOAD, ARCH),
        skip(AUDIT_ARCH.unwrap_or_default(), [1, 0]),
        step(RETURN, foreign),
        step(LOAD, NUMBER),
    ];
    for call in blocked {
        steps.extend([skip(number(*call), [0, 1]), step(RETURN, missing)]);
    }
    for call in calls {
        match call.argument {
            None => steps.extend([skip(number(call.number), [0, 1]), step(RETURN, suspend)]),
            Some((index, value, is_equal)) => steps.extend([
                skip(number(call.number), [0, 4]),
                step(LOAD, ARGUMENTS + 8 * index),
                skip(value, [(!is_equal).into(), is_equal.into()]),
                step(RETURN, suspend),
                step(RETURN, allow),
            ]),
        }
    }
    steps.push(step(RETURN, allow));
    steps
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
    let (mut byte, mut space) = ([0], [MaybeUninit::uninit(); CONTROL_BYTES]);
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
    }))
}

/// Replies to the suspended call `id`. Returns false if its caller has exited.
pub(crate) fn reply_to_syscall(listener: &OwnedFd, id: u64, reply: SyscallReply) -> bool {
    let continues = u32::try_from(libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE).unwrap_or(1);
    let (error, flags) = match reply {
        SyscallReply::Continue => (0, continues),
        SyscallReply::Errno(number) => (-number, 0),
        SyscallReply::FakeSuccess => (0, 0),
    };
    let mut response = libc::seccomp_notif_resp {
        id,
        val: 0,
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
