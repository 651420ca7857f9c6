//! Runs a fault schedule: starts each fault on its own thread when it is due, and collects the
//! outcomes.
//!
//! Two things can delay a fault. The *lag* is a short wait for earlier admin commands, which the
//! schedule makes up later. The *pacer* waits for elections and recoveries, and shifts the rest of
//! the schedule permanently.

mod lag;
pub(crate) mod pacing;
pub(crate) mod unhealed;

use std::{
    thread::{self, Scope, ScopedJoinHandle},
    time::{Duration, Instant},
};

pub(crate) use self::pacing::Pacing;
use self::{
    lag::Lag,
    pacing::{PacedRun, Pacer, Progress, RejoinTest},
};
#[allow(deprecated, reason = "re-exported at its released path")]
pub use crate::compat::{FaultEvent, FaultRecord, Injector, Patience, Step, trusted_caches};
pub use crate::fault::injection::{FaultPhase, Timeouts};
pub use crate::sync::Stop;
use crate::{
    fault::{
        ScheduledFault,
        injection::{
            Abort, FaultContext, FaultDriver, FaultReport, HealTimer, NodeReservations, execute,
            report_abort, report_panic,
        },
    },
    proof::FaultEffect,
    schedule::FaultPlan,
    sync::millis,
};

/// The interval between checks of whether a delayed fault may start.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

impl FaultDriver<'_> {
    /// Runs `schedule` as [`Injector::run`] describes, and delays it as `pacing` requires.
    pub fn run(&self, schedule: &FaultPlan, pacing: &Pacing<'_>) -> PacedRun {
        self.run_with_rejoins(schedule, pacing, &|_| true)
    }

    /// Does the same as [`Self::run`], but a recovery also needs `have_rejoined` to return true for
    /// the time at which the last fault ended.
    pub fn run_with_rejoins(
        &self,
        schedule: &FaultPlan,
        pacing: &Pacing<'_>,
        have_rejoined: RejoinTest<'_>,
    ) -> PacedRun {
        // Take the checkpoint to which `damage NODE: restore` rolls a disk back.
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
            let mut scheduler = Scheduler::new(self, pacing, have_rejoined, &reservations);
            for fault in &faults {
                scheduler.start_when_due(scope, fault);
            }

            for launch in scheduler.launched {
                let Finished { report, is_late } = launch.join(self);
                if is_late && pacing.is_on() {
                    run.unstarted.push(report.planned.id);
                }
                run.records.push(report);
            }
        });

        self.retry_failed_heals(&mut run.records);
        run
    }

    /// Injects one fault immediately, as [`Injector::inject`] describes.
    pub fn inject(&self, planned: &ScheduledFault, until: &Stop) -> FaultReport {
        let driver = FaultDriver {
            stop: until,
            ..*self
        };
        let context = FaultContext::new(&driver, planned);

        // Choose the origin of the planned times so that the fault is due now.
        let offset = Duration::from_millis(planned.at_ms);
        let now = Instant::now();
        let origin = now.checked_sub(offset).unwrap_or(now);
        execute(context, HealTimer::new(context, origin, None))
    }

    /// Retries the heals that failed, updates `records` and emits an event for each affected fault.
    /// Call this after all faults have finished.
    pub fn retry_failed_heals(&self, records: &mut [FaultReport]) {
        unhealed::retry(self, records);
    }
}

/// Starts the faults of one schedule, each on its own thread.
struct Scheduler<'scope> {
    driver: &'scope FaultDriver<'scope>,
    pacing: &'scope Pacing<'scope>,
    reservations: &'scope NodeReservations,
    /// The time from which the schedule counts. It moves whenever the pacer delays a fault.
    origin: Instant,
    pacer: Pacer<'scope>,
    lag: Lag,
    /// The faults whose time has come, in schedule order.
    launched: Vec<Launch<'scope>>,
}

impl<'scope> Scheduler<'scope> {
    fn new(
        driver: &'scope FaultDriver<'scope>,
        pacing: &'scope Pacing<'scope>,
        have_rejoined: RejoinTest<'scope>,
        reservations: &'scope NodeReservations,
    ) -> Self {
        Self {
            driver,
            pacing,
            reservations,
            origin: Instant::now(),
            pacer: Pacer::new(driver, pacing, have_rejoined),
            lag: Lag::default(),
            launched: Vec::new(),
        }
    }

