//! Records a node's use of wall-clock interfaces that a clock fault cannot affect.
//!
//! During a clock fault, ordeal translates most system calls between the node's wrong time and the
//! real time. It cannot do so for timers and similar interfaces, because the kernel acts on them
//! later. The record shows that the node saw two clocks, which can explain a failure.

use std::fs;

use super::{
    TimeInterface, WallClock, now_ns,
    timespec::{WALL_CLOCKS, read_ns},
};
use crate::sys::{CallRule, Syscall};

/// The number of `futex_wait`, which Linux 6.7 added.
const SYS_FUTEX_WAIT: i64 = 455;

/// The socket options that request receive times: `SO_TIMESTAMP`, `SO_TIMESTAMPNS` and
/// `SO_TIMESTAMPING`, each in its old and its new form.
const TIMESTAMP_OPTIONS: [i32; 6] = [29, 35, 37, 63, 64, 65];

/// The end of a use that lasts as long as its process.
const FOREVER: i64 = i64::MAX;

/// Returns the calls to note. Each condition starts with the index of an argument, from 0. The
/// argument of `unless_null` is the call's deadline.
pub(super) fn rules() -> Vec<CallRule> {
    let call = CallRule::from;
    let absolute = |number| call(number).only_if_bits(1, libc::TIMER_ABSTIME, libc::TIMER_ABSTIME);
    let futex = |operation| {
        let selected = call(libc::SYS_futex).only_if_bits(1, !libc::FUTEX_PRIVATE_FLAG, operation);
        selected.unless_null(3)
    };
    let option = |name| {
        let of_socket = call(libc::SYS_setsockopt).only_if(1, libc::SOL_SOCKET);
        of_socket.only_if(2, name)
    };

    let mut rules = vec![
        // A seccomp filter cannot see a timer's clock, so every absolute deadline is intercepted,
        // and `timer_use` looks the clock up. Intercepting a timer's creation instead would also
        // record wall-clock timers with relative deadlines, which a wrong clock does not affect.
        absolute(libc::SYS_timerfd_settime),
        absolute(libc::SYS_timer_settime),
        call(libc::SYS_mq_timedsend).unless_null(4),
        call(libc::SYS_mq_timedreceive).unless_null(4),
        futex(libc::FUTEX_LOCK_PI),
        futex(libc::FUTEX_LOCK_PI2 | libc::FUTEX_CLOCK_REALTIME),
        futex(libc::FUTEX_WAIT_REQUEUE_PI | libc::FUTEX_CLOCK_REALTIME),
        call(libc::SYS_futex_waitv)
            .unless_null(3)
            .only_if(4, libc::CLOCK_REALTIME),
        call(SYS_FUTEX_WAIT)
            .unless_null(4)
            .only_if(5, libc::CLOCK_REALTIME),
        call(libc::SYS_io_uring_setup),
    ];
    rules.extend(TIMESTAMP_OPTIONS.map(option));
    rules
}

/// Notes the interface that `call` uses, unless it turns out to involve no wall clock.
pub(super) fn note(clock: &WallClock, call: &Syscall) {
    if let Some((interface, until_ns)) = use_of(call) {
        clock.note_untranslated(interface, until_ns.max(now_ns()));
    }
}

/// Returns the interface of `call`, and the time until which the kernel acts on it.
fn use_of(call: &Syscall) -> Option<(TimeInterface, i64)> {
    let deadline = |index: usize| read_ns(&call.memory().ok()?, call.args[index]);
    Some(match call.number {
        libc::SYS_timerfd_settime | libc::SYS_timer_settime => return timer_use(call),
        libc::SYS_mq_timedsend | libc::SYS_mq_timedreceive => {
            (TimeInterface::MessageQueue, deadline(4)?)
        }
        libc::SYS_futex => (TimeInterface::PriorityFutex, deadline(3)?),
        libc::SYS_futex_waitv => (TimeInterface::Futex2, deadline(3)?),
        SYS_FUTEX_WAIT => (TimeInterface::Futex2, deadline(4)?),
        libc::SYS_setsockopt => (TimeInterface::PacketTimestamps, FOREVER),
        _ => (TimeInterface::IoUring, FOREVER),
    })
}

/// Returns the interface of a call that arms a timer, and the time until which the timer runs.
/// Returns `None` if the timer does not use a wall clock, or is being disarmed.
fn timer_use(call: &Syscall) -> Option<(TimeInterface, i64)> {
    let thread = call.thread;
    let id = call.int(0);
    let read = |name: &str| fs::read_to_string(format!("/proc/{thread}/{name}")).ok();
    let (interface, clock) = if call.number == libc::SYS_timerfd_settime {
        let description = read(&format!("fdinfo/{id}"))?;
        (TimeInterface::Timerfd, field(&description, "clockid:")?)
    } else {
        // Only a kernel with checkpoint support lists the timers. Without it, assume the worst.
        let listed = read("timers").and_then(|timers| posix_timer_clock(&timers, id));
        (
            TimeInterface::PosixTimer,
            listed.unwrap_or(libc::CLOCK_REALTIME),
        )
    };
    if !WALL_CLOCKS.contains(&clock) {
        return None;
    }
    // A `struct itimerspec` has the interval, and then the first expiration.
    let memory = call.memory().ok()?;
    let setting = call.args[2];
    let interval_ns = read_ns(&memory, setting)?;
    let first_ns = read_ns(&memory, setting.wrapping_add(16))?;
    let until_ns = if interval_ns > 0 { FOREVER } else { first_ns };
    // A time of zero disarms the timer.
    (first_ns > 0).then_some((interface, until_ns))
}

/// Returns the clock of the timer `id`, given the content of `/proc/PID/timers`.
fn posix_timer_clock(timers: &str, id: i32) -> Option<i32> {
    let heading = format!("ID: {id}");
    let mut lines = timers.lines().skip_while(|line| *line != heading);
    lines.find_map(|line| field(line, "ClockID:"))
}

/// Returns the number in the first line of `text` that starts with `name`.
fn field(text: &str, name: &str) -> Option<i32> {
    let value = text.lines().find_map(|line| line.strip_prefix(name))?;
    value.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_clock_of_each_listed_timer() {
        let timers = "ID: 10\nsignal: 14/0\nnotify: signal/pid.7\nClockID: 1\n\
                      ID: 1\nsignal: 14/0\nnotify: signal/pid.7\nClockID: 0\n";
        let clocks = [10, 1, 0].map(|id| posix_timer_clock(timers, id));
        assert_eq!(clocks, [Some(1), Some(0), None]);
    }
}
