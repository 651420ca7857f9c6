//! Is every acknowledged write still there?

use super::{OutcomeCounts, promised};
use crate::evidence::Evidence;
use crate::verdict::{AxisVerdict, new_finding};
use ordeal_checker::finding::Finding;
use ordeal_checker::verdict::Validity;

/// The axis, with what the workload's own checks have found.
pub(super) fn axis(
    mut found: Vec<Finding>,
    evidence: &Evidence,
    outcomes: &OutcomeCounts,
) -> AxisVerdict {
    found.extend(final_reads(evidence, outcomes));
    promised(found, evidence)
}

/// What the final reads are worth where a fault was still in force while they were asked for: an
/// answer is one all the same, and who got none knows nothing.
fn final_reads(evidence: &Evidence, outcomes: &OutcomeCounts) -> Option<Finding> {
    let why = evidence.record.not_asked.as_ref()?;
    let (answered, unanswered) = (
        outcomes.final_reads_answered,
        outcomes.final_reads_unanswered,
    );
    let (validity, words) = match answered {
        0 => (Validity::Unknown, "no final read was answered".to_owned()),
        _ => (
            Validity::Valid,
            format!("{answered} final reads were answered, {unanswered} not"),
        ),
    };
    let summary = format!("{words}, with a fault in force: {why}");
    let statistics = [
        ("answered", answered.into()),
        ("unanswered", unanswered.into()),
    ];
    Some(new_finding("final_reads", validity, summary, statistics))
}
