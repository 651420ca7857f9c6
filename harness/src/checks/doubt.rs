//! The violations that ordeal itself may have caused, by differing from a real machine.

use super::clock_doubt;
use super::survey::Survey;
use crate::finding::axis::Axis;
use crate::finding::check::Check;
use crate::finding::facts::{DeniedCalls, StarvedConvergence};
use crate::time::clock::nanos;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::history::Time;
use std::time::Duration;

/// Returns true if the violations of `axis` are all in doubt.
pub(super) fn covers(axis: Axis, survey: &Survey<'_>) -> bool {
    match axis {
        Axis::Coverage => false,
        // Nodes that cannot discover each other may form separate clusters, and violate anything.
        _ if !survey.evidence.record.denials.is_empty() => true,
        Axis::Consistency | Axis::Durability => starved_convergence(survey).is_some(),
        Axis::Progress => clock_doubt::covers_progress(survey),
        Axis::Assertions => clock_doubt::covers_assertions(survey),
        Axis::Trace => false,
    }
}

/// Returns a finding that names the calls that the relay refused, if there are any. Even a run
/// without violations is then undecided, because the system did not run as it would on Linux.
pub(super) fn denied_calls(survey: &Survey<'_>) -> Option<Finding> {
    let denials = survey.evidence.record.denials.clone();
    let facts = DeniedCalls { denials };
    (!facts.denials.is_empty()).then(|| Check::DeniedCalls.finding(Validity::Unknown, &facts))
}

/// Returns a finding if the nodes lacked the CPU time to converge. The final reads then cannot
/// distinguish a replica that lags from one that lost a write.
pub(super) fn starved_convergence(survey: &Survey<'_>) -> Option<Finding> {
    let record = &survey.evidence.record;
    let wait = record.convergence.filter(|wait| wait.differing_reads > 0)?;
    let elapsed = nanos(Duration::from_millis(wait.elapsed_ms));
    let end = Time(record.phases.healed.0.saturating_add(elapsed));
    let overload = record
        .machine_load
        .starvation(record.phases.recovered, end)?;
    Some(Check::StarvedConvergence.finding(Validity::Unknown, &StarvedConvergence { overload }))
}
