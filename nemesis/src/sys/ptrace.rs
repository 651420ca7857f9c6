//! Stops a process after exec and before its first instruction, so that its memory can be patched,
//! and makes blocked threads repeat their system calls.
//!
//! The thread that spawns a node traces its first exec. Later execs in the node's process tree are
//! intercepted by a seccomp filter (`seccomp.rs`), and traced only from there until the new
//! executable is loaded. Tracing is kept this short because a traced process stops at every signal.

use std::{
    io,
    os::unix::process::CommandExt,
    process::Command,
    ptr, thread,
    time::{Duration, Instant},
};

use nix::{
    errno::Errno,
    sys::{
        ptrace::{self, Options},
        signal::Signal,
        wait::{Id, WaitPidFlag, WaitStatus, waitid, waitpid},
    },
    unistd::Pid,
};

use super::Syscall;

/// Configures `command` to stop after exec. The thread that spawns it must then call
/// [`TracedProcess::await_first_exec`].
pub(crate) fn trace_from_exec(command: &mut Command) {
    let trace_me = || Ok(ptrace::traceme()?);
    // SAFETY: between fork and exec, the closure makes one system call. It does not allocate or
    // lock.
    unsafe { command.pre_exec(trace_me) };
}

/// A process that is stopped before its first instruction. Dropping it kills the process.
pub(crate) struct TracedProcess(Pid);

impl TracedProcess {
    /// Waits until the process `pid`, which this thread has just spawned, stops after exec.
    pub(crate) fn await_first_exec(pid: i32) -> io::Result<Self> {
        let pid = Pid::from_raw(pid);
        let traced = Self(pid);
        loop {
            match waitpid(pid, Some(WaitPidFlag::__WALL)) {
                Ok(WaitStatus::Stopped(_, Signal::SIGTRAP)) => return Ok(traced),
                // Another signal arrived first. Pass it on and keep waiting.
                Ok(WaitStatus::Stopped(_, signal)) => ptrace::cont(pid, signal)?,
                Ok(other) => {
                    let why = format!("the process did not stop after exec: {other:?}");
                    return Err(io::Error::other(why));
                }
                Err(Errno::EINTR) => {}
                Err(errno) => return Err(errno.into()),
            }
        }
    }

    /// Returns the pid.
    pub(crate) fn pid(&self) -> i32 {
        self.0.as_raw()
    }

    /// Detaches from the process and lets it run.
    pub(crate) fn detach(self) -> io::Result<()> {
        ptrace::detach(self.0, None)?;
        std::mem::forget(self);
        Ok(())
    }

    /// Writes eight bytes at `address`, even if the memory is read-only. This works on kernels that
    /// forbid such writes through `/proc/PID/mem`.
    pub(crate) fn poke(&self, address: u64, word: i64) -> io::Result<()> {
        let address = ptr::with_exposed_provenance_mut(usize::try_from(address).expect("64 bits"));
        Ok(ptrace::write(self.0, address, word)?)
    }
}

impl Drop for TracedProcess {
    fn drop(&mut self) {
        // The process is stopped and may be partially patched, so it must not be allowed to run.
        let _ = nix::sys::signal::kill(self.0, Signal::SIGKILL);
        let _ = waitpid(self.0, Some(WaitPidFlag::__WALL));
    }
}

/// A traced thread that is blocked in an intercepted exec call.
pub(crate) struct PendingExec {
    thread: Pid,
    process: Pid,
    /// Whether the process is a child of this one, in which case its supervisor reaps it.
    is_child: bool,
}

/// The interval for polling the traced thread. An exec takes a fraction of a millisecond.
const POLL_INTERVAL: Duration = Duration::from_micros(50);

impl PendingExec {
    /// Attaches to `thread`. Returns `None` if it has exited or is already traced, for example by
    /// the thread that just spawned it.
    pub(crate) fn seize(thread: i32, process: i32, is_child: bool) -> Option<Self> {
        let [thread, process] = [thread, process].map(Pid::from_raw);
        ptrace::seize(thread, Options::PTRACE_O_TRACEEXEC).ok()?;
        Some(Self {
            thread,
            process,
            is_child,
        })
    }

