//! Reduces the anomalies of a verdict to its distinct findings, and marks those that are known.
//!
//! An *incident* is the first anomaly of one object, together with its consequences. An
//! *occurrence* is an incident or a reported error, reduced to the facts by which it is recognized.
//! Occurrences with the same *signature*, which omits the details of the run, are one distinct
//! finding. A finding is *known* if an *entry* of the user's list of accepted bugs covers it.

use super::assertions::violations;
use super::disturbances::downtime;
use super::episodes::culprit;
use super::excuses::crashes;
use crate::evidence::Evidence;
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::axis::Axis;
use crate::finding::check::Check;
use crate::finding::facts::{Effect, FailedStep, Group, Incident, NodeEvent, Stall};
use crate::finding::known::{KnownEntry, LogSearch, Occurrence};
use crate::finding::signature::Signature;
use crate::time::clock::nanos;
use crate::verdict::{DistinctFinding, Exit, Verdict, WithKnown};
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::Outage;
use std::collections::BTreeSet;
use std::time::Duration;

/// The maximum number of distinct findings in a verdict. A log can have any number of errors.
const FINDINGS_MAX: usize = 200;

/// An occurrence, and its position in the verdict.
struct Located {
    occurrence: Occurrence,
    axis: Axis,
    /// The number of its anomalies.
    count: usize,
    /// The position of its incident, if it has one.
    position: Option<Position>,
}

/// The position of an incident in `Verdict::groups`. Positions sort in reporting order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    group: usize,
    /// The index of the incident in its group.
    incident: usize,
}

/// An incident, and its position in the verdict.
struct LocatedIncident<'a> {
    incident: &'a Incident,
    /// The number of its anomalies.
    count: usize,
    position: Position,
}

/// Fills in the distinct findings of `verdict`, and its status if `known` covers all of them. Moves
/// the incidents of new findings to the front, so that reports start with those.
pub(crate) fn identify_findings(
    verdict: &mut Verdict,
    evidence: &Evidence,
    known: &[KnownEntry],
    search: LogSearch<'_>,
) {
    let all = located_occurrences(verdict, evidence);
    let entries = covering_entries(&all, known, search);

    let mut findings = Vec::<DistinctFinding>::new();
    let mut new_positions = BTreeSet::new();
    for (located, entry) in all.into_iter().zip(entries) {
        let occurrence = &located.occurrence;
        if entry.is_none() {
            new_positions.extend(located.position);
        }

        let is_same = |finding: &&mut DistinctFinding| {
            finding.signature.kind == occurrence.signature.kind
                && finding.signature.message == occurrence.signature.message
                && finding.signature.workload == occurrence.signature.workload
                && finding.known.as_ref() == entry
        };
        if let Some(finding) = findings.iter_mut().find(is_same) {
            finding.count = finding.count.saturating_add(located.count);
            continue;
        }

        // For a new finding, the report says how an entry that nearly covers it differs.
        let mut missed_entries = known.iter().filter(|_| entry.is_none());
        findings.push(DistinctFinding {
            signature: occurrence.signature.clone(),
            axis: located.axis,
            count: located.count,
            time: occurrence.time,
            known: entry.cloned(),
            near_miss: missed_entries.find_map(|entry| entry.near_miss(occurrence, search)),
            example: None,
        });
    }

    // `false` sorts first, so the new findings precede the known ones.
    findings.sort_by_key(|finding| finding.known.is_some());
    let known_count = findings
        .iter()
        .filter(|finding| finding.known.is_some())
        .count();
    if known_count > 0 {
        verdict.groups = new_ones_first(std::mem::take(&mut verdict.groups), &new_positions);
        verdict.episode = culprit(verdict, evidence);
    }

    let are_all_known = known_count > 0 && known_count == findings.len();
    findings.truncate(FINDINGS_MAX);
    verdict.findings = findings;
    verdict.with_known = are_all_known.then(|| status_with_known(verdict, has_begun(evidence)));
}

/// Returns true if the run got as far as its faults.
fn has_begun(evidence: &Evidence) -> bool {
    let mut faults = evidence.record.faults.iter();
    evidence.plan.possible_faults().faults.is_empty()
        || faults.any(|fault| fault.effect.is_installed())
}

/// Returns the violations of `verdict` that no entry of `known` covers.
pub(crate) fn new_occurrences(
    verdict: &Verdict,
    evidence: &Evidence,
    known: &[KnownEntry],
    search: LogSearch<'_>,
) -> Vec<Occurrence> {
    let all = located_occurrences(verdict, evidence);
    let entries = covering_entries(&all, known, search);
    let new = all
        .into_iter()
        .zip(entries)
        .filter(|(_, entry)| entry.is_none());
    new.map(|(located, _)| located.occurrence).collect()
}

