//! The sandbox: a set of Linux namespaces that are destroyed when the harness exits.
//!
//! ```text
//!  outer   the process that the user started: forwards signals and the exit code
//!    └─ init     pid 1 of a new pid namespace, in new mount, network, UTS and IPC namespaces
//!         └─ harness   pid 2: the only process in which `enter` returns
//!              └─ nodes   each in its own network namespace
//! ```
//!
//! Nothing leaks, whichever of the three processes is killed with SIGKILL:
//!
//! - *harness*: init reaps it and exits. The kernel then kills every process in the pid namespace,
//!   including daemons.
//! - *init*: the kernel kills every process in the pid namespace immediately.
//! - *outer*: init receives its parent-death signal, SIGKILL. It also watches outer through a
//!   pidfd.
//! - Namespaces, interfaces and mounts are anonymous, so the kernel frees them with their last
//!   process.
//!
//! Init and the harness each run in their own session. Ctrl-C on a terminal therefore reaches only
//! outer, which forwards it once. The harness has no controlling terminal, so it can read and write
//! the terminal without being stopped as a background job, even with `stty tostop`.

pub(crate) mod guard;
mod init;
mod namespaces;
mod outer;
pub(crate) mod outside;

use std::{fs, io, time::Duration};

use nix::{
    sys::{
        prctl::set_child_subreaper,
        signal::{SigSet, SigmaskHow, Signal, pthread_sigmask},
    },
    unistd::{ForkResult, pipe2},
};
use rustix::process::{Pid, PidfdFlags, getpid, pidfd_open};

#[allow(deprecated, reason = "re-exported at its released path")]
pub use crate::compat::enter_until;
use crate::{mark::Mark, sys};

/// A token proving that this process is inside a sandbox. Functions that create namespaces or
/// mounts require a reference to it.
#[derive(Debug)]
pub struct Sandbox {
    rootless: bool,
}

impl Sandbox {
    /// Returns true if the sandbox uses a user namespace because the caller lacked `CAP_SYS_ADMIN`.
    pub fn is_rootless(&self) -> bool {
        self.rootless
    }
}

/// An error from entering the sandbox.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SandboxError {
    /// The calling process has more than one thread.
    #[error("the sandbox must be entered before any thread is started, but there are {0} threads")]
    Threads(usize),
    /// The kernel or its configuration forbids namespaces. The message gives the cause and a fix.
    #[error("cannot create namespaces: {0}")]
    Forbidden(String),
    /// A system call failed unexpectedly.
    #[error("cannot set up the sandbox: {call}: {source}")]
    Call {
        /// The name of the call.
        call: String,
        /// The underlying error.
        source: io::Error,
    },
}

impl SandboxError {
    fn call(call: impl Into<String>, source: impl Into<io::Error>) -> Self {
        Self::Call {
            call: call.into(),
            source: source.into(),
        }
    }
}

/// The exit code if the setup fails or the real code is lost: `EX_SOFTWARE` of sysexits(3).
const INTERNAL_ERROR: i32 = 70;

/// The signals that users and supervisors send to stop or reload a process.
const FORWARDED: [Signal; 4] = [
    Signal::SIGINT,
    Signal::SIGTERM,
    Signal::SIGHUP,
    Signal::SIGQUIT,
];

/// Destroys a sandbox from the outside by sending SIGKILL to its init process, and waits for it to
/// exit. `init` is that process's pid in the caller's pid namespace.
///
/// # Errors
///
/// Fails if the process does not exist, belongs to another user, or does not exit within 10 s.
pub fn kill_init(init: u32) -> io::Result<()> {
    let pid = i32::try_from(init).map_err(io::Error::other)?;
    let no_such = || io::Error::from_raw_os_error(libc::ESRCH);
    let pid = Pid::from_raw(pid).ok_or_else(no_such)?;
    let pidfd = pidfd_open(pid, PidfdFlags::empty())?;
    rustix::process::pidfd_send_signal(&pidfd, rustix::process::Signal::KILL)?;
    let has_exited = sys::await_exit([&pidfd], Some(Duration::from_secs(10)));
    has_exited
        .then_some(())
        .ok_or(io::ErrorKind::TimedOut.into())
}

