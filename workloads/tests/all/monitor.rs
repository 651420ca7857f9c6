//! Tests that monitors stop a run early if it has a violation, and never otherwise.

use crate::run::{Run, WORKERS};
use crate::subject::{SEARCH_TEST_STEP, Subject, mix_of_all, run_check, seeds, subjects};
use ordeal_checker::check::Level;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::history::{Event, EventKind, Process, Time};
use ordeal_workloads::catalogue::Misbehavior;
use ordeal_workloads::internal::{Levels, checks_at, levels_of, monitor_at};
use ordeal_workloads::{Axis, WorkloadName};
use serde_json::{Value, json};

const STEPS: usize = 250;
/// The position at which a violation is planted.
const PLANTED_AT: usize = 60;

/// Numbers `events`, and spaces them a second apart so that a monitor holds back only the newest.
fn spaced(mut events: Vec<Event>) -> Vec<Event> {
    for (index, event) in (0..).zip(&mut events) {
        (event.index, event.time) = (index, Time(index * 1_000_000_000));
    }
    events
}

impl Subject {
    fn history(&self, seed: u64, misbehavior: Option<Misbehavior>, steps: usize) -> Vec<Event> {
        spaced(Run::with_steps((self.name, &*self.workload), seed, misbehavior, steps).events)
    }

    /// Returns the finding at which the main phase stops, after asserting that the history is
    /// invalid both if it ends there and if it continues.
    fn stop(&self, levels: &Levels, events: &[Event]) -> Option<Finding> {
        let mut monitor = monitor_at(&*self.workload, levels)?;
        let mut main = (1..).zip(events).filter(|(_, event)| event.phase.is_none());
        let (length, finding) =
            main.find_map(|(length, event)| Some((length, monitor.observe(event).unwrap()?)))?;
        let checks = checks_at(&*self.workload, levels);
        for events in [&events[..length], events] {
            let mut validities = checks.iter().map(|check| run_check(check, events).1);
            let is_invalid = validities.any(|validity| validity == Validity::Invalid);
            assert!(is_invalid, "{} at {levels:?}: {finding:?}", self.label);
        }
        Some(finding)
    }
}

/// Returns the default levels, followed by each level of `name`.
fn all_levels(name: WorkloadName) -> impl Iterator<Item = Levels> {
    let levels = levels_of(name).into_iter();
    let levels = levels.map(move |level| Levels::from([(name, level)]));
    [Levels::new()].into_iter().chain(levels)
}

/// Returns operations that violate the workload `name`, each as its function, key, argument and
/// result. `key` belongs to that workload.
fn violation(name: WorkloadName, key: u64) -> Vec<Value> {
    let txn = |steps: Value, result: Value| json!(["txn", null, steps, result]);
    let read = |value: Value| txn(json!([["r", key, null]]), json!([["r", key, value]]));
    match name.as_str() {
        "register" | "counter" => vec![json!(["read", key, null, -7])],
        "append" => vec![read(json!([-7]))],
        "txn" => vec![read(json!(-7))],
        // Only probes read a set before the final phase.
        "set" | "session" => vec![json!(["read-set", null, null, [-7]])],
        "bank" => vec![json!(["read", null, null, {"0": 799}])],
        "queue" => vec![json!(["dequeue", null, null, -7])],
        "unique-ids" => vec![json!(["generate", null, null, -7]); 2],
        "lock" => Vec::from([1, 2].map(|holder| json!(["acquire", key, holder, 1_000]))),
        "watch" => vec![json!(["watch", key, null, [-7]])],
        "log" => vec![json!(["poll", key, 0, [[0, -7]]])],
        "long-fork" => {
            let (x, y) = (key + 500, key + 501);
            let group = |[a, b]: [Option<i64>; 2]| json!([["r", x, a], ["r", y, b]]);
            let writes = [x, y].map(|key| txn(json!([["w", key, 1]]), json!([["w", key, 1]])));
            let reads = [[Some(1), None], [None, Some(1)]];
            let reads = reads.map(|seen| txn(group([None; 2]), group(seen)));
            [writes, reads].concat()
        }
        other => panic!("add a violation of the workload {other}"),
    }
}

