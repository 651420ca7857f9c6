//! Builds short histories from scripts, and checks them with the checks of a real workload.

use super::{MS, error, event, stored_verdict};
use crate::verdict::{AxisVerdict, Verdict};
use ordeal_checker::history::{Event, EventKind, Process};
use ordeal_workloads::check::DEFAULT_BUDGET;
use ordeal_workloads::pairing::Operation;
use ordeal_workloads::{Axis, WorkloadName};
use serde_json::json;

pub(crate) fn invocation(index: u64, process: u64, f: &str, time: u64) -> Event {
    Event {
        index,
        process: Process(process),
        key: Some(json!(3)),
        node: Some(format!("n{}", process % 3 + 1)),
        ..event(EventKind::Invoke, f, time)
    }
}

pub(crate) fn completion(index: u64, process: u64, kind: EventKind, time: u64) -> Event {
    let code = |code| error(code, "no response within 1 s");
    Event {
        kind,
        key: None,
        term: (kind == EventKind::Ok).then_some(1),
        error: match kind {
            EventKind::Fail => Some(code("NOT_LEADER")),
            EventKind::Info => Some(code("TIMEOUT")),
            EventKind::Ok | EventKind::Invoke => None,
        },
        ..invocation(index, process, "read", time)
    }
}

/// Parses sequential operations on one key, one second apart: `write 1 ok; read null 1`.
///
/// Each operation is a function, a JSON argument, and `ok`, `fail`, `info` or a JSON result. One
/// that starts with `final` belongs to the final phase.
pub(crate) fn operations(script: &str) -> Vec<Operation> {
    let parse = |(number, text): (u64, &str)| {
        let words = Vec::from_iter(text.split_whitespace());
        let (phase, [f, argument, result]) = match words[..] {
            [f, argument, result] => (None, [f, argument, result]),
            ["final", f, argument, result] => (Some("final".to_owned()), [f, argument, result]),
            _ => panic!("invalid operation: {text}"),
        };
        let (kind, result) = match result {
            "ok" if f == "txn" => (EventKind::Ok, argument),
            "ok" => (EventKind::Ok, "null"),
            "fail" => (EventKind::Fail, "null"),
            "info" => (EventKind::Info, "null"),
            value => (EventKind::Ok, value),
        };
        let time = (number + 1) * 1_000 * MS;
        let mut request = invocation(2 * number, number, f, time);
        request.value = argument.parse().unwrap();
        let is_on_set = script.contains("read-set");
        if is_on_set || ["txn", "generate"].contains(&f) {
            request.key = None;
        }
        let mut response = completion(2 * number + 1, number, kind, time + 10 * MS);
        response.value = result.parse().unwrap();
        (response.f, response.key) = (request.f.clone(), request.key.clone());
        (request.phase, response.phase) = (phase.clone(), phase);
        Operation {
            invocation: request,
            completion: Some(response),
        }
    };
    (0..).zip(script.split(';')).map(parse).collect()
}

/// Returns the events of the [`operations`] of `script`.
pub(crate) fn events_of(script: &str) -> Vec<Event> {
    let operations = operations(script).into_iter();
    let events = operations.flat_map(|one| [Some(one.invocation), one.completion]);
    events.flatten().collect()
}

/// Returns a verdict with the findings of the checks of `workload` about `history`.
pub(crate) fn verdict_of(workload: &str, history: &[Event]) -> Verdict {
    let checks = workload.parse::<WorkloadName>().unwrap().build(2).checks();
    let axis = |axis: Axis| {
        let checks = checks.iter().filter(|check| check.axis() == axis);
        let results = checks.map(|check| check.run(history, &DEFAULT_BUDGET).unwrap());
        AxisVerdict::of(results.map(|result| result.finding).collect())
    };
    Verdict {
        consistency: axis(Axis::Consistency),
        durability: axis(Axis::Durability),
        ..stored_verdict()
    }
}
