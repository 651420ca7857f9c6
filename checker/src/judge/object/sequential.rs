//! Objects of which only sequential consistency is asked, for which time counts within a process
//! alone.
//!
//! What is linearizable is sequentially consistent, too, and that is quickly decided. Only what is
//! not goes through a search of all keys together; before it each key is searched alone, for one
//! that is out of order by itself says more.

use std::collections::BTreeMap;

use serde_json::json;

use super::case::{HYPOTHESIS_BUDGET, LONG, by_first_values};
use super::packed::OrderBy;
use super::record::{KeyOperations, ObjectRecord, setup};
use crate::budget::Budget;
use crate::history::{Operation, OperationId, Process};
use crate::indirect::SortIndirectly;
use crate::judge::CheckResult;
use crate::judge::initial::Initial;
use crate::judge::models::FileModel;
use crate::judge::source::SourceSpan;
use crate::model::Model;
use crate::sequential::{Decision, ObjectOperation, decide};
use crate::verdict::{Anomaly, Finding, Validity, counted};

/// Of so many keys each has a share of the budget, beside that for all together.
const SHARES: u64 = 16;
/// So many processes are told to be stuck.
const TOLD_MAX: usize = 8;

/// An operation, the number of its key, and where it stands.
struct OnKey<M: Model> {
    operation: Operation<M::Op, M::Ret>,
    key: u32,
    span: SourceSpan,
}

/// The verdict, where `judged` is that on linearizability, and `firsts` says which first values
/// would make that right.
pub(super) fn relaxed<M: FileModel>(
    object: &ObjectRecord<'_, M>,
    mut judged: CheckResult,
    firsts: Option<&str>,
    budget: &Budget,
) -> CheckResult {
    let mut old = Finding::from(judged.finding);
    let finding = &mut old;
    finding.check = "sequential consistency".to_owned();
    let count = finding.statistics["operations"].clone();
    finding
        .statistics
        .retain(|name, _| name == "operations" || name == "keys");
    finding
        .statistics
        .insert("level".into(), json!("sequential"));
    if finding.validity == Validity::Valid {
        finding.summary += ", and so sequentially consistent";
        judged.finding = old.into();
        return judged;
    }
    judged.explanation = None;
    finding.anomalies.clear();
    let keys = &object.keys[..];
    let mut share = *budget;
    share.states_max /= SHARES;
    let search = |keys, budget| search(object, keys, &object.file.initial, budget);
    let alone = keys.iter().filter(|_| keys.len() > 1);
    let mut alone = alone.map(|key| (Some(&key.0), search(std::slice::from_ref(key), &share)));
    let wrong = alone.find(|(_, (decision, _))| matches!(decision, Decision::Invalid { .. }));
    let (key, (decision, some)) = wrong.unwrap_or_else(|| (None, search(keys, budget)));
    match decision {
        Decision::Valid { .. } => {
            finding.validity = Validity::Valid;
            finding.summary =
                format!("{count} operations are sequentially consistent, and not linearizable");
        }
        Decision::Unknown => {
            finding.validity = Validity::Unknown;
            finding.summary = format!("{count} operations are undecided: the budget is spent");
        }
        Decision::Invalid { prefix } => {
            let key = key.and_then(|key| (object.file.words)(key));
            report_stuck(object, finding, key, &some, &prefix);
            let firsts = firsts.map(str::to_owned);
            finding.summary += &firsts.or_else(|| first_value(object)).unwrap_or_default();
        }
    }
    judged.finding = old.into();
    judged
}

