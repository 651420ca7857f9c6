//! The findings that say in which way a run differed from a real machine. Each leaves it undecided.

use super::excuses::Ground;
use super::survey::Survey;
use super::symptom::Symptom;
use crate::finding::check::Check;
use crate::finding::facts::{ClockDoubts, DeniedCalls};
use ordeal_checker::finding::{Finding, Validity};

/// Returns a finding that names the calls that the relay refused, if there are any.
pub(super) fn denied_calls(survey: &Survey<'_>) -> Option<Finding> {
    let denials = survey.evidence.record.denials.clone();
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

    // No other check reports a stall that has ended.
    let has_open_stall = survey.rulings.iter().any(|ruling| {
        matches!(ruling.symptom, Symptom::StallUntilRestart { .. })
            && ruling.validity() != Validity::Valid
    });
    let facts = ClockDoubts { doubts };
    (has_open_stall || !facts.doubts.is_empty())
        .then(|| Check::ClockFaults.finding(Validity::Unknown, &facts))
}
