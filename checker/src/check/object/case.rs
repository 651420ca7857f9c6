//! Checks each key for linearizability, and looks for likely causes of a violation: an undeclared
//! initial value, or a write that was recorded as failed but took effect.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Mutex;
use std::time::Instant;

use serde_json::Value;

use super::packed::{OrderBy, PackedOperations, setup_duration};
use super::record::ObjectRecord;
use crate::budget::Budget;
use crate::check::CheckResult;
use crate::check::facts::ObjectTotals;
use crate::check::models::{Call, Encoded};
use crate::check::source::locate;
use crate::finding::{Anomaly, Validity};
use crate::history::OperationId;
use crate::linearizability::facts::{CitedOperation, Locator};
use crate::linearizability::{
    Contradiction, Decision, KeyContext, KeyHistory, KeyReport, KeyVerdict, Meter,
    OperationSummary, Repair, check_each, cycle, explanation, merge, repair, totals,
};

/// The budget for testing one possible cause of a violation.
pub(super) const HYPOTHESIS_BUDGET: Budget = Budget {
    states_max: 20_000,
    bytes_max: 32 << 20,
    wall_max: None,
};
/// The number of operations on a key above which the search for the cause of a violation is cut
/// short: at most one initial value is tried, and failed operations are tested only against the
/// contradiction.
pub(super) const LONG_HISTORY: usize = 50_000;

/// One key while it is being checked.
struct KeyCase<'o> {
    record: &'o ObjectRecord<'o>,
    key: &'o str,
    packed: &'o PackedOperations,
    /// The operations that set up the key's initial value.
    setup: Vec<Call>,
    by: OrderBy,
    /// The weaker order in which a violation must be confirmed, if there is one.
    loose: Option<OrderBy>,
    /// The limits for finding the operations to blame.
    meter: &'o Meter,
}

