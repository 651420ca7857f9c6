//! The `set` workload: clients add unique elements to a set, and every node is read in the final
//! phase. With deletes, they also remove some of their elements.
//!
//! This is the most precise durability test, because each missing element identifies a lost write,
//! together with the node that acknowledged it and the time.

mod elements;
mod removals;

pub use crate::worker::WORKERS_MAX;
pub(crate) use elements::{set_consistency, set_durability};

use crate::check::{Axis, HistoryCheck};
use crate::form::RequestForm;

use crate::observable_write::{self, ObservableWrite};
use crate::operation::Key;
use crate::request::Request;
use crate::samples::{SampleOperation, acknowledged, final_read};
use crate::seed;
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};

use crate::worker::{PROBE_WORKER, unique, unique_values};
use crate::workload::{Generator, Workload};
use ordeal_checker::history::Outcome;
use rand::RngExt;
use rand::rngs::ChaCha8Rng;
use serde_json::{Value, json};
use std::collections::BTreeSet;

#[allow(deprecated, reason = "released paths")]
pub use crate::compat::workload::Set;

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "set",
    summary: "a grow-only set, checked for lost, unexpected and duplicated elements",
    functions: "add, read-set",
    requests: &[
        RequestForm::write("add", "5", "`null`. There is a single set"),
        READ_SET,
        RequestForm::write(
            "remove",
            "5",
            "`null`, even if the element is absent. Sent only with `client.deletes`",
        ),
    ],
    share: Share::None,
    detects: DetectionAxes {
        stale_response: None,
        ..DetectionAxes::INCONSISTENT
    },
    manual: Manual {
        clients: "add elements to a set",
        guarantee: "no lost or unexpected elements",
        text: "`add` inserts a unique element into a single set, and `read-set` reads all elements \
             in the final phase and in `read all` steps. \
             Every final read must contain every acknowledged element, and \
             no element that was never added. If the client declares `deletes`, `remove` takes \
             some acknowledged elements out again. One that is back in every final read is \
             reported as resurrected.",
        valid: || sample("add", json!([5])),
        violation: "the element is lost.",
        invalid: || sample("add", json!([])),
    },
    checks: &[
        (Axis::Consistency, set_consistency),
        (Axis::Durability, set_durability),
    ],
    build: |windows| {
        Box::new(SetWorkload {
            add: "add",
            has_removals: windows.settings.deletes,
            examples: &[6, 7],
            spec: &SPEC,
        })
    },
};

pub(crate) const READ_SET: RequestForm = RequestForm {
    is_full_read: true,
    ..RequestForm::read(
        "read-set",
        "null",
        "All elements of the set, such as `[5,6]`",
    )
};

/// Returns a history that adds 5 using the operation `f`, and then reads `elements`.
pub(crate) fn sample(f: &'static str, elements: Value) -> Vec<SampleOperation<'static>> {
    let add = Request::keyless(f, 5);
    vec![acknowledged(add), final_read(read_set(), elements)]
}

pub(crate) fn read_set() -> Request {
    Request::keyless("read-set", Value::Null)
}

fn remove(element: i64) -> Request {
    Request::keyless("remove", element)
}

/// The element that `Workload::examples` adds and removes.
const REMOVED_EXAMPLE: i64 = 8;

/// A set workload. `add` is the name of its insert operation.
pub(crate) struct SetWorkload {
    pub(crate) add: &'static str,
    pub(crate) has_removals: bool,
    /// The elements that `Workload::examples` adds.
    pub(crate) examples: &'static [i64],
    pub(crate) spec: &'static WorkloadSpec,
}

impl Workload for SetWorkload {
    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator> {
        let (add, mut values) = (self.add, unique_values(worker));
        let adds = move || Request::keyless(add, values());
        if !self.has_removals {
            return Box::new(adds);
        }
        Box::new(RemovingGenerator {
            adds,
            added: Vec::new(),
            rng: seed::derive(seed, "set removals", worker.into()),
        })
    }

    fn final_requests(&self, _: &BTreeSet<Key>) -> Vec<Request> {
        vec![read_set()]
    }

    fn probes(&self, count: u64) -> [Request; 2] {
        [
            Request::keyless(self.add, unique(PROBE_WORKER, count)),
            read_set(),
        ]
    }

    fn examples(&self) -> Vec<(Request, Value)> {
        let add = |element: &i64| (Request::keyless(self.add, *element), Value::Null);
        let read = (read_set(), json!(self.examples));
        let mut examples: Vec<_> = self.examples.iter().map(add).collect();
        if self.has_removals {
            let removal = (remove(REMOVED_EXAMPLE), Value::Null);
            let lacking = (read_set(), json!({ "without": REMOVED_EXAMPLE }));
            examples.extend([add(&REMOVED_EXAMPLE), removal.clone(), removal, lacking]);
        }
        examples.push(read);
        examples
    }

    fn apply(&self, state: &mut Value, request: &Request) -> Option<Value> {
        if state.is_null() {
            *state = json!([]);
        }
        match request.f {
            "read-set" => Some(state.clone()),
            "remove" => {
                state.as_array_mut()?.retain(|it| *it != request.value);
                Some(Value::Null)
            }
            _ => {
                state.as_array_mut()?.push(request.value.clone());
                Some(Value::Null)
            }
        }
    }

    fn observable_writes(&self, count: u64) -> Vec<ObservableWrite> {
        let element = observable_write::value(count);
        let is_present = move |_: &[Value], set: &Value| observable_write::has(set, element);
        let add = Request::keyless(self.add, element);
        let mut writes = vec![ObservableWrite::new([], add, read_set(), is_present)];
        if self.has_removals {
            let is_gone = move |_: &[Value], set: &Value| {
                observable_write::has(set, element).map(|is_present| !is_present)
            };
            let add = Request::keyless(self.add, element);
            let removal = ObservableWrite::new([add], remove(element), read_set(), is_gone);
            writes.push(removal);
        }
        writes
    }

    fn checks(&self) -> Vec<HistoryCheck> {
        self.spec.checks()
    }
}

/// A generator in which a quarter of the requests remove an element that the worker has added.
struct RemovingGenerator<F> {
    adds: F,
    /// The acknowledged elements that the worker has not tried to remove.
    added: Vec<i64>,
    rng: ChaCha8Rng,
}

impl<F: FnMut() -> Request + Send> Generator for RemovingGenerator<F> {
    fn next_request(&mut self) -> Request {
        if !self.rng.random_ratio(1, 4) || self.added.is_empty() {
            return (self.adds)();
        }
        // An old element may be in a snapshot already, and its removal only in the log.
        let index = self.rng.random_range(0..self.added.len());
        remove(self.added.swap_remove(index))
    }

    fn learn(&mut self, request: &Request, outcome: &Outcome<Value>) {
        if request.f != "remove" && outcome.ok().is_some() {
            self.added.extend(request.value.as_i64());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workers_add_distinct_elements() {
        let mut elements = BTreeSet::new();
        for worker in [0, 1, WORKERS_MAX - 1] {
            let mut generator = crate::WorkloadName::SET.build(3).generator(1, worker);
            for _ in 0..50 {
                let request = generator.next_request();
                assert_eq!(request.f, "add");
                assert!(
                    elements.insert(request.value.as_i64().unwrap()),
                    "{request} is repeated"
                );
            }
        }
    }
}
