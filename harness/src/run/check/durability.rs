//! The durability checks, which look for lost acknowledged writes.

use super::{OutcomeCounts, workload_axis};
use crate::evidence::Evidence;
use crate::facts::FinalReads;
use crate::failure::Failure;
use crate::verdict::AxisVerdict;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_workloads::Axis;

/// Combines the `findings` of the workload's durability checks with the harness's own.
pub(super) fn axis(
    mut findings: Vec<Finding>,
    evidence: &Evidence,
    outcomes: &OutcomeCounts,
) -> Result<AxisVerdict, Failure> {
    findings.extend(final_reads(evidence, outcomes));
    workload_axis(Axis::Durability, findings, evidence)
}

/// Returns a finding if a fault was still active during the final reads. Reads that succeeded are
/// still evidence, but if none did, durability is unknown.
fn final_reads(evidence: &Evidence, outcomes: &OutcomeCounts) -> Option<Finding> {
    let facts = FinalReads {
        answered: outcomes.final_reads_ok,
        unanswered: outcomes.final_reads_failed,
        unhealed: evidence.record.unhealed()?,
    };
    let validity = match facts.answered {
        0 => Validity::Unknown,
        _ => Validity::Valid,
    };
    let mut finding = Finding::new("final_reads", validity, &facts);
    finding.statistics.extend([
        ("answered".into(), facts.answered.into()),
        ("unanswered".into(), facts.unanswered.into()),
    ]);
    Some(finding)
}
