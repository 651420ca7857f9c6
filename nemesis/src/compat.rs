//! Items of the stable API that newer ones have replaced inside ordeal. *Released* means that an
//! item was published, so that it must keep its name, path and shape. Each converts to its
//! *current* counterpart, which does the work.
//!
//! | released | current |
//! |---|---|
//! | `Fault`, `FaultAction`, `FaultClass` | `FaultSpec`, `ActionSpec`, `FaultKind` |
//! | `PlannedFault`, `Schedule` | `ScheduledFault`, `FaultPlan` |
//! | `scenario::Step`, `Script`, `Interpreter` | `step::Step`, `StepList`, `Engine` |
//! | `Effect`, `Proof` | `FaultEffect`, `Confirmation` |
//! | `FaultEvent`, `FaultRecord`, `Injector` | `FaultUpdate`, `FaultReport`, `FaultDriver` |
//!
//! These types are not deprecated, because their successors are not part of the stable API. Current
//! code names only `FaultClass`, where its values come from or go to a released field, key or
//! signature, such as `PlanSpec::without` or a target's `unsupported_faults`.
#![allow(deprecated, reason = "this module defines the deprecated items")]

mod action;
mod additions;
mod aliases;
mod fault;
mod functions;
mod injector;
mod planner;
mod proof;
pub(crate) mod scenario;
mod schedule;

use std::collections::BTreeSet;

pub use self::{
    action::*, additions::*, aliases::*, fault::*, functions::*, injector::*, planner::*, proof::*,
    schedule::*,
};
use crate::{fault::DiskFaultKind, node::Node};

/// Returns a message that lists the nodes that lost power after a failed fsync, or `None` if there
/// are none.
///
/// After a failed fsync the data remains in the page cache, marked clean, but is not on disk (see
/// [`crate::planner::atlas`]). This is a possible cause of lost acknowledged writes.
#[deprecated(note = "inspect the fields of `FaultRecord` instead")]
pub fn trusted_caches(records: &[FaultRecord]) -> Option<String> {
    let is_fsync_error = |record: &&FaultRecord| {
        record.planned.fault.current().disk_fault_kind() == Some(DiskFaultKind::FsyncError)
    };
    let is_power_loss = |record: &&FaultRecord| matches!(record.planned.fault, Fault::PowerLoss(_));
    let start_ns = |record: &FaultRecord| record.window_ns.map(|(from, _)| from);

    let mut losses: Vec<String> = Vec::new();
    for failure in records.iter().filter(is_fsync_error) {
        let nodes: BTreeSet<Node> = failure.met_by.iter().map(|(node, _)| *node).collect();
        for node in nodes {
            // `met_by` lists the processes whose fsync failed. Find a later power loss of the node.
            let mut later = records
                .iter()
                .filter(is_power_loss)
                .filter(|loss| start_ns(loss) > start_ns(failure));
            if let Some(loss) = later.find(|loss| loss.nodes.contains(&node)) {
                let failure_id = failure.planned.id;
                let loss_id = loss.planned.id;
                losses.push(format!(
                    "{node} lost power (fault {loss_id}) after a failed fsync (fault {failure_id})"
                ));
            }
        }
    }

    (!losses.is_empty()).then(|| {
        format!(
            "{}: the data was only in the page cache, so a node that trusts the cache after a \
             failed fsync acknowledges writes that are not on disk",
            losses.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(fault: &str, met_by: &[(Node, u32)]) -> FaultRecord {
        FaultRecord {
            planned: PlannedFault {
                id: 1,
                at_ms: 0,
                for_ms: 1,
                fault: fault.parse().unwrap(),
            },
            nodes: vec![Node(1)],
            window_ns: Some((0, 1)),
            effect: Effect::NoEffect("irrelevant".into()),
            healed: true,
            met_by: met_by.to_vec(),
        }
    }

    #[test]
    fn reports_power_loss_after_failed_fsync() {
        let mut failure = record("disk n1 n2: fsync-error", &[(Node(2), 7)]);
        let mut loss = record("power-loss leader", &[]);
        loss.planned.id = 2;
        loss.nodes = vec![Node(2)];
        loss.window_ns = Some((5, 6));
        let losses = trusted_caches(&[failure.clone(), loss.clone()]).unwrap();
        insta::assert_snapshot!(losses);
        assert_eq!(trusted_caches(&[failure.clone()]), None);
        loss.nodes = vec![Node(1)];
        assert_eq!(
            trusted_caches(&[failure.clone(), loss.clone()]),
            None,
            "n1 did not hit the fsync error"
        );
        loss.nodes = vec![Node(2)];
        failure.window_ns = Some((7, 8));
        assert_eq!(
            trusted_caches(&[failure, loss]),
            None,
            "the power loss came first"
        );
    }
}