    /// Waits until `fault` may start, and then starts or skips it.
    fn start_when_due(
        &mut self,
        scope: &'scope Scope<'scope, '_>,
        fault: &'scope Progress<'scope>,
    ) {
        let due = self.wait_until_due(fault.planned);

        let launch = if self.driver.stop.is_requested() {
            self.skip(fault, "the run was stopped before the fault was due")
        } else if !self.pacer.has_time_for(fault, due) {
            self.skip(fault, "the run ends before the fault could take effect")
        } else {
            self.spawn(scope, fault)
        };
        self.launched.push(launch);
    }

    /// Waits for the planned time of `next`, then for earlier admin commands, and then for the
    /// pacer. Returns the time at which it is due after those delays.
    fn wait_until_due(&mut self, next: &ScheduledFault) -> Instant {
        let stop = self.driver.stop;
        let due_ms = self.lag.due_ms(next);
        let mut is_stopping = stop.wait_until(self.origin + Duration::from_millis(due_ms));

        while !is_stopping && self.awaits_command(next) {
            let may_wait = self.lag.try_extend(next, millis(self.origin.elapsed()));
            if !may_wait {
                break;
            }
            is_stopping = stop.wait_for(POLL_INTERVAL);
        }

        let offset = Duration::from_millis(next.at_ms + self.lag.ms());
        if !is_stopping {
            let has_waited = self.pacer.wait(next);
            if has_waited {
                // Shift the schedule so that `next` is due now, and later faults keep their
                // distance from it.
                let delay = (self.origin + offset).elapsed();
                self.origin += delay;
            }
        }
        // The pacer has waited for the recovery, so restarted nodes need no further rest.
        if self.pacer.awaits_recovery(next) {
            self.reservations.end_rests();
        }
        self.origin + offset
    }

    /// Returns true if an admin command that `next` relies on is still running.
    fn awaits_command(&self, next: &ScheduledFault) -> bool {
        self.launched.iter().any(|earlier| match earlier {
            Launch::Running { planned, thread } => {
                lag::must_wait_for(next, planned) && !thread.is_finished()
            }
            Launch::NotStarted(_) => false,
        })
    }

    /// Reports `fault` as skipped because the run is ending.
    fn skip(&self, fault: &Progress<'_>, reason: &str) -> Launch<'scope> {
        let context = FaultContext::new(self.driver, fault.planned);
        Launch::NotStarted(Box::new(Finished {
            report: report_abort(context, Abort::skipped(reason)),
            is_late: true,
        }))
    }

    /// Starts a thread that injects and heals `fault`.
    fn spawn(
        &mut self,
        scope: &'scope Scope<'scope, '_>,
        fault: &'scope Progress<'scope>,
    ) -> Launch<'scope> {
        let planned = fault.planned;
        let pacing = self.pacing;
        let context = FaultContext {
            driver: self.driver,
            planned,
            reservations: Some(self.reservations),
        };
        let origin = self.origin + Duration::from_millis(self.lag.ms());
        let timer = HealTimer::new(context, origin, fault.election.as_ref());
        self.pacer.start(fault);

        let builder = thread::Builder::new().name(format!("fault {}", planned.id));
        let spawned = builder.spawn_scoped(scope, move || {
            let report = execute(context, timer);
            fault.finish(pacing);

            let is_skipped = matches!(report.effect, FaultEffect::Skipped(_));
            let is_late = is_skipped && context.is_stopping();
            Finished { report, is_late }
        });

        match spawned {
            Ok(thread) => Launch::Running { planned, thread },
            Err(error) => {
                fault.finish(pacing);
                let reason = format!("failed to start a thread for the fault: {error}");
                Launch::NotStarted(Box::new(Finished {
                    report: report_abort(context, Abort::failed(reason)),
                    is_late: false,
                }))
            }
        }
    }
}

/// A fault whose time has come.
enum Launch<'scope> {
    Running {
        planned: &'scope ScheduledFault,
        thread: ScopedJoinHandle<'scope, Finished>,
    },
    NotStarted(Box<Finished>),
}

/// The end of one fault of a schedule.
struct Finished {
    report: FaultReport,
    /// Whether the fault was skipped because the run was ending.
    is_late: bool,
}

impl Launch<'_> {
    /// Waits for the fault to finish.
    fn join(self, driver: &FaultDriver<'_>) -> Finished {
        match self {
            Self::Running { planned, thread } => thread.join().unwrap_or_else(|_| Finished {
                report: report_panic(FaultContext::new(driver, planned)),
                is_late: false,
            }),
            Self::NotStarted(finished) => *finished,
        }
    }
}