/// Moves the incidents at `new_positions` to the front. A group that also has others is split.
fn new_ones_first(groups: Vec<Group>, new_positions: &BTreeSet<Position>) -> Vec<Group> {
    let (mut front, mut back) = (Vec::new(), Vec::new());
    for (index, group) in groups.into_iter().enumerate() {
        let part = |is_new: bool| {
            let numbered = group.incidents().enumerate();
            let own = numbered.filter(|&(incident, _)| {
                let position = Position {
                    group: index,
                    incident,
                };
                new_positions.contains(&position) == is_new
            });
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
    all: &[Located],
    known: &'a [KnownEntry],
    search: LogSearch<'_>,
) -> Vec<Option<&'a KnownEntry>> {
    let occurrences = all.iter().map(|located| &located.occurrence);
    let covering = |occurrence| known.iter().find(|entry| entry.covers(occurrence, search));
    let direct = Vec::from_iter(occurrences.clone().map(covering));

    // An entry also covers the side effects of its bug, such as stale reads after a lost write, but
    // only if the run shows that bug itself.
    let matched = BTreeSet::from_iter(direct.iter().flatten().copied());
    let with_effects = occurrences.zip(direct).map(|(occurrence, entry)| {
        let mut candidates = matched.iter().copied();
        entry.or_else(|| candidates.find(|other| other.covers_as_effect(occurrence, search)))
    });
    with_effects.collect()
}

/// Returns the status of a run whose findings are all known.
///
/// A known bug must not turn a run that tested too little into a pass, so each undecided check
/// needs an explanation. A finding explains the undecided checks of its own workload. A crash or an
/// outage explains all of them, since it stops clients and ends episodes, but only if the run got
/// as far as its faults. Nothing explains a run that was cut short with too few rounds or
/// operations, or that lacks a required failover.
pub(super) fn status_with_known(verdict: &Verdict, has_begun: bool) -> WithKnown {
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

    let lacks_minimum = [Check::CutShort, Check::Failover].into_iter().any(|check| {
        let finding = verdict.coverage.finding(check);
        finding.is_some_and(|finding| finding.validity != Validity::Valid)
    });
    let is_explained =
        verdict.progress.validity == Validity::Invalid && has_begun && !lacks_minimum;

    // A failure that an excuse has left undecided may be another bug.
    let has_open_failure = verdict.progress.finding(Check::ClockFaults).is_some()
        || verdict
            .excuses
            .iter()
            .any(|excuse| excuse.effect == Effect::Undecided);
    if (is_decided || is_explained) && !has_open_failure && !verdict.lacks_events() {
        WithKnown::Passed
    } else {
        WithKnown::Undecided
    }
}

/// Returns the violations of `verdict` that are not a consequence of another, in reporting order.
fn located_occurrences(verdict: &Verdict, evidence: &Evidence) -> Vec<Located> {
    if !matches!(verdict.exit(), Exit::Violated | Exit::NoProgress) {
        return Vec::new();
    }
    let mut all = Vec::new();
    for (axis, result) in verdict
        .all_axes()
        .filter(|(axis, _)| *axis != Axis::Coverage)
    {
        for (index, finding) in result.findings.iter().enumerate() {
            // `FailedFsyncs` only suggests a cause for another finding, and is no bug of its own.
            if finding.validity != Validity::Invalid || Check::FailedFsyncs.produced(finding) {
                continue;
            }
            all.extend(of_finding(verdict, axis, index, finding, evidence));
        }
    }

    // Occurrences without an incident come last.
    all.sort_by_key(|located| (located.position.is_none(), located.position));
    all
}

/// Returns the occurrences of the invalid `finding`, which has the position `index` on `axis`.
fn of_finding(
    verdict: &Verdict,
    axis: Axis,
    index: usize,
    finding: &Finding,
    evidence: &Evidence,
) -> Vec<Located> {
    let mut incidents = located_incidents(verdict);
    incidents.retain(|LocatedIncident { incident, .. }| {
        let (finding_index, _) = incident.example;
        incident.axis == axis && finding_index == index
    });

    // Returns an occurrence that is not derived from an incident. It takes the position of the
    // closest incident of its kind, so that it is reported in the same order.
    let standalone = |signature: Signature, time: Option<Time>| {
        let alike =
            (incidents.iter()).filter(|other| other.incident.anomaly_kind() == signature.kind);

        // An incident with the same time is preferred, because `false` sorts first.
        let closest = alike.min_by_key(|other| other.incident.time != time);
        Located {
            position: closest.map(|other| other.position),
            occurrence: Occurrence::at(signature, time),
            axis,
            count: 1,
        }
    };

    // Crashes and errors that nodes reported are identified by their messages.
    let reported = reported_errors(finding, evidence);
    if !reported.is_empty() {
        let errors = reported.into_iter();
        return errors
            .map(|(error, time)| standalone(error, Some(time)))
            .collect();
    }

    // A lack of service that a crash explains is not a second bug.
    let is_consequence = |anomaly: &Anomaly| follows_from_crash(anomaly, evidence);
    if !finding.anomalies.is_empty() && finding.anomalies.iter().all(is_consequence) {
        return Vec::new();
    }

    // Without anomalies or groups there are no incidents, so the finding is one occurrence.
    if finding.anomalies.is_empty() || verdict.groups.is_empty() {
        let anomaly = finding.anomalies.first();
        let kind = anomaly.map_or(&finding.check, |anomaly| &anomaly.kind);
        let signature = Signature {
            workload: finding.workload.clone(),
            ..Signature::of_kind(AnomalyKind::named(kind))
        };
        return vec![standalone(signature, None)];
    }

    // Otherwise each incident is an occurrence. There are none if all anomalies of the finding are
    // consequences of another check's.
    let located = incidents.into_iter().map(|entry| Located {
        occurrence: of_incident(entry.incident, evidence),
        axis,
        count: entry.count,
        position: Some(entry.position),
    });
    located.collect()
}

/// Returns all incidents of `verdict`, in reporting order.
fn located_incidents(verdict: &Verdict) -> Vec<LocatedIncident<'_>> {
    let mut all = Vec::new();
    for (index, group) in verdict.groups.iter().enumerate() {
        let position = |incident| Position {
            group: index,
            incident,
        };

        // An older verdict has no later incidents, so its first has all anomalies of the group.
        let later = (group.later.iter().map(Incident::anomalies)).fold(0, usize::saturating_add);
        all.push(LocatedIncident {
            incident: &group.first,
            count: group.count.saturating_sub(later),
            position: position(0),
        });

        for (number, incident) in (1..).zip(&group.later) {
            all.push(LocatedIncident {
                incident,
                count: incident.anomalies(),
                position: position(number),
            });
        }
    }
    all
}

