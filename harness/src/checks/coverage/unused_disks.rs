//! The rule that a disk that its node does not use was not tested.
//!
//! Runs of earlier releases and of external clusters have no measurement, so all their disks count.

use crate::evidence::{Evidence, RunRecord};
use crate::finding::check::Check;
use crate::finding::facts::{Suggestion, UnusedDisks, WeakerPromise};
use ordeal_checker::finding::{Finding, Validity};
use ordeal_nemesis::internal::{FaultKind, FaultReport};

/// Returns the class as which the fault of `report` counts, or `None` if it tested nothing.
pub(in crate::checks) fn tested_class(report: &FaultReport, run: &RunRecord) -> Option<FaultKind> {
    if !report.effect.is_installed() {
        return None;
    }
    match report.planned.fault.class() {
        class if !hit_only_unused_disks(report, run) => Some(class),
        FaultKind::PowerLoss => Some(FaultKind::Kill),
        _ => None,
    }
}

/// Returns true for a confirmed fault on disks, none of which its node uses.
fn hit_only_unused_disks(report: &FaultReport, run: &RunRecord) -> bool {
    let Some(disk_use) = &run.disk_use else {
        return false;
    };
    report.planned.fault.class().needs_disk()
        && report.effect.is_installed()
        && !report.nodes.is_empty()
        && report
            .nodes
            .iter()
            .all(|node| disk_use.unused.contains(node))
}

/// Reports the faults on unused disks. They leave the run undecided if no node stored anything,
/// unless the target declares that. Some unused disks are normal, such as those of proxies.
pub(in crate::checks) fn finding(evidence: &Evidence) -> Option<Finding> {
    let Evidence { plan, record, .. } = evidence;
    let disk_use = record.disk_use.as_ref()?;

    let faults = record.faults.iter();
    let (power_losses, other_faults): (Vec<_>, Vec<_>) = faults
        .filter(|report| hit_only_unused_disks(report, record))
        .partition(|report| report.planned.fault.class() == FaultKind::PowerLoss);
    let has_wasted_faults = !power_losses.is_empty() || !other_faults.is_empty();

    // A run that stopped before any such fault is undecided anyway, and its nodes may not have had
    // the time to store anything.
    let has_planned_faults = plan.classes().keys().any(|class| class.needs_disk());
    let needs_disks = has_wasted_faults || (has_planned_faults && record.interrupted.is_none());
    let is_untested =
        needs_disks && disk_use.is_nothing_stored() && !plan.checks.guarantees.persists_nothing();
    if !is_untested && !has_wasted_faults {
        return None;
    }

    let system = plan.cluster.system.as_ref();
    let facts = UnusedDisks {
        nodes: disk_use.unused.clone(),
        power_losses: power_losses.len(),
        other_faults: other_faults.len(),
        has_data_placeholder: system.is_some_and(|system| !system.has_literal_commands()),
        suggestion: is_untested.then(|| Suggestion {
            promise: WeakerPromise::NoPersistence,
            has_guarantees: plan.declares_guarantees(),
        }),
    };
    let validity = if is_untested {
        Validity::Unknown
    } else {
        Validity::Valid
    };
    Some(Check::DiskUse.finding(validity, &facts))
}
