//! Reduces the anomalies of a verdict to its distinct findings, and marks those that are known.

use super::episodes::culprit;
use super::excuses::crashes;
use crate::evidence::Evidence;
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::axis::Axis;
use crate::finding::check::Check;
use crate::finding::facts::{FailedStep, Group, NodeEvent};
use crate::finding::known::{KnownEntry, LogSearch};
use crate::finding::signature::Signature;
use crate::verdict::{DistinctFinding, Exit, Verdict, WithKnown};
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::Outage;
use std::collections::BTreeSet;

/// One group of anomalies, or one error that a node reported.
struct Occurrence {
    signature: Signature,
    axis: Axis,
    count: usize,
    time: Option<Time>,
    /// The index of its group in the verdict, if it has one.
    group: Option<usize>,
}

/// Fills in the distinct findings of `verdict`, and its status if `known` covers all of them. Moves
/// the groups of new findings to the front, so that reports start with those.
pub(crate) fn identify_findings(
    verdict: &mut Verdict,
    evidence: &Evidence,
    known: &[KnownEntry],
    search: LogSearch<'_>,
) {
    let mut findings = Vec::<DistinctFinding>::new();
    let mut new_groups = Vec::new();
    let occurrences = occurrences(verdict, evidence);
    let entries = covering_entries(&occurrences, known, search);
    for (occurrence, entry) in occurrences.into_iter().zip(entries) {
        let signature = occurrence.signature;
        let time = occurrence.time;
        if entry.is_none() {
            new_groups.extend(occurrence.group);
        }
        let is_same = |finding: &&mut DistinctFinding| {
            finding.signature == signature && finding.known.as_ref() == entry
        };
        match findings.iter_mut().find(is_same) {
            Some(finding) => finding.count += occurrence.count,
            None => findings.push(DistinctFinding {
                signature,
                axis: occurrence.axis,
                count: occurrence.count,
                time,
                known: entry.cloned(),
            }),
        }
    }
    findings.sort_by_key(|finding| finding.known.is_some());
    let known_count = findings
        .iter()
        .filter(|finding| finding.known.is_some())
        .count();
    if known_count > 0 {
        let mut numbered = Vec::from_iter(verdict.groups.drain(..).enumerate());
        numbered.sort_by_key(|(index, _)| !new_groups.contains(index));
        verdict.groups = numbered.into_iter().map(|(_, group)| group).collect();
        verdict.episode = culprit(verdict, evidence);
    }
    let are_all_known = known_count > 0 && known_count == findings.len();
    verdict.findings = findings;
    verdict.with_known = are_all_known.then(|| status_with_known(verdict, evidence));
}

/// Returns the entry of `known` that covers each of `occurrences`, if there is one.
fn covering_entries<'a>(
    occurrences: &[Occurrence],
    known: &'a [KnownEntry],
    search: LogSearch<'_>,
) -> Vec<Option<&'a KnownEntry>> {
    let direct = Vec::from_iter(occurrences.iter().map(|occurrence| {
        let mut entries = known.iter();
        entries.find(|entry| entry.covers(&occurrence.signature, occurrence.time, search))
    }));
    // An entry covers side effects only in a run that also has the entry's own finding.
    let matched = BTreeSet::from_iter(direct.iter().flatten().copied());
    let with_side_effects = occurrences.iter().zip(direct).map(|(occurrence, entry)| {
        let mut candidates = matched.iter().copied();
        entry.or_else(|| {
            candidates.find(|candidate| {
                candidate.covers_as_side_effect(&occurrence.signature, occurrence.time, search)
            })
        })
    });
    with_side_effects.collect()
}

/// Returns the status of a run whose findings are all known.
///
/// A known bug must not turn a run that tested too little into a pass, so each undecided check
/// needs an explanation. A finding explains the undecided checks of its own workload. A crash or an
/// outage explains all of them, since it stops clients and ends episodes, but only if the run got
/// as far as its faults.
fn status_with_known(verdict: &Verdict, evidence: &Evidence) -> WithKnown {
    let axes = [&verdict.consistency, &verdict.durability, &verdict.progress];
    let mut checks = axes.into_iter().flat_map(|axis| &axis.findings);
    let has_finding = |check: &Finding| {
        let mut workloads = verdict
            .findings
            .iter()
            .map(|finding| &finding.signature.workload);
        check.workload.is_some() && workloads.any(|workload| *workload == check.workload)
    };
    let is_decided = verdict.coverage.validity == Validity::Valid
        && checks.all(|check| check.validity != Validity::Unknown || has_finding(check));
    let faults = &evidence.record.faults;
    let has_begun = evidence.plan.possible_faults().faults.is_empty()
        || faults.iter().any(|fault| fault.effect.is_installed());
    let is_explained = verdict.progress.validity == Validity::Invalid && has_begun;
    // A failure that a clock fault has left undecided may be another bug.
    let has_open_failure = verdict.progress.finding(Check::ClockFaults).is_some();
    if (is_decided || is_explained) && !has_open_failure && !verdict.lacks_events() {
        WithKnown::Passed
    } else {
        WithKnown::Undecided
    }
}