/// Returns the occurrence of `incident`. Its fault classes are that of the proven cause, or else
/// those of all faults that may have caused it.
fn of_incident(incident: &Incident, evidence: &Evidence) -> Occurrence {
    let class = |id: &u32| {
        let mut faults = evidence.record.faults.iter();
        let fault = faults.find(|fault| fault.planned.id == *id)?;
        Some(fault.planned.fault.class().to_string())
    };
    let cause = incident
        .cause
        .as_ref()
        .and_then(|cause| class(&cause.fault));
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
    let listed: Option<Vec<_>> = finding.anomalies.iter().map(error).collect();
    let mut errors = listed.unwrap_or_default();

    // This check lists only its first violations, and known ones must not hide the others.
    if Check::Assertions.produced(finding) && !errors.is_empty() {
        let omitted = violations(evidence).into_iter().skip(errors.len());
        errors.extend(omitted.filter_map(|event| Some((Signature::of_event(event)?, event.time))));
    }
    errors
}

/// Returns true if `anomaly` is a lack of service that a crash explains.
fn follows_from_crash(anomaly: &Anomaly, evidence: &Evidence) -> bool {
    match AnomalyKind::named(&anomaly.kind) {
        AnomalyKind::NoRecovery => crash_prevented_recovery(anomaly, evidence),
        AnomalyKind::Outage => crash_caused_outage(anomaly, evidence),
        _ => false,
    }
}

/// Returns true if a node of `anomaly` crashed and stayed down, or if the cluster cannot serve
/// without the nodes that did.
fn crash_prevented_recovery(anomaly: &Anomaly, evidence: &Evidence) -> bool {
    let has_stayed_down = |node: &Node| {
        let mut statuses = evidence.record.statuses.iter();
        let status = statuses.find(|status| status.node == node.to_string());
        // Older runs did not record `has_exited`. A node without a role did not respond.
        status.is_none_or(|status| status.has_exited.unwrap_or(status.role.is_none()))
    };
    let mut crashes = crashes(evidence);
    if let Some(stall) = anomaly.details.get::<Stall>() {
        crashes.retain(|crash| has_ended_with(&stall, crash.time, evidence));
    }
    let crashed = crashes.into_iter().map(|crash| crash.death.node);
    let down = BTreeSet::from_iter(crashed.filter(has_stayed_down));

    let topology = evidence.plan.cluster.topology();
    let is_cluster_down = !topology.is_available(&down, &BTreeSet::new());
    (down.iter()).any(|node| is_cluster_down || anomaly.nodes.contains(&node.to_string()))
}

/// Returns true if `stall` lasted until `time`. It is recorded only up to the last request that
/// timed out before then.
fn has_ended_with(stall: &Stall, time: Time, evidence: &Evidence) -> bool {
    let length = Duration::from_millis(stall.duration_ms) + evidence.plan.clients.op_timeout.0;
    (stall.time.0..=stall.time.0.saturating_add(nanos(length))).contains(&time.0)
}

/// Returns true if a node that had crashed in the same episode was down during the outage.
fn crash_caused_outage(anomaly: &Anomaly, evidence: &Evidence) -> bool {
    let crashes = crashes(evidence);
    let is_of_anomaly = |outage: &&Outage| {
        let faults = outage.faults.iter().map(|id| u64::from(*id));
        faults.eq(anomaly.faults.iter().copied())
    };

    evidence.record.episodes.iter().any(|episode| {
        let Some(outage) = episode.outage.as_ref().filter(is_of_anomaly) else {
            return false;
        };
        crashes.iter().any(|crash| {
            let (exit, comeback) = downtime(crash, evidence);
            let is_in_episode = (episode.start_ns..=outage.end_ns).contains(&exit.0);
            let was_down = comeback.0 >= outage.start_ns || crash.transition.is_some();
            is_in_episode && was_down
        })
    })
}
