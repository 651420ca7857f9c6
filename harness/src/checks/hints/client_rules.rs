//! Tests whether a violation depends on a rule by which a built-in client declares failures.
//!
//! A rule such as "status 503 means that the write had no effect" is the user's claim. If it is
//! wrong, a correct system appears to return the value of a failed write.

use crate::checks::Input;
use crate::checks::history::{WorkloadResults, check_variant};
use crate::failure::Failure;
use crate::finding::facts::RuleDependence;
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::{Operation, Validity};
use ordeal_checker::history::{Event, EventKind};
use ordeal_workloads::Kind;
use ordeal_workloads::catalogue::kind_of;
use ordeal_workloads::pairing::Pairing;
use serde_json::Value;
use std::collections::BTreeSet;

/// The start of every error code that is the key of a rule in `target.toml`.
const RULE_PREFIX: &str = "client.";

/// The workload and the key of a violation. Each is `None` if the check does not name it.
type Object = (Option<String>, Option<String>);

/// A write that failed by a rule.
struct RuledFailure {
    rule: String,
    response: String,
    operation: Operation,
}

/// Returns the rule without which violations of the history disappear. Several rules are named only
/// if they remove more violations together than any of them does alone.
///
/// # Errors
/// If the history cannot be read.
pub(super) fn dependence(
    input: &Input<'_>,
    budget: &Budget,
) -> Result<Option<RuleDependence>, Failure> {
    let failures = ruled_failures(input)?;
    let all_rules = BTreeSet::from_iter(failures.iter().map(|failure| failure.rule.as_str()));
    let mut candidates = Vec::from_iter(all_rules.iter().map(|rule| BTreeSet::from([*rule])));
    if all_rules.len() > 1 {
        candidates.push(all_rules);
    }

    let guarantees = &input.run.plan.checks.guarantees;
    let violated = violated_objects(&input.results);
    let mut rules = BTreeSet::new();
    let mut cleared = BTreeSet::new();
    for candidate in candidates {
        let results = check_variant(input, input.history, budget, guarantees, &candidate)?;
        let objects = cleared_objects(&violated, &input.results, &results);
        if objects.len() > cleared.len() {
            (rules, cleared) = (candidate, objects);
        }
    }

    let suspects = failures
        .iter()
        .filter(|it| rules.contains(it.rule.as_str()));
    let example = best_example(suspects, &cleared, input)?;
    Ok(example.map(|example| RuleDependence {
        rules: rules.iter().map(|rule| (*rule).to_owned()).collect(),
        explains_all: cleared == violated,
        operation: example.operation.clone(),
        response: example.response.clone(),
    }))
}

fn ruled_failures(input: &Input<'_>) -> Result<Vec<RuledFailure>, Failure> {
    let mut failures = Vec::new();
    let mut pairing = Pairing::default();
    for event in (input.history)()? {
        if let Some(operation) = pairing.observe(event?)
            && let Some(completion) = &operation.completion
            && let Some(error) = &completion.error
            && completion.kind == EventKind::Fail
            && error.code.starts_with(RULE_PREFIX)
            && kind_of(&operation.invocation.f, &operation.invocation.value) == Kind::Write
        {
            failures.push(RuledFailure {
                rule: error.code.clone(),
                response: error.message.clone(),
                operation: Operation::new(&operation.invocation, Some(completion)),
            });
        }
    }
    Ok(failures)
}

fn violated_objects(results: &WorkloadResults) -> BTreeSet<Object> {
    let mut objects = BTreeSet::new();
    for finding in results.all_findings() {
        if finding.validity == Validity::Invalid {
            let keys = finding.anomalies.iter().map(|anomaly| anomaly.key.clone());
            objects.extend(keys.map(|key| (finding.workload.clone(), key)));
        }
    }
    objects
}

/// Returns the objects that are `violated` in the results `before`, and not in those `after`.
fn cleared_objects(
    violated: &BTreeSet<Object>,
    before: &WorkloadResults,
    after: &WorkloadResults,
) -> BTreeSet<Object> {
    // More indeterminate writes make a search harder. One that gives up has cleared nothing.
    let mut pairs = before.all_findings().zip(after.all_findings());
    let has_given_up = pairs.any(|(before, after)| {
        before.validity == Validity::Invalid && after.validity == Validity::Unknown
    });
    if has_given_up {
        return BTreeSet::new();
    }
    violated - &violated_objects(after)
}

/// Returns the first of the `suspects` that is closest to a `cleared` violation: preferably one on
/// its key, and among those one whose value a read returned.
fn best_example<'a>(
    suspects: impl Iterator<Item = &'a RuledFailure>,
    cleared: &BTreeSet<Object>,
    input: &Input<'_>,
) -> Result<Option<&'a RuledFailure>, Failure> {
    if cleared.is_empty() {
        return Ok(None);
    }

    let mut values_read = BTreeSet::new();
    for event in (input.history)()? {
        let Event { kind, f, value, .. } = event?;
        if kind == EventKind::Ok && f == "read" {
            values_read.extend(value.as_i64());
        }
    }

    let cleared_keys = BTreeSet::from_iter(cleared.iter().map(|(_, key)| key));
    Ok(suspects.min_by_key(|suspect| {
        let operation = &suspect.operation;
        let key = operation.key.as_ref().map(|key| format!("k{key}"));
        // A compare-and-set writes the second of its two values.
        let written = match &operation.argument {
            Value::Array(values) => values.last().and_then(Value::as_i64),
            value => value.as_i64(),
        };
        let was_read = written.is_some_and(|value| values_read.contains(&value));
        (!cleared_keys.contains(&key), !was_read)
    }))
}