/// Creates a sandbox, and returns in a new process, the harness, which is pid 2 inside it.
///
/// Call it at the start of `main`, before any runtime or thread is started. The calling process
/// stays outside: it forwards SIGINT, SIGTERM, SIGHUP and SIGQUIT, and exits with the harness's
/// exit code, or 128 + signal if the harness was killed. Killing the caller, init or the harness
/// with SIGKILL terminates everything in the sandbox.
///
/// # Errors
///
/// Fails if namespaces are not permitted; the error names the setting and the command that changes
/// it. The process may already be in new namespaces by then, so report the error and exit.
pub fn enter() -> Result<Sandbox, SandboxError> {
    enter_with_cleanup(|| ())
}

/// Creates a sandbox like [`enter`], and runs `cleanup` in the outer process after everything
/// inside has exited, for whatever reason. Only SIGKILL of the outer process prevents `cleanup`
/// from running.
///
/// # Errors
///
/// See [`enter`]. On error, `cleanup` is not run.
pub fn enter_with_cleanup(cleanup: impl FnOnce()) -> Result<Sandbox, SandboxError> {
    enter_as(None, cleanup).map(|rootless| Sandbox { rootless })
}

/// Creates init and the harness. They get new namespaces, unless there is a `mark`: an inherited
/// tag that identifies the run's processes instead. Returns true if a user namespace was needed.
fn enter_as(mark: Option<Mark>, cleanup: impl FnOnce()) -> Result<bool, SandboxError> {
    let threads = fs::read_dir("/proc/self/task")
        .map_err(|source| SandboxError::call("read /proc/self/task", source))?
        .count();
    if threads != 1 {
        return Err(SandboxError::Threads(threads));
    }
    let outer = pidfd_open(getpid(), PidfdFlags::empty())
        .map_err(|source| SandboxError::call("pidfd_open", source))?;
    let watched = watched_signals();
    let inherited = watched
        .thread_swap_mask(SigmaskHow::SIG_BLOCK)
        .map_err(|source| SandboxError::call("sigprocmask", source))?;
    let entered = enter_blocked(&outer, &watched, mark, cleanup);
    // This is reached in the harness, or in outer if the setup failed.
    pthread_sigmask(SigmaskHow::SIG_SETMASK, Some(&inherited), None)
        .map_err(|source| SandboxError::call("sigprocmask", source))?;
    entered
}

/// Creates the sandbox. The `watched` signals must be blocked, so that none is lost between the
/// forks.
fn enter_blocked(
    outer: &std::os::fd::OwnedFd,
    watched: &SigSet,
    mark: Option<Mark>,
    cleanup: impl FnOnce(),
) -> Result<bool, SandboxError> {
    // An inherited SIG_IGN for SIGCHLD would make it impossible to wait for children.
    sys::reset_signal(Signal::SIGCHLD).map_err(|e| SandboxError::call("signal", e))?;
    let rootless = if mark.is_some() {
        // Without a pid namespace, this process must adopt the run's orphans if init is killed.
        set_child_subreaper(true).map_err(|e| SandboxError::call("prctl", e))?;
        false
    } else {
        namespaces::unshare_all()?
    };
    let (failure_reader, failure_writer) =
        pipe2(nix::fcntl::OFlag::O_CLOEXEC).map_err(|source| SandboxError::call("pipe", source))?;
    match sys::fork_single_threaded().map_err(|e| SandboxError::call("fork", e))? {
        ForkResult::Parent { child: init } => {
            drop(failure_writer);
            Err(outer::supervise(init, watched, failure_reader, cleanup))
        }
        ForkResult::Child => {
            drop(failure_reader);
            init::run(outer, watched, mark, failure_writer);
            Ok(rootless)
        }
    }
}

fn watched_signals() -> SigSet {
    let mut set: SigSet = FORWARDED.into_iter().collect();
    set.add(Signal::SIGCHLD);
    set
}
