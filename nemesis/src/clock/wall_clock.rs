//! The time as one node sees it, for the parts of ordeal that answer in the kernel's place: the
//! simulated disk, and the seccomp *listener*, which handles the node's time-related system calls.
//!
//! A *skew* is an injected clock error, and a *step* is a change of the skew. While the clock is
//! skewed, the listener *holds* each wait for a wall-clock deadline: it delays its reply until the
//! node's clock reaches the deadline. An *untranslated* interface, such as a timerfd, still uses
//! the kernel's clock. Its use is recorded, because it can explain a node's failure.
//!
//! The lock is never held during I/O. Access to a node's memory can wait for its simulated disk,
//! which in turn reads this clock.

use std::{collections::BTreeMap, sync::Mutex};

use super::{
    now_ns,
    skew::SkewParameters,
    usage::{ClockUsage, TimeInterface, UntranslatedUse},
};
use crate::{node::Node, sync::lock, sys::Syscall};

/// The wall clock of one node.
#[derive(Debug, Default)]
pub(crate) struct WallClock(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    parameters: SkewParameters,
    /// Whether new parameters are being written into the node's processes.
    is_stepping: bool,
    /// The pid of the node's latest root process.
    pid: Option<u32>,
    /// Whether a listener receives the node's calls. Without one, they cannot be observed.
    has_listener: bool,
    /// The last wall-clock wait that each thread has left to the kernel. It may have ended.
    kernel_waits: BTreeMap<u32, Syscall>,
    /// Whether the listener has held a wait of the current process since the last step.
    has_held_wait: bool,
    /// For each root pid and interface, the real time until which it is in use.
    untranslated: BTreeMap<(u32, TimeInterface), i64>,
}

impl State {
    fn phase(&self) -> Phase {
        if self.is_stepping {
            Phase::Stepping
        } else if self.parameters == SkewParameters::default() {
            Phase::Correct
        } else {
            let ahead_ns = self.parameters.ahead_ns(now_ns());
            Phase::Skewed { ahead_ns }
        }
    }
}

/// The relation of a node's clock to the kernel's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Correct,
    /// Some processes may still read the old time. A deadline that they derive from it must not be
    /// compared with the new one, or a single step would end several waits in a row.
    Stepping,
    Skewed {
        ahead_ns: i64,
    },
}

impl WallClock {
    /// Returns the node's time in nanoseconds since the Unix epoch.
    pub(crate) fn now_ns(&self) -> i64 {
        let real_ns = now_ns();
        real_ns.saturating_add(self.parameters().ahead_ns(real_ns))
    }

    pub(super) fn parameters(&self) -> SkewParameters {
        lock(&self.0).parameters
    }

    pub(super) fn is_skewed(&self) -> bool {
        self.parameters() != SkewParameters::default()
    }

    pub(super) fn phase(&self) -> Phase {
        lock(&self.0).phase()
    }

    /// Notes that all earlier processes of the node have exited, and that `pid` is its new root.
    pub(super) fn begin_incarnation(&self, pid: u32) {
        let mut state = lock(&self.0);
        let now_ns = now_ns();
        state.pid = Some(pid);
        state.kernel_waits.clear();
        state.has_held_wait = false;
        // The timers of the earlier processes have ended with them.
        for until_ns in state.untranslated.values_mut() {
            *until_ns = now_ns.min(*until_ns);
        }
    }

    /// Changes the skew. Returns the waits that the kernel may be timing with its own clock, which
    /// the caller must restart so that the listener can hold them.
    pub(super) fn begin_step(&self, parameters: SkewParameters) -> Vec<Syscall> {
        let mut state = lock(&self.0);
        state.parameters = parameters;
        state.is_stepping = true;
        state.has_held_wait = false;
        // If the skew is being removed, the kernel's clock is the right one for every wait.
        if parameters == SkewParameters::default() {
            return Vec::new();
        }
        // Uses that have ended before this skew cannot be affected by it.
        let now_ns = now_ns();
        state.untranslated.retain(|_, until_ns| *until_ns >= now_ns);
        let waits = std::mem::take(&mut state.kernel_waits);
        waits.into_values().collect()
    }

    /// Notes that every process reads the new time.
    pub(super) fn end_step(&self) {
        lock(&self.0).is_stepping = false;
    }

    /// Returns true if the kernel can time the wait `call`, and then remembers it for the next
    /// step. Otherwise the listener must hold it.
    pub(super) fn leave_to_kernel(&self, call: &Syscall) -> bool {
        let mut state = lock(&self.0);
        let is_correct = state.phase() == Phase::Correct;
        if is_correct {
            state.kernel_waits.insert(call.thread, *call);
        } else {
            state.has_held_wait = true;
        }
        is_correct
    }

    pub(super) fn note_listener(&self) {
        lock(&self.0).has_listener = true;
    }

    /// Notes that the node uses `interface` from now until the real time `until_ns`.
    pub(super) fn note_untranslated(&self, interface: TimeInterface, until_ns: i64) {
        let mut state = lock(&self.0);
        if let Some(pid) = state.pid {
            let known_ns = state.untranslated.entry((pid, interface)).or_default();
            *known_ns = until_ns.max(*known_ns);
        }
    }

    /// Returns the observations since the active skew of `node` was applied.
    pub(super) fn usage(&self, node: Node) -> ClockUsage {
        let state = lock(&self.0);
        let unobserved = if state.has_listener { None } else { state.pid };
        let unobserved = unobserved.map(|pid| (pid, TimeInterface::Unobserved));
        let uses = state.untranslated.keys().copied().chain(unobserved);
        let waiter = if state.has_held_wait { state.pid } else { None };
        let of_node = |(pid, interface)| UntranslatedUse {
            node,
            pid,
            interface,
        };
        ClockUsage {
            untranslated: uses.map(of_node).collect(),
            waiters: Vec::from_iter(waiter.map(|pid| (node, pid))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::Skew;

    #[test]
    fn only_interfaces_that_are_in_use_during_the_skew_count() {
        let clock = WallClock::default();
        clock.note_listener();
        clock.begin_incarnation(7);
        clock.note_untranslated(TimeInterface::IoUring, i64::MAX);
        clock.begin_incarnation(8);
        clock.note_untranslated(TimeInterface::MessageQueue, 1);
        clock.note_untranslated(TimeInterface::Timerfd, i64::MAX);
        // The earlier process must have ended before the step.
        std::thread::sleep(std::time::Duration::from_micros(1));
        clock.begin_step(SkewParameters::of(Skew::Offset { ns: 5 }, now_ns()));
        clock.note_untranslated(TimeInterface::PosixTimer, 1);
        clock.begin_incarnation(9);
        let uses = clock.usage(Node(1)).untranslated;
        let uses = Vec::from_iter(uses.iter().map(|used| (used.pid, used.interface)));
        let expected = [(8, TimeInterface::Timerfd), (8, TimeInterface::PosixTimer)];
        assert_eq!(uses, expected);
    }
}
