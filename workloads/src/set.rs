//! A set that only grows: unique elements are added, and every node is read at the end.
//!
//! The sharpest test of durability: an element that was acknowledged and is not in a later
//! complete read is a lost write, with a name, a time and a node.

mod elements;

pub use crate::worker::WORKERS_MAX;
pub(crate) use elements::{set_consistency, set_durability};

use crate::check::{Axis, HistoryCheck};
use crate::form::RequestForm;
use crate::intent::{Generator as OpGenerator, Intent};
use crate::observable_write::{self, ObservableWrite};
use crate::operation::{Key, Op};
use crate::request::Request;
use crate::samples::SampleOperation;
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};
use crate::typed_workload::{Name, Workload as OpWorkload};
use crate::worker::{PROBER, unique, unique_values};
use crate::workload::{Generator, Workload};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::iter::repeat_with;

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "set",
    summary: "unique elements are added, every node is read at the end; any lost?",
    functions: "add, and read-set of all",
    requests: &[
        RequestForm::write("add", "5", "`null`; there is one set"),
        READ_SET,
    ],
    share: Share::None,
    detects: DetectionAxes {
        old_answer: None,
        ..DetectionAxes::INCONSISTENT
    },
    manual: Manual {
        clients: "add elements",
        promise: "none is lost",
        text: "`add` of elements, each once, and `read-set` of all of them at the end. Every \
               acknowledged element is in every final read, and nothing else is.",
        right: || vec![added("add"), (2, whole(), Some(json!([5])), "final")],
        fault: "The element is lost.",
        wrong: || vec![added("add"), (2, whole(), Some(json!([])), "final")],
    },
    checks: &[
        (Axis::Consistency, set_consistency),
        (Axis::Durability, set_durability),
    ],
    build: |_| {
        Box::new(SetLoad {
            add: "add",
            examples: &[6, 7],
            spec: &SPEC,
        })
    },
};

pub(crate) const READ_SET: RequestForm = RequestForm {
    is_whole_read: true,
    ..RequestForm::read("read-set", "null", "`[5,6]`, the whole set")
};

/// An element is put in so.
pub(crate) fn added(f: &'static str) -> SampleOperation<'static> {
    (1, Request::whole(f, 5), Some(Value::Null), "")
}

pub(crate) fn whole() -> Request {
    Request::whole("read-set", Value::Null)
}

/// A set whose elements go in by requests of that name.
pub(crate) struct SetLoad {
    pub(crate) add: &'static str,
    /// The elements of its examples.
    pub(crate) examples: &'static [i64],
    pub(crate) spec: &'static WorkloadSpec,
}

impl Workload for SetLoad {
    fn generator(&self, _: u64, worker: u32) -> Box<dyn Generator> {
        let (add, mut values) = (self.add, unique_values(worker));
        Box::new(move || Request::whole(add, values()))
    }

    fn final_requests(&self, _: &BTreeSet<Key>) -> Vec<Request> {
        vec![whole()]
    }

    fn probes(&self, count: u64) -> [Request; 2] {
        [Request::whole(self.add, unique(PROBER, count)), whole()]
    }

    fn examples(&self) -> Vec<(Request, Value)> {
        let add = |element: &i64| (Request::whole(self.add, *element), Value::Null);
        let read = (whole(), json!(self.examples));
        self.examples.iter().map(add).chain([read]).collect()
    }

    fn apply(&self, held: &mut Value, request: &Request) -> Option<Value> {
        if held.is_null() {
            *held = json!([]);
        }
        match request.f {
            "read-set" => Some(held.clone()),
            _ => {
                held.as_array_mut()?.push(request.value.clone());
                Some(Value::Null)
            }
        }
    }

    fn observable_writes(&self, count: u64) -> Vec<ObservableWrite> {
        let element = observable_write::value(count);
        let is_in = move |_: &[Value], set: &Value| observable_write::has(set, element);
        let add = Request::whole(self.add, element);
        vec![ObservableWrite::new([], add, whole(), is_in)]
    }

    fn checks(&self) -> Vec<HistoryCheck> {
        self.spec.checks()
    }
}

/// Unique adds, final reads from every node.
#[derive(Clone, Copy, Debug)]
pub struct Set;

#[allow(deprecated)]
impl OpWorkload for Set {
    fn name(&self) -> Name {
        Name::Set
    }

    fn generator(&self, _seed: u64, worker: u32) -> Box<dyn OpGenerator> {
        let mut values = unique_values(worker);
        Box::new(repeat_with(move || {
            Intent::Op(Op::Add { element: values() })
        }))
    }

    fn final_reads(&self, _used: &BTreeSet<Key>) -> Vec<Op> {
        vec![Op::ReadSet]
    }

    fn probe(&self, count: u64) -> [Op; 2] {
        [
            Op::Add {
                element: unique(PROBER, count),
            },
            Op::ReadSet,
        ]
    }

    fn checks(&self) -> Vec<Box<dyn crate::Check>> {
        crate::WorkloadName::SET.load(1).checks()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_two_workers_add_the_same_element() {
        let mut elements = BTreeSet::new();
        for worker in [0, 1, WORKERS_MAX - 1] {
            let mut generator = Set.generator(1, worker);
            for _ in 0..50 {
                let Intent::Op(Op::Add { element }) = generator.next_intent() else {
                    panic!("a set only grows")
                };
                assert!(elements.insert(element), "{element} was added twice");
            }
        }
    }
}
