//! Ids that are given once: whoever forgets what it gave gives it again.

use crate::check::{Axis, Checker, HistoryCheck};
use crate::finding::{Conclusion, anomaly};
use crate::form::RequestForm;
use crate::model_check::model_checker;
use crate::observable_write::ObservableWrite;
use crate::operation::Key;
use crate::pairing::{Operation, OperationChecker, paired};
use crate::request::Request;
use crate::samples::SampleOperation;
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};
use crate::workload::{Generator, Workload};
use ordeal_checker::history::Time;
use ordeal_checker::judge::ModelName;
use ordeal_checker::verdict::{Anomaly, Finding};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "unique-ids",
    summary: "clients ask for ids; does anybody get one that was given before?",
    functions: "generate",
    requests: &[RequestForm {
        is_any_text: true,
        ..RequestForm::write("generate", "null", "an id that nobody was given before")
            .wants(|_, result| !result.is_null(), "generate answers an id")
    }],
    share: Share::Always(1),
    detects: DetectionAxes {
        second_write: None,
        ..DetectionAxes::INCONSISTENT
    },
    manual: Manual {
        clients: "ask for ids",
        promise: "none is given twice",
        text: "`generate` returns an id: any JSON but `null`. No id is given twice.",
        right: || vec![given(1, 1), given(2, 2)],
        fault: "After a crash the system has forgotten what it gave.",
        wrong: || vec![given(1, 1), given(2, 1)],
    },
    checks: &[
        (Axis::Consistency, || {
            model_checker(ModelName::UniqueIds, None)
        }),
        (Axis::Durability, id_durability),
    ],
    build: |_| Box::new(Ids),
};

/// A client gets that id.
fn given(client: u64, id: i64) -> SampleOperation<'static> {
    (client, generate(), Some(json!(id)), "")
}

struct Ids;

impl Workload for Ids {
    fn generator(&self, _: u64, _: u32) -> Box<dyn Generator> {
        Box::new(Ids)
    }

    fn final_requests(&self, _: &BTreeSet<Key>) -> Vec<Request> {
        vec![generate()]
    }

    fn probes(&self, _: u64) -> [Request; 2] {
        [generate(), generate()]
    }

    /// Whatever an id looks like, it is something.
    fn examples(&self) -> Vec<(Request, Value)> {
        vec![(generate(), json!("*"))]
    }

    fn observable_writes(&self, _: u64) -> Vec<ObservableWrite> {
        let before = [(); 3].map(|()| generate());
        vec![ObservableWrite::new(
            before,
            generate(),
            generate(),
            is_one_left_out,
        )]
    }

    fn apply(&self, given: &mut Value, request: &Request) -> Option<Value> {
        let id = json!(given.as_object().map_or(1, |given| given.len() + 1));
        self.allows(given, request, &id).then_some(id)
    }

    /// Any id that is new.
    fn allows(&self, given: &mut Value, _: &Request, id: &Value) -> bool {
        std::mem::replace(&mut given[id.to_string()], json!(true)).is_null()
    }

    fn checks(&self) -> Vec<HistoryCheck> {
        SPEC.checks()
    }
}

impl Generator for Ids {
    fn next_request(&mut self) -> Request {
        generate()
    }
}

/// Is an id that somebody has been given given again to whoever asks later?
fn id_durability() -> Box<dyn Checker> {
    paired(IdDurabilityJudge::default())
}

#[derive(Default)]
struct IdDurabilityJudge {
    /// By id, when the first who got it knew, and the index of its invocation.
    first: BTreeMap<String, (Time, u64)>,
    forgotten: Vec<Anomaly>,
}

impl OperationChecker for IdDurabilityJudge {
    fn record(&mut self, operation: &Operation) {
        let (invocation, Some(completion)) = (&operation.invocation, operation.success()) else {
            return;
        };
        let id = completion.value.to_string();
        let own = (completion.time, invocation.index);
        let (known, first) = *self.first.entry(id.clone()).or_insert(own);
        if first != invocation.index && known < invocation.time {
            let (process, at) = (invocation.process, invocation.time);
            let message =
                format!("{process} asked at {at} and got the id {id}, which was given by {known}");
            let forgotten = anomaly("forgotten_id", None, message, &[first, invocation.index]);
            self.forgotten.push(forgotten);
        }
    }

    fn finding(self) -> Finding {
        let (forgotten, all) = (self.forgotten.len(), self.first.len());
        let conclusion = Conclusion {
            check: "forgotten_ids",
            invalid: format!("{forgotten} ids were forgotten, and given again"),
            doubt: (all == 0).then(|| "no id was given".to_owned()),
            valid: format!("none of {all} ids was forgotten"),
            statistics: &[("given", all)],
        };
        conclusion.with(self.forgotten)
    }
}

fn generate() -> Request {
    Request::whole("generate", Value::Null)
}

/// Whether one was given between those before and the one after; nothing where ids are no numbers
/// that always grow by the same.
fn is_one_left_out(before: &[Value], after: &Value) -> Option<bool> {
    let numbers = before.iter().chain([after]).map(Value::as_i64);
    let numbers: Vec<i64> = numbers.collect::<Option<_>>()?;
    let steps: Vec<i64> = numbers.windows(2).map(|pair| pair[1] - pair[0]).collect();
    match steps[..] {
        [step, same, last] if step == same && step != 0 && last == step => Some(false),
        [step, same, last] if step == same && step != 0 && last == 2 * step => Some(true),
        _ => None,
    }
}
