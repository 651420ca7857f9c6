//! Checks objects for sequential consistency, which orders operations only within each client.
//!
//! Linearizability implies sequential consistency and is faster to check, so it is checked first.
//! Any other history needs a search over all keys together, because sequential consistency is not
//! compositional. Each key is searched alone before that, since a violation on a single key is
//! easier to understand.

use std::collections::BTreeMap;

use serde_json::json;

use super::case::{HYPOTHESIS_BUDGET, LONG_HISTORY};
use super::packed::OrderBy;
use super::record::{ObjectRecord, PackedKey};
use crate::budget::Budget;
use crate::check::CheckResult;
use crate::check::facts::{InitialHint, Nonsequential, ObjectTotals, Sequential};
use crate::check::initial::Initial;
use crate::check::models::Encoded;
use crate::check::source::SourceSpan;
use crate::finding::{Anomaly, Finding, Validity};
use crate::history::{OperationId, Process};
use crate::indirect::{SortIndirectly, map_of};
use crate::linearizability::facts::CitedOperation;
use crate::sequential::Decision;

/// The divisor of the state budget for the preliminary search of each key alone. It keeps those
/// searches cheap; the search of all keys together still gets the full budget.
const KEY_SHARES: u64 = 16;
/// The maximum number of blocked operations that an anomaly describes.
const BLOCKED_MAX: usize = 8;

/// An operation with the index of its key and its position in the file.
struct KeyedOperation<'a> {
    operation: Encoded<'a>,
    key: u32,
    span: SourceSpan,
}

/// Checks `record` for sequential consistency, given the result of its linearizability check.
pub(super) fn check(
    record: &ObjectRecord<'_>,
    linearizability: &ObjectTotals,
    budget: &Budget,
) -> CheckResult {
    let totals = &linearizability.totals;
    let (validity, facts, anomaly) = if totals.validity == Validity::Valid {
        (
            Validity::Valid,
            Sequential::Linearizable(totals.clone()),
            None,
        )
    } else {
        search_keys(record, linearizability, budget)
    };
    let mut finding = Finding::new("sequential consistency", validity, &facts);
    finding.property = Some("sequential consistency".to_owned());
    finding.counts.operations = Some(totals.operations as u64);
    finding.anomalies.extend(anomaly);
    finding.statistics.extend([
        ("operations".into(), json!(totals.operations)),
        ("keys".into(), json!(totals.keys)),
        ("level".into(), json!("sequential")),
    ]);
    CheckResult::new(record.file, finding)
}

/// Searches all keys together, without explaining the result.
pub(super) fn validity(record: &ObjectRecord<'_>, budget: &Budget) -> Validity {
    match search(record, &record.keys, &record.file.initial, budget).0 {
        Decision::Valid { .. } => Validity::Valid,
        Decision::Unknown => Validity::Unknown,
        Decision::Invalid { .. } => Validity::Invalid,
    }
}

/// Searches each key alone, and then all keys together unless one of them is invalid.
fn search_keys(
    record: &ObjectRecord<'_>,
    linearizability: &ObjectTotals,
    budget: &Budget,
) -> (Validity, Sequential, Option<Anomaly>) {
    let keys = &record.keys[..];
    let mut share = *budget;
    share.states_max /= KEY_SHARES;
    let search = |keys, budget| search(record, keys, &record.file.initial, budget);
    let single = keys.iter().filter(|_| keys.len() > 1);
    let mut single = single.map(|key| (Some(&key.0), search(std::slice::from_ref(key), &share)));
    let invalid = single.find(|(_, (decision, _))| matches!(decision, Decision::Invalid { .. }));
    let (key, (decision, searched)) = invalid.unwrap_or_else(|| (None, search(keys, budget)));
    let operations = linearizability.totals.operations;
    match decision {
        Decision::Valid { .. } => (Validity::Valid, Sequential::Consistent { operations }, None),
        Decision::Unknown => (
            Validity::Unknown,
            Sequential::BudgetExhausted { operations },
            None,
        ),
        Decision::Invalid { prefix } => {
            let key = key.and_then(|key| (record.file.format_key)(key));
            let anomaly = anomaly(record, &searched, &prefix).with_key(key.clone());
            // Initial values that make every key linearizable also fix this violation.
            let hint = linearizability.initial_hint.clone();
            let hint = hint.filter(|hint| hint.keys_explained == hint.keys_invalid);
            let facts = Sequential::Inconsistent {
                key,
                operations: searched.len(),
                initial_hint: hint.or_else(|| explaining_initial(record)),
            };
            (Validity::Invalid, facts, Some(anomaly))
        }
    }
}

