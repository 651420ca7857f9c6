//! Times the waits for a wall-clock deadline while a node's clock is skewed: absolute sleeps, and
//! the futex waits behind `pthread_cond_timedwait`, `sem_timedwait` and the like.
//!
//! The kernel would compare the deadline with the real time instead of the node's. The deadline
//! cannot be rewritten, because callers reuse it. The seccomp *listener*, which receives the call,
//! therefore *holds* it by delaying its reply, and does what the kernel would:
//!
//! | event | noticed by | reply |
//! |---|---|---|
//! | the node's clock passes the deadline | comparing them | the call's result for a timeout |
//! | another thread wakes the futex | a change of the futex word | 0 |
//! | a signal arrives | the state of the thread | EINTR or a restart, as the kernel decides |
//! | the clock is correct again | | the call continues in the kernel |
//!
//! A wait that the kernel is already timing when a skew begins is restarted, and then held.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    os::{fd::OwnedFd, unix::fs::FileExt},
    sync::Arc,
    time::{Duration, Instant},
};

use super::{
    timespec::{read_ns, real_ns},
    wall_clock::{Phase, WallClock},
};
use crate::sys::{self, CallRule, Syscall, SyscallReply};

/// The interval at which deadlines are compared with the clock.
const TICK: Duration = Duration::from_millis(1);
/// The longest interval between two reads of a futex word. The interval grows with the age of the
/// wait, because a server can have hundreds of idle threads.
const WORD_CHECK_INTERVAL_MAX: Duration = Duration::from_millis(4);
/// The interval at which a held thread is checked for signals.
const SIGNAL_INTERVAL: Duration = Duration::from_millis(20);
/// The age at which a futex wait gets a spurious wake-up, which futex(2) allows. It makes up for a
/// real one that left the word unchanged.
const FUTEX_AGE_MAX: Duration = Duration::from_millis(200);

/// Returns the waits that have a wall-clock deadline. The argument indexes in this file refer to
/// `futex(word, operation, value, deadline)` and `clock_nanosleep(clock, flags, deadline)`.
pub(super) fn rules() -> Vec<CallRule> {
    let operation = libc::FUTEX_WAIT_BITSET | libc::FUTEX_CLOCK_REALTIME;
    let futex =
        CallRule::from(libc::SYS_futex).only_if_bits(1, !libc::FUTEX_PRIVATE_FLAG, operation);
    let sleep = |clock| {
        let on_clock = CallRule::from(libc::SYS_clock_nanosleep).only_if(0, clock);
        on_clock.only_if_bits(1, libc::TIMER_ABSTIME, libc::TIMER_ABSTIME)
    };
    vec![
        futex.unless_null(3),
        sleep(libc::CLOCK_REALTIME),
        sleep(libc::CLOCK_REALTIME_ALARM),
        sleep(libc::CLOCK_TAI),
    ]
}

/// A call that the listener has not answered yet.
struct HeldWait {
    call: Syscall,
    /// The caller's memory, which contains the futex word.
    memory: File,
    clock: i32,
    deadline_ns: i64,
    began: Instant,
    next_word_check: Instant,
    next_signal_check: Instant,
}

impl HeldWait {
    /// Returns `None` if the arguments are invalid, which the kernel then reports.
    fn new(call: &Syscall) -> Option<Self> {
        let (clock, deadline_at) = match call.number {
            libc::SYS_futex => (libc::CLOCK_REALTIME, call.args[3]),
            _ => (call.int(0), call.args[2]),
        };
        // This machine may lack the clock.
        real_ns(clock)?;
        let memory = call.memory().ok()?;
        let now = Instant::now();
        Some(Self {
            call: *call,
            deadline_ns: read_ns(&memory, deadline_at)?,
            memory,
            clock,
            began: now,
            next_word_check: now,
            next_signal_check: now + SIGNAL_INTERVAL,
        })
    }

    fn is_futex(&self) -> bool {
        self.call.number == libc::SYS_futex
    }

    /// Returns true if the futex word no longer has the value for which the caller waits.
    fn has_word_changed(&self) -> bool {
        let mut word = [0; 4];
        let read = self.memory.read_exact_at(&mut word, self.call.args[0]);
        read.is_err() || i32::from_ne_bytes(word) != self.call.int(2)
    }

