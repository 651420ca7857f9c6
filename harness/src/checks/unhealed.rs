//! Detects faults that remain after healing because a fault backend failed.
//!
//! The history of such a run is still checked. Recovery is not, because the remaining fault would
//! be blamed on the target.

use crate::facts::{ActiveFaults, MemberDoubt};
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::NodeStatus;
use ordeal_nemesis::internal::{FaultKind, FaultReport, may_change_members};
use std::collections::BTreeSet;

/// Returns true if a backend reports an `active` fault, or if a heal failed and the target cannot
/// have caused the failure.
pub(crate) fn has_remaining_fault(records: &[FaultReport], active: &ActiveFaults) -> bool {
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

/// Returns the reason to suspect that a membership fault left a cluster of `nodes` nodes with other
/// members. `statuses` returns the status of each node that responds.
///
/// Without a leader, the members count as original if all of them agree, so that a cluster that
/// cannot elect is still reported.
pub(crate) fn member_doubt(
    records: &[FaultReport],
    nodes: &[Node],
    statuses: impl FnOnce() -> Vec<NodeStatus>,
) -> Option<MemberDoubt> {
    let is_change = |record: &&FaultReport| record.planned.fault.class() == FaultKind::Membership;
    let mut changes = records.iter().filter(is_change);
    // A change that was committed and undone supersedes the earlier ones.
    let last =
        changes.rfind(|record| record.effect.is_installed() || may_change_members(record))?;
    let (statuses, original): (_, BTreeSet<Node>) = (statuses(), nodes.iter().copied().collect());
    let leaders = statuses.iter().filter(|status| status.leads);
    if let Some(leader) = leaders.max_by_key(|status| status.term) {
        let voters = leader.voters.iter().copied().collect();
        return (leader.voters != original).then_some(MemberDoubt::Changed { voters });
    }
    let agreeing = statuses.iter().filter(|status| status.voters == original);
    (may_change_members(last) && agreeing.count() < original.len())
        .then_some(MemberDoubt::Unreadable)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_nemesis::internal::{FaultEffect, ScheduledFault};

    fn record(id: u32, fault: &str, healed: bool) -> FaultReport {
        FaultReport {
            planned: ScheduledFault {
                id,
                at_ms: 0,
                for_ms: 1,
                fault: fault.parse().unwrap(),
            },
            nodes: Vec::new(),
            window_ns: None,
            effect: FaultEffect::Indeterminate("healing failed".into()),
            healed,
            met_by: Vec::new(),
        }
    }

    #[test]
    fn failed_heal_or_active_fault_counts_as_remaining() {
        let none = ActiveFaults::default();
        let partition = ActiveFaults {
            partitions: 1,
            ..ActiveFaults::default()
        };
        assert!(has_remaining_fault(&[], &partition));
        assert!(has_remaining_fault(&[record(4, "pause n3", false)], &none));
        assert!(!has_remaining_fault(
            &[record(1, "isolate n2", true)],
            &none
        ));
    }

    #[test]
    fn heal_blocked_by_the_target_does_not_count() {
        let blocked = [record(1, "damage n1: wipe", false)];
        assert!(!has_remaining_fault(&blocked, &ActiveFaults::default()));
        let down = ActiveFaults {
            down: vec![Node(1)],
            ..ActiveFaults::default()
        };
        assert!(has_remaining_fault(&blocked, &down), "n1 was not restarted");
    }

    #[test]
    fn indeterminate_removal_puts_the_members_in_doubt() {
        let status = |leads, voters| NodeStatus {
            leads,
            voters: Node::first(voters).collect(),
            ..NodeStatus::default()
        };
        let doubt = |fault, statuses| {
            member_doubt(&[record(1, fault, true)], &[1, 2, 3].map(Node), || statuses)
        };
        let voters = vec![Node(1), Node(2)];
        let shrunk = vec![status(false, 3), status(true, 2)];
        assert_eq!(
            doubt("shrink n3", shrunk),
            Some(MemberDoubt::Changed { voters })
        );
        assert_eq!(
            doubt("shrink n3", vec![status(false, 3)]),
            Some(MemberDoubt::Unreadable)
        );
        assert_eq!(doubt("shrink n3", vec![status(true, 3)]), None);
        assert_eq!(doubt("shrink n3", vec![status(false, 3); 3]), None);
        assert_eq!(doubt("kill n3", Vec::new()), None);
    }
}
