//! The verdict on the objects of a file, each judged on its own; and what would explain it.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::sync::Mutex;

use serde_json::Value;

use super::packed::{OrderBy, PackedOperations, delay};
use super::record::{ObjectRecord, Ops, setup};
use crate::budget::Budget;
use crate::history::Operation;
use crate::judge::CheckResult;
use crate::judge::initial::Initial;
use crate::judge::models::FileModel;
use crate::judge::source::locate;
use crate::linearizability::{
    Contradiction, Decision, KeyHistory, KeyReport, KeyVerdict, OperationSummary, check_each,
    explanation, finding, order_of,
};
use crate::model::describe_op;
use crate::verdict::{Anomaly, Finding, Validity};

/// What may be spent on each thing that might explain a violation.
pub(super) const HYPOTHESIS_BUDGET: Budget = Budget {
    states_max: 20_000,
    bytes_max: 32 << 20,
    wall_max: None,
};
/// Of a longer history only the likeliest first value is tried.
pub(super) const LONG: usize = 50_000;
/// A longer value for a command line is not told.
const TOLD_MAX: usize = 200;

/// The object under one key, while it is judged.
struct KeyCase<'o, M: FileModel> {
    object: &'o ObjectRecord<'o, M>,
    key: &'o str,
    packed: &'o PackedOperations<M::Op, M::Ret>,
    by: OrderBy,
}

impl<M: FileModel> KeyCase<'_, M> {
    /// The operations, where that is what the object holds at first.
    fn operations(&self, initial: &Initial, by: OrderBy) -> Ops<M> {
        self.packed.operations(by, setup::<M>(initial, self.key))
    }

    /// How many operations came before all that were recorded.
    fn setup_len(&self) -> usize {
        setup::<M>(&self.object.file.initial, self.key).len()
    }

    fn history(&self, loose: Option<OrderBy>) -> KeyHistory<M::Op, M::Ret> {
        let initial = &self.object.file.initial;
        KeyHistory {
            key: (self.object.file.words)(self.key),
            operations: self.operations(initial, self.by),
            loose: loose.map(|by| self.object.by_client(self.operations(initial, by))),
        }
    }

    fn report(&self, verdict: &KeyVerdict, is_only: bool) -> KeyReport {
        let source = &self.object.file.source;
        let before = self.setup_len();
        let spans = OnceCell::new();
        let spans = || spans.get_or_init(|| self.packed.spans(self.by, before));
        let span = |telling: &OperationSummary| {
            let mut span = spans()[telling.operation.0];
            // What came back too late to matter is not told.
            span.end = telling.returned.and(span.end);
            source.span(&span)
        };
        let moment = |time| {
            let operations = self.operations(&self.object.file.initial, self.by);
            let returned = |op: &Operation<_, _>| op.returned() == Some(time);
            let rank = operations.iter().position(returned);
            source.moment(&rank.map(|rank| spans()[rank]).unwrap_or_default())
        };
        let mut told = verdict.report(is_only, &span, &moment);
        told.leave_out(before);
        if let Some(anomaly) = told.anomaly_mut() {
            locate(anomaly, spans());
        }

        told
    }

    /// Names what was recorded as failed, and would explain what was seen.
    fn name_failures(&self, all: &Ops<M>, contradiction: &Contradiction, told: &mut KeyReport) {
        let is_in = |one: &&Operation<_, _>| {
            let mut minimal = contradiction.minimal.iter();
            minimal.any(|telling| telling.operation == one.id())
        };
        let needed: Ops<M> = all.iter().filter(is_in).cloned().collect();
        let history = if all.len() <= LONG { &all[..] } else { &[] };
        let timing = (self.by, delay(self.setup_len()));
        let (failed, model) = (&self.object.failed, &self.object.model);
        let (file, key) = (self.object.file, self.key);
        for (one, span) in
            failed.witnesses(model, key, &needed, history, timing, &HYPOTHESIS_BUDGET)
        {
            let (process, span) = (one.process(), file.source.span(&span));
            let what = file.values.restored_text(describe_op(model, one.op()));
            told.add(&format!(
                "{process}'s {what} ({span}) was recorded as failed, and would explain it had it \
                 happened."
            ));
        }
    }

    /// What the object may have held at first, so that nothing is wrong.
    fn first_value(&self, operations: &[Operation<M::Op, M::Ret>]) -> Option<Value> {
        let tried = if operations.len() > LONG {
            1
        } else {
            usize::MAX
        };
        let seen = M::candidates(operations);
        // As much as an order takes that is easily found.
        let mut budget = HYPOTHESIS_BUDGET;
        budget.states_max = budget.states_max.min(1_000 + 2 * operations.len() as u64);
        seen.into_iter().take(tried).find(|value| {
            let operations =
                self.operations(&self.object.file.initial.with(value.clone()), self.by);
            order_of(&self.object.model, &operations, &budget).is_some()
        })
    }
}

