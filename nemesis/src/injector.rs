//! The injector, which runs a fault schedule through the backends and records each fault's outcome.

mod lag;
mod targeting;
mod unhealed;

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    thread::{self, ScopedJoinHandle},
    time::{Duration, Instant},
};

use self::lag::Lag;
#[allow(deprecated, reason = "re-exported at its released path")]
pub use crate::compat::{Patience, Step, trusted_caches};
pub use crate::fault::injection::{FaultEvent, FaultPhase, FaultRecord, Injector, Timeouts};
pub use crate::sync::Stop;
use crate::{
    fault::injection::{Abort, Injection, NodeReservations},
    schedule::{PlannedFault, Schedule},
};

/// The interval between checks of whether an admin command has finished.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The thread that runs a fault, or the record of a fault that was not started.
type Running<'scope> = Result<ScopedJoinHandle<'scope, FaultRecord>, FaultRecord>;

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
        if let Some(disks) = &self.levers.disks {
            disks.remember();
        }
        let (start, reservations) = (Instant::now(), NodeReservations::default());
        let mut records = thread::scope(|scope| -> Vec<FaultRecord> {
            let (mut running, mut lag) = (Vec::<Running<'_>>::new(), Lag::default());
            for planned in &schedule.faults {
                let due = start + Duration::from_millis(lag.due_ms(planned));
                let is_held_up = || {
                    let mut earlier = running.iter().zip(&schedule.faults);
                    earlier.any(|(thread, earlier)| {
                        lag::follows(planned, earlier)
                            && thread.as_ref().is_ok_and(|thread| !thread.is_finished())
                    })
                };
                let now_ms = || u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX);
                let mut stopped = self.stop.wait_until(due);
                while !stopped && is_held_up() && lag.grows(planned, now_ms()) {
                    stopped = self.stop.wait_for(POLL_INTERVAL);
                }
                let start = start + Duration::from_millis(lag.ms());
                let injection = || Injection::new(self, planned, start);
                if stopped {
                    let abort = Abort::skipped("the run was stopped before the fault was due");
                    running.push(Err(injection().abort(abort)));
                    continue;
                }
                let mut scheduled = injection();
                scheduled.reservations = Some(&reservations);
                let thread = thread::Builder::new().name(format!("fault {}", planned.id));
                let thread = thread.spawn_scoped(scope, || scheduled.run());
                running.push(thread.map_err(|error| {
                    let reason = format!("failed to start a thread for the fault: {error}");
                    injection().abort(Abort::failed(reason))
                }));
            }
            let running = running.into_iter().zip(&schedule.faults);
            let ended = running.map(|(thread, planned)| match thread {
                Ok(thread) => thread.join().unwrap_or_else(|_| self.panicked(planned)),
                Err(record) => record,
            });
            ended.collect()
        });
        self.retry_failed_heals(&mut records);
        records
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
