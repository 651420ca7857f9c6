//! The checks on evidence from inside the nodes: log patterns, SDK assertions and state digests.

use super::excuse::Symptom;
use super::survey::Survey;
use crate::evidence::Evidence;
use crate::finding::check::Check;
use crate::finding::facts::{AssertionSummary, ReachedEvents};
use crate::finding::facts::{AssertionType, CommandOutcome, NodeEvent, NodeEventKind};
use crate::finding::signature::Signature;
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use std::collections::BTreeSet;

/// The maximum number of anomalies in the finding.
const ANOMALIES_MAX: usize = 100;

/// Returns the finding, or `None` if the target gave nothing to check.
pub(super) fn check(&Survey { evidence, .. }: &Survey<'_>) -> Option<Finding> {
    let mut properties = BTreeSet::new();
    let mut seen = BTreeSet::new();
    let mut violations = Vec::new();
    let mut excused = 0;
    for event in &evidence.events {
        if let NodeEventKind::Assertion(assertion) = &event.kind
            && (assertion.assert_type == AssertionType::Always || !assertion.must_hit)
        {
            properties.insert(&assertion.message);
        }
        let Some((kind, key)) = event.kind.anomaly() else {
            continue;
        };
        if is_excused(event, evidence) {
            excused += 1;
        } else if seen.insert((Signature::of_event(event), event.node)) {
            violations.push((kind, key, event));
        }
    }
    let logs = evidence.plan.log_patterns();
    let succeeded = evidence.events.iter().filter(|event| {
        let success = CommandOutcome::Succeeded;
        matches!(event.kind, NodeEventKind::TestCommand { outcome, .. } if outcome == success)
    });
    let facts = AssertionSummary {
        first: violations.first().map(|(.., event)| (*event).clone()),
        violations: violations.len(),
        properties: properties.len(),
        patterns: logs.map_or(0, |logs| logs.fail.len()),
        excused,
        digests: evidence.record.digests_compared,
        commands: Some(succeeded.count() as u64).filter(|count| *count > 0),
    };
    let has_checked =
        facts.commands.is_some() || facts.properties + facts.patterns > 0 || facts.digests > 0;
    let validity = match facts.first {
        Some(_) => Validity::Invalid,
        None if has_checked => Validity::Valid,
        None => return None,
    };
    let mut finding = Check::Assertions.finding(validity, &facts);
    let anomalies = violations
        .into_iter()
        .take(ANOMALIES_MAX)
        .map(|(kind, key, event)| {
            let mut anomaly = Anomaly::new(kind, event);
            anomaly.key = key.map(str::to_owned);
            anomaly.nodes = vec![event.node.to_string()];
            anomaly
        });
    finding.anomalies = anomalies.collect();
    Some(finding)
}

fn is_excused(event: &NodeEvent, evidence: &Evidence) -> bool {
    let error = Symptom::Error(event.node);
    event.kind.is_excusable() && error.is_excused(&evidence.record.faults, event.time)
}

/// Returns the events that are violations, and that no fault excuses.
pub(super) fn unexcused(evidence: &Evidence) -> Vec<&NodeEvent> {
    let violations = evidence
        .events
        .iter()
        .filter(|event| event.kind.anomaly().is_some());
    violations
        .filter(|event| !is_excused(event, evidence))
        .collect()
}

/// Returns the coverage finding that counts log events and reached assertions, if there are any.
pub(super) fn reached(&Survey { evidence, .. }: &Survey<'_>) -> Option<Finding> {
    let logs = evidence.plan.log_patterns();
    let declared = logs.into_iter().flat_map(|logs| logs.events.keys());
    let mut facts = ReachedEvents {
        counts: declared.map(|name| (name.clone(), 0)).collect(),
    };
    for event in &evidence.events {
        let (name, is_reached) = match &event.kind {
            NodeEventKind::LogEvent { name, .. } => (name, true),
            NodeEventKind::Assertion(assertion) if assertion.must_hit => {
                (&assertion.message, assertion.is_reached())
            }
            _ => continue,
        };
        // An event that was never reached is listed too, with a count of zero.
        let count = facts.counts.entry(name.clone()).or_default();
        if is_reached {
            *count += 1;
        }
    }
    (!facts.counts.is_empty()).then(|| Check::Events.finding(Validity::Valid, &facts))
}
