//! Runs the workloads with Zipf key lifetimes and deletes against a simulated system; see
//! `generated.rs` for the method.

use crate::run::{Run, WORKERS};
use crate::subject::seeds;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::history::{Event, EventKind};
use ordeal_workloads::catalogue::Misbehavior;
use ordeal_workloads::check::DEFAULT_BUDGET;
use ordeal_workloads::mix::{KeyLifetimes, RequestSettings};
use ordeal_workloads::pairing::{Operation, Pairing};
use ordeal_workloads::workload::Workload;
use ordeal_workloads::{Axis, Mix, WorkloadName};
use serde_json::{Value, json};
use std::collections::BTreeSet;

pub(crate) const WITH_DELETES: [WorkloadName; 2] = [WorkloadName::REGISTER, WorkloadName::SET];

pub(crate) fn settings() -> RequestSettings {
    let settings = RequestSettings::default().with_key_lifetimes(KeyLifetimes::Zipf);
    settings.with_deletes(true)
}

/// Creates the workload with two keys, so that a short run has several deletes per key.
fn build(name: WorkloadName) -> Box<dyn Workload> {
    let mix = json!({"shares": {name.as_str(): 1}, "keys": 2});
    let mix: Mix = serde_json::from_value(mix).unwrap();
    mix.build_with(WORKERS, settings())
}

fn findings(workload: &dyn Workload, events: &[Event], axis: Axis) -> Vec<Finding> {
    let checks = workload.checks().into_iter();
    let checks = checks.filter(|check| check.axis() == axis);
    let results = checks.map(|check| check.run(events, &DEFAULT_BUDGET).unwrap());
    results.map(|result| result.finding).collect()
}

fn validity(workload: &dyn Workload, events: &[Event], axis: Axis) -> Validity {
    let findings = findings(workload, events, axis).into_iter();
    findings.map(|finding| finding.validity).max().unwrap()
}

#[test]
fn correct_system_is_never_flagged() {
    for name in [
        "register",
        "set",
        "append",
        "txn",
        "counter",
        "lock",
        "long-fork",
    ] {
        let name: WorkloadName = name.parse().unwrap();
        let (workload, mut unknown) = (build(name), 0);
        for seed in seeds() {
            let events = Run::new((name, &*workload), seed, None).events;
            let mut monitor = workload.monitor();
            for event in &events {
                let alarm = monitor.as_mut().and_then(|it| it.observe(event).unwrap());
                assert_eq!(alarm, None, "{name}, seed {seed}");
            }
            for axis in [Axis::Consistency, Axis::Durability] {
                let validity = validity(&*workload, &events, axis);
                assert_ne!(validity, Validity::Invalid, "{name}, seed {seed}, {axis:?}");
                unknown += u64::from(validity == Validity::Unknown);
            }
        }
        assert!(
            unknown * 10 < seeds().count() as u64,
            "{name}: {unknown} unknown"
        );
    }
}

#[test]
fn txn_reads_a_register_before_some_of_its_writes() {
    let name: WorkloadName = "txn".parse().unwrap();
    let events = Run::new((name, &*build(name)), 1, None).events;
    let (mut blind, mut informed) = (0, 0);
    for steps in events.iter().filter_map(|event| event.value.as_array()) {
        for (index, write) in steps.iter().enumerate().filter(|(_, it)| it[0] == "w") {
            let is_its_read = |step: &Value| step[0] == "r" && step[1] == write[1];
            if steps[..index].iter().any(is_its_read) {
                informed += 1;
            } else {
                blind += 1;
            }
        }
    }
    assert!(blind > 0 && informed > 0, "{blind} and {informed}");
}

fn operations(events: &[Event]) -> Vec<Operation> {
    let mut pairing = Pairing::default();
    let all = events.iter().filter_map(|it| pairing.observe(it.clone()));
    all.filter(|operation| !operation.has_failed()).collect()
}

/// Returns true if an exhaustive search finds a linearization for each register and each element.
/// The search of `generated.rs` assumes that nothing is deleted.
fn is_possible(events: &[Event]) -> bool {
    let all = operations(events);
    let object = |it: &Operation| {
        let Event { key, value, .. } = &it.invocation;
        key.as_ref().unwrap_or(value).as_i64()
    };
    let objects: BTreeSet<i64> = all.iter().filter_map(object).collect();
    objects.into_iter().all(|id| {
        let own = all.iter().filter(|it| object(it).is_none_or(|it| it == id));
        can_complete(id, &Vec::from_iter(own), (0, None), &mut BTreeSet::new())
    })
}

/// A register's value, or the number of copies of an element if there are any.
type State = Option<i64>;

/// Returns true if the successful operations that are not in the bitmask `done` can follow.
fn can_complete(
    id: i64,
    all: &[&Operation],
    (done, state): (u128, State),
    tried: &mut BTreeSet<(u128, State)>,
) -> bool {
    let left = || (0..all.len()).filter(|index| done & 1 << index == 0);
    let returns = left().filter_map(|index| all[index].success());
    let Some(first_return) = returns.map(|event| event.time).min() else {
        return true;
    };
    let mut next = left().filter(|index| all[*index].invoked() < first_return);
    tried.insert((done, state))
        && next.any(|index| {
            let after = step(id, all[index], state);
            after.is_some_and(|after| can_complete(id, all, (done | 1 << index, after), tried))
        })
}

