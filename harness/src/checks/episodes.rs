//! The outages that episodes found, and the episode to which a violation belongs.

use super::survey::Survey;
use crate::evidence::Evidence;
use crate::facts::{EpisodeOutage, EpisodeRef, FaultRef, Outages};
use crate::verdict::{Exit, Verdict};
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use ordeal_checker::history::Time;

/// Reports the faults under which the cluster should have served and did not. That is a violation
/// only if the target promises service. The wait already allowed for a busy machine.
pub(super) fn outages(&Survey { evidence, .. }: &Survey<'_>) -> Option<Finding> {
    let record = &evidence.record;
    let outages = record.episodes.iter().filter_map(|episode| {
        let outage = episode.outage.as_ref()?;
        let faults = record
            .faults
            .iter()
            .filter(|it| outage.faults.contains(&it.planned.id));
        Some(EpisodeOutage {
            theme: episode.theme.clone(),
            time: Time(outage.start_ns),
            duration_ms: outage.end_ns.saturating_sub(outage.start_ns) / 1_000_000,
            faults: faults.map(FaultRef::from).collect(),
        })
    });
    let outages = Vec::from_iter(outages);
    let facts = Outages {
        count: outages.len(),
        first: outages.first()?.clone(),
        is_promised: evidence.plan.episodes.availability.is_some(),
    };
    let validity = if facts.is_promised {
        Validity::Invalid
    } else {
        Validity::Valid
    };
    let mut finding = Finding::new("outages", validity, &facts);
    for outage in outages.iter().filter(|_| facts.is_promised) {
        let mut anomaly = Anomaly::new("outage", outage);
        anomaly.faults = outage.faults.iter().map(|it| it.id.into()).collect();
        finding.anomalies.push(anomaly);
    }
    Some(finding)
}

/// Returns the episode in which the violation of `verdict` happened, if it has one.
pub(super) fn culprit(verdict: &Verdict, evidence: &Evidence) -> Option<EpisodeRef> {
    let episodes = &evidence.record.episodes;
    let end_ns = episodes.last()?.end_ns;
    if !matches!(verdict.exit(), Exit::Violated | Exit::NoProgress) {
        return None;
    }
    let findings = verdict.all_axes().filter(|(axis, _)| *axis != "coverage");
    let findings = findings.flat_map(|(_, axis)| &axis.findings);
    let findings = findings.filter(|finding| finding.validity == Validity::Invalid);
    let times = findings
        .flat_map(|finding| &finding.anomalies)
        .map(|anomaly| {
            // Only the first few anomalies have their operations, but every lost element has these.
            let (seen, missed) = (
                &anomaly.details["presence"],
                &anomaly.details["missing_from"],
            );
            if let (Some(seen), Some(missed)) = (seen["time"].as_u64(), missed["invoked"].as_u64())
            {
                return vec![seen, missed];
            }
            let invoked = anomaly
                .operations
                .iter()
                .map(|operation| operation.invoked.0);
            Vec::from_iter(invoked.chain(anomaly.details["time"].as_u64()))
        });
    let times = Vec::from_iter(times);
    // The first anomaly that showed during the episodes may have caused the later ones. A loss that
    // only the final reads show happened after the last write that it took.
    let shown = times.iter().filter_map(|times| times.iter().max());
    let shown = shown.filter(|time| **time <= end_ns).min();
    let written = times.iter().flatten().filter(|time| **time <= end_ns).max();
    let time = *shown.or(written).unwrap_or(&end_ns);
    let episode = episodes
        .iter()
        .rfind(|it| it.start_ns <= time)
        .unwrap_or(&episodes[0]);
    Some(EpisodeRef {
        number: episode.number,
        theme: episode.theme.clone(),
    })
}
