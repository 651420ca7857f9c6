//! The clock on which every deadline of a run passes. It slows down while the machine is busy.
//!
//! A cluster must not miss a deadline only because it got no CPU time. This clock therefore counts
//! *working time*: real time, less the share that the load monitor has measured as lost.

use crate::evidence::MachineLoad;
use crate::time::clock::{RunClock, nanos};
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::{Deadline, DeadlineClock};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The most by which a timeout is stretched, so that a request that hangs still ends.
const SLOWDOWN_MAX: f64 = 10.0;
/// The interval at which a sleeping task looks at this clock.
const SLEEP_STEP: Duration = Duration::from_millis(100);

/// The run's clock, discounted by the measured load. Clones share the measurements.
#[derive(Clone)]
pub(super) struct LoadAwareClock {
    pub(super) real: RunClock,
    pub(super) load: Arc<Mutex<MachineLoad>>,
    /// The time at which the load monitor's timer is due, while the monitor runs.
    timer_due: Arc<Mutex<Option<Time>>>,
}

impl LoadAwareClock {
    pub(super) fn new(real: RunClock) -> Self {
        LoadAwareClock {
            real,
            load: Arc::default(),
            timer_due: Arc::default(),
        }
    }

    /// Returns true if the cluster has been able to work for `limit` since `start`.
    pub(super) fn is_overdue(&self, start: Instant, limit: Duration) -> bool {
        let start_ns = self.now_ns().saturating_sub(nanos(start.elapsed()));
        Deadline::new(start_ns, limit).has_passed(self)
    }

    /// Waits until the cluster has been able to work for `length`.
    pub(super) async fn sleep(&self, length: Duration) {
        let start = Instant::now();
        while !self.is_overdue(start, length) {
            tokio::time::sleep(SLEEP_STEP).await;
        }
    }

    /// Returns the real time in which the cluster can work for `limit`, at the recent load. This
    /// is the timeout for a client, which cannot follow this clock.
    pub(super) fn stretch(&self, limit: Duration) -> Duration {
        stretched(&self.load.lock(), limit, self.real.now())
    }

    /// Lets the clock advance by at most `length` until the next call. After the whole harness was
    /// suspended, a thread may check its deadline before the load monitor has recorded the gap.
    /// This cap keeps it from counting the gap as working time.
    pub(super) fn run_for(&self, length: Duration) {
        *self.timer_due.lock() = Some(Time(self.now_ns() + nanos(length)));
    }

    /// Lets the clock run on without further measurements.
    pub(super) fn run_freely(&self) {
        *self.timer_due.lock() = None;
    }
}

impl DeadlineClock for LoadAwareClock {
    fn now_ns(&self) -> u64 {
        self.real.now().0
    }

    fn worked_since(&self, start_ns: u64) -> Duration {
        let now = self.real.now();
        let timer_due = *self.timer_due.lock();
        worked(&self.load.lock(), Time(start_ns), now, timer_due)
    }
}

/// Returns the working time from `start` to `now`. Time after `timer_due` does not count, because
/// the load monitor is late and has not yet measured that period.
fn worked(load: &MachineLoad, start: Time, now: Time, timer_due: Option<Time>) -> Duration {
    load.worked(start, timer_due.map_or(now, |due| due.min(now)))
}

/// Returns `limit`, multiplied by the factor by which the period of that length before `now` was
/// slowed down.
fn stretched(load: &MachineLoad, limit: Duration, now: Time) -> Duration {
    let start = Time(now.0.saturating_sub(nanos(limit)));
    let period = Duration::from_nanos(now.0 - start.0);
    let slowdown = period.div_duration_f64(load.worked(start, now));
    if slowdown.is_nan() {
        return limit; // No time has passed yet.
    }
    limit.mul_f64(slowdown.clamp(1.0, SLOWDOWN_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::MS;

    #[test]
    fn timeout_grows_with_the_time_that_was_lost_recently() {
        let seconds = Duration::from_secs;
        let mut load = MachineLoad::default();
        load.record_delay(Time(10_000 * MS), seconds(3));

        for (now_ms, timeout) in [(0, 4), (9000, 4), (14_000, 16), (60_000, 4)] {
            let actual = stretched(&load, seconds(4), Time(now_ms * MS));
            assert_eq!(actual.as_secs(), timeout, "at {now_ms} ms");
        }
    }

    #[tokio::test]
    async fn sleep_lasts_until_the_clock_has_advanced() {
        let clock = LoadAwareClock::new(RunClock::start());
        clock.run_for(Duration::ZERO);
        let mut sleep = std::pin::pin!(clock.sleep(SLEEP_STEP));

        let stopped = tokio::time::timeout(3 * SLEEP_STEP, &mut sleep).await;
        assert!(stopped.is_err(), "the sleep followed real time");

        clock.run_freely();
        let running = tokio::time::timeout(Duration::from_secs(60), sleep).await;
        assert!(running.is_ok(), "the sleep did not end");
    }

    #[test]
    fn suspension_counts_toward_no_deadline_before_it_is_recorded() {
        let load = MachineLoad::default();
        let due = Some(Time(1500 * MS));
        for (now_ms, timer_due, worked_ms) in
            [(1250, due, 250), (9000, due, 500), (9000, None, 8000)]
        {
            let actual = worked(&load, Time(1000 * MS), Time(now_ms * MS), timer_due);
            assert_eq!(actual, Duration::from_millis(worked_ms));
        }
    }
}
