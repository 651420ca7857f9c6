//! Crashes nodes during their very first start, before the cluster has ever served.
//!
//! Each such fault waits until a starting node reaches a *crash point*, a particular operation on
//! its disk, and crashes the node there. This tests whether a half-initialized node can start
//! again.

use super::context::RunContext;
use super::injector::FaultInjector;
use crate::run::error::RunError;
use ordeal_nemesis::internal::FaultReport;

/// Injects the plan's faults of the first start, one after another, until a crash point is not
/// reached. Each fault starts the nodes that are down, and leaves the nodes that it crashed down.
pub(super) async fn inject_crashes(
    run: &RunContext<'_>,
    injector: &FaultInjector,
) -> Result<Vec<FaultReport>, RunError> {
    let mut crashes = Vec::new();
    for planned in run.plan.faults.scheduled() {
        if !planned.fault.is_in_first_start() || run.setting.interrupt.is_requested() {
            continue;
        }
        let report = injector.inject_alone(run, planned.clone()).await?;

        // A plan that tries every crash point cannot know how many there are, and lists too many
        // crashes. An unreached crash thus only marks the end, and is recorded only if it is the
        // first, to show that none happened.
        let is_reached = report.effect.is_installed();
        if is_reached || crashes.is_empty() {
            crashes.push(report);
        }
        if !is_reached {
            break;
        }
    }
    Ok(crashes)
}

/// Returns true if `error` means that the cluster did not start, and one of the `crashes` happened.
pub(super) fn can_explain(crashes: &[FaultReport], error: &RunError) -> bool {
    use RunError::{DiedAtStart, NeverServed, NotSetUp};

    let has_crashed = crashes.iter().any(|crash| crash.effect.is_installed());
    let is_failed_start = matches!(
        error,
        DiedAtStart { .. } | NeverServed { .. } | NotSetUp { .. }
    );
    has_crashed && is_failed_start
}
