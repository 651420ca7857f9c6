//! Reduces the anomalies of a verdict to its distinct findings, and marks those that are known.

use super::disturbances::downtime;
use super::episodes::culprit;
use super::excuses::crashes;
use crate::evidence::Evidence;
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::axis::Axis;
use crate::finding::check::Check;
use crate::finding::facts::{Effect, FailedStep, Group, Incident, NodeEvent};
use crate::finding::known::{KnownEntry, LogSearch, Occurrence};
use crate::finding::signature::Signature;
use crate::verdict::{DistinctFinding, Exit, Verdict, WithKnown};
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::Outage;
use std::collections::BTreeSet;

/// An occurrence, and its place in the verdict.
struct Placed {
    occurrence: Occurrence,
    axis: Axis,
    count: usize,
    /// The index of its group, and that of its incident there, if it has them.
    place: Option<(usize, usize)>,
}

/// Fills in the distinct findings of `verdict`, and its status if `known` covers all of them. Moves
/// the incidents of new findings to the front, so that reports start with those.
pub(crate) fn identify_findings(
    verdict: &mut Verdict,
    evidence: &Evidence,
    known: &[KnownEntry],
    search: LogSearch<'_>,
) {
    let all = placed_occurrences(verdict, evidence);
    let entries = covering_entries(&all, known, search);

    let mut findings = Vec::<DistinctFinding>::new();
    let mut new_places = BTreeSet::new();
    for (placed, entry) in all.into_iter().zip(entries) {
        let occurrence = &placed.occurrence;
        new_places.extend(placed.place.filter(|_| entry.is_none()));

        let is_same = |finding: &&mut DistinctFinding| {
            finding.signature.symptom() == occurrence.signature.symptom()
                && finding.signature.workload == occurrence.signature.workload
                && finding.known.as_ref() == entry
        };
        if let Some(finding) = findings.iter_mut().find(is_same) {
            finding.count = finding.count.saturating_add(placed.count);
            continue;
        }

        let mut missed_entries = known.iter().filter(|_| entry.is_none());
        findings.push(DistinctFinding {
            signature: occurrence.signature.clone(),
            axis: placed.axis,
            count: placed.count,
            time: occurrence.time,
            known: entry.cloned(),
            near_miss: missed_entries.find_map(|it| it.near_miss(occurrence, search)),
            example: None,
        });
    }

    findings.sort_by_key(|finding| finding.known.is_some());
    let known_count = findings.iter().filter(|it| it.known.is_some()).count();
    if known_count > 0 {
        verdict.groups = new_ones_first(std::mem::take(&mut verdict.groups), &new_places);
        verdict.episode = culprit(verdict, evidence);
    }

    let are_all_known = known_count > 0 && known_count == findings.len();
    verdict.findings = findings;
    verdict.with_known = are_all_known.then(|| status_with_known(verdict, evidence));
}

/// Returns the violations of `verdict` that no entry of `known` covers.
pub(crate) fn new_occurrences(
    verdict: &Verdict,
    evidence: &Evidence,
    known: &[KnownEntry],
    search: LogSearch<'_>,
) -> Vec<Occurrence> {
    let all = placed_occurrences(verdict, evidence);
    let entries = covering_entries(&all, known, search);
    let new = all.into_iter().zip(entries).filter(|(_, it)| it.is_none());
    new.map(|(placed, _)| placed.occurrence).collect()
}

/// Moves the incidents at `new_places` to the front. A group that also has others is split.
fn new_ones_first(groups: Vec<Group>, new_places: &BTreeSet<(usize, usize)>) -> Vec<Group> {
    let (mut front, mut back) = (Vec::new(), Vec::new());
    for (index, group) in groups.into_iter().enumerate() {
        let part = |is_new: bool| {
            let numbered = group.incidents().enumerate();
            let own = numbered.filter(|(it, _)| new_places.contains(&(index, *it)) == is_new);
            Group::of(own.map(|(_, incident)| incident.clone()))
        };
        match (part(true), part(false)) {
            (Some(new), Some(known)) => {
                front.push(new);
                back.push(known);
            }
            (Some(_), None) => front.push(group),
            (None, _) => back.push(group),
        }
    }

    front.append(&mut back);
    front
}

/// Returns the entry of `known` that covers each of `all`, if there is one.
fn covering_entries<'a>(
    all: &[Placed],
    known: &'a [KnownEntry],
    search: LogSearch<'_>,
) -> Vec<Option<&'a KnownEntry>> {
    let occurrences = all.iter().map(|placed| &placed.occurrence);
    let covering = |occurrence| known.iter().find(|entry| entry.covers(occurrence, search));
    let direct = Vec::from_iter(occurrences.clone().map(covering));

    // An entry covers other kinds only in a run that also has the entry's own finding.
    let matched = BTreeSet::from_iter(direct.iter().flatten().copied());
    let with_effects = occurrences.zip(direct).map(|(occurrence, entry)| {
        let mut candidates = matched.iter().copied();
        entry.or_else(|| candidates.find(|it| it.covers_as_effect(occurrence, search)))
    });
    with_effects.collect()
}

