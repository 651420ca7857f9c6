//! Tests the declarations of a target by injecting each of its own faults once.

use super::InspectionResult;
use crate::plan::Plan;
use crate::target::parts::Status;
use ordeal_nemesis::internal::{FaultEffect, FaultPlan, FaultReport};
use ordeal_nemesis::planner::internal::{default_episodes, sequence};

/// The longest time that the faults may take, in milliseconds.
const TIME_MS: u64 = 3_600_000;

/// Makes the schedule of `plan` one fault for each admin operation, custom fault and upgrade step.
pub(crate) fn schedule_declared(plan: &mut Plan) {
    // This seed selects a removal, which also adds the node again.
    let episodes = default_episodes(&plan.model(), 1, true).concat();
    plan.schedule = sequence(episodes, &FaultPlan::default(), TIME_MS);
    plan.time = crate::span::Span::from_millis(TIME_MS);
}

/// Returns the result of one of those faults.
pub(super) fn result(report: &FaultReport) -> InspectionResult {
    InspectionResult {
        name: report.planned.fault.to_string(),
        result: match &report.effect {
            FaultEffect::Installed(confirmation) if report.healed => Ok(confirmation.to_string()),
            other => Err(other.to_string()),
        },
    }
}

/// Lists the optional fields of `status`.
pub(super) fn status_fields(status: &Status) -> Vec<&'static str> {
    let fields = [
        ("term", status.report.term > 0),
        ("applied", status.report.applied.is_some()),
        ("members", status.members.is_some()),
        ("digest", status.digest.is_some()),
    ];
    let present = fields.into_iter().filter(|(_, is_present)| *is_present);
    present.map(|(name, _)| name).collect()
}
