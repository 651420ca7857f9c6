//! Tests the declarations of a target by injecting each of its own faults once.

use super::InspectionResult;
use crate::plan::{Faults, Plan};
use crate::target::parts::Status;
use ordeal_nemesis::{FaultClass, Node};

use ordeal_nemesis::internal::{FaultEffect, FaultReport};
use ordeal_nemesis::planner::internal::{Burst, declared_bursts, sequence};

/// The longest time that the faults may take, in milliseconds.
const TIME_MS: u64 = 3_600_000;
/// A seed that selects the removal of a member, which also adds the node again.
const REMOVAL_SEED: u64 = 1;
/// The duration of the crash of a group, and of the rest after it.
const CRASH_MS: u64 = 100;
const REST_MS: u64 = 500;
/// The duration of a node's crash that should cause an election, and of the rest after it.
const FAILOVER_MS: u64 = 2000;

/// Makes the schedule of `plan` one fault for each admin operation, custom fault and upgrade step,
/// a crash of each group that has a recovery step, and a crash of each node that reports protocol
/// events, so that it reports elections and restarts.
/// An external cluster gets no faults.
pub(crate) fn schedule_declared(plan: &mut Plan) {
    if !plan.capabilities().needs_sandbox {
        return;
    }
    let model = plan.cluster.model();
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

    let can_crash = |node: &Node| {
        let unsupported = || {
            plan.cluster
                .unsupported_in(&model.topology.role_of(*node).group)
        };
        node.0 <= model.topology.count() && !unsupported().contains(&FaultClass::Kill)
    };
    for node in plan.reporting_nodes().into_iter().filter(can_crash) {
        let crash = model
            .parse(&format!("kill {node}"))
            .expect("the node exists");
        bursts.push(Burst::single(crash, FAILOVER_MS, REST_MS));
    }

    plan.faults = Faults::Schedule(sequence(bursts, TIME_MS));
    plan.phases.time = crate::config::span::Span::from_millis(TIME_MS);
}

/// Returns the result of one of those faults.
pub(super) fn result(report: &FaultReport) -> InspectionResult {
    InspectionResult {
        name: report.planned.fault.to_string(),
        result: match &report.effect {
            FaultEffect::Installed(confirmation) if report.healed => Ok(confirmation.to_string()),
            // No client writes during these faults, so a periodic snapshot can come first.
            FaultEffect::NoEffect(reason) if report.was_needless => {
                Ok(format!("accepted but not confirmed, because {reason}"))
            }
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
        ("groups", status.shards.is_some()),
    ];
    let present = fields.into_iter().filter(|(_, is_present)| *is_present);
    present.map(|(name, _)| name).collect()
}
