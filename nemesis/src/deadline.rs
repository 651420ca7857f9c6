//! The one clock for deadlines.
//!
//! Every wait whose timeout counts against a cluster ends at a [`Deadline`]. A busy machine
//! therefore makes such a wait longer, but does not change its result.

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
        // The first condition follows from the second, but is cheaper.
        clock.elapsed_since(self.start_ns) >= self.limit
            && clock.worked_since(self.start_ns) >= self.limit
    }
}