impl<'o> KeyCase<'o> {
    /// Unpacks the key's operations, preceded by those that set up its initial value.
    fn operations(&self, by: OrderBy) -> Vec<Encoded<'_>> {
        self.packed.operations(by, &self.setup)
    }

    fn history(&self) -> KeyHistory<'o> {
        let record = self.record;
        let loose = |by| record.decode(&record.by_client(self.operations(by)));
        KeyHistory {
            key: (record.file.format_key)(self.key),
            operations: record.decode(&self.operations(self.by)),
            loose: self.loose.map(loose),
        }
    }

    /// Builds the key's report. For a violation, also returns an initial value that explains it.
    fn report(&self, verdict: &KeyVerdict) -> (KeyReport, Option<Value>) {
        let (file, model) = (self.record.file, self.record.model);
        let setup_len = self.setup.len();
        // A valid key is not decoded again.
        let spans = LazyCell::new(|| self.packed.spans(self.by, setup_len));
        let operations = LazyCell::new(|| self.operations(self.by));
        let (failed, initial, repair) = match &verdict.decision {
            Decision::Invalid(contradiction) => (
                self.explaining_failures(&operations, contradiction),
                self.explaining_initial(&operations),
                self.repair(&operations, contradiction),
            ),
            Decision::Valid { .. } | Decision::Unknown(_) => (Vec::new(), None, None),
        };
        let location = |summary: &OperationSummary| {
            let mut span = spans[summary.operation.0];
            // Omit a completion that the search ignored.
            span.end = summary.returned.and(span.end);
            file.source.location(&span)
        };
        let moment = |time| {
            let index = operations
                .iter()
                .position(|op| op.returned() == Some(time))?;
            file.source.moment(&spans[index])
        };
        let is_read = |id: OperationId| model.is_register_read(&operations[id.0]);
        let mut report = verdict.report(&KeyContext {
            locator: Locator {
                names: file.names(),
                locate: &location,
            },
            moment: &moment,
            is_read: &is_read,
            failed: &failed,
            repair: repair.as_ref(),
            cycle: &|found, locator| {
                // Only the loose order of ties is known to be real time.
                let loose = self.loose.map(|by| self.operations(by));
                let all = self.record.decode(loose.as_ref().unwrap_or(&operations));
                cycle(&*all.without(&[]), found, locator)
            },
            is_only_key: self.record.keys.len() == 1,
        });
        report.operations = report.operations.saturating_sub(setup_len);
        if let Some(anomaly) = &mut report.anomaly {
            locate(anomaly, &spans);
        }
        (report, initial)
    }

    /// Returns a smallest set of operations without which the key is linearizable.
    fn repair(&self, operations: &[Encoded<'_>], contradiction: &Contradiction) -> Option<Repair> {
        let (record, fixed) = (self.record, self.setup.len());
        let repair =
            |all: &[Encoded<'_>]| repair(&*record.decode(all), fixed, contradiction, self.meter);
        let Some(loose) = self.loose else {
            return repair(operations);
        };
        // An arbitrary order of ties could add innocent operations to the repair, and the loose
        // order omits the order of each client. So search in the latter, and confirm in the former.
        let found = repair(&self.operations(loose))?;
        let mut rest = operations.to_vec();
        rest.retain(|kept| {
            found
                .operations
                .iter()
                .all(|one| one.operation != kept.id())
        });
        record.order_of(rest, &HYPOTHESIS_BUDGET).map(|_| found)
    }

    /// Returns the operations recorded as failed that would resolve `contradiction` if they had
    /// taken effect.
    fn explaining_failures(
        &self,
        all: &[Encoded<'_>],
        contradiction: &Contradiction,
    ) -> Vec<CitedOperation> {
        let is_involved = |operation: &&Encoded<'_>| {
            let mut minimal = contradiction.minimal.iter();
            minimal.any(|summary| summary.operation == operation.id())
        };
        let involved: Vec<_> = all.iter().filter(is_involved).cloned().collect();
        let history = if all.len() <= LONG_HISTORY { all } else { &[] };
        let timing = (self.by, setup_duration(self.setup.len()));
        let ObjectRecord {
            failed,
            model,
            file,
            ..
        } = self.record;
        let search = |all: Vec<Encoded<'_>>| self.record.order_of(all, &HYPOTHESIS_BUDGET);
        let found = failed.witnesses(self.key, &involved, history, timing, &search);
        let cited = found.iter().map(|(operation, span)| {
            let description = model.describe_request(operation.op(), file.names());
            let location = file.source.location(span);
            CitedOperation::new(file.names(), operation.process(), description, location)
        });
        cited.collect()
    }

    /// Returns an initial value that makes the key linearizable, unless the user specified one.
    fn explaining_initial(&self, operations: &[Encoded<'_>]) -> Option<Value> {
        let initial = &self.record.file.initial;
        if !initial.is_unspecified() || !self.record.file.suggests_initial {
            return None;
        }
        let attempts = if operations.len() > LONG_HISTORY {
            1
        } else {
            usize::MAX
        };
        // Allow only enough states for an order that needs little backtracking.
        let mut budget = HYPOTHESIS_BUDGET;
        budget.states_max = budget.states_max.min(1_000 + 2 * operations.len() as u64);
        let candidates = self.record.model.candidates(operations);
        candidates.into_iter().take(attempts).find(|value| {
            let setup = self.record.setup(&initial.with(value.clone()), self.key);
            let operations = self.packed.operations(self.by, &setup);
            self.record.order_of(operations, &budget).is_some()
        })
    }
}

/// Checks every key for linearizability with events in the order `by`, confirming violations in the
/// order `loose` if there is one. Adds the anomalies in `duplicates` to the result.
pub(super) fn check_keys(
    record: &ObjectRecord<'_>,
    duplicates: Vec<Anomaly>,
    (by, loose): (OrderBy, Option<OrderBy>),
    budget: &Budget,
) -> (CheckResult, ObjectTotals) {
    let meter = Meter::new(*budget, Instant::now());
    let case = |index: usize| KeyCase {
        record,
        key: &record.keys[index].0,
        packed: &record.keys[index].1,
        setup: record.setup(&record.file.initial, &record.keys[index].0),
        by,
        loose,
        meter: &meter,
    };
    let initials = Mutex::new(BTreeMap::new());
    let reports = check_each(
        record.keys.len(),
        budget,
        &|index| case(index).history(),
        &|index, verdict| {
            let (report, initial) = case(index).report(&verdict);
            if let Some(initial) = initial {
                let mut initials = initials.lock().expect("inserting does not panic");
                initials.insert(record.keys[index].0.clone(), initial);
            }
            report
        },
    );
    let initials = initials.into_inner().expect("inserting does not panic");
    let totals = totals(&reports);
    let facts = ObjectTotals {
        initial_hint: (!initials.is_empty())
            .then(|| record.initial_hint(initials, totals.keys_invalid)),
        duplicate_reads: duplicates.len(),
        totals,
    };
    let mut explanation = explanation(&reports);
    let mut finding = merge(reports, &facts);
    if !duplicates.is_empty() {
        let mut text = String::new();
        for anomaly in &duplicates {
            let _ = writeln!(text, "{}", anomaly.details);
        }
        text.extend(explanation.map(|rest| format!("\n{rest}")));
        explanation = Some(text);
        finding.validity = Validity::Invalid;
        finding.anomalies.splice(0..0, duplicates);
    }
    let result = CheckResult {
        events: record.file.source.events(),
        finding,
        explanation,
    };
    (result, facts)
}
