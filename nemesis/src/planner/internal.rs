//! Items for the `ordeal` crate. They are not part of the stable API.

use super::{Nemesis, PlanError, PlanSpec, ScheduleBuilder, selection, spec::check_range};
pub use super::{
    declared::{CRASH_POINTS, declared_names, default_episodes, is_sweep, named_episodes},
    exposure::exposures,
    groups::{Episode, in_turn, sequence, within},
    opening::with_opening,
    pace::Spacing,
};
use crate::{fault::FaultClass, schedule::Schedule};

/// Generates a schedule from the generators of all `members`, the first of which must be
/// `spec.nemesis`. A combined nemesis must be the only member.
///
/// # Errors
///
/// Fails in the same cases as [`plan`](super::plan), for any member.
pub fn plan_list(
    spec: &PlanSpec,
    members: &[Nemesis],
    spacing: Spacing,
) -> Result<Schedule, PlanError> {
    check_range("interval_ms", &spec.interval_ms)?;
    check_range("duration_ms", &spec.duration_ms)?;
    let generators = selection::generators(spec, members)?;
    if generators.iter().all(Vec::is_empty) {
        return Ok(Schedule::default());
    }
    let least_ms = spec.least_ms(spacing.first_ms(&spec.interval_ms));
    if spec.time_ms < least_ms {
        return Err(PlanError::Time {
            nemesis: spec.nemesis,
            least_ms,
            time_ms: spec.time_ms,
        });
    }
    Ok(ScheduleBuilder::new(spec, &generators, spacing).schedule())
}

/// Returns the classes of the faults that `nemesis` can generate.
pub fn classes(nemesis: Nemesis) -> impl Iterator<Item = FaultClass> {
    nemesis.generators().into_iter().map(|one| one.class)
}
