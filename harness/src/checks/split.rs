//! Decides whether a violation could arise in a correct system whose nodes have not found each
//! other, and have formed separate clusters.
//!
//! Example: n1 and n2 each lead a cluster of their own, so a read at n2 misses a write to n1. That
//! cannot make n2 return a value that no client wrote, or lower its own term.

use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::facts::TraceViolation;
use ordeal_checker::finding::{Anomaly, Finding};
use ordeal_checker::internal::is_rule_for_one_member;

/// Returns true if separate clusters can explain everything that the failed `finding` has found.
pub(super) fn fits_split(finding: &Finding) -> bool {
    finding.anomalies.iter().all(anomaly_fits)
}

fn anomaly_fits(anomaly: &Anomaly) -> bool {
    if let Some(step) = anomaly.details.get::<TraceViolation>() {
        return !is_rule_for_one_member(step.violation.invariant);
    }

    match AnomalyKind::named(&anomaly.kind) {
        // Each separate cluster would still store only what it was sent, and that once.
        AnomalyKind::ReadOfUnwrittenValue
        | AnomalyKind::ReadOfFailedWrite
        | AnomalyKind::FutureRead
        | AnomalyKind::DuplicatedWrite
        | AnomalyKind::InternalInconsistency
        | AnomalyKind::WrongEcho
        // These are failures of one process.
        | AnomalyKind::Crash
        | AnomalyKind::FailedAssertion
        | AnomalyKind::ErrorInLog
        | AnomalyKind::SanitizerReport => false,
        _ => true,
    }
}
