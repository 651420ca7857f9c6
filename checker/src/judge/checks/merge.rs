//! What is found of several objects, each under a key of its own, as one finding.

use serde_json::Value;

use crate::verdict::Finding;

/// One finding of all objects: what the worst of them says, and all that is wrong.
pub(super) fn merged(findings: Vec<(String, Finding)>) -> Option<Finding> {
    let count = findings.len();
    let worst = findings.iter().map(|(_, finding)| finding.validity).max()?;
    let is_worst = |(_, finding): &&(String, Finding)| finding.validity == worst;
    let alike = findings.iter().filter(is_worst).count();
    let mut findings = findings.into_iter();
    let (key, mut all) = findings.next()?;
    let mut summary = (all.validity == worst).then(|| (key, all.summary.clone()));
    for (key, finding) in findings {
        if finding.validity == worst && summary.is_none() {
            summary = Some((key, finding.summary));
        }
        all.anomalies.extend(finding.anomalies);
        for (name, value) in finding.statistics {
            let sum = all.statistics.entry(name).or_default();
            *sum = plus(sum.take(), value);
        }
    }
    all.validity = worst;
    if let Some((key, summary)) = summary.filter(|_| count > 1) {
        all.summary = format!("{alike} of {count} objects, the first of them {key}: {summary}");
    }
    Some(all)
}

/// Numbers are added, in maps name by name.
fn plus(one: Value, other: Value) -> Value {
    match (one, other) {
        (Value::Object(mut one), Value::Object(other)) => {
            for (name, value) in other {
                let sum = one.entry(name).or_insert(Value::Null);
                *sum = plus(sum.take(), value);
            }
            Value::Object(one)
        }
        (one, other) => match (one.as_u64(), other.as_u64()) {
            (Some(one), Some(other)) => Value::from(one + other),
            _ => other,
        },
    }
}