/// Returns the state of the object `id` after `operation`, or `None` if its result is impossible.
fn step(id: i64, operation: &Operation, state: State) -> Option<State> {
    let value = &operation.invocation.value;
    let result = operation.success().map(|event| &event.value);
    match operation.invocation.f.as_str() {
        "write" => Some(value.as_i64()),
        "delete" | "remove" => Some(None),
        "add" => Some(Some(state.unwrap_or(0) + 1)),
        "cas" => {
            let is_match = value[0].as_i64() == state;
            let after = if is_match { value[1].as_i64() } else { state };
            result.is_none_or(|it| *it == is_match).then_some(after)
        }
        "read" => (result?.as_i64() == state).then_some(state),
        _ => {
            let copies = result?.as_array()?.iter().filter(|it| **it == id).count();
            (i64::try_from(copies) == Ok(state.unwrap_or(0))).then_some(state)
        }
    }
}

#[test]
fn misbehavior_is_flagged_unless_it_is_harmless() {
    use Misbehavior::{LostWrite, OldAnswer, OldLastAnswer, SecondWrite};
    for name in WITH_DELETES {
        let workload = build(name);
        let misbehaviors = [LostWrite, OldAnswer, OldLastAnswer, SecondWrite].into_iter();
        for misbehavior in misbehaviors.filter(|it| name.detects(*it).is_some()) {
            for seed in seeds() {
                let events = Run::new((name, &*workload), seed, Some(misbehavior)).events;
                let is_flagged = [Axis::Consistency, Axis::Durability]
                    .iter()
                    .any(|axis| validity(&*workload, &events, *axis) == Validity::Invalid);
                let context = format!("{name}, seed {seed}, {misbehavior:?}");
                assert_eq!(is_flagged, !is_possible(&events), "{context}");
            }
        }
    }
}

/// Returns a value or element that was acknowledged before `delete` began, if there is one.
fn deleted_by<'a>(delete: &Operation, successful: &'a [Operation]) -> Option<&'a Value> {
    let mut earlier = successful
        .iter()
        .filter(|write| write.completed() < Some(delete.invoked()))
        .map(|write| &write.invocation);
    let write = earlier.find(|write| match write.f.as_str() {
        "write" => write.key == delete.invocation.key,
        f => f == "add" && write.value == delete.invocation.value,
    });
    Some(&write?.value)
}

/// Returns `events` with `value` in the final reads of the object that `delete` accessed.
fn resurrect(events: &[Event], delete: &Event, value: &Value) -> Vec<Event> {
    let mut events = events.to_vec();
    for read in &mut events {
        if read.phase.is_some() && read.kind == EventKind::Ok && read.key == delete.key {
            match &mut read.value {
                Value::Array(elements) => elements.push(value.clone()),
                other => *other = value.clone(),
            }
        }
    }
    events
}

#[test]
fn resurrection_is_always_a_durability_violation() {
    let mut messages = Vec::new();
    for name in WITH_DELETES {
        let (workload, mut count) = (build(name), 0);
        for seed in seeds() {
            let events = Run::new((name, &*workload), seed, None).events;
            let mut successful = operations(&events);
            successful.retain(|operation| operation.success().is_some());
            let is_delete = |it: &&Operation| ["delete", "remove"].contains(&&*it.invocation.f);
            for delete in successful.iter().filter(is_delete).take(2) {
                let Some(value) = deleted_by(delete, &successful) else {
                    continue;
                };
                let events = resurrect(&events, &delete.invocation, value);
                let finding = findings(&*workload, &events, Axis::Durability).remove(0);
                let anomaly = finding.anomalies.iter().find(|anomaly| {
                    anomaly.kind == "resurrected" && anomaly.events[0] == delete.invocation.index
                });
                let anomaly = anomaly.unwrap_or_else(|| panic!("{name}, seed {seed}: {finding:?}"));
                assert_eq!(finding.validity, Validity::Invalid);
                assert!(finding.counts.lost > Some(0));
                if count == 0 {
                    messages.push(format!("{}\n{}", finding.details, anomaly.details));
                }
                count += 1;
            }
        }
        assert!(
            count * 4 > seeds().count() as u64,
            "{name}: only {count} cases"
        );
    }
    insta::assert_snapshot!(messages.join("\n"));
}

#[test]
fn examples_cover_deletes() {
    for (name, f) in WITH_DELETES.into_iter().zip(["delete", "remove"]) {
        let (workload, mut state) = (name.build_with(1, settings()), Value::Null);
        assert!(workload.examples().iter().any(|(it, _)| it.f == f));
        for (request, expected) in workload.examples() {
            let result = workload.apply(&mut state, &request).unwrap();
            match expected.get("without") {
                Some(element) => assert!(!result.as_array().unwrap().contains(element)),
                None => assert_eq!(result, expected, "{request}"),
            }
        }
    }
}

#[test]
fn deletes_are_sent_only_on_request() {
    for name in WITH_DELETES {
        let workload = name.build_with(WORKERS, settings().with_deletes(false));
        for seed in 0..10 {
            let events = Run::new((name, &*workload), seed, None).events;
            assert!(events.iter().all(|it| it.f != "delete" && it.f != "remove"));
        }
    }
}
