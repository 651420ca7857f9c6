//! The thread on which a step's fault runs until it is healed.

use super::StepRunner;
use crate::time::clock::millis;
use ordeal_nemesis::injector::Stop;
use ordeal_nemesis::internal::{FaultEffect, FaultReport, FaultRequest, ScheduledFault, Trigger};
use std::thread::{Scope, ScopedJoinHandle};
use std::time::{Duration, Instant};

/// The longest wait until a fault is *armed*, which means that it watches for the event that
/// triggers it. The wait needs a limit, because a fault that has already fired is no longer armed.
const ARMING_MAX: Duration = Duration::from_millis(200);
/// The interval at which that wait checks the fault.
const ARMING_POLL: Duration = Duration::from_millis(1);

/// A fault that runs on its own thread.
pub(super) struct RunningFault<'scope> {
    planned: ScheduledFault,
    /// The signal that makes the thread heal the fault.
    heal: Stop,
    thread: ScopedJoinHandle<'scope, FaultReport>,
}

impl<'scope> RunningFault<'scope> {
    /// Begins to inject the fault of `request`.
    pub(super) fn start<'env>(
        request: FaultRequest,
        runner: &'env StepRunner<'env>,
        scope: &'scope Scope<'scope, 'env>,
    ) -> Self {
        let at_ms = millis(runner.start.elapsed());
        // A fault without a duration lasts at most until the end of the main phase.
        let end_ms = runner.context.plan.phases.time.as_millis();
        let left_ms = end_ms.saturating_sub(at_ms).max(1);
        let planned = ScheduledFault {
            id: request.id,
            at_ms,
            for_ms: request.lasts.map_or(left_ms, millis),
            fault: request.fault,
        };
        runner.fault_states.add(&planned);

        let heal = Stop::new();
        let thread = scope.spawn({
            let planned = planned.clone();
            let heal = heal.clone();
            move || {
                let report = runner.injector.inject(&planned, &heal);
                runner.fault_states.finish(&report);
                runner.context.cluster.doorbell.ring();
                report
            }
        });

        let fault = RunningFault {
            planned,
            heal,
            thread,
        };
        fault.await_armed(runner);
        fault
    }

    /// Waits until a fault with an event trigger watches for it, since the next step may fire it.
    fn await_armed(&self, runner: &StepRunner<'_>) {
        let ScheduledFault { id, fault, .. } = &self.planned;
        let cluster = &runner.context.cluster;

        if matches!(fault.trigger, Some(Trigger::Event(..))) {
            let since = Instant::now();
            while !cluster.traps.is_armed(*id) && since.elapsed() < ARMING_MAX {
                std::thread::sleep(ARMING_POLL);
            }
        }

        // A fault at a protocol event remembers that it was armed, so this wait needs no limit.
        if fault.holds_event() {
            while !cluster.protocol_traps.was_armed(*id) && !self.is_finished() {
                std::thread::sleep(ARMING_POLL);
            }
        }
    }

    pub(super) fn id(&self) -> u32 {
        self.planned.id
    }

    /// Makes the thread heal the fault.
    pub(super) fn heal(&self) {
        self.heal.request();
    }

    pub(super) fn is_finished(&self) -> bool {
        self.thread.is_finished()
    }

    /// Waits for the thread and returns its report, with the planned duration replaced by the
    /// actual one.
    pub(super) fn join(self) -> FaultReport {
        // The injector catches panics of the fault backends, so this fallback is a last resort.
        let mut report = self.thread.join().unwrap_or_else(|_| FaultReport {
            planned: self.planned,
            nodes: Vec::new(),
            window_ns: None,
            effect: FaultEffect::Indeterminate("the fault's thread panicked".to_owned()),
            healed: false,
            met_by: Vec::new(),
            began_ns: None,
            clock_usage: Default::default(),
            was_needless: false,
        });

        // `window_ns` is the period in which the fault was active.
        if let Some((from, to)) = report.window_ns {
            report.planned.for_ms = (to.saturating_sub(from) / 1_000_000).max(1);
        }
        report
    }
}
