//! The `final_reads` check, for a run in which a fault was still active during the final reads.
//!
//! Example: a partition could not be healed, and no final read gets an answer. Nothing then shows
//! whether the acknowledged writes have survived.

use super::survey::Survey;
use crate::finding::check::Check;
use crate::finding::facts::FinalReads;
use ordeal_checker::finding::{Finding, Validity};

/// Counts the final reads. Those that succeeded are still evidence, but if none did, durability is
/// unknown.
pub(super) fn check(survey: &Survey<'_>) -> Option<Finding> {
    let facts = FinalReads {
        answered: survey.outcomes.final_reads_ok,
        unanswered: survey.outcomes.final_reads_failed,
        unhealed: survey.recovery.unhealed.clone()?,
    };
    let validity = match facts.answered {
        0 => Validity::Unknown,
        _ => Validity::Valid,
    };

    let mut finding = Check::FinalReads.finding(validity, &facts);
    finding.statistics.extend([
        ("answered".into(), facts.answered.into()),
        ("unanswered".into(), facts.unanswered.into()),
    ]);
    Some(finding)
}
