//! Tests the commands that a target declares in its `target.toml`, such as admin commands and
//! custom faults, by injecting a fault that uses each of them once.

use super::result::InspectionResult;
use crate::plan::{Faults, Plan};
use crate::target::parts::Status;
use ordeal_nemesis::internal::{FaultEffect, FaultReport, ScheduledFault};
use ordeal_nemesis::planner::internal::{Burst, declared_bursts, sequence};

/// The longest time that the faults may take, in milliseconds.
const TIME_MS: u64 = 3_600_000;
/// The seed decides which membership change is tested. This one selects the removal of a member,
/// whose heal adds the node again, so that both commands run.
const REMOVAL_SEED: u64 = 1;
/// The duration of the crash of a group, and of the rest after it.
const CRASH_MS: u64 = 100;
const REST_MS: u64 = 500;

/// Replaces the faults of `plan` by the following ones, in sequence. An external cluster gets none.
///
/// - One fault for each admin command, custom fault and upgrade step.
/// - A crash of each whole group that has a `recover` command, which only such a crash runs.
pub(crate) fn schedule_declared(plan: &mut Plan) {
    if !plan.capabilities().needs_sandbox {
        return;
    }
    let model = plan.cluster.model();

    // A burst is one entry of the schedule: faults with their duration, and a rest after them.
    let mut bursts = declared_bursts(&model, REMOVAL_SEED);
    let roles = plan.cluster.declared_roles().into_iter();
    for role in roles.filter(|role| role.recover.is_some()) {
        let text = match model.topology.roles.len() {
            1 => "kill all".to_owned(),
            _ => format!("kill {}", role.group.as_ref().unwrap_or(&role.name)),
        };
        let crash = model.parse(&text).expect("the group exists");
        bursts.push(Burst::single(crash, CRASH_MS, REST_MS));
    }

    plan.faults = Faults::Schedule(sequence(bursts, TIME_MS));
    plan.phases.time = crate::config::span::Span::from_millis(TIME_MS);
}

/// Returns each of `faults` with its start counted from the end of the previous one. A command may
/// take much longer than planned, and the next one would then test their combination.
pub(super) fn one_at_a_time(faults: &[ScheduledFault]) -> Vec<ScheduledFault> {
    let mut previous_end_ms = 0;
    let mut separate = Vec::new();
    for fault in faults {
        separate.push(ScheduledFault {
            at_ms: fault.at_ms.saturating_sub(previous_end_ms),
            ..fault.clone()
        });
        previous_end_ms = fault.at_ms + fault.for_ms;
    }
    separate
}

/// Returns the test result of a fault that [`schedule_declared`] has planned.
pub(super) fn result(report: &FaultReport) -> InspectionResult {
    let result = match &report.effect {
        FaultEffect::Installed(confirmation) if report.healed => Ok(confirmation.to_string()),
        // The node was already in the requested state. For example, no client writes during these
        // faults, so a periodic snapshot can leave nothing for a requested one to do.
        FaultEffect::NoEffect(reason) if report.was_needless => {
            Ok(format!("accepted but not confirmed, because {reason}"))
        }
        other => Err(other.to_string()),
    };
    InspectionResult::of(report.planned.fault.to_string(), result)
}

/// Lists the optional fields of `status`.
pub(super) fn status_fields(status: &Status) -> Vec<&'static str> {
    let fields = [
        ("term", status.report.term > 0),
        ("applied", status.report.applied.is_some()),
        ("members", status.members.is_some()),
        ("digest", status.digest.is_some()),
        ("groups", status.shards.is_some()),
    ];
    let present = fields.into_iter().filter(|(_, is_present)| *is_present);
    present.map(|(name, _)| name).collect()
}
