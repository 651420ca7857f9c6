//! What a cluster may have lost because it trusted its page cache.

use crate::verdict::new_finding;
use ordeal_checker::finding::Finding;
use ordeal_checker::verdict::Validity;
use ordeal_nemesis::injector::{FaultRecord, trusted_caches};

/// Beside a violation: who lost power after an fsync had failed, and what that means.
pub(super) fn finding(found: &[Finding], faults: &[FaultRecord]) -> Option<Finding> {
    let is_violated = found
        .iter()
        .any(|finding| finding.validity == Validity::Invalid);
    let summary = trusted_caches(faults).filter(|_| is_violated)?;
    Some(new_finding("failed_fsyncs", Validity::Invalid, summary, []))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_nemesis::{Effect, Node, PlannedFault};

    fn record(id: u32, fault: &str) -> FaultRecord {
        FaultRecord {
            planned: PlannedFault {
                id,
                at_ms: 0,
                for_ms: 1,
                fault: fault.parse().unwrap(),
            },
            nodes: vec![Node(2)],
            window_ns: Some((u64::from(id), 9)),
            effect: Effect::NoEffect("it is looked at by nobody".into()),
            healed: true,
            met_by: vec![(Node(2), 7)],
        }
    }

    #[test]
    fn a_violation_is_told_with_what_a_failed_fsync_may_have_cost() {
        let found = |validity| Finding::new("linearizability", validity, &"key 3");
        let faults = [
            record(1, "disk n2: fsync-error"),
            record(2, "power-loss n2"),
        ];
        let told = finding(&[found(Validity::Invalid)], &faults).unwrap();
        assert_eq!(told.validity, Validity::Invalid);
        assert!(told.details.to_string().contains("page cache"));
        assert_eq!(finding(&[found(Validity::Valid)], &faults), None);
        assert_eq!(finding(&[found(Validity::Invalid)], &faults[1..]), None);
    }
}
