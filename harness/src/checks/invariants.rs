//! Turns the result of checking protocol events into the finding of the `trace` axis.
//!
//! Protocol events are the steps, such as votes and commits, that nodes report so that Raft's
//! invariants can be checked. A *gap* is a reason why the events cannot prove a run correct, such
//! as a malformed line.

use crate::finding::check::Check;
use crate::finding::facts::{
    InvariantClass, TraceGap, TraceOutcome, TraceSummary, TraceViolation, named_as_nodes,
};
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use ordeal_checker::history::Time;
use ordeal_checker::protocol::{Invariant, Kind, Place, Report, Situation, Violation};

/// The number of anomalies after which the finding lists only the first of each further invariant.
/// Each group can have one per invariant.
const ANOMALIES_MAX: usize = 100;

/// Limits the number of `violations`, but keeps one of each invariant, so that a known bug in many
/// groups cannot hide another.
fn limited<T>(violations: Vec<T>, invariant: impl Fn(&T) -> Invariant) -> Vec<T> {
    let mut kept = Vec::new();
    for next in violations {
        let is_alike = |other: &T| invariant(other) == invariant(&next);
        if kept.len() < ANOMALIES_MAX || !kept.iter().any(is_alike) {
            kept.push(next);
        }
    }
    kept
}

/// Returns the facts of `report`, which is about the events of this number of `nodes`. `time_of`
/// returns the time of an event, if it is known.
pub(crate) fn summarize(
    mut report: Report,
    nodes: usize,
    gap: Option<TraceGap>,
    time_of: impl Fn(&Place) -> Option<Time>,
) -> (TraceSummary, Vec<TraceViolation>) {
    // An invariant was skipped if the nodes do not report a kind of event that it needs.
    let missing = |&invariant: &Invariant| (invariant, report.missing(invariant));
    let skipped = Invariant::ALL.iter().map(missing);
    let skipped = skipped.filter(|(_, needs)| !needs.is_empty()).collect();
    let gap = gap.or_else(|| lack_of_evidence(&report));
    let unreported_responses = report.unreported_responses();

    // The name of the only group says nothing, and may differ in every run.
    if report.groups == 1 {
        for violation in &mut report.violations {
            violation.group = None;
        }
    }

    // A violation that `follows` from another one is a consequence, and is listed only by name.
    let (causes, consequences): (Vec<_>, Vec<_>) =
        (report.violations.into_iter()).partition(|violation| violation.follows.is_none());
    let mut consequences = Vec::from_iter(consequences.iter().map(|it| it.invariant));
    consequences.sort_unstable();
    consequences.dedup();

    let count = causes.len();
    let describe = |violation: Violation| TraceViolation {
        node: violation.step.source.clone(),
        class: InvariantClass::Safety,
        line: violation.step.line,
        detail: named_as_nodes(&violation).fact.to_string(),
        time: time_of(&violation.step),
        since: contradicted_at(&violation, &time_of),
        violation,
    };
    let mut violations = Vec::from_iter(causes.into_iter().map(describe));
    violations.sort_by_key(|violation| violation.time);
    let violations = limited(violations, |it| it.violation.invariant);

    // The events before a gap are enough to prove a violation.
    let outcome = match (violations.first(), gap) {
        (Some(first), _) => TraceOutcome::Violated {
            first: Box::new(first.clone()),
            truncated: count > violations.len(),
        },
        (None, Some(gap)) => TraceOutcome::Unchecked(gap),
        (None, None) => TraceOutcome::Clean,
    };

    let events = |kind| report.events.get(&kind).copied().unwrap_or(0);
    let summary = TraceSummary {
        nodes,
        elections: events(Kind::Leader),
        applied: events(Kind::Applied),
        safety_violations: count,
        liveness_violations: 0,
        events: report.events,
        skipped,
        situations: report.situations,
        consequences,
        excused: report.excused,
        in_doubt: report.in_doubt,
        unreported_responses,
        ignored_fields: report.ignored_fields,
        outcome,
    };
    (summary, violations)
}

/// Returns the time of the latest event that proves `violation`, preferably of the offender itself.
fn contradicted_at(
    violation: &Violation,
    time_of: impl Fn(&Place) -> Option<Time>,
) -> Option<Time> {
    let is_own = |place: &Place| place.source == violation.step.source;
    let proof = violation.proof.iter();
    let timed = proof.filter_map(|place| Some((is_own(place), time_of(place)?)));
    timed.max().map(|(_, time)| time)
}

/// Returns the reason why well-formed events without a violation still prove nothing.
fn lack_of_evidence(report: &Report) -> Option<TraceGap> {
    if let Some(gap) = report.gaps.first().cloned() {
        return Some(TraceGap::Incomplete { gap });
    }
    if !report.in_doubt.is_empty() {
        return Some(TraceGap::UntracedDamage);
    }
    let has_checked = Invariant::ALL.iter().any(|it| report.has_checked(*it));
    (!has_checked).then_some(TraceGap::NoInvariant)
}

/// Returns the finding with the facts that [`summarize`] returned.
pub(crate) fn finding(summary: &TraceSummary, violations: &[TraceViolation]) -> Finding {
    let validity = match summary.outcome {
        TraceOutcome::Clean => Validity::Valid,
        TraceOutcome::Unchecked(_) => Validity::Unknown,
        TraceOutcome::Violated { .. } => Validity::Invalid,
    };
    let mut finding = Check::Trace.finding(validity, summary);
    finding.anomalies = violations.iter().map(anomaly).collect();

    let events = |kind| summary.events.get(&kind).copied().unwrap_or(0);
    let reached = |situation| summary.situations.get(&situation).copied().unwrap_or(0);
    let statistics = [
        ("safety_violations", summary.safety_violations as u64),
        ("lines", summary.events.values().sum()),
        ("elections", summary.elections),
        ("starts", events(Kind::Start)),
        ("applied", summary.applied),
        ("promises", events(Kind::Vote) + events(Kind::Ack)),
        ("commits", events(Kind::Commit)),
        ("snapshots", events(Kind::Snapshot)),
        ("snapshots_installed", reached(Situation::SnapshotInstalled)),
        (
            "starts_from_snapshot",
            reached(Situation::RestartFromSnapshot),
        ),
        ("member_changes", reached(Situation::MembershipChange)),
    ];
    let statistics = statistics.map(|(name, count)| (name.to_owned(), count.into()));
    finding.statistics = statistics.into();
    finding
}

fn anomaly(facts: &TraceViolation) -> Anomaly {
    let kind = facts.violation.invariant.name();
    let mut anomaly = Anomaly::new(kind, facts).with_key(facts.node.clone());
    anomaly.nodes = vec![facts.node.clone()];
    anomaly
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_violations_of_one_invariant_leave_room_for_another() {
        let (common, rare) = (Invariant::ALL[0], Invariant::ALL[1]);
        let mut all = vec![common; 2 * ANOMALIES_MAX];
        all.extend([rare, rare]);

        let kept = limited(all, |invariant| *invariant);
        assert_eq!(kept[ANOMALIES_MAX - 1..], [common, rare]);
    }
}
