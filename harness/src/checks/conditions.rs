//! The findings that say in which way a run differed from a real machine. Each leaves it undecided.
//!
//! Example: a node reads the time through an interface that a clock fault does not reach, and then
//! aborts. It has seen two wall clocks, so the abort may not happen on a real machine.

use super::excuses::Ground;
use super::survey::Survey;
use super::symptom::Symptom;
use crate::finding::check::Check;
use crate::finding::facts::{ClockDoubts, DeniedCalls};
use ordeal_checker::finding::{Finding, Validity};

/// Returns a finding that names the socket calls that were refused although Linux allows them. That
/// happens only in a run without namespaces, in which a relay stands in for the network.
pub(super) fn denied_calls(survey: &Survey<'_>) -> Option<Finding> {
    let denials = survey.run.timeline.denials.clone();
    if denials.is_empty() {
        return None;
    }
    Some(Check::DeniedCalls.finding(Validity::Unknown, &DeniedCalls { denials }))
}

/// Returns a finding that names the clock faults that have left failures undecided, if any have.
pub(super) fn clock_faults(survey: &Survey<'_>) -> Option<Finding> {
    let mut doubts = Vec::new();
    for ruling in &survey.rulings {
        if let Some(Ground::Clock(doubt)) = ruling.ground()
            && !doubts.contains(doubt)
        {
            doubts.push(doubt.clone());
        }
    }

    // A stall that ended when the harness restarted nodes with a stepped clock appears in no other
    // finding. Unless it is excused, this finding must thus keep the run from passing.
    let has_unexcused_stall = survey.rulings.iter().any(|ruling| {
        matches!(ruling.symptom, Symptom::StallUntilRestart(_))
            && ruling.validity() != Validity::Valid
    });
    let facts = ClockDoubts { doubts };
    (has_unexcused_stall || !facts.doubts.is_empty())
        .then(|| Check::ClockFaults.finding(Validity::Unknown, &facts))
}
