//! Tests random histories with wrong clocks or indices. The result may be unknown, but never wrong.

use std::collections::BTreeMap;

use ordeal_checker::budget::Budget;
use ordeal_checker::check::ModelName;
use ordeal_checker::finding::Validity;
use ordeal_checker::history::{History, Outcome};
use ordeal_checker::linearizability::check;
use ordeal_checker::model::{CasRegister, RegisterOp, RegisterRet};
use serde_json::{Value, json};

use crate::event_order::in_every_format;
use crate::history_file::{check_as, render};
use crate::support::generator::{history_of, object::generator_of_registers};
use crate::support::{Random, seeds};

/// Returns the function and value of an operation's invocation and completion, like `write 3`.
fn event_texts(op: RegisterOp, ret: Option<&RegisterRet>) -> [String; 2] {
    let (f, request) = match op {
        RegisterOp::Write(new) => ("write", json!(new)),
        _ => ("read", Value::Null),
    };
    let seen = match ret {
        Some(RegisterRet::Value(seen)) => json!(seen),
        _ => request.clone(),
    };
    [request, seen].map(|value| format!("{f} {value}"))
}

/// The true time of an event, its client, and its text.
type TimedLine = (u64, u64, String);

/// Converts `history` to events in time order, reusing a client for operations that do not overlap.
fn lines_of(history: &History<RegisterOp, RegisterRet>) -> Vec<TimedLine> {
    let (mut lines, mut free) = (Vec::new(), Vec::new());
    let mut clients = 0;
    for one in history.operations() {
        let begun = one.invoked().0;
        let at = free.iter().position(|(since, _)| *since < begun);
        let client = at.map_or_else(|| (clients, clients += 1).0, |at| free.swap_remove(at).1);
        let [request, result] = event_texts(*one.op(), one.outcome().ok());
        lines.push((begun, client, format!("{client} invoke {request}")));
        let kind = match one.outcome() {
            Outcome::Ok(_) => "ok",
            Outcome::Fail(_) => "fail",
            Outcome::Info(_) => "info",
        };
        if let Some(over) = one.completed() {
            lines.push((over.0, client, format!("{client} {kind} {result}")));
            free.push((over.0, client));
        }
    }
    lines.sort_by_key(|(at, ..)| *at);
    lines
}

/// Returns true if some client's own times decrease under `clock`.
fn shows_a_step(lines: &[TimedLine], clock: &dyn Fn(&TimedLine) -> u64) -> bool {
    let mut latest = BTreeMap::new();
    let mut times = lines.iter().map(|line| (line.1, clock(line)));
    times.any(|(client, time)| {
        latest
            .insert(client, time)
            .is_some_and(|before| time < before)
    })
}

/// Covers clocks that go back, clocks that are skewed, and indices that are assigned client by
/// client.
#[test]
fn wrong_clocks_never_cause_a_wrong_result() {
    let mut decided = [0_u64; 3];
    let all = seeds(0..3_000);
    let count = all.end - all.start;
    for seed in all {
        let mut random = Random(seed);
        let clients = 2 + random.below(3);
        let count = 6 + random.below(8);
        let history = history_of(&generator_of_registers(), seed, count, clients);
        let truth = check(&CasRegister, &history, &Budget::default()).validity();
        let lines = lines_of(&history);
        let end = lines.last().map_or(1, |(at, ..)| at + 1);
        let (moment, by) = (random.below(end), 1 + random.below(2 * end));
        let affected = random.below(clients + 1);
        let is_slow = |client: u64| affected == clients || client == affected;
        let stepped = |(at, client, _): &TimedLine| {
            1_000 + at
                - if *at >= moment && is_slow(*client) {
                    by
                } else {
                    0
                }
        };
        let skewed = |(at, client, _): &TimedLine| 1_000 + at + by * client;
        let mut by_client = lines.clone();
        by_client.sort_by_key(|(_, client, _)| *client);
        let files = [
            (&lines, &stepped as &dyn Fn(&TimedLine) -> u64, false),
            (&lines, &skewed, true),
            (&by_client, &|(at, ..)| 1_000 + at, true),
        ];
        for ((lines, clock, is_indexed), decided) in files.into_iter().zip(&mut decided) {
            // A clock step that no client observes cannot be detected.
            if !is_indexed && !shows_a_step(lines, clock) {
                continue;
            }
            // Scale the times, because a difference of one tick is not a contradiction.
            let times = Vec::from_iter(lines.iter().map(|line| 3 * clock(line).cast_signed()));
            let events: Vec<&str> = lines.iter().map(|(.., text)| text.as_str()).collect();
            let [text, ..] = in_every_format(&events.join("; "), &times, is_indexed);
            let result = check_as(&text, Some(ModelName::Register), "");
            let validity = result.finding.validity;
            if validity != Validity::Unknown {
                assert_eq!(validity, truth, "seed {seed}: {}\n{text}", render(&result));
                *decided += 1;
            }
        }
    }
    println!("decided {decided:?} of {count} histories of each kind");
    assert!(decided.iter().all(|some| 4 * some > count), "{decided:?}");
}
