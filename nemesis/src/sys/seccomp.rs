//! Calls of a process that wait for an answer of ours: a seccomp filter with a listener.
//!
//! The filter is installed between fork and exec, in the child, which sends the listener's
//! descriptor through a socket. `linux/seccomp.h`, seccomp_unotify(2).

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

/// The architecture whose numbers `libc::SYS_…` are, as the kernel tells a filter: `linux/audit.h`.
#[cfg(target_arch = "x86_64")]
const AUDIT_ARCH: Option<u32> = Some(0xc000_003e);
#[cfg(target_arch = "aarch64")]
const AUDIT_ARCH: Option<u32> = Some(0xc000_00b7);
#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
const AUDIT_ARCH: Option<u32> = None;

/// Whether filters can be made for this processor.
pub(crate) fn can_filter_calls() -> bool {
    AUDIT_ARCH.is_some()
}

/// A call that waits for an answer.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Syscall {
    /// Under which it is answered.
    pub(crate) id: u64,
    /// The thread that makes it.
    pub(crate) thread: u32,
    /// Its number: `libc::SYS_…`.
    pub(crate) number: i64,
    /// Its arguments.
    pub(crate) args: [u64; 6],
}

/// What becomes of a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SyscallReply {
    /// The kernel does it.
    Continue,
    /// It fails with this number, and nothing is done.
    Errno(i32),
    /// It returns 0, and nothing is done.
    FakeSuccess,
}

/// What executes a program in the place of its caller.
pub(crate) const EXEC_CALLS: [i64; 2] = [libc::SYS_execve, libc::SYS_execveat];

/// Makes `command`, and whoever comes of it, wait for an answer before it executes a program; the
/// listener for that is sent through `socket`. None is sent where there can be none: a process has
/// one filter with a listener, and may have that of a disk or of a container runtime already.
#[cfg(target_arch = "x86_64")]
pub(crate) fn follow_before_exec(command: &mut Command, socket: OwnedFd) {
    let filter = program(&EXEC_CALLS, &[]);
    let try_to = move || match install(&filter) {
        Ok(listener) => send(&socket, &listener),
        Err(_) => Ok(()),
    };
    // SAFETY: between fork and exec the closure calls seccomp, sendmsg and close only, on memory
    // that was allocated before: no allocation, no lock.
    unsafe { command.pre_exec(try_to) };
}

/// Makes `command` start with a filter that has these calls wait for an answer; the listener for
/// them is sent through `socket`. Rings of requests, which no filter sees, are refused as if the
/// kernel had none.
pub(crate) fn filter_before_exec(command: &mut Command, calls: &[i64], socket: OwnedFd) {
    let filter = program(calls, &[libc::SYS_io_uring_setup]);
    let install = move || {
        nix::sys::prctl::set_no_new_privs()?;
        let listener = install(&filter)?;
        send(&socket, &listener)
    };
    // SAFETY: between fork and exec the closure calls prctl, seccomp, sendmsg and close only, on
    // memory that was allocated before: no allocation, no lock.
    unsafe { command.pre_exec(install) };
}

/// Loads the architecture and the number, and compares: any of `calls` waits for an answer, and any
/// of `refused` fails as if the kernel had none.
fn program(calls: &[i64], refused: &[i64]) -> Vec<libc::sock_filter> {
    const LOAD: u32 = libc::BPF_LD | libc::BPF_W | libc::BPF_ABS;
    const IS: u32 = libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K;
    const RETURN: u32 = libc::BPF_RET | libc::BPF_K;
    // Offsets in `struct seccomp_data`.
    const NUMBER: u32 = 0;
    const ARCH: u32 = 4;
    let code = |code: u32| u16::try_from(code).expect("codes are 16 bits");
    let step = |what: u32, k: u32| libc::sock_filter {
        code: code(what),
        jt: 0,
        jf: 0,
        k,
    };
    let unless = |k: u32, skip: usize| libc::sock_filter {
        jf: u8::try_from(skip).expect("a filter of a few calls"),
        ..step(IS, k)
    };
    let number = |call: i64| u32::try_from(call).expect("numbers of calls are small");
    let missing = libc::SECCOMP_RET_ERRNO | u32::try_from(libc::ENOSYS).expect("a small number");
    let answers = refused.iter().map(|call| (*call, missing));
    let waits = calls
        .iter()
        .map(|call| (*call, libc::SECCOMP_RET_USER_NOTIF));
    let answers: Vec<(i64, u32)> = answers.chain(waits).collect();
    // A process of another architecture counts its calls otherwise: they are let through.
    let mut steps = vec![
        step(LOAD, ARCH),
        unless(AUDIT_ARCH.unwrap_or_default(), 1 + 2 * answers.len()),
        step(LOAD, NUMBER),
    ];
    for (call, answer) in answers {
        steps.extend([unless(number(call), 1), step(RETURN, answer)]);
    }
    steps.push(step(RETURN, libc::SECCOMP_RET_ALLOW));
    steps
}

