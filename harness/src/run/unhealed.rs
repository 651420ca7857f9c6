//! Detects faults that remain after healing because a fault backend failed.
//!
//! The history of such a run is still checked. Recovery is not, because the remaining fault would
//! be blamed on the target.

use crate::facts::ActiveFaults;
use ordeal_nemesis::FaultClass;
use ordeal_nemesis::injector::FaultRecord;

/// Returns true if a backend reports an `active` fault, or if a heal failed and the target cannot
/// have caused the failure.
pub(super) fn has_remaining_fault(records: &[FaultRecord], active: &ActiveFaults) -> bool {
    let backend_failed = |record: &FaultRecord| !record.healed && !target_can_block_heal(record);
    !active.is_empty() || records.iter().any(backend_failed)
}

/// Returns true if the target itself can make the heal fail, for example by not starting on a
/// damaged disk or by rejecting a membership change.
fn target_can_block_heal(record: &FaultRecord) -> bool {
    matches!(
        record.planned.fault.class(),
        FaultClass::Disk | FaultClass::Damage | FaultClass::Membership | FaultClass::Admin
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_nemesis::{Effect, Node, PlannedFault};

    fn record(id: u32, fault: &str, healed: bool) -> FaultRecord {
        FaultRecord {
            planned: PlannedFault {
                id,
                at_ms: 0,
                for_ms: 1,
                fault: fault.parse().unwrap(),
            },
            nodes: Vec::new(),
            window_ns: None,
            effect: Effect::Indeterminate("healing failed".into()),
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
}
