//! Reports a possible cause of a violation: data that a failed fsync left in the page cache only.

use crate::facts::{CacheLoss, FailedFsyncs};
use ordeal_checker::finding::{Finding, Validity};
use ordeal_nemesis::injector::FaultRecord;
use ordeal_nemesis::{DiskFaultKind, Fault, Node};
use std::collections::BTreeSet;

/// Returns a finding if one of `findings` is a violation and a node lost power after a failed
/// fsync.
pub(super) fn finding(findings: &[Finding], faults: &[FaultRecord]) -> Option<Finding> {
    let is_violated = findings
        .iter()
        .any(|finding| finding.validity == Validity::Invalid);
    let losses = cache_losses(faults);
    (is_violated && !losses.is_empty())
        .then(|| Finding::new("failed_fsyncs", Validity::Invalid, &FailedFsyncs { losses }))
}

/// Pairs each node on which an fsync failed with its next power loss.
fn cache_losses(records: &[FaultRecord]) -> Vec<CacheLoss> {
    let is_fsync_error = |record: &&FaultRecord| match &record.planned.fault {
        Fault::Disk(fault) => fault.ailment == DiskFaultKind::FsyncError,
        _ => false,
    };
    let start = |record: &FaultRecord| record.window_ns.map(|(from, _)| from);
    let mut losses = Vec::new();
    for failure in records.iter().filter(is_fsync_error) {
        let nodes: BTreeSet<Node> = failure.met_by.iter().map(|(node, _)| *node).collect();
        for node in nodes {
            let power_loss = records.iter().find(|record| {
                matches!(record.planned.fault, Fault::PowerLoss(_))
                    && start(record) > start(failure)
                    && record.nodes.contains(&node)
            });
            losses.extend(power_loss.map(|power_loss| CacheLoss {
                node,
                fsync_fault: failure.planned.id,
                power_loss_fault: power_loss.planned.id,
            }));
        }
    }
    losses
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_nemesis::{Effect, PlannedFault};
    use serde_json::json;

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
            effect: Effect::NoEffect("unused".into()),
            healed: true,
            met_by: vec![(Node(2), 7)],
        }
    }

    #[test]
    fn violation_is_annotated_with_lost_page_caches() {
        let other = |validity| Finding::new("linearizability", validity, &"");
        let faults = [
            record(1, "disk n2: fsync-error"),
            record(2, "power-loss n2"),
        ];
        let annotation = finding(&[other(Validity::Invalid)], &faults).unwrap();
        assert_eq!(annotation.validity, Validity::Invalid);
        let losses = json!([{ "node": "n2", "fsync_fault": 1, "power_loss_fault": 2 }]);
        assert_eq!(annotation.details["losses"], losses);
        let reversed = [
            record(1, "power-loss n2"),
            record(2, "disk n2: fsync-error"),
        ];
        assert_eq!(finding(&[other(Validity::Invalid)], &reversed), None);
        assert_eq!(finding(&[other(Validity::Valid)], &faults), None);
        assert_eq!(finding(&[other(Validity::Invalid)], &faults[1..]), None);
    }
}
