//! Deadlines for waits on the cluster, such as the wait for its recovery after a fault.
//!
//! A cluster that misses a deadline fails the run. Every such wait therefore ends at a
//! [`Deadline`], whose clock does not count the time in which a busy machine kept the cluster from
//! working. Load then makes a wait longer, but does not change its result.

use std::time::{Duration, Instant};

/// A clock that counts only the time in which the cluster could work.
pub trait DeadlineClock {
    /// Returns the real time, in nanoseconds since the clock's origin.
    fn now_ns(&self) -> u64;

    /// Returns the real time since `start_ns`. The nodes' timers follow it, even on a busy machine.
    fn elapsed_since(&self, start_ns: u64) -> Duration {
        Duration::from_nanos(self.now_ns().saturating_sub(start_ns))
    }

    /// Returns the part of the time since `start_ns` in which the cluster could work. By default,
    /// that is all of it.
    fn worked_since(&self, start_ns: u64) -> Duration {
        self.elapsed_since(start_ns)
    }
}

/// The clock of a machine whose load is not measured.
pub(crate) struct RealTime {
    pub(crate) origin: Instant,
}

impl DeadlineClock for RealTime {
    fn now_ns(&self) -> u64 {
        u64::try_from(self.origin.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }
}

/// Something that waits for a cluster: the engine, a schedule or the final probe.
pub trait Waiter {
    /// Returns the clock on which its deadlines pass.
    fn clock(&self) -> &dyn DeadlineClock;

    /// Blocks until the cluster's state may have changed. Returns false if the run is ending.
    fn pause(&mut self) -> bool;
}

/// The reason why a wait ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WaitEnd {
    /// The cluster reached the awaited state.
    Reached,
    /// The deadline passed before the cluster reached that state.
    Overdue,
    /// The run ended first, so the wait is no evidence about the cluster.
    Stopped,
}

/// The end of a wait for the cluster.
#[derive(Debug, Clone, Copy)]
pub struct Deadline {
    start_ns: u64,
    limit: Duration,
}

impl Deadline {
    /// Returns the deadline that passes when the cluster has worked for `limit` since `start_ns`.
    pub fn new(start_ns: u64, limit: Duration) -> Self {
        Self { start_ns, limit }
    }

    /// Returns true if the wait is over.
    pub fn has_passed(self, clock: &dyn DeadlineClock) -> bool {
        // The worked time never exceeds the elapsed time, so the first test only saves the cost of
        // computing it.
        clock.elapsed_since(self.start_ns) >= self.limit
            && clock.worked_since(self.start_ns) >= self.limit
    }

    /// Waits until `is_reached` returns true, the deadline passes, or the run ends.
    pub fn wait<W: Waiter>(
        self,
        waiter: &mut W,
        mut is_reached: impl FnMut(&mut W) -> bool,
    ) -> WaitEnd {
        loop {
            // Read the clock before examining the cluster. It is then overdue only if it was
            // examined after the deadline, so a delay of this thread never counts against it.
            let has_passed = self.has_passed(waiter.clock());
            if is_reached(waiter) {
                return WaitEnd::Reached;
            }
            if has_passed {
                return WaitEnd::Overdue;
            }
            if !waiter.pause() {
                return WaitEnd::Stopped;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A machine on which the cluster works for half of the time. Each pause lasts a second.
    struct BusyMachine {
        seconds: u64,
        run_ends_at: u64,
    }

    impl DeadlineClock for BusyMachine {
        fn now_ns(&self) -> u64 {
            self.seconds * 1_000_000_000
        }

        fn worked_since(&self, start_ns: u64) -> Duration {
            self.elapsed_since(start_ns) / 2
        }
    }

    impl Waiter for BusyMachine {
        fn clock(&self) -> &dyn DeadlineClock {
            self
        }

        fn pause(&mut self) -> bool {
            self.seconds += 1;
            self.seconds < self.run_ends_at
        }
    }

    #[test]
    fn wait_lasts_until_the_cluster_has_had_its_time() {
        for (recovers_at, run_ends_at, expected) in [
            (10, 60, WaitEnd::Reached),
            (11, 60, WaitEnd::Overdue),
            (11, 8, WaitEnd::Stopped),
        ] {
            let mut machine = BusyMachine {
                seconds: 0,
                run_ends_at,
            };
            let deadline = Deadline::new(0, Duration::from_secs(5));
            let end = deadline.wait(&mut machine, |machine| machine.seconds >= recovers_at);
            assert_eq!(end, expected);
        }
    }
}