/// Looks for an initial value that makes a history with a single key sequentially consistent.
fn explaining_initial(record: &ObjectRecord<'_>) -> Option<InitialHint> {
    let keys @ [(key, packed)] = &record.keys[..] else {
        return None;
    };
    let operations = packed.operations(OrderBy::Position, &[]);
    if !record.file.initial.is_unspecified() || operations.len() > LONG_HISTORY {
        return None;
    }
    let value = record
        .model
        .candidates(&operations)
        .into_iter()
        .find(|value| {
            let initial = record.file.initial.with(value.clone());
            let (decision, _) = search(record, keys, &initial, &HYPOTHESIS_BUDGET);
            matches!(decision, Decision::Valid { .. })
        })?;
    Some(record.initial_hint(map_of([(key.clone(), value)]), 1))
}

/// Searches for a sequentially consistent order of the operations on `keys`, starting from
/// `initial`. Also returns those operations, in file order.
fn search<'a>(
    record: &ObjectRecord<'_>,
    keys: &'a [PackedKey],
    initial: &Initial,
    budget: &Budget,
) -> (Decision, Vec<KeyedOperation<'a>>) {
    let (mut all, mut setups) = (Vec::new(), Vec::with_capacity(keys.len()));
    for (index, (key, packed)) in (0..).zip(keys) {
        setups.push(record.setup(initial, key));
        let operations = packed.operations(OrderBy::Position, &[]);
        let operations = record.by_client(operations).into_iter();
        let spans = packed.spans(OrderBy::Position, 0);
        all.extend(
            operations
                .zip(spans)
                .map(|(operation, span)| KeyedOperation {
                    operation,
                    key: index,
                    span,
                }),
        );
    }
    all.sort_indirectly(|keyed| keyed.span.begin.event);
    for (index, keyed) in all.iter_mut().enumerate() {
        keyed.operation.renumber(OperationId(index));
    }
    let keyed = all.iter().map(|keyed| (keyed.operation.clone(), keyed.key));
    let (operations, objects): (Vec<_>, Vec<_>) = keyed.unzip();
    (
        record
            .model
            .sequential(&operations, &objects, &setups, budget),
        all,
    )
}

/// Builds the anomaly from each client's first completed operation that is not in `prefix`, the
/// longest valid order of `operations`.
fn anomaly(
    record: &ObjectRecord<'_>,
    operations: &[KeyedOperation<'_>],
    prefix: &[OperationId],
) -> Anomaly {
    let mut is_ordered = vec![false; operations.len()];
    prefix.iter().for_each(|id| is_ordered[id.0] = true);
    let mut blocked: BTreeMap<Process, &KeyedOperation<'_>> = BTreeMap::new();
    for (keyed, is_ordered) in operations.iter().zip(is_ordered) {
        if keyed.operation.outcome().ok().is_some() && !is_ordered {
            blocked.entry(keyed.operation.process()).or_insert(keyed);
        }
    }
    let cited = blocked.iter().take(BLOCKED_MAX).map(|(process, keyed)| {
        let names = record.file.names();
        let description = record.model.describe_operation(&keyed.operation, names);
        let location = record.file.source.location(&keyed.span);
        CitedOperation::new(names, *process, description, location)
    });
    let facts = Nonsequential {
        ordered: prefix.len(),
        blocked: cited.collect(),
        blocked_clients: blocked.len(),
    };
    let mut anomaly = Anomaly::new("nonsequential", &facts);
    let invocations = blocked.values().map(|keyed| keyed.span.begin);
    (anomaly.events, anomaly.lines) = invocations.map(|at| (at.index, at.line)).unzip();
    anomaly
}
