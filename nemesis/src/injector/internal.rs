//! Items for the `ordeal` crate. They are not part of the stable API.

use super::{FaultRecord, Injector};
pub use super::{pacing::Pacing, unhealed::may_change_members};
pub use crate::fault::injection::election::takes_out_leader;
use crate::schedule::Schedule;

/// The outcome of a schedule.
#[derive(Debug, Default)]
pub struct PacedRun {
    /// The record of each fault, in schedule order.
    pub records: Vec<FaultRecord>,
    /// The ids of the faults for which a schedule that waits for the system had no time left.
    pub unstarted: Vec<u32>,
}

/// Runs `schedule` like [`Injector::run`], but delays it as `pacing` requires.
pub fn run_paced(injector: &Injector<'_>, schedule: &Schedule, pacing: &Pacing<'_>) -> PacedRun {
    injector.run_paced(schedule, pacing)
}
