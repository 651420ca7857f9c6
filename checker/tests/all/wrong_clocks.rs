//! Random histories with clocks and numbers that are wrong: there may be no verdict, and never a
//! wrong one.

use std::collections::BTreeMap;

use ordeal_checker::budget::Budget;
use ordeal_checker::history::{History, Outcome};
use ordeal_checker::judge::ModelName;
use ordeal_checker::linearizability::check;
use ordeal_checker::model::{CasRegister, RegisterOp, RegisterRet};
use ordeal_checker::verdict::Validity;
use serde_json::{Value, json};

use crate::event_order::in_every_format;
use crate::foreign_files::{answer, said};
use crate::support::generator::{generator_of_registers, history_of};
use crate::support::{Random, seeds};

/// What a register was asked and answered, as `write 3` in a file.
fn in_words(op: RegisterOp, ret: Option<&RegisterRet>) -> [String; 2] {
    let (f, asked) = match op {
        RegisterOp::Write(new) => ("write", json!(new)),
        _ => ("read", Value::Null),
    };
    let seen = match ret {
        Some(RegisterRet::Value(seen)) => json!(seen),
        _ => asked.clone(),
    };
    [asked, seen].map(|value| format!("{f} {value}"))
}

/// A line of a file, and when it really was.
type TimedLine = (u64, u64, String);

/// Who did what, one client after the other where no two operations overlap.
fn lines_of(history: &History<RegisterOp, RegisterRet>) -> Vec<TimedLine> {
    let (mut lines, mut free) = (Vec::new(), Vec::new());
    let mut clients = 0;
    for one in history.operations() {
        let begun = one.invoked().0;
        let at = free.iter().position(|(since, _)| *since < begun);
        let client = at.map_or_else(|| (clients, clients += 1).0, |at| free.swap_remove(at).1);
        let [asked, answer] = in_words(*one.op(), one.outcome().ok());
        lines.push((begun, client, format!("{client} invoke {asked}")));
        let kind = match one.outcome() {
            Outcome::Ok(_) => "ok",
            Outcome::Fail(_) => "fail",
            Outcome::Info(_) => "info",
        };
        if let Some(over) = one.completed() {
            lines.push((over.0, client, format!("{client} {kind} {answer}")));
            free.push((over.0, client));
        }
    }
    lines.sort_by_key(|(at, ..)| *at);
    lines
}

/// True where some client's own times go back.
fn shows_a_step(lines: &[TimedLine], clock: &dyn Fn(&TimedLine) -> u64) -> bool {
    let mut latest = BTreeMap::new();
    let mut times = lines.iter().map(|line| (line.1, clock(line)));
    times.any(|(client, time)| {
        latest
            .insert(client, time)
            .is_some_and(|before| time < before)
    })
}

/// Clocks that are set back, or apart, and events that are numbered client by client.
#[test]
fn no_verdict_is_wrong_whatever_clocks_and_lines_say() {
    let mut decided = [0_u64; 3];
    let all = seeds(0..3_000);
    let count = all.end - all.start;
    for seed in all {
        let mut random = Random(seed);
        let clients = 2 + random.below(3);
        let history = history_of(
            &generator_of_registers(),
            seed,
            6 + random.below(8),
            clients,
        );
        let truth = check(&CasRegister, &history, &Budget::default()).validity();
        let lines = lines_of(&history);
        let end = lines.last().map_or(1, |(at, ..)| at + 1);
        let (moment, by) = (random.below(end), 1 + random.below(2 * end));
        let whose = random.below(clients + 1);
        let is_slow = |client: u64| whose == clients || client == whose;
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
            // A clock that was wrong from the first on is like any other.
            if !is_indexed && !shows_a_step(lines, clock) {
                continue;
            }
            let places = (0..).zip(lines).map(|(index, line)| {
                // Clocks that differ by a tick do not contradict each other.
                let time = i64::try_from(3 * clock(line)).unwrap();
                (is_indexed.then_some(index), Some(time))
            });
            let events: Vec<&str> = lines.iter().map(|(.., words)| words.as_str()).collect();
            let [text, ..] = in_every_format(&events, &places.collect::<Vec<_>>());
            let answer = answer(text.as_bytes(), Some(ModelName::Register), "").unwrap();
            let said_so = answer.finding.validity;
            if said_so != Validity::Unknown {
                assert_eq!(said_so, truth, "seed {seed}: {}\n{text}", said(&answer));
                *decided += 1;
            }
        }
    }
    println!("of {count} each {decided:?} are decided");
    assert!(decided.iter().all(|some| 4 * some > count), "{decided:?}");
}