/// Returns a history of `subject` that is correct except for a violation of the workload `name`.
fn planted(subject: &Subject, name: WorkloadName, steps: usize) -> Vec<Event> {
    let mut events = subject.history(1, None, steps);
    let is_own = |event: &&Event| {
        let part = subject.workload.part_of(event);
        event.kind == EventKind::Invoke && part.is_none_or(|part| part == name.as_str())
    };
    let first = events.iter().find(is_own).unwrap().clone();
    let key = first.key.as_ref().unwrap_or(&first.value[0][1]).as_u64();
    let operations = violation(name, key.unwrap_or(0)).into_iter();
    let added = operations.flat_map(|operation| {
        [(EventKind::Invoke, 2), (EventKind::Ok, 3)].map(|(kind, at)| Event {
            process: Process(1_000_000),
            kind,
            f: operation[0].as_str().unwrap().into(),
            key: Some(operation[1].clone()).filter(|key| !key.is_null()),
            value: operation[at].clone(),
            ..first.clone()
        })
    });
    events.splice(PLANTED_AT..PLANTED_AT, added);
    spaced(events)
}

#[test]
fn every_workload_stops_at_every_level_that_forbids_its_violation() {
    for subject in subjects().filter(|subject| !subject.name.is_mix()) {
        let (name, events) = (subject.name, planted(&subject, subject.name, STEPS));
        assert!(subject.stop(&Levels::new(), &events).is_some(), "{name}");
        for levels in all_levels(name).skip(1) {
            let checks = checks_at(&*subject.workload, &levels);
            let check = checks.iter().find(|it| it.axis() == Axis::Consistency);
            let is_forbidden = levels[&name] != Level::Eventual
                && run_check(check.unwrap(), &events).1 == Validity::Invalid;
            let has_stopped = subject.stop(&levels, &events).is_some();
            assert_eq!(has_stopped, is_forbidden, "{levels:?}");
        }
    }
}

#[test]
fn mix_stops_at_a_violation_of_any_component() {
    for name in WorkloadName::all().filter(|name| !name.is_mix()) {
        let subject = Subject {
            label: format!("mix with {name}"),
            name: WorkloadName::MIXED,
            workload: mix_of_all(name).build(WORKERS),
        };
        let finding = subject.stop(&Levels::new(), &planted(&subject, name, 3 * STEPS));
        let workload = finding.and_then(|finding| finding.workload);
        assert_eq!(workload.as_deref(), Some(name.as_str()));
    }
}

#[test]
fn correct_run_never_stops() {
    for subject in subjects() {
        let all = Vec::from_iter(all_levels(subject.name));
        let mut indeterminate = 0;
        for (turn, seed) in seeds().step_by(SEARCH_TEST_STEP).enumerate() {
            let events = subject.history(seed, None, STEPS);
            indeterminate += events
                .iter()
                .filter(|it| it.kind == EventKind::Info)
                .count();
            // Each seed tests the default level and half of the others.
            for levels in all[..1]
                .iter()
                .chain(all.iter().skip(1 + turn % 2).step_by(2))
            {
                let stop = subject.stop(levels, &events);
                assert_eq!(stop, None, "{}, seed {seed}, {levels:?}", subject.label);
            }
        }
        assert!(indeterminate > 0, "{}", subject.label);
    }
}

#[test]
fn stop_at_a_misbehavior_implies_an_invalid_history() {
    let mut stops = 0;
    for subject in subjects() {
        for misbehavior in [Misbehavior::OldAnswer, Misbehavior::SecondWrite] {
            let is_detected = subject.name.detects(misbehavior).is_some();
            for seed in seeds().step_by(SEARCH_TEST_STEP).filter(|_| is_detected) {
                let events = subject.history(seed, Some(misbehavior), STEPS / 2);
                stops += usize::from(subject.stop(&Levels::new(), &events).is_some());
            }
        }
    }
    assert!(stops > 0);
}

/// An invocation that is not yet recorded may still explain such a response.
#[test]
fn response_within_the_slack_does_not_stop_a_run() {
    let subject = subjects().find(|it| it.label == "watch").unwrap();
    let mut events = planted(&subject, subject.name, STEPS);
    for event in &mut events {
        event.time = Time(event.index);
    }
    assert_eq!(subject.stop(&Levels::new(), &events), None);
}
