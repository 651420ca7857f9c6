//! The injector, which runs a fault schedule through the backends and records each fault's outcome.

#[doc(hidden)]
pub mod internal;
mod lag;
mod pacing;
mod targeting;
mod unhealed;

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    thread::{self, Scope, ScopedJoinHandle},
    time::{Duration, Instant},
};

use self::{
    internal::PacedRun,
    lag::Lag,
    pacing::{Pacer, Pacing, Progress},
};
#[allow(deprecated, reason = "re-exported at its released path")]
pub use crate::compat::{Patience, Step, trusted_caches};
pub use crate::fault::injection::{FaultEvent, FaultPhase, FaultRecord, Injector, Timeouts};
pub use crate::sync::Stop;
use crate::{
    fault::injection::{Abort, Injection, NodeReservations},
    proof::Effect,
    schedule::{PlannedFault, Schedule},
    sync::millis,
};

/// The interval between checks of whether a delayed fault may start.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A fault's record, and whether it was skipped because the run was ending.
type Outcome = (FaultRecord, bool);

/// The thread that runs a fault, or the outcome of a fault that was not started.
type Running<'scope> = Result<ScopedJoinHandle<'scope, Outcome>, Outcome>;

impl Injector<'_> {
    /// Runs `schedule`, with its times counted from now. Blocks until every fault has finished, and
    /// returns the records in schedule order.
    ///
    /// Each fault runs on its own thread, so a slow fault does not delay the others, with two
    /// exceptions. A fault that needs a reserved node waits until that node serves again. A fault
    /// planned after the end of an admin command waits for that command, for at most a second.
    ///
    /// If a stop is requested, active faults are healed immediately and the remaining ones are
    /// skipped.
    pub fn run(&self, schedule: &Schedule) -> Vec<FaultRecord> {
        self.run_paced(schedule, &Pacing::NONE).records
    }

    fn run_paced(&self, schedule: &Schedule, pacing: &Pacing<'_>) -> PacedRun {
        if let Some(disks) = &self.levers.disks {
            disks.remember();
        }
        let faults = schedule.faults.iter();
        let faults: Vec<_> = faults.map(|one| Progress::new(one, pacing)).collect();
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
                run.unstarted
                    .extend((is_late && pacing.is_on()).then_some(planned.id));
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
        let (mut running, mut lag) = (Vec::<Running<'_>>::new(), Lag::default());
        for fault in faults {
            let planned = fault.planned;
            let due = origin + Duration::from_millis(lag.due_ms(planned));
            let is_held_up = || {
                running.iter().zip(faults).any(|(thread, earlier)| {
                    lag::follows(planned, earlier.planned)
                        && thread.as_ref().is_ok_and(|thread| !thread.is_finished())
                })
            };
            let mut stopped = self.stop.wait_until(due);
            while !stopped && is_held_up() && lag.grows(planned, millis(origin.elapsed())) {
                stopped = self.stop.wait_for(POLL_INTERVAL);
            }
            let offset = Duration::from_millis(planned.at_ms + lag.ms());
            if !stopped && pacer.wait(planned) {
                origin += (origin + offset).elapsed();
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
                let record = catch_unwind(AssertUnwindSafe(|| scheduled.run()));
                let record = record.unwrap_or_else(|_| self.panicked(planned));
                fault.finish(pacing);
                let is_skipped = matches!(record.effect, Effect::Skipped(_));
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

    /// Injects one fault immediately and heals it when its duration has elapsed or `until` is
    /// requested. Blocks until then. Use this to choose faults at run time, as [`crate::scenario`]
    /// does.
    ///
    /// Before the first fault, call [`Disks::remember`](crate::disk::Disks::remember) to checkpoint
    /// the disks. After the last one, call [`Injector::retry_failed_heals`] to retry failed heals.
    pub fn inject(&self, planned: &PlannedFault, until: &Stop) -> FaultRecord {
        let injector = Injector {
            stop: until,
            patience: self.patience.clone(),
            ..*self
        };
        let offset = Duration::from_millis(planned.at_ms);
        let now = Instant::now();
        let start = now.checked_sub(offset).unwrap_or(now);
        let ended = catch_unwind(AssertUnwindSafe(|| {
            Injection::new(&injector, planned, start).run()
        }));
        ended.unwrap_or_else(|_| self.panicked(planned))
    }

    fn panicked(&self, planned: &PlannedFault) -> FaultRecord {
        let abort = Abort::unhealed("the fault's thread panicked".to_owned());
        Injection::new(self, planned, Instant::now()).abort(abort)
    }
}
