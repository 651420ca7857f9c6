//! Combines the results of independent objects, one for each key, into a single finding.

use std::collections::BTreeMap;

use serde_json::json;

use super::anomalies::FoundAnomalies;
use crate::anomaly::facts::{CheckSummary, KeyCounts, LocatedViolation, ObjectSummary};
use crate::check::file_state::FileState;
use crate::check::lines::InvocationLines;
use crate::finding::{Anomaly, Counts, Finding, Validity};

/// The result of checking one object.
pub(in crate::check) struct ObjectResult {
    /// The value of [`Finding::check`].
    pub(super) check: &'static str,
    /// The value of [`Finding::property`].
    pub(super) property: &'static str,
    pub(super) validity: Validity,
    pub(super) summary: ObjectSummary,
    pub(super) counts: Counts,
    pub(super) found: FoundAnomalies,
}

/// Returns a finding with the summary of the first of the worst `results`, and the anomalies and
/// counts of all of them. Each result is paired with its key, which is empty if there is none.
///
/// # Panics
/// If `results` is empty.
pub(super) fn merge(
    results: Vec<(String, ObjectResult)>,
    lines: &InvocationLines,
    file: &FileState,
) -> Finding {
    let validities = results.iter().map(|(_, result)| result.validity);
    let validity = Validity::worst(validities.clone());
    let (total, worst) = (
        results.len(),
        validities.filter(|one| *one == validity).count(),
    );
    let rank = |event: u64| usize::try_from(event - 1).expect("the event count fits in usize");
    let reported = results
        .iter()
        .flat_map(|(_, result)| &result.found.reported);
    let ranks = reported
        .flat_map(|anomaly| &anomaly.events)
        .copied()
        .map(rank);
    let locations = lines.locate(ranks, file.source.has_lines());

    let mut finding = None;
    let (mut anomalies, mut counts) = (Vec::new(), Counts::default());
    let mut violations: BTreeMap<&str, usize> = BTreeMap::new();
    for (key, result) in results {
        if finding.is_none() && result.validity == validity {
            let first = key.clone();
            let summary = CheckSummary {
                validity,
                violations: result.found.counts.values().sum(),
                object: result.summary,
                keys: (total > 1).then_some(KeyCounts {
                    total,
                    worst,
                    first,
                }),
            };
            let mut first = Finding::new(result.check, validity, &summary);
            first.property = Some(result.property.to_owned());
            finding = Some(first);
        }
        add_counts(&mut counts, result.counts);
        for (kind, count) in result.found.counts {
            *violations.entry(kind).or_default() += count;
        }
        for pending in result.found.reported {
            let ranks = pending.events.iter().copied().map(rank);
            let facts = LocatedViolation {
                violation: (pending.describe)(file),
                positions: ranks.map(|rank| locations.position(rank)).collect(),
            };
            let mut anomaly = Anomaly::new(pending.kind, &facts)
                .with_key((!key.is_empty()).then(|| key.clone()))
                .with_events(pending.events);
            locations.resolve(&mut anomaly, rank);
            anomalies.push(anomaly);
        }
    }
    let mut finding = finding.expect("there is at least one result");
    finding.anomalies = anomalies;
    finding.counts = counts;
    finding.statistics = [("violations".to_owned(), json!(violations))].into();
    finding
}

fn add_counts(sum: &mut Counts, counts: Counts) {
    for (sum, count) in [
        (&mut sum.acknowledged, counts.acknowledged),
        (&mut sum.lost, counts.lost),
        (&mut sum.unexpected, counts.unexpected),
        (&mut sum.duplicated, counts.duplicated),
    ] {
        *sum = count.map(|count| sum.unwrap_or(0) + count);
    }
}
