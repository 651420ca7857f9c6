//! Seccomp user notification: a filter that suspends selected system calls until a listener
//! replies.
//!
//! The child installs the filter between fork and exec, and sends the listener's descriptor to the
//! parent over a socket. See `linux/seccomp.h` and seccomp_unotify(2).

#[cfg(test)]
mod tests;

use std::{
    fs,
    io::{self, IoSlice, IoSliceMut},
    mem::MaybeUninit,
    os::{
        fd::{AsFd, FromRawFd, OwnedFd},
        unix::{net::UnixStream, process::CommandExt},
    },
    process::Command,
};

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};

use super::{
    call_listener::CallListener,
    call_rule::{AUDIT_ARCH, CallRule, program},
};

/// Returns true if filters are implemented for this CPU architecture.
pub(crate) fn can_filter_calls() -> bool {
    AUDIT_ARCH.is_some()
}

/// The `sendmsg` flags with which a process sends its listener to the parent. They have no effect
/// on a Unix socket, and serve only to identify this call. A filter must let it pass, because no
/// thread can reply to it before the listener has arrived.
pub(crate) const HANDOVER: SendFlags = SendFlags::CONFIRM.union(SendFlags::DONTROUTE);

/// The system calls that replace the calling process's executable.
pub(crate) const EXEC_CALLS: [i64; 2] = [libc::SYS_execve, libc::SYS_execveat];

const NEW_LISTENER: libc::c_ulong = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER;
/// Since Linux 5.19: once a call has been received, signals wait for its reply.
const WAIT_KILLABLE_RECV: libc::c_ulong = libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
/// Since Linux 7.4: a call that a signal interrupts before it has been received starts over, even
/// if the handler lacks `SA_RESTART`.
const RESTART_BEFORE_RECV: libc::c_ulong = 1 << 6;

/// The major and the minor version of a kernel.
type KernelVersion = (u32, u32);

/// Returns the sets of flags to try, best first. A kernel rejects a flag that it does not know.
fn flag_sets(kernel: Option<KernelVersion>) -> &'static [libc::c_ulong] {
    const ALL: &[libc::c_ulong] = &[
        NEW_LISTENER | WAIT_KILLABLE_RECV | RESTART_BEFORE_RECV,
        NEW_LISTENER | WAIT_KILLABLE_RECV,
        NEW_LISTENER,
    ];

    // Patches for earlier kernels have used the bit of `RESTART_BEFORE_RECV` for something else.
    if kernel.is_some_and(|version| version >= (7, 4)) {
        ALL
    } else {
        &ALL[1..]
    }
}

fn running_kernel() -> Option<KernelVersion> {
    parse_release(&fs::read_to_string("/proc/sys/kernel/osrelease").ok()?)
}

/// Returns the version in a release such as `6.8.0-45-generic`.
fn parse_release(release: &str) -> Option<KernelVersion> {
    let mut numbers = release.split(|letter: char| !letter.is_ascii_digit());
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

/// A filter, with the threads that wait for its listener.
pub(crate) struct Filter {
    steps: Vec<libc::sock_filter>,
    flag_sets: &'static [libc::c_ulong],
    is_required: bool,
    /// The socket through which the filtered process sends the listener.
    socket: OwnedFd,
}

impl Filter {
    /// Prepares a filter that suspends `calls`, and starts a thread that passes its listener to
    /// `serve`.
    ///
    /// If `is_required` is true, a failure to install the filter is an error, and the filter also
    /// rejects the setup of io_uring, which would bypass it. Otherwise, a process that already has
    /// a listener or cannot have one runs without the filter.
    pub(crate) fn new(
        calls: &[CallRule],
        is_required: bool,
        serve: impl FnOnce(CallListener) + Send + 'static,
    ) -> io::Result<Self> {
        let (receiver, sender) = UnixStream::pair()?;
        let await_descriptor = move || receive_listener(&receiver.into()).ok().flatten();
        CallListener::start(await_descriptor, serve)?;

        let blocked = is_required.then_some(libc::SYS_io_uring_setup);
        Ok(Self {
            steps: program(calls, blocked.as_slice()),
            flag_sets: flag_sets(running_kernel()),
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
        match install(&self.steps, self.flag_sets) {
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

/// Installs `filter` with the first of `flag_sets` that the kernel accepts. Returns the listener.
fn install(filter: &[libc::sock_filter], flag_sets: &[libc::c_ulong]) -> io::Result<OwnedFd> {
    let program = libc::sock_fprog {
        len: u16::try_from(filter.len()).unwrap_or(u16::MAX),
        filter: filter.as_ptr().cast_mut(),
    };

    for &flags in flag_sets {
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
