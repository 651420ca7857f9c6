//! Estimates the `--limit` that would have been enough for a run that its limit cut short.

use crate::config::limit::Limit;
use crate::config::span::Span;
use crate::plan::Pacing;
use crate::timeline::{Interval, Run};
use std::time::Duration;

/// The factor by which episodes may take longer than their estimate.
const EPISODE_MARGIN: f64 = 1.5;

/// Returns a limit with time for the whole plan, or `None` if the run's limit cut nothing short.
pub(super) fn estimate(Run { plan, timeline }: Run<'_>) -> Option<Span> {
    let total = timeline.ending.limit?;
    let phases = &timeline.phases;

    let start = Duration::from_nanos(phases.main.0);
    let played = Interval::new(phases.main, phases.healed).length();
    let time = plan.phases.time.0;
    let planned = if plan.faults.pacing() == Pacing::Rounds && !plan.faults.fills_time() {
        time.min(
            timeline
                .ending
                .time_for_all_episodes
                .mul_f64(EPISODE_MARGIN),
        )
    } else {
        time
    };

    // A wait that was cut short needs an unknown time, but more than it has had.
    let waited = timeline.convergence.map_or(0, |wait| wait.elapsed_ms);
    let ending = 2 * Duration::from_millis(waited);
    let needs_convergence = plan.checks.guarantees.needs_convergence();
    let limit = Limit::new(total, plan.phases.recovery_bound, needs_convergence);
    Some(limit.raised_for(start + planned.max(played), ending))
}
