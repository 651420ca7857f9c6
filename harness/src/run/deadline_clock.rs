//! The clock on which every deadline of a run passes. It slows down while the machine is busy.

use crate::evidence::MachineLoad;
use crate::time::clock::{RunClock, nanos};
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::{Deadline, DeadlineClock};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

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
        let end = self.timer_due.lock().map_or(now, |due| due.min(now));
        self.load.lock().worked(Time(start_ns), end)
    }
}