/// Which first value of a single object would put it in order, in words.
fn first_value<M: FileModel>(object: &ObjectRecord<'_, M>) -> Option<String> {
    let keys @ [(key, packed)] = &object.keys[..] else {
        return None;
    };
    let operations = packed.operations(OrderBy::Position, Vec::new());
    if !object.file.initial.is_unsaid() || operations.len() > LONG {
        return None;
    }
    let mut seen = M::candidates(&operations).into_iter();
    let value = seen.find(|value| {
        let initial = object.file.initial.with(value.clone());
        let (decision, _) = search(object, keys, &initial, &HYPOTHESIS_BUDGET);
        matches!(decision, Decision::Valid { .. })
    })?;
    let firsts = BTreeMap::from([(key.clone(), object.restored(value))]);
    Some(by_first_values(firsts, 1, object))
}

/// Looks for an order of the operations on these keys, where that is what objects hold at first.
/// Gives them, too, in the order of the file.
fn search<M: FileModel>(
    object: &ObjectRecord<'_, M>,
    keys: &[KeyOperations<M>],
    initial: &Initial,
    budget: &Budget,
) -> (Decision, Vec<OnKey<M>>) {
    let (mut all, mut begin) = (Vec::new(), Vec::with_capacity(keys.len()));
    for (number, (key, packed)) in (0..).zip(keys) {
        let before = setup::<M>(initial, key);
        let first = before.iter().fold(object.model.init(), |state, (op, ret)| {
            let next = object.model.step(&state, op, Some(ret));
            next.unwrap_or(state)
        });
        begin.push(first);
        let operations = packed.operations(OrderBy::Position, Vec::new());
        let operations = object.by_client(operations).into_iter();
        let spans = packed.spans(OrderBy::Position, 0);
        all.extend(operations.zip(spans).map(|(operation, span)| OnKey {
            operation,
            key: number,
            span,
        }));
    }
    all.sort_indirectly(|one| one.span.begin.event);
    for (rank, OnKey { operation, .. }) in all.iter_mut().enumerate() {
        operation.renumber(OperationId(rank));
    }
    let operations = all.iter().map(|one| ObjectOperation {
        object: one.key,
        operation: &one.operation,
    });
    let operations: Vec<_> = operations.collect();
    (decide(&object.model, &operations, begin, budget), all)
}

/// Says what no order explains: where the longest one ends for each process.
fn report_stuck<M: Model>(
    object: &ObjectRecord<'_, M>,
    finding: &mut Finding,
    key: Option<String>,
    some: &[OnKey<M>],
    prefix: &[OperationId],
) {
    let mut is_done = vec![false; some.len()];
    prefix.iter().for_each(|id| is_done[id.0] = true);
    let mut stuck: BTreeMap<Process, usize> = BTreeMap::new();
    for (at, OnKey { operation, .. }) in some.iter().enumerate() {
        if operation.outcome().ok().is_some() && !is_done[at] {
            stuck.entry(operation.process()).or_insert(at);
        }
    }
    let told = stuck.values().take(TOLD_MAX).map(|at| {
        let OnKey {
            operation, span, ..
        } = &some[*at];
        let what = object
            .model
            .describe(operation.op(), operation.outcome().ok());
        let span = object.file.source.span(span);
        format!("{}'s {what} ({span})", operation.process())
    });
    let told: Vec<String> = told.collect();
    let more = match stuck.len().saturating_sub(TOLD_MAX) {
        0 => String::new(),
        more => format!(", and {more} more"),
    };
    let what = key
        .as_ref()
        .map_or("the history".to_owned(), |key| format!("key {key}"));
    finding.validity = Validity::Invalid;
    finding.summary = format!(
        "{what} is not sequentially consistent ({} operations)",
        some.len()
    );
    let spans = || stuck.values().map(|at| some[*at].span.begin);
    finding.anomalies = vec![Anomaly {
        kind: "nonsequential".to_owned(),
        key,
        message: format!(
            "No order in which each client did one thing after another explains what was seen. The \
             longest that was found has {}, and then none of these can come next: \
             {}{more}.",
            counted(prefix.len(), "operation"),
            told.join(", ")
        ),
        events: spans().map(|at| at.index).collect(),
        lines: spans().map(|at| at.line).collect(),
    }];
}