    /// Returns the reply, if the wait is over at `now`.
    fn outcome(&mut self, phase: Phase, now: Instant) -> Option<SyscallReply> {
        let is_due = match phase {
            Phase::Skewed { ahead_ns } => real_ns(self.clock)? + ahead_ns >= self.deadline_ns,
            Phase::Correct | Phase::Stepping => false,
        };
        let age = now - self.began;
        // A wake-up takes precedence over a timeout, so the word is also checked at the deadline.
        if self.is_futex() && (is_due || now >= self.next_word_check) {
            self.next_word_check = now + WORD_CHECK_INTERVAL_MAX.min(age / 8);
            if self.has_word_changed() {
                return Some(SyscallReply::FakeSuccess);
            }
        }

        // At its deadline, a futex wait fails, whereas a sleep succeeds.
        if is_due && self.is_futex() {
            return Some(SyscallReply::Errno(libc::ETIMEDOUT));
        }
        if is_due {
            return Some(SyscallReply::FakeSuccess);
        }

        if now < self.next_signal_check {
            return None;
        }
        self.next_signal_check = now + SIGNAL_INTERVAL;
        if is_interrupted(self.call.thread) {
            return Some(SyscallReply::Errno(sys::RESTART_UNLESS_HANDLED));
        }
        (self.is_futex() && age >= FUTEX_AGE_MAX).then_some(SyscallReply::FakeSuccess)
    }
}

/// Returns true if `thread`, whose call is held, has a signal to process or has exited. After a
/// signal, the kernel makes it wait for the reply uninterruptibly, which shows as state `D`. State
/// `Z` means that it has exited.
fn is_interrupted(thread: u32) -> bool {
    let Ok(stat) = fs::read_to_string(format!("/proc/{thread}/task/{thread}/stat")) else {
        return true;
    };
    let after_name = stat.rsplit_once(") ").map(|(_, rest)| rest);
    after_name.is_some_and(|rest| rest.starts_with(['D', 'Z']))
}

/// The held waits of one process tree.
pub(super) struct HeldWaits {
    clock: Arc<WallClock>,
    by_thread: BTreeMap<u32, HeldWait>,
    next_tick: Instant,
}

impl HeldWaits {
    pub(super) fn new(clock: Arc<WallClock>) -> Self {
        Self {
            clock,
            by_thread: BTreeMap::new(),
            next_tick: Instant::now(),
        }
    }

    /// Answers the wait `call`, or holds it.
    pub(super) fn begin(&mut self, listener: &OwnedFd, call: &Syscall) {
        if let Some(reply) = self.hold(call) {
            // The reply fails only if the caller has exited.
            let _ = sys::reply_to_syscall(listener, call.id, reply);
        }
    }

    /// Holds `call`, or returns its reply.
    fn hold(&mut self, call: &Syscall) -> Option<SyscallReply> {
        if self.clock.leave_to_kernel(call) {
            return Some(SyscallReply::Continue);
        }
        let Some(mut wait) = HeldWait::new(call) else {
            return Some(SyscallReply::Continue);
        };
        // As in the kernel, a futex wait fails immediately if the word already has another value.
        if wait.is_futex() && wait.has_word_changed() {
            return Some(SyscallReply::Errno(libc::EAGAIN));
        }
        let reply = wait.outcome(self.clock.phase(), Instant::now());
        if reply.is_none() {
            self.by_thread.insert(call.thread, wait);
        }
        reply
    }

    /// Answers the waits that are over. Returns the time until it must run again.
    pub(super) fn resume(&mut self, listener: &OwnedFd) -> Option<Duration> {
        if self.by_thread.is_empty() {
            return None;
        }
        let now = Instant::now();
        if now >= self.next_tick {
            self.next_tick = now + TICK;
            let phase = self.clock.phase();
            self.by_thread.retain(|_, wait| {
                // Once the clock is correct again, hand the wait back to the kernel. That is
                // refused if another skew has begun since `phase` was read.
                let is_released = phase == Phase::Correct && self.clock.leave_to_kernel(&wait.call);
                let reply = if is_released {
                    Some(SyscallReply::Continue)
                } else {
                    wait.outcome(phase, now)
                };
                if let Some(reply) = reply {
                    // The reply fails only if the caller has exited.
                    let _ = sys::reply_to_syscall(listener, wait.call.id, reply);
                }
                reply.is_none()
            });
        }
        Some(self.next_tick - now)
    }
}

/// Restarts those of `waits` that have not ended, so that the listener gets them again.
///
/// # Errors
///
/// Fails if a thread cannot be interrupted.
pub(super) fn restart_waits(mut waits: Vec<Syscall>) -> io::Result<()> {
    waits.retain(may_be_in_progress);
    if waits.is_empty() {
        return Ok(());
    }
    sys::restart_calls(&waits)
}

/// Returns true if the thread of `call` is blocked in it, or is running and may be about to block.
fn may_be_in_progress(call: &Syscall) -> bool {
    let Ok(current) = fs::read_to_string(format!("/proc/{}/syscall", call.thread)) else {
        return false;
    };
    let [first, second, third, fourth, ..] = call.args;
    let args = format!("{first:#x} {second:#x} {third:#x} {fourth:#x} ");
    // The number is not compared, because it is that of `restart_syscall` after a pause.
    let is_blocked = current
        .split_once(' ')
        .is_some_and(|(_, rest)| rest.starts_with(&args));
    is_blocked || current.starts_with("running")
}
