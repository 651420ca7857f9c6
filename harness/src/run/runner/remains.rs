//! Detects what the faults have left behind after the last heal, so that it is not blamed on the
//! target.
//!
//! - A fault may still be active because the harness failed to remove it. The history of such a run
//!   is still checked, but its recovery is not.
//! - A membership fault may have changed the set of voters. A removed node need not serve.

use crate::finding::facts::{ActiveFaults, MemberDoubt};
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::NodeStatus;
use ordeal_nemesis::internal::{FaultKind, FaultReport, may_change_members};
use std::collections::BTreeSet;

/// Returns true if a backend reports an `active` fault, or if a heal failed and the target cannot
/// have caused the failure.
pub(super) fn has_remaining_fault(records: &[FaultReport], active: &ActiveFaults) -> bool {
    let backend_failed = |record: &FaultReport| !record.healed && !target_can_block_heal(record);
    !active.is_empty() || records.iter().any(backend_failed)
}

/// Returns true if the target itself can make the heal fail, for example by not starting on a
/// damaged disk or by rejecting a membership change.
fn target_can_block_heal(record: &FaultReport) -> bool {
    matches!(
        record.planned.fault.class(),
        FaultKind::Disk | FaultKind::Damage | FaultKind::Membership | FaultKind::Admin
    )
}

/// Returns the reason to suspect that membership faults have left the cluster with other voters
/// than its original `nodes`, or `None` if there is no such reason.
///
/// `statuses` returns the status of each node that responds. It is called only if a membership
/// fault took effect or still may.
pub(super) fn member_doubt(
    records: &[FaultReport],
    nodes: &[Node],
    statuses: impl FnOnce() -> Vec<NodeStatus>,
) -> Option<MemberDoubt> {
    let is_change = |record: &&FaultReport| record.planned.fault.class() == FaultKind::Membership;
    let mut changes = records.iter().filter(is_change);
    // Only the last change that took effect, or still may, matters. If it was committed and then
    // undone, it has superseded the earlier ones.
    let last_change =
        changes.rfind(|record| record.effect.is_installed() || may_change_members(record))?;

    let statuses = statuses();
    let original: BTreeSet<Node> = nodes.iter().copied().collect();

    // If there is a leader, the voters are those that the newest leader reports.
    let leaders = statuses.iter().filter(|status| status.leads);
    if let Some(leader) = leaders.max_by_key(|status| status.term) {
        let voters = leader.voters.iter().copied().collect();
        return (leader.voters != original).then_some(MemberDoubt::Changed { voters });
    }

    // Without a leader, the voters are in doubt if the last change may have taken effect after its
    // heal. If all nodes report the original voters, however, there is no doubt, and the cluster's
    // failure to elect a leader is reported as its own.
    let agreeing = statuses.iter().filter(|status| status.voters == original);
    (may_change_members(last_change) && agreeing.count() < original.len())
        .then_some(MemberDoubt::Unreadable)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_nemesis::internal::FaultEffect;

    fn record(fault: &str, healed: bool) -> [FaultReport; 1] {
        let mut record = crate::tests::record(fault, (0, 0));
        record.effect = FaultEffect::Indeterminate(String::new());
        record.healed = healed;
        [record]
    }

    #[test]
    fn fault_remains_if_it_is_active_or_its_backend_failed() {
        let [none, mut partition, mut down] = [(); 3].map(|()| ActiveFaults::default());
        partition.partitions = 1;
        down.down = vec![Node(1)];
        assert!(has_remaining_fault(&[], &partition));
        assert!(has_remaining_fault(&record("pause n3", false), &none));
        assert!(!has_remaining_fault(&record("isolate n2", true), &none));
        let blocked = record("damage n1: wipe", false);
        assert!(!has_remaining_fault(&blocked, &none), "n1 blocked the heal");
        assert!(has_remaining_fault(&blocked, &down), "n1 was not restarted");
    }

    #[test]
    fn indeterminate_removal_puts_the_members_in_doubt() {
        let status = |&(leads, voters): &(bool, u16)| NodeStatus {
            leads,
            voters: Node::first(voters).collect(),
            ..NodeStatus::default()
        };
        let voters = vec![Node(1), Node(2)];
        let unreadable = Some(MemberDoubt::Unreadable);
        let changed = Some(MemberDoubt::Changed { voters });
        for (fault, statuses, expected) in [
            ("shrink n3", &[(false, 3), (true, 2)][..], changed),
            ("shrink n3", &[(false, 3)], unreadable),
            ("shrink n3", &[(true, 3)], None),
            ("shrink n3", &[(false, 3); 3], None),
            ("kill n3", &[], None),
        ] {
            let statuses = || statuses.iter().map(status).collect();
            let doubt = member_doubt(&record(fault, true), &[1, 2, 3].map(Node), statuses);
            assert_eq!(doubt, expected);
        }
    }
}
