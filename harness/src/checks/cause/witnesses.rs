//! Reads from the history when and where the operations of the anomalies happened, and what the
//! other operations prove about their objects.
//!
//! A *witness* is an operation that an anomaly names. A *sighting* is a read that returned a value
//! which a witness wrote, and so proves that the value still existed at that time.

mod survivors;

use crate::checks::diagnosis::{Diagnosis, written_elements};
use crate::timeline::{Interval, operation};
use ordeal_checker::finding::Validity;
use ordeal_checker::history::{Event, Time};
use ordeal_nemesis::Node;
use ordeal_workloads::pairing::{Operation, Pairing};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use survivors::Survivors;

/// The facts from the history that concern the anomalies of a verdict.
#[derive(Default)]
pub(crate) struct Witnesses {
    /// The operations of the anomalies, by the index of their invocations.
    named: BTreeMap<u64, Witness>,
    /// The acknowledged writes that were sent to each node, in order of completion.
    served: BTreeMap<Node, Vec<Interval>>,
    /// The writes that have the same workload and function as a lost one, but survived. They are in
    /// order of invocation.
    survivors: Vec<Interval>,
    /// The results that show each value which one of `named` wrote.
    sightings: BTreeMap<Datum, Vec<Moment>>,
    /// The successful operations on each key of `named`.
    on_key: BTreeMap<i64, Vec<Moment>>,
    /// The time of the last event.
    pub(super) end: Time,
}

/// One operation of an anomaly.
pub(super) struct Witness {
    pub(super) index: u64,
    pub(super) f: String,
    key: Option<i64>,
    pub(super) written: Vec<Datum>,
    pub(super) invoked: Time,
    pub(super) completed: Time,
    pub(super) node: Option<Node>,
    pub(super) is_ok: bool,
    pub(super) is_final: bool,
    is_write: bool,
}

/// A value or an element, and its key if the workload has keys.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Datum {
    pub(super) key: Option<i64>,
    pub(super) element: i64,
}

/// When and where an operation happened.
#[derive(Clone)]
struct Moment {
    invoked: Time,
    completed: Time,
    node: Option<Node>,
}

impl Witnesses {
    /// Reads `history` at most twice. `class` returns `None` for an invocation that writes nothing.
    /// For a write, it returns the name of its workload within a mix, or an empty name.
    ///
    /// # Errors
    /// If the history cannot be read.
    pub(crate) fn of<E, I: Iterator<Item = Result<Event, E>>>(
        diagnoses: &[Diagnosis<'_>],
        history: impl Fn() -> Result<I, E>,
        class: &dyn Fn(&Event) -> Option<&'static str>,
    ) -> Result<Self, E> {
        let mut witnesses = Witnesses::default();
        let wanted = BTreeSet::from_iter(diagnoses.iter().flat_map(|it| {
            let events = it.anomaly.events.iter();
            events.chain(&it.writes).chain(&it.proved_by)
        }));
        let has_violation = (diagnoses.iter()).any(|it| it.finding.validity == Validity::Invalid);
        if wanted.is_empty() && !has_violation {
            return Ok(witnesses);
        }

        // The first pass finds the witnesses, and thus the keys and values that matter.
        let mut survivors = Survivors::of(diagnoses);
        for_each_operation(history()?, |operation| {
            let class = class(&operation.invocation);
            survivors.observe(operation, class);
            witnesses.observe_service(operation, class.is_some());
            if wanted.contains(&operation.invocation.index) {
                witnesses.add(Witness::of(operation, class.is_some()));
            }
        })?;
        witnesses.survivors = survivors.finish();

        // The second pass finds the other operations on those keys and values.
        if !wanted.is_empty() {
            for_each_operation(history()?, |it| witnesses.observe_objects(it))?;
        }
        Ok(witnesses)
    }

    /// Stores `witness`, and registers its key and its values for the second pass.
    fn add(&mut self, witness: Witness) {
        self.on_key.extend(witness.key.map(|key| (key, Vec::new())));
        (self.sightings).extend(witness.written.iter().map(|datum| (*datum, Vec::new())));
        self.named.insert(witness.index, witness);
    }

    /// Records `operation` if it is an acknowledged write, which shows that its node was serving.
    fn observe_service(&mut self, operation: &Operation, is_write: bool) {
        let completed = operation.completed().unwrap_or(operation.invoked());
        self.end = self.end.max(completed);

        if is_write
            && operation.success().is_some()
            && let Some(node) = operation::node(&operation.invocation)
        {
            let served = self.served.entry(node).or_default();
            served.push(operation::during(operation));
        }
    }

    /// Records a successful `operation` that uses the key of a witness, or returns one of its
    /// values.
    fn observe_objects(&mut self, operation: &Operation) {
        if operation.success().is_none() {
            return;
        }

        let moment = Moment::of(operation);
        if let Some(moments) = key_of(operation).and_then(|key| self.on_key.get_mut(&key)) {
            moments.push(moment.clone());
        }
        for datum in data_read(operation) {
            if let Some(sightings) = self.sightings.get_mut(&datum) {
                sightings.push(moment.clone());
            }
        }
    }

    /// Returns the operation of an anomaly whose invocation has this `index`.
    pub(super) fn get(&self, index: u64) -> Option<&Witness> {
        self.named.get(&index)
    }

    /// Returns when the node of `observer` last showed one of `data`, before `observer` began.
    pub(super) fn last_sighting(&self, data: &[Datum], observer: Option<&Witness>) -> Option<Time> {
        let sightings = data.iter().filter_map(|datum| self.sightings.get(datum));
        last_answer_before(sightings.flatten(), observer?)
    }

    /// Returns when the node of `observer` last answered on its key. If it had not, returns when
    /// the key was first used.
    pub(super) fn last_answer_on_key(&self, observer: &Witness) -> Option<Time> {
        let moments = self.on_key.get(&observer.key?)?;
        let first_use = || moments.iter().map(|moment| moment.invoked).min();
        last_answer_before(moments.iter(), observer).or_else(first_use)
    }

    /// Returns true if `write` was acknowledged, and no other node shows it after `time`. Its own
    /// node may be a deposed leader that has yet to drop it.
    ///
    /// The final reads of a counter or a set show every loss, so an addition is never in doubt.
    pub(super) fn may_be_lost(&self, write: &Witness, time: Time) -> bool {
        let sightings = write.written.iter().filter_map(|it| self.sightings.get(it));
        let is_elsewhere = |moment: &&Moment| moment.node.is_none() || moment.node != write.node;
        let is_seen = (sightings.flatten().filter(is_elsewhere)).any(|it| it.invoked > time);
        write.is_ok && write.is_write && write.f != "add" && !is_seen
    }

    /// Returns the completion of the first write after `lost` that is like it, but survived.
    pub(super) fn next_survivor(&self, lost: &Witness) -> Option<Time> {
        let next = (self.survivors).partition_point(|it| it.start <= lost.completed);
        self.survivors.get(next)?.end
    }

    /// Returns the invocation of the last write that `node` had acknowledged by `time`.
    pub(super) fn last_served(&self, node: Node, time: Time) -> Option<Time> {
        let (before, _) = self.served_around(node, time);
        Some(before.last()?.start)
    }

    /// Returns when `node` first acknowledged a write that was sent after `time`.
    pub(super) fn next_served(&self, node: Node, time: Time) -> Option<Time> {
        let (_, after) = self.served_around(node, time);
        after.iter().find(|write| write.start >= time)?.end
    }

    /// Splits the writes of `node` into those that had completed by `time`, and the others.
    fn served_around(&self, node: Node, time: Time) -> (&[Interval], &[Interval]) {
        let served = self.served.get(&node).map_or(&[][..], Vec::as_slice);
        served.split_at(served.partition_point(|write| write.last() <= time))
    }
}

/// Passes each operation of `history` to `observe`, in order of completion.
fn for_each_operation<E>(
    history: impl Iterator<Item = Result<Event, E>>,
    mut observe: impl FnMut(&Operation),
) -> Result<(), E> {
    let mut pairing = Pairing::default();
    for event in history {
        pairing.observe(event?).iter().for_each(&mut observe);
    }
    pairing.into_pending().for_each(|it| observe(&it));
    Ok(())
}

/// Returns the latest invocation among the answers that the node of `observer` gave before it.
fn last_answer_before<'a>(
    moments: impl Iterator<Item = &'a Moment>,
    observer: &Witness,
) -> Option<Time> {
    let own = moments.filter(|it| it.node == observer.node);
    let earlier = own.filter(|it| it.completed < observer.invoked);
    earlier.map(|it| it.invoked).max()
}

