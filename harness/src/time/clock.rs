//! The run's monotonic clock, which starts at zero when the command starts.

use ordeal_checker::history::Time;
use std::time::{Duration, Instant};

/// The source of every timestamp that a run records.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RunClock {
    origin: Instant,
}

impl RunClock {
    /// Creates a clock whose zero is the current instant.
    pub(crate) fn start() -> Self {
        RunClock {
            origin: Instant::now(),
        }
    }

    /// Returns the time since the clock was started.
    pub(crate) fn elapsed(&self) -> Duration {
        self.origin.elapsed()
    }

    /// Returns the current time as a history timestamp.
    pub(crate) fn now(&self) -> Time {
        Time(u64::try_from(self.elapsed().as_nanos()).expect("a run is shorter than 584 years"))
    }
}

/// Returns the machine's monotonic time in nanoseconds, which all processes of a run share.
pub(crate) fn monotonic() -> u64 {
    let now = nix::time::ClockId::CLOCK_MONOTONIC.now();
    now.map_or(0, |now| nanos(now.into()))
}

/// Converts `time` to nanoseconds, saturating at `u64::MAX`.
pub(crate) fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

/// Converts `time` to whole milliseconds, saturating at `u64::MAX`.
pub(crate) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
