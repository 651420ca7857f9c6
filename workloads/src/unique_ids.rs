//! The `unique-ids` workload: an id generator must never issue the same id twice, even after a
//! crash.

use crate::check::{Axis, Checker, HistoryCheck};
use crate::facts::{Inconclusive, ReissuedId, Summary};
use crate::finding::{Conclusion, count_writes};
use crate::form::RequestForm;
use crate::model_check::model_checker;
use crate::observable_write::ObservableWrite;
use crate::operation::Key;
use crate::pairing::{Operation, OperationChecker, paired};
use crate::request::Request;
use crate::samples::SampleOperation;
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};
use crate::workload::{Generator, Workload};
use ordeal_checker::check::ModelName;
use ordeal_checker::finding::{Anomaly, Finding};
use ordeal_checker::history::Time;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "unique-ids",
    summary: "an id generator, checked for duplicate ids",
    functions: "generate",
    requests: &[RequestForm {
        allows_text: true,
        ..RequestForm::write("generate", "null", "An id that has not been issued before").requires(
            |_, result| !result.is_null(),
            "generate must return an id other than null",
        )
    }],
    share: Share::Always(1),
    detects: DetectionAxes {
        repeated_write: None,
        ..DetectionAxes::INCONSISTENT
    },
    manual: Manual {
        clients: "request ids",
        guarantee: "uniqueness",
        text: "`generate` returns an id, which may be any JSON value except `null`. No id may be \
             issued twice.",
        valid: || vec![issued(1, 1), issued(2, 2)],
        violation: "the same id is issued twice, as if a crash had reset the generator.",
        invalid: || vec![issued(1, 1), issued(2, 1)],
    },
    checks: &[
        (Axis::Consistency, || {
            model_checker(ModelName::UniqueIds, None)
        }),
        (Axis::Durability, id_durability),
    ],
    build: |_| Box::new(UniqueIds),
};

/// Returns a sample operation in which `client` receives `id`.
fn issued(client: u64, id: i64) -> SampleOperation<'static> {
    (client, generate(), Some(json!(id)), "")
}

struct UniqueIds;

impl Workload for UniqueIds {
    fn generator(&self, _: u64, _: u32) -> Box<dyn Generator> {
        Box::new(generate)
    }

    fn final_requests(&self, _: &BTreeSet<Key>) -> Vec<Request> {
        vec![generate()]
    }

    fn probes(&self, _: u64) -> [Request; 2] {
        [generate(), generate()]
    }

    fn examples(&self) -> Vec<(Request, Value)> {
        vec![(generate(), json!("*"))]
    }

    fn observable_writes(&self, _: u64) -> Vec<ObservableWrite> {
        let before = [(); 3].map(|()| generate());
        vec![ObservableWrite::new(
            before,
            generate(),
            generate(),
            is_one_skipped,
        )]
    }

    fn apply(&self, issued: &mut Value, request: &Request) -> Option<Value> {
        let id = json!(issued.as_object().map_or(1, |issued| issued.len() + 1));
        self.allows(issued, request, &id).then_some(id)
    }

    /// Accepts any id that has not been issued before.
    fn allows(&self, issued: &mut Value, _: &Request, id: &Value) -> bool {
        std::mem::replace(&mut issued[id.to_string()], json!(true)).is_null()
    }

    fn checks(&self) -> Vec<HistoryCheck> {
        SPEC.checks()
    }
}

/// Creates a checker that finds ids that were issued again to a request that began after the first
/// one completed, which shows that the system lost its record of them.
fn id_durability() -> Box<dyn Checker> {
    paired(IdDurabilityChecker::default())
}

#[derive(Default)]
struct IdDurabilityChecker {
    /// For each id, the completion time and invocation index of the first operation that received
    /// it.
    first: BTreeMap<String, (Time, u64)>,
    forgotten: Vec<Anomaly>,
}

impl OperationChecker for IdDurabilityChecker {
    fn record(&mut self, operation: &Operation) {
        let (invocation, Some(completion)) = (&operation.invocation, operation.success()) else {
            return;
        };
        let id = completion.value.to_string();
        let own = (completion.time, invocation.index);
        let (known, first) = *self.first.entry(id).or_insert(own);
        if first != invocation.index && known < invocation.time {
            let facts = ReissuedId {
                id: completion.value.clone(),
                process: invocation.process,
                at: invocation.time,
                first_issued: known,
            };
            let anomaly = Anomaly::new("forgotten_id", &facts);
            self.forgotten
                .push(anomaly.with_events([first, invocation.index]));
        }
    }

    fn finding(self) -> Finding {
        let (issued, reissued) = (
            self.first.len(),
            count_writes(&self.forgotten, "forgotten_id"),
        );
        let conclusion = Conclusion {
            check: "forgotten_ids",
            summary: Summary::Ids { issued, reissued },
            inconclusive: (issued == 0).then_some(Inconclusive::NoIds),
            anomalies: self.forgotten,
            statistics: &[("given", issued)],
        };
        conclusion.into_durability_finding(issued, reissued)
    }
}

fn generate() -> Request {
    Request::keyless("generate", Value::Null)
}

/// Returns whether one id was skipped between the ids `before` and the id `after`. Returns `None`
/// unless the ids are integers with a constant increment.
fn is_one_skipped(before: &[Value], after: &Value) -> Option<bool> {
    let numbers = before.iter().chain([after]).map(Value::as_i64);
    let numbers: Vec<i64> = numbers.collect::<Option<_>>()?;
    let steps: Vec<i64> = numbers.windows(2).map(|pair| pair[1] - pair[0]).collect();
    match steps[..] {
        [step, same, last] if step == same && step != 0 && last == step => Some(false),
        [step, same, last] if step == same && step != 0 && last == 2 * step => Some(true),
        _ => None,
    }
}
