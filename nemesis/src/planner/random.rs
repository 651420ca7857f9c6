//! Generates the random faults of a list of nemeses.

use super::{
    Nemesis, PlanError, PlanSpec, ScheduleBuilder, pace::Spacing, selection, spec::check_range,
};
use crate::schedule::FaultPlan;

/// Generates a random schedule from all nemeses in `members`, the first of which must be
/// `spec.nemesis`. A combined nemesis (`mixed`, `swarm` or `flip-flop`) must be the only one.
/// `spacing` selects whether faults may overlap.
///
/// # Errors
///
/// Fails if a nemesis does not support the cluster size, if no fault fits into the main phase, or
/// if a range in `spec` is invalid.
pub fn generate(
    spec: &PlanSpec,
    members: &[Nemesis],
    spacing: Spacing,
) -> Result<FaultPlan, PlanError> {
    check_range("interval_ms", &spec.interval_ms)?;
    check_range("duration_ms", &spec.duration_ms)?;
    let generators = selection::generators(spec, members)?;
    if generators.iter().all(Vec::is_empty) {
        return Ok(FaultPlan::default());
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