/// Returns the violations of `verdict` that are not a consequence of another, in reporting order.
fn occurrences(verdict: &Verdict, evidence: &Evidence) -> Vec<Occurrence> {
    if !matches!(verdict.exit(), Exit::Violated | Exit::NoProgress) {
        return Vec::new();
    }
    let mut all = Vec::new();
    for (axis, result) in verdict
        .all_axes()
        .filter(|(axis, _)| *axis != Axis::Coverage)
    {
        for (index, finding) in result.findings.iter().enumerate() {
            if finding.validity != Validity::Invalid || Check::FailedFsyncs.produced(finding) {
                continue;
            }
            let groups = verdict.groups.iter().enumerate();
            let own = groups.filter(|(_, group)| group.axis == axis && group.example.0 == index);
            all.extend(of_finding(axis, finding, &Vec::from_iter(own), evidence));
        }
    }
    all.sort_by_key(|occurrence| occurrence.group.unwrap_or(usize::MAX));
    all
}

/// Returns the occurrences of the invalid `finding`, which has these numbered `groups`.
fn of_finding(
    axis: Axis,
    finding: &Finding,
    groups: &[(usize, &Group)],
    evidence: &Evidence,
) -> Vec<Occurrence> {
    let single = |signature: Signature, time| {
        let mut groups = groups.iter();
        let group = groups.find(|(_, group)| group.anomaly_kind() == signature.kind);
        Occurrence {
            group: group.map(|(index, _)| *index),
            signature,
            axis,
            count: 1,
            time,
        }
    };
    let reported = reported_errors(finding, evidence);
    if !reported.is_empty() {
        let errors = reported.into_iter();
        return errors
            .map(|(error, time)| single(error, Some(time)))
            .collect();
    }
    let is_consequence = |anomaly: &Anomaly| follows_from_crash(anomaly, evidence);
    if !finding.anomalies.is_empty() && finding.anomalies.iter().all(is_consequence) {
        return Vec::new();
    }
    if groups.is_empty() {
        let anomaly = finding.anomalies.first();
        let kind = anomaly.map_or(&finding.check, |anomaly| &anomaly.kind);
        let signature = Signature {
            workload: finding.workload.clone(),
            ..Signature::of_kind(AnomalyKind::named(kind))
        };
        return vec![single(signature, None)];
    }
    let of_group = |&(index, group): &(usize, &Group)| Occurrence {
        signature: Signature {
            workload: group.workload.clone(),
            cause: cause_class(group, evidence),
            ..Signature::of_kind(group.anomaly_kind())
        },
        axis,
        count: group.count,
        time: group.time,
        group: Some(index),
    };
    groups.iter().map(of_group).collect()
}

/// Returns the anomalies of `finding` that have a message of their own, with their times. One group
/// can hold several of them, and each message is another bug.
fn reported_errors(finding: &Finding, evidence: &Evidence) -> Vec<(Signature, Time)> {
    let kind_of = |anomaly: &Anomaly| AnomalyKind::named(&anomaly.kind);
    if finding.anomalies.first().map(kind_of) == Some(AnomalyKind::Crash) {
        let crashes = crashes(evidence).into_iter();
        return Vec::from_iter(
            crashes.map(|crash| (Signature::of_crash(&crash.death), crash.time)),
        );
    }
    let error = |anomaly: &Anomaly| {
        if let Some(event) = anomaly.details.get::<NodeEvent>() {
            return Some((Signature::of_event(&event)?, event.time));
        }
        let step = anomaly.details.get::<FailedStep>()?;
        Some((
            Signature::with_message(kind_of(anomaly), &step.text),
            step.time,
        ))
    };
    let errors: Option<Vec<_>> = finding.anomalies.iter().map(error).collect();
    errors.unwrap_or_default()
}

fn cause_class(group: &Group, evidence: &Evidence) -> Option<String> {
    let id = group.cause?.fault;
    let mut faults = evidence.record.faults.iter();
    let fault = faults.find(|fault| fault.planned.id == id)?;
    Some(fault.planned.fault.class().to_string())
}

/// Returns true if `anomaly` is a lack of service that a crash explains: that of a node which
/// crashed and stayed down, that of a cluster which cannot do without such nodes, or an outage in
/// an episode in which a node crashed.
fn follows_from_crash(anomaly: &Anomaly, evidence: &Evidence) -> bool {
    let record = &evidence.record;
    let crashes = crashes(evidence);
    match AnomalyKind::named(&anomaly.kind) {
        AnomalyKind::NoRecovery => {
            let has_stayed_down = |node: &Node| {
                let mut statuses = record.statuses.iter();
                let status = statuses.find(|status| status.node == node.to_string());
                status.is_none_or(|status| status.has_exited.unwrap_or(status.role.is_none()))
            };
            let crashed = crashes.iter().map(|crash| crash.death.node);
            let down = BTreeSet::from_iter(crashed.filter(has_stayed_down));
            let is_cluster_down = !evidence
                .plan
                .topology()
                .is_available(&down, &BTreeSet::new());
            (down.iter()).any(|node| is_cluster_down || anomaly.nodes.contains(&node.to_string()))
        }
        AnomalyKind::Outage => record.episodes.iter().any(|episode| {
            let is_own = |outage: &&Outage| {
                let faults = outage.faults.iter().map(|id| u64::from(*id));
                faults.eq(anomaly.faults.iter().copied())
            };
            episode.outage.iter().filter(is_own).any(|outage| {
                let during = episode.start_ns..=outage.end_ns;
                crashes.iter().any(|crash| during.contains(&crash.time.0))
            })
        }),
        _ => false,
    }
}