fn install(filter: &[libc::sock_filter]) -> io::Result<OwnedFd> {
    let program = libc::sock_fprog {
        len: u16::try_from(filter.len()).unwrap_or(u16::MAX),
        filter: filter.as_ptr().cast_mut(),
    };
    // Where the kernel knows it (5.19), signals do not make a call wait twice.
    let listener = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER;
    for flags in [
        listener | libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV,
        listener,
    ] {
        // SAFETY: the program points to `filter`, which lives and is only read.
        let fd = unsafe {
            let mode = libc::SECCOMP_SET_MODE_FILTER;
            libc::syscall(libc::SYS_seccomp, mode, flags, &raw const program)
        };
        if let Ok(fd @ 0..) = i32::try_from(fd) {
            // SAFETY: just opened, and nobody else knows it.
            return Ok(unsafe { OwnedFd::from_raw_fd(fd) });
        }
        let error = io::Error::last_os_error();
        if error.raw_os_error() != Some(libc::EINVAL) {
            return Err(error);
        }
    }
    Err(io::Error::from_raw_os_error(libc::EINVAL))
}

/// Room for one descriptor, aligned as control messages are.
const CONTROL_BYTES: usize = rustix::cmsg_space!(ScmRights(1));

/// Allocates nothing: it runs between fork and exec.
fn send(socket: &OwnedFd, descriptor: &OwnedFd) -> io::Result<()> {
    let descriptors = [descriptor.as_fd()];
    let mut space = [MaybeUninit::uninit(); CONTROL_BYTES];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&descriptors));
    let data = [IoSlice::new(&[0])];
    sendmsg(socket, &data, &mut control, SendFlags::empty())?;
    Ok(())
}

/// Starts a thread that waits for a command's listener and then runs `serve` with it. Returns the
/// socket that the command is to send it through.
///
/// To be called before the command starts: what it does between the filter and its program waits
/// for an answer too.
pub(crate) fn spawn_listener(
    name: String,
    serve: impl FnOnce(&OwnedFd) + Send + 'static,
) -> io::Result<OwnedFd> {
    let (ours, theirs) = UnixStream::pair()?;
    let ours = OwnedFd::from(ours);
    thread::Builder::new().name(name).spawn(move || {
        // A command that was never executed sends no listener.
        if let Ok(Some(listener)) = receive_listener(&ours) {
            serve(&listener);
        }
    })?;
    Ok(theirs.into())
}

/// Waits for the listener that a started command sends; `None` when it ended without sending one.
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

/// The next call; `None` when none came in time, or whoever made it is gone again. Fails once the
/// last process with this filter is gone.
pub(crate) fn receive_syscall(
    listener: &OwnedFd,
    within: Option<Duration>,
) -> io::Result<Option<Syscall>> {
    let within = within.and_then(|within| Timespec::try_from(within).ok());
    let mut fds = [PollFd::new(listener, PollFlags::IN)];
    // Interrupted: the caller asks again.
    let _ = poll(&mut fds, within.as_ref());
    if fds[0].revents().intersects(PollFlags::HUP | PollFlags::ERR) {
        return Err(io::ErrorKind::BrokenPipe.into());
    }
    if !fds[0].revents().contains(PollFlags::IN) {
        return Ok(None);
    }
    // SAFETY: a C struct of integers; all zeroes is a valid value, and what the kernel asks for.
    let mut notification: libc::seccomp_notif = unsafe { std::mem::zeroed() };
    // SAFETY: the request takes a pointer to a seccomp_notif, which is a live local.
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

/// Answers a call; returns whether whoever made it was still there to get the answer.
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
    // SAFETY: the request takes a pointer to a seccomp_notif_resp, which is a live local.
    let sent = unsafe {
        let request = libc::SECCOMP_IOCTL_NOTIF_SEND;
        libc::ioctl(listener.as_raw_fd(), request, &raw mut response)
    };
    sent == 0
}