    /// Waits until the new executable stops before its first instruction. Call it on the tracing
    /// thread, after letting the exec continue. Returns `None`, with the thread no longer traced,
    /// if the exec failed or the process exited.
    pub(crate) fn await_exec(self) -> Option<TracedProcess> {
        // If the exec fails, the interrupt stops the thread when the call returns.
        let _ = ptrace::interrupt(self.thread);

        loop {
            // When a non-main thread calls exec, it takes over the pid of the process. Polling the
            // thread id first ensures that at least one of the two ids is valid.
            let stops = [self.thread, self.process].map(poll_stop);
            for stop in &stops {
                match *stop {
                    Ok(WaitStatus::PtraceEvent(pid, _, libc::PTRACE_EVENT_EXEC)) => {
                        return Some(TracedProcess(pid));
                    }
                    // A signal-delivery stop: pass the signal on.
                    Ok(WaitStatus::PtraceEvent(pid, signal, 0)) => {
                        let _ = ptrace::cont(pid, signal);
                    }
                    Ok(WaitStatus::PtraceEvent(pid, ..)) => {
                        let _ = ptrace::detach(pid, None);
                        return None;
                    }
                    _ => {}
                }
            }

            if stops.iter().all(Result::is_err) {
                self.reap();
                return None;
            }
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// Collects the exit of a traced process. Its parent is notified only after the tracer has done
    /// so.
    fn reap(&self) {
        if !self.is_child {
            let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::__WALL;
            let _ = waitid(Id::Pid(self.process), flags);
        }
    }
}

/// Returns the stop status of `pid`, without blocking. Fails if the calling thread does not trace
/// it, so that tracers cannot take each other's events.
fn poll_stop(pid: Pid) -> Result<WaitStatus, Errno> {
    let flags = WaitPidFlag::WSTOPPED | WaitPidFlag::WNOHANG | WaitPidFlag::__WALL;
    waitid(Id::Pid(pid), flags | WaitPidFlag::__WNOTHREAD)
}

/// `ERESTARTNOHAND`: the result with which an interrupted call fails with EINTR if a signal handler
/// runs, and otherwise starts over. The kernel converts it only if the thread has been interrupted.
pub(crate) const RESTART_UNLESS_HANDLED: i32 = 514;
/// `ERESTART_RESTARTBLOCK`: like [`RESTART_UNLESS_HANDLED`], except that the kernel resumes the
/// call through `restart_syscall`, so that a seccomp filter does not see it again.
const RESUME_UNLESS_HANDLED: i32 = 516;

/// The time that interrupted threads get to stop. Each only needs to be scheduled once.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// Makes each thread that is blocked in one of `calls` issue it again, which its program cannot
/// notice.
///
/// # Errors
///
/// Fails if a live thread cannot be traced, or does not stop. The others are still restarted.
pub(crate) fn restart_calls(calls: &[Syscall]) -> io::Result<()> {
    // The exit of the tracing thread releases any thread that it has left attached.
    thread::scope(|scope| {
        let tracer = thread::Builder::new().spawn_scoped(scope, || interrupt_all(calls))?;
        tracer.join().expect("tracing does not panic")
    })
}

/// Interrupts the thread of each of `calls`, and releases each as soon as it has stopped.
fn interrupt_all(calls: &[Syscall]) -> io::Result<()> {
    let mut interrupted = Vec::new();
    let mut result = Ok(());
    for call in calls {
        let thread = Pid::from_raw(call.thread.cast_signed());
        match ptrace::seize(thread, Options::empty()).and_then(|()| ptrace::interrupt(thread)) {
            Ok(()) => interrupted.push((thread, call)),
            Err(Errno::ESRCH) => {}
            Err(errno) => result = Err(errno.into()),
        }
    }
    let deadline = Instant::now() + STOP_TIMEOUT;
    while !interrupted.is_empty() {
        if Instant::now() > deadline {
            return Err(io::ErrorKind::TimedOut.into());
        }
        thread::sleep(POLL_INTERVAL);
        interrupted.retain(|(thread, call)| !release(*thread, call));
    }
    result
}

/// Detaches from `thread` if it has stopped, so that it repeats `call`. Returns false if it has yet
/// to stop.
fn release(thread: Pid, call: &Syscall) -> bool {
    // Event 0 means that the thread stopped to receive a signal, which detaching must pass on.
    let undelivered = match poll_stop(thread) {
        Ok(WaitStatus::StillAlive) => return false,
        Ok(WaitStatus::PtraceEvent(_, signal, 0)) => Some(signal),
        Ok(_) => None,
        // The thread has exited.
        Err(_) => return true,
    };
    // The following requests fail only if it has been killed in the meantime.
    if let Ok(mut registers) = ptrace::getregs(thread) {
        // `orig_rax` is the number of the interrupted call, and `rax` is its result. A call that
        // the kernel has resumed before has the number of `restart_syscall`.
        let number = registers.orig_rax.cast_signed();
        let args = [registers.rdi, registers.rsi, registers.rdx, registers.r10];
        let is_in_call =
            [call.number, libc::SYS_restart_syscall].contains(&number) && args == call.args[..4];
        let result = |errno: i32| i64::from(-errno).cast_unsigned();
        // The kernel would resume the call internally, unseen by the seccomp filter. Change its
        // result, so that the original call is issued again instead.
        if is_in_call && registers.rax == result(RESUME_UNLESS_HANDLED) {
            registers.orig_rax = call.number.cast_unsigned();
            registers.rax = result(RESTART_UNLESS_HANDLED);
            let _ = ptrace::setregs(thread, registers);
        }
    }
    let _ = ptrace::detach(thread, undelivered);
    true
}
