//! The outages that episodes found, and the episode to which a violation belongs.
//!
//! An episode is a part of a run that repeats one fault situation, its *theme*. An outage is a long
//! time without an answered write, under faults that left enough nodes to serve. Example: the
//! leader of three nodes is killed, and the other two elect none within the recovery bound.

use super::ruling::worst;
use super::survey::Survey;
use super::symptom::Symptom;
use crate::finding::check::Check;
use crate::finding::facts::{EpisodeOutage, EpisodeRef, Group, Outages};
use crate::time::clock::millis;
use crate::timeline::{Fault, Run, Timeline};
use crate::verdict::{Exit, Verdict};
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use ordeal_checker::history::Time;

/// Reports the faults under which the cluster should have served and did not. If there are outages
/// with different results, only the worst are reported.
pub(super) fn outages(survey: &Survey<'_>) -> Option<Finding> {
    let Run { plan, timeline } = survey.run;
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
        let faults = timeline.faults.iter();
        let faults = faults.filter(|fault| outage.faults.contains(&fault.id));
        EpisodeOutage {
            theme: episode.theme.clone(),
            group: episode.shard.clone(),
            time: outage.during.start,
            duration_ms: millis(outage.during.length()),
            faults: faults.map(Fault::reference).collect(),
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
pub(super) fn culprit(verdict: &Verdict, timeline: &Timeline) -> Option<EpisodeRef> {
    let end = timeline.episodes.last()?.during.last();
    if !matches!(verdict.exit(), Exit::Violated | Exit::NoProgress) {
        return None;
    }
    let began = |group: &Group| {
        let cause = group.incidents().find_map(|it| it.cause.as_ref());
        let fault = cause.and_then(|cause| timeline.fault(cause.fault));
        fault.and_then(Fault::start).or(group.first.time)
    };
    let time = verdict.groups.first().and_then(began);
    let time = time.or_else(|| stall_start(timeline)).unwrap_or(end);
    Some(timeline.episode_at(time)?.reference())
}

/// Returns the earliest time at which a node that missed the recovery stopped answering status
/// polls for good. That can be many episodes before the end, because its peers may have kept
/// serving.
fn stall_start(timeline: &Timeline) -> Option<Time> {
    let shards = timeline.recovery.stalled_shards.iter();
    let silent_nodes = shards.flat_map(|shard| &shard.silent);
    let starts = silent_nodes.map(|node| timeline.statuses.silent_since(*node, Time(u64::MAX)));
    starts.flatten().min()
}
