//! What is found of several objects, each under a key of its own, as one finding.

use serde_json::Value;

use crate::verdict::Finding;

/// One finding of all objects: what the worst of them says, and all that is wrong.
pub(super) fn merged(findings: Vec<(String, Finding)>) -> Option<Finding> {
    let validity = findings.iter().map(|(_, finding)| finding.validity).max()?;
    let mut worst = findings.iter().filter(|(_, one)| one.validity == validity);
    let (key, Finding { summary, .. }) = worst.next()?;
    let summary = match (1 + worst.count(), findings.len()) {
        (_, 1) => summary.clone(),
        (alike, count) => format!("{alike} of {count} objects, the first of them {key}: {summary}"),
    };
    let mut findings = findings.into_iter().map(|(_, finding)| finding);
    let mut all = findings.next()?;
    for finding in findings {
        all.anomalies.extend(finding.anomalies);
        // The one statistic that a check has: how many there are of each kind.
        let counts = finding
            .statistics
            .get("violations")
            .and_then(Value::as_object);
        let sums = all.statistics.entry("violations".to_owned()).or_default();
        for (kind, count) in counts.into_iter().flatten() {
            sums[kind] = (sums[kind].as_u64().unwrap_or(0) + count.as_u64().unwrap_or(0)).into();
        }
    }
    (all.validity, all.summary) = (validity, summary);
    Some(all)
}
