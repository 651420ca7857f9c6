//! The node's monotonic clock, with an adjustable rate for simulating drift.

use std::time::{Duration, UNIX_EPOCH};

use tokio::time::Instant;

use crate::raft::Moment;

/// Returns the wall-clock time in nanoseconds since the Unix epoch. It is only reported in the
/// status; the node's behavior does not depend on it.
pub(super) fn wall_ns() -> u64 {
    let since = std::time::SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| {
        u64::try_from(since.as_nanos()).unwrap_or(u64::MAX)
    })
}

/// The core's time source, in thousandths of a tick. It is monotonic and keeps running while the
/// process is paused. A rate other than 1 speeds up or slows down both the clock and the ticks.
#[derive(Debug)]
pub(crate) struct Clock {
    /// The tick length at rate 1.
    tick: Duration,
    rate: f64,
    /// The instant of the last rate change, and the clock's reading at that instant.
    since: (Instant, Moment),
}

impl Clock {
    pub(crate) fn new(tick: Duration) -> Self {
        Self {
            tick,
            rate: 1.0,
            since: (Instant::now(), 0),
        }
    }

    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        clippy::cast_precision_loss,
        reason = "centuries of milliticks fit in a u64, and fractions do not matter"
    )]
    pub(super) fn now(&self) -> Moment {
        let (start, reading) = self.since;
        let ticks = start.elapsed().as_secs_f64() / self.tick.as_secs_f64();
        reading + (ticks * 1000.0 * self.rate) as Moment
    }

    pub(super) fn rate(&self) -> f64 {
        self.rate
    }

    /// Changes the rate without making the clock jump.
    pub(super) fn set_rate(&mut self, rate: f64) {
        self.since = (Instant::now(), self.now());
        self.rate = rate;
    }

    /// Returns the tick length at the current rate.
    pub(super) fn tick(&self) -> Duration {
        self.tick.div_f64(self.rate)
    }
}
