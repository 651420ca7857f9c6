//! The violations that ordeal itself may have caused, by differing from a real machine.

use super::clock_doubt;
use super::survey::Survey;
use crate::finding::axis::Axis;
use crate::finding::check::Check;
use crate::finding::facts::DeniedCalls;
use ordeal_checker::finding::{Finding, Validity};

/// Returns true if the violations of `axis` are all in doubt.
pub(super) fn covers(axis: Axis, survey: &Survey<'_>) -> bool {
    match axis {
        Axis::Coverage => false,
        // Nodes that cannot discover each other may form separate clusters, and violate anything.
        _ if !survey.evidence.record.denials.is_empty() => true,
        Axis::Progress => clock_doubt::covers_progress(survey),
        Axis::Assertions => clock_doubt::covers_assertions(survey),
        _ => false,
    }
}

/// Returns a finding that names the calls that the relay refused, if there are any. Even a run
/// without violations is then undecided, because the system did not run as it would on Linux.
pub(super) fn denied_calls(survey: &Survey<'_>) -> Option<Finding> {
    let denials = survey.evidence.record.denials.clone();
    let facts = DeniedCalls { denials };
    (!facts.denials.is_empty()).then(|| Check::DeniedCalls.finding(Validity::Unknown, &facts))
}