/// Returns the status of a run whose findings are all known.
///
/// A known bug must not turn a run that tested too little into a pass, so each undecided check
/// needs an explanation. A finding explains the undecided checks of its own workload. A crash or an
/// outage explains all of them, since it stops clients and ends episodes, but only if the run got
/// as far as its faults. Nothing explains a run below its minimum or without its failover.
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
    let lacks_minimum = [Check::CutShort, Check::Failover].into_iter().any(|check| {
        let finding = verdict.coverage.finding(check);
        finding.is_some_and(|it| it.validity != Validity::Valid)
    });
    let is_explained =
        verdict.progress.validity == Validity::Invalid && has_begun && !lacks_minimum;

    // A failure that an excuse has left undecided may be another bug.
    let has_open_failure = verdict.progress.finding(Check::ClockFaults).is_some()
        || verdict
            .excuses
            .iter()
            .any(|it| it.effect == Effect::Undecided);
    if (is_decided || is_explained) && !has_open_failure && !verdict.lacks_events() {
        WithKnown::Passed
    } else {
        WithKnown::Undecided
    }
}

/// Returns the violations of `verdict` that are not a consequence of another, in reporting order.
fn placed_occurrences(verdict: &Verdict, evidence: &Evidence) -> Vec<Placed> {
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
            all.extend(of_finding(verdict, (axis, index), finding, evidence));
        }
    }
    all.sort_by_key(|placed| placed.place.unwrap_or((usize::MAX, 0)));
    all
}

/// Returns the occurrences of the invalid `finding`, which has the position `index` on `axis`.
fn of_finding(
    verdict: &Verdict,
    (axis, index): (Axis, usize),
    finding: &Finding,
    evidence: &Evidence,
) -> Vec<Placed> {
    let mut incidents = placed_incidents(verdict);
    incidents.retain(|(.., incident)| (incident.axis, incident.example.0) == (axis, index));

    let single = |signature: Signature, time: Option<Time>| {
        let alike = (incidents.iter()).filter(|(.., it)| it.anomaly_kind() == signature.kind);
        let closest = alike.min_by_key(|(.., incident)| incident.time != time);
        Placed {
            place: closest.map(|(place, ..)| *place),
            occurrence: Occurrence::at(signature, time),
            axis,
            count: 1,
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

    // A finding whose anomalies are all consequences of another check's has no incidents.
    if finding.anomalies.is_empty() || verdict.groups.is_empty() {
        let anomaly = finding.anomalies.first();
        let kind = anomaly.map_or(&finding.check, |anomaly| &anomaly.kind);
        let signature = Signature {
            workload: finding.workload.clone(),
            ..Signature::of_kind(AnomalyKind::named(kind))
        };
        return vec![single(signature, None)];
    }

    let placed = incidents
        .into_iter()
        .map(|(place, count, incident)| Placed {
            occurrence: of_incident(incident, evidence),
            axis,
            count,
            place: Some(place),
        });
    placed.collect()
}

/// Returns each incident of `verdict`, after its place and the number of its anomalies.
fn placed_incidents(verdict: &Verdict) -> Vec<((usize, usize), usize, &Incident)> {
    let mut all = Vec::new();
    for (index, group) in verdict.groups.iter().enumerate() {
        // In an older verdict, the first incident stands for the whole group.
        let later = (group.later.iter().map(Incident::anomalies)).fold(0, usize::saturating_add);
        all.push(((index, 0), group.count.saturating_sub(later), &group.first));

        let numbered = (1..).zip(&group.later);
        all.extend(numbered.map(|(number, it)| ((index, number), it.anomalies(), it)));
    }
    all
}

fn of_incident(incident: &Incident, evidence: &Evidence) -> Occurrence {
    let class = |id: &u32| {
        let mut faults = evidence.record.faults.iter();
        let fault = faults.find(|fault| fault.planned.id == *id)?;
        Some(fault.planned.fault.class().to_string())
    };
    let cause = incident.cause.as_ref().and_then(|it| class(&it.fault));
    let fault_classes = match &cause {
        Some(cause) => BTreeSet::from([cause.clone()]),
        None => incident.candidates.iter().filter_map(class).collect(),
    };

    Occurrence {
        signature: Signature {
            workload: incident.workload.clone(),
            cause,
            ..Signature::of_kind(incident.anomaly_kind())
        },
        time: incident.time,
        traits: incident.traits.clone(),
        fits_loss: incident.fits_loss,
        fault_classes: fault_classes.into_iter().collect(),
    }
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

/// Returns true if `anomaly` is a lack of service that a crash explains: that of a node which
/// crashed and stayed down, that of a cluster which cannot do without such nodes, or an outage
/// during which a node that had crashed in its episode was down.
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
                crashes.iter().any(|crash| {
                    let (exit, comeback) = downtime(crash, evidence);
                    during.contains(&exit.0)
                        && (comeback.0 >= outage.start_ns || crash.transition.is_some())
                })
            })
        }),
        _ => false,
    }
}
