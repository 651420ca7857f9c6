//! The injector: runs a schedule with the levers, and says of every fault what became of it.

mod lag;
mod targeting;
mod unhealed;

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    thread::{self, ScopedJoinHandle},
    time::{Duration, Instant},
};

use self::lag::Lag;
/// As the first release calls them.
#[doc(no_inline)]
pub use self::{FaultPhase as Step, Timeouts as Patience};
pub use crate::fault::injection::{
    FaultEvent, FaultPhase, FaultRecord, Injector, Timeouts, trusted_caches,
};
pub use crate::sync::Stop;
use crate::{
    fault::injection::{Abort, Injection, NodeReservations},
    schedule::{PlannedFault, Schedule},
};

/// Between two looks at whether an order is over.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The thread of a fault, or the record of one that got none.
type Running<'scope> = Result<ScopedJoinHandle<'scope, FaultRecord>, FaultRecord>;

impl Injector<'_> {
    /// Runs the schedule, counted from now; returns when every fault is healed, in the schedule's
    /// order. Blocks: call it on a thread of its own.
    ///
    /// Each fault has its own thread, so one that is slow holds up no other, but for those that
    /// need a node which it has reserved: they wait until that serves again. And what is planned
    /// for after an order waits for that, a second at most. When a stop is requested, faults in
    /// force are healed at once and the others skipped.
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
                    let abort = Abort::skipped("the run was stopped before its time");
                    running.push(Err(injection().abort(abort)));
                    continue;
                }
                let mut beside = injection();
                beside.reservations = Some(&reservations);
                let thread = thread::Builder::new().name(format!("fault {}", planned.id));
                let thread = thread.spawn_scoped(scope, || beside.run());
                running.push(thread.map_err(|error| {
                    let why = format!("no thread to inject it with: {error}");
                    injection().abort(Abort::failed(why))
                }));
            }
            let running = running.into_iter().zip(&schedule.faults);
            let ended = running.map(|(thread, planned)| match thread {
                Ok(thread) => thread.join().unwrap_or_else(|_| self.panicked(planned)),
                Err(record) => record,
            });
            ended.collect()
        });
        self.heal_left(&mut records);
        records
    }

    /// Injects one fault now and heals it when its time is over or `until` is requested; blocks so
    /// long. For whoever decides as it goes: see [`crate::scenario`].
    ///
    /// Before the first one, the disks have to [remember](crate::disk::Disks::remember) how they
    /// are; after the last one, [`Injector::heal_left`] tries again what could not be healed.
    pub fn inject(&self, planned: &PlannedFault, until: &Stop) -> FaultRecord {
        let one = Injector {
            stop: until,
            patience: self.patience.clone(),
            ..*self
        };
        let at_once = Duration::from_millis(planned.at_ms);
        let now = Instant::now();
        let start = now.checked_sub(at_once).unwrap_or(now);
        let ended = catch_unwind(AssertUnwindSafe(|| {
            Injection::new(&one, planned, start).run()
        }));
        ended.unwrap_or_else(|_| self.panicked(planned))
    }

    fn panicked(&self, planned: &PlannedFault) -> FaultRecord {
        let abort = Abort::unhealed("its thread panicked".to_owned());
        Injection::new(self, planned, Instant::now()).abort(abort)
    }
}
