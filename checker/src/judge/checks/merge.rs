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
        for (name, value) in finding.statistics {
            let sum = all.statistics.entry(name).or_default();
            *sum = plus(sum.take(), value);
        }
    }
    (all.validity, all.summary) = (validity, summary);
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
