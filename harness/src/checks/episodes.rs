//! The outages that episodes found, and the episode to which a violation belongs.
//!
//! An episode is a part of a run that repeats one fault situation, its *theme*. An outage is a long
//! time without an answered write, under faults that left enough nodes to serve.

use super::ruling::worst;
use super::survey::Survey;
use super::symptom::Symptom;
use crate::evidence::Evidence;
use crate::finding::check::Check;
use crate::finding::facts::{EpisodeOutage, EpisodeRef, FaultRef, Group, Outages};
use crate::verdict::{Exit, Verdict};
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;

/// Reports the faults under which the cluster should have served and did not. If there are outages
/// with different results, only the worst are reported.
pub(super) fn outages(survey: &Survey<'_>) -> Option<Finding> {
    let Evidence { record, plan, .. } = survey.evidence;
    let is_promised = plan.faults.availability().is_some();
    let mut found = survey.rulings_on(|symptom| match symptom {
        Symptom::Outage {
            episode, outage, ..
        } => Some((episode, outage)),
        _ => None,
    });
    let validity = worst(&found);
    found.retain(|(_, ruling)| ruling.validity() == validity);
    // If the target promises availability and every outage is excused, no finding is needed: the
    // verdict's list of excuses already names those outages.
    if validity == Validity::Valid && is_promised {
        return None;
    }

    let outages = Vec::from_iter(found.iter().map(|((episode, outage), ruling)| {
        let faults = record.faults.iter();
        let faults = faults.filter(|report| outage.faults.contains(&report.planned.id));
        EpisodeOutage {
            theme: episode.theme.clone(),
            group: episode.shard.clone(),
            time: Time(outage.start_ns),
            duration_ms: outage.end_ns.saturating_sub(outage.start_ns) / 1_000_000,
            faults: faults.map(FaultRef::from).collect(),
            overload: ruling.overload(),
        }
    }));
    let facts = Outages {
        count: outages.len(),
        first: outages.first()?.clone(),
        is_promised,
    };

    let mut finding = Check::Outages.finding(validity, &facts);
    if validity == Validity::Invalid {
        for outage in &outages {
            let mut anomaly = Anomaly::new("outage", outage);
            anomaly.faults = outage.faults.iter().map(|fault| fault.id.into()).collect();
            finding.anomalies.push(anomaly);
        }
    }
    Some(finding)
}

/// Returns the episode in which the first group of anomalies came about, if there is a violation.
///
/// The group is dated by the fault that is proven to have caused it, or else by its first incident.
/// Without either, the start of a stall is used, and as a last resort the end of the last episode.
pub(super) fn culprit(verdict: &Verdict, evidence: &Evidence) -> Option<EpisodeRef> {
    let episodes = &evidence.record.episodes;
    let end_ns = episodes.last()?.end_ns;
    if !matches!(verdict.exit(), Exit::Violated | Exit::NoProgress) {
        return None;
    }
    let began = |group: &Group| {
        let cause = group.incidents().find_map(|it| it.cause.as_ref());
        let mut faults = evidence.record.faults.iter();
        let fault = faults.find(|report| cause.is_some_and(|it| it.fault == report.planned.id));

        let fault_window = fault.and_then(|report| report.window_ns);
        let fault_start = fault_window.map(|(start, _)| start);
        fault_start.or(group.first.time.map(|time| time.0))
    };
    let time = verdict.groups.first().and_then(began);
    let time = time.or_else(|| stall_start_ns(evidence)).unwrap_or(end_ns);
    let episode = episodes
        .iter()
        .rfind(|episode| episode.start_ns <= time)
        .unwrap_or(&episodes[0]);
    Some(EpisodeRef {
        number: episode.number,
        theme: episode.theme.clone(),
    })
}

/// Returns the earliest time at which a node that missed the recovery stopped answering status
/// polls for good. That can be many episodes before the end, because its peers may have kept
/// serving.
fn stall_start_ns(evidence: &Evidence) -> Option<u64> {
    let fell_silent = |node: &Node| {
        let name = node.to_string();
        let last = evidence
            .cluster
            .iter()
            .rfind(|change| change.node == name)?;
        (last.role == "silent").then_some(last.time.0)
    };
    let stalls = evidence.record.stalled_groups.iter();
    let silent = stalls.flat_map(|stall| &stall.silent);
    silent.filter_map(fell_silent).min()
}
