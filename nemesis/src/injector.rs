//! The driver, which runs a fault schedule through the backends and records each fault's outcome.

mod lag;
pub(crate) mod pacing;
mod targeting;
pub(crate) mod unhealed;

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    thread::{self, Scope, ScopedJoinHandle},
    time::{Duration, Instant},
};

pub(crate) use self::pacing::Pacing;
use self::{
    lag::Lag,
    pacing::{PacedRun, Pacer, Progress},
};
#[allow(deprecated, reason = "re-exported at its released path")]
pub use crate::compat::{FaultEvent, FaultRecord, Injector, Patience, Step, trusted_caches};
pub use crate::fault::injection::{FaultPhase, Timeouts};
pub use crate::sync::Stop;
use crate::{
    fault::{
        ScheduledFault,
        injection::{Abort, FaultDriver, FaultReport, Injection, NodeReservations},
    },
    proof::FaultEffect,
    schedule::FaultPlan,
    sync::millis,
};

/// The interval between checks of whether a delayed fault may start.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A fault's record, and whether it was skipped because the run was ending.
type Outcome = (FaultReport, bool);

/// The thread that runs a fault, or the outcome of a fault that was not started.
type Running<'scope> = Result<ScopedJoinHandle<'scope, Outcome>, Outcome>;

impl FaultDriver<'_> {
    /// Runs `schedule` as [`Injector::run`] describes, and delays it as `pacing` requires.
    pub fn run(&self, schedule: &FaultPlan, pacing: &Pacing<'_>) -> PacedRun {
        if let Some(disks) = &self.backends.disks {
            disks.remember();
        }
        let faults = schedule.faults.iter();
        let faults: Vec<_> = faults
            .map(|planned| Progress::new(&self.model.topology, planned, pacing))
            .collect();
        let reservations = NodeReservations::default();
        let mut run = PacedRun::default();
        thread::scope(|scope| {
            let running = self.start_all(scope, &faults, pacing, &reservations);
            for (thread, planned) in running.into_iter().zip(&schedule.faults) {
                let (record, is_late) = match thread {
                    Ok(thread) => thread
                        .join()
                        .unwrap_or_else(|_| (self.panicked(planned), false)),
                    Err(outcome) => outcome,
                };
                if is_late && pacing.is_on() {
                    run.unstarted.push(planned.id);
                }
                run.records.push(record);
            }
        });
        self.retry_failed_heals(&mut run.records);
        run
    }

    /// Starts each of `faults` on its own thread when its time has come.
    fn start_all<'scope>(
        &'scope self,
        scope: &'scope Scope<'scope, '_>,
        faults: &'scope [Progress<'scope>],
        pacing: &'scope Pacing<'scope>,
        reservations: &'scope NodeReservations,
    ) -> Vec<Running<'scope>> {
        // The time from which the schedule counts. It moves whenever the pacer delays a fault.
        let mut origin = Instant::now();
        let mut pacer = Pacer::new(self, pacing);
        let mut running = Vec::<Running<'_>>::new();
        let mut lag = Lag::default();
        for fault in faults {
            let planned = fault.planned;
            let due = origin + Duration::from_millis(lag.due_ms(planned));
            let is_held_up = || {
                running.iter().zip(faults).any(|(thread, earlier)| {
                    lag::must_wait_for(planned, earlier.planned)
                        && thread.as_ref().is_ok_and(|thread| !thread.is_finished())
                })
            };
            let mut stopped = self.stop.wait_until(due);
            while !stopped && is_held_up() && lag.try_extend(planned, millis(origin.elapsed())) {
                stopped = self.stop.wait_for(POLL_INTERVAL);
            }
            let offset = Duration::from_millis(planned.at_ms + lag.ms());
            if !stopped && pacer.wait(planned) {
                origin += (origin + offset).elapsed();
            }
            if pacer.awaits_recovery(planned) {
                reservations.end_rests();
            }
            let start = origin + Duration::from_millis(lag.ms());
            let injection = || Injection::new(self, planned, start);
            let obstacle = if self.stop.is_requested() {
                Some("the run was stopped before the fault was due")
            } else if pacer.has_time_for(fault, origin + offset) {
                None
            } else {
                Some("the run ends before the fault could take effect")
            };
            if let Some(reason) = obstacle {
                running.push(Err((injection().abort(Abort::skipped(reason)), true)));
                continue;
            }
            let mut scheduled = injection();
            scheduled.reservations = Some(reservations);
            scheduled.election = fault.election.as_ref();
            pacer.start(fault);
            let thread = thread::Builder::new().name(format!("fault {}", planned.id));
            let thread = thread.spawn_scoped(scope, move || {
                let record = self.execute(scheduled);
                fault.finish(pacing);
                let is_skipped = matches!(record.effect, FaultEffect::Skipped(_));
                (record, is_skipped && self.stop.is_requested())
            });
            running.push(thread.map_err(|error| {
                fault.finish(pacing);
                let reason = format!("failed to start a thread for the fault: {error}");
                (injection().abort(Abort::failed(reason)), false)
            }));
        }
        running
    }

    /// Injects one fault immediately, as [`Injector::inject`] describes.
    pub fn inject(&self, planned: &ScheduledFault, until: &Stop) -> FaultReport {
        let driver = FaultDriver {
            stop: until,
            ..*self
        };
        let offset = Duration::from_millis(planned.at_ms);
        let now = Instant::now();
        let start = now.checked_sub(offset).unwrap_or(now);
        self.execute(Injection::new(&driver, planned, start))
    }

    /// Runs one fault of a schedule or a scenario to its end. A panic leaves the fault unhealed.
    fn execute(&self, injection: Injection<'_>) -> FaultReport {
        let planned = injection.planned;
        let ended = catch_unwind(AssertUnwindSafe(|| injection.run()));
        ended.unwrap_or_else(|_| self.panicked(planned))
    }

    fn panicked(&self, planned: &ScheduledFault) -> FaultReport {
        let abort = Abort::unhealed("the fault's thread panicked".to_owned());
        Injection::new(self, planned, Instant::now()).abort(abort)
    }
}
