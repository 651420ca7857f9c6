//! The run's one clock: monotonic, from zero at the start of the command.

use ordeal_checker::history::Time;
use std::time::{Duration, Instant};

/// Hands out points in time. The only place where the harness asks what time it is.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RunClock {
    origin: Instant,
}

impl RunClock {
    /// A clock that stands at zero now.
    pub(crate) fn start() -> Self {
        RunClock {
            origin: Instant::now(),
        }
    }

    /// How long it has been running.
    pub(crate) fn elapsed(&self) -> Duration {
        self.origin.elapsed()
    }

    /// Now, as it stands in histories.
    pub(crate) fn now(&self) -> Time {
        Time(u64::try_from(self.elapsed().as_nanos()).expect("a run is shorter than 584 years"))
    }
}

/// Whole nanoseconds, as many as fit.
pub(crate) fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

/// Whole milliseconds, as many as fit.
pub(crate) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