/// The verdict on all keys, in that order and, where that orders more than is known, a looser one;
/// `flaws` are what no object answers. With it, which first values would explain all violations, in
/// words.
pub(super) fn judge<M: FileModel>(
    object: &ObjectRecord<'_, M>,
    flaws: Vec<Anomaly>,
    (by, loose): (OrderBy, Option<OrderBy>),
    budget: &Budget,
) -> (CheckResult, Option<String>) {
    let keys = &object.keys;
    let case = |at: usize| KeyCase {
        object,
        key: &keys[at].0,
        packed: &keys[at].1,
        by,
    };
    let firsts = Mutex::new(BTreeMap::new());
    let told: Vec<KeyReport> = check_each(
        &object.model,
        keys.len(),
        budget,
        |at| case(at).history(loose),
        |at, mut verdict| {
            let case = case(at);
            verdict.reword(&|words| object.file.values.restored_text(words));
            let mut told = case.report(&verdict, keys.len() == 1);
            let Decision::Invalid(contradiction) = &verdict.decision else {
                return told;
            };
            let operations = case.operations(&object.file.initial, by);
            if object.file.initial.is_unsaid()
                && let Some(first) = case.first_value(&operations)
            {
                let mut firsts = firsts.lock().expect("nobody panics with it in hand");
                firsts.insert(case.key.to_owned(), object.restored(first));
            }
            case.name_failures(&operations, contradiction, &mut told);
            told
        },
    );
    let mut explanation = explanation(&told);
    let mut finding = finding(told);
    let firsts = firsts.into_inner().expect("nobody panics with it in hand");
    let mut explained = None;
    if !firsts.is_empty() {
        let invalid = finding.statistics["keys_invalid"].as_u64().unwrap_or(0);
        let is_all = firsts.len() as u64 == invalid;
        let words = by_first_values(firsts, invalid, object);
        finding.summary += &words;
        explained = Some(words).filter(|_| is_all);
    }
    if !flaws.is_empty() {
        let told: Vec<&str> = flaws.iter().map(|flaw| flaw.message.as_str()).collect();
        let told = told.join("\n") + "\n";
        explanation = Some(match explanation {
            Some(explanation) => format!("{told}\n{explanation}"),
            None => told,
        });
        add_flaws(&mut finding, flaws);
    }
    let judged = CheckResult {
        events: object.file.source.events(),
        finding: finding.into(),
        explanation,
    };
    (judged, explained)
}

/// Which first values would explain how many of the violations, in words.
pub(super) fn by_first_values<M: FileModel>(
    firsts: BTreeMap<String, Value>,
    invalid: u64,
    object: &ObjectRecord<'_, M>,
) -> String {
    let explained = firsts.len();
    let what = if explained as u64 == invalid {
        "it".to_owned()
    } else {
        format!("{explained} of these {invalid} keys")
    };
    let initial = object
        .file
        .initial
        .with_keys(firsts, explained == object.keys.len());
    let initial = initial.to_string();
    let is_word = |sign: char| sign.is_ascii_alphanumeric() || "-._".contains(sign);
    let value = if initial.chars().all(is_word) {
        initial.clone()
    } else {
        format!("'{}'", initial.replace('\'', "'\\\''"))
    };
    if value.len() > TOLD_MAX {
        format!("; first values would explain {what}: see --initial")
    } else {
        format!("; a first value of {initial} would explain {what}: --initial {value}")
    }
}

/// What no object answers is wrong whatever the order.
fn add_flaws(finding: &mut Finding, flaws: Vec<Anomaly>) {
    let count = flaws.len();
    let flaw = match count {
        1 => "a read returned an element twice".to_owned(),
        _ => format!("{count} reads returned an element twice"),
    };
    finding.summary = match finding.validity {
        Validity::Invalid => format!("{flaw}; {}", finding.summary),
        Validity::Valid | Validity::Unknown => flaw,
    };
    finding.validity = Validity::Invalid;
    finding.anomalies.splice(0..0, flaws);
}
