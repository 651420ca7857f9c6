//! The rule that a disk that its node does not use was not tested.
//!
//! Example: a store writes to `/var/lib/kv` instead of its data directory. It survives every power
//! loss, because none reaches its files.

use crate::finding::check::Check;
use crate::finding::facts::{Suggestion, UnusedDisks, WeakerPromise};
use crate::timeline::Run;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_nemesis::internal::FaultKind;

/// Reports the faults on unused disks. They leave the run undecided if no node stored anything,
/// unless the target declares that. Some unused disks are normal, such as those of proxies.
pub(in crate::checks) fn finding(Run { plan, timeline }: Run<'_>) -> Option<Finding> {
    let disk_use = timeline.disks.usage.as_ref()?;

    let faults = timeline.faults.iter();
    let (power_losses, other_faults): (Vec<_>, Vec<_>) = faults
        .filter(|fault| fault.hit_only_unused_disks)
        .partition(|fault| fault.class() == FaultKind::PowerLoss);
    let has_wasted_faults = !power_losses.is_empty() || !other_faults.is_empty();

    // A run that stopped before any such fault is undecided anyway, and its nodes may not have had
    // the time to store anything.
    let has_planned_faults = plan.classes().keys().any(|class| class.needs_disk());
    let needs_disks = has_wasted_faults || (has_planned_faults && !timeline.is_interrupted());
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