fn key_of(operation: &Operation) -> Option<i64> {
    operation.invocation.key.as_ref()?.as_i64()
}

/// Returns the values and elements that a successful read or transaction has returned.
fn data_read(operation: &Operation) -> Vec<Datum> {
    let data = |key: Option<i64>, result: &Value| {
        let elements = (result.as_array()).map_or(std::slice::from_ref(result), Vec::as_slice);
        let elements = elements.iter().filter_map(Value::as_i64);
        Vec::from_iter(elements.map(|element| Datum { key, element }))
    };

    let Some(completion) = operation.success() else {
        return Vec::new();
    };
    match (operation.invocation.f.as_str(), &completion.value) {
        ("txn", Value::Array(steps)) => {
            // Each step is `[function, key, value]`, and the function `r` is a read.
            let reads = steps.iter().filter(|step| step[0] == "r");
            Vec::from_iter(reads.flat_map(|step| data(step[1].as_i64(), &step[2])))
        }
        ("read" | "read-set", result) => data(key_of(operation), result),
        _ => Vec::new(),
    }
}

impl Moment {
    fn of(operation: &Operation) -> Self {
        Moment {
            invoked: operation.invoked(),
            completed: operation.completed().unwrap_or(operation.invoked()),
            node: operation::responder(operation),
        }
    }
}

impl Witness {
    pub(super) fn during(&self) -> Interval {
        Interval::new(self.invoked, self.completed)
    }

    /// Returns true if the operation attempted to change its object.
    pub(super) fn writes(&self) -> bool {
        self.is_write || !self.written.is_empty()
    }

    fn of(operation: &Operation, is_write: bool) -> Self {
        let datum = |(key, element): (&Value, &Value)| {
            Some(Datum {
                key: key.as_i64(),
                element: element.as_i64()?,
            })
        };
        let written = written_elements(&operation.invocation).into_iter();

        let moment = Moment::of(operation);
        Witness {
            index: operation.invocation.index,
            f: operation.invocation.f.clone(),
            key: key_of(operation),
            written: written.filter_map(datum).collect(),
            invoked: moment.invoked,
            completed: moment.completed,
            node: moment.node,
            is_ok: operation.success().is_some(),
            is_final: operation.is_final(),
            is_write,
        }
    }
}
