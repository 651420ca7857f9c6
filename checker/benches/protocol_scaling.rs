//! Measures how the cost of checking protocol events grows with terms, groups and truncations.
//!
//! `cargo bench -p ordeal-checker --bench protocol_scaling -- [SIZE]` checks each shape of input at
//! `SIZE`, by default 10,000, and at ten times that. The exit code is 1 if the ratio of the times
//! exceeds the shape's limit. Times are CPU times, each the least of several runs.

#![allow(missing_docs)]

use std::process::ExitCode;
use std::time::Duration;

use ordeal_checker::protocol::Checker;
use serde_json::{Value, json};

const GROWTH: u32 = 10;
const RATIO_MAX: f64 = 12.0;
/// The limit for one huge group, whose lookups grow logarithmically and miss more caches.
const HUGE_GROUP_RATIO_MAX: f64 = 16.0;
const RUNS: usize = 5;

/// A function that returns the events of one step, such as an election. Steps start at 1.
type Shape = fn(u64) -> Vec<Value>;

/// Each shape, with its name and the limit of its ratio.
const SHAPES: [(&str, Shape, f64); 7] = [
    ("terms with only a leader", elections, RATIO_MAX),
    ("terms with a commit", commits, RATIO_MAX),
    ("terms after damage", excused_terms, RATIO_MAX),
    ("groups", groups, RATIO_MAX),
    ("groups, each followed by a wipe", wiped_groups, RATIO_MAX),
    (
        "members, each followed by a wipe",
        wiped_members,
        HUGE_GROUP_RATIO_MAX,
    ),
    ("truncations without a sync", truncations, RATIO_MAX),
];

fn elections(term: u64) -> Vec<Value> {
    vec![json!({"event": "leader", "member": term % 3, "term": term})]
}

/// Returns the `start` of `member` in the first `step`.
fn first_start(member: &str, step: u64) -> Vec<Value> {
    let snapshot = json!({"index": 0, "log_term": 0, "voters": ["a", "b"]});
    let start = json!({"event": "start", "member": member, "snapshot": snapshot, "entries": []});
    Vec::from_iter((step == 1).then_some(start))
}

/// Returns the event in which `member` stores `entries` from the index that equals `term`.
fn log(member: &str, term: u64, entries: &Value) -> Value {
    json!({"event": "log", "member": member, "term": term, "from": term, "entries": entries})
}

fn commits(term: u64) -> Vec<Value> {
    let mut events = [first_start("a", term), first_start("b", term)].concat();
    let entries = json!([{"log_term": term}]);

    events.extend([
        json!({"event": "save", "member": "b", "term": term, "vote": "a"}),
        json!({"event": "vote", "member": "b", "term": term, "to": "a"}),
        json!({"event": "got_vote", "member": "a", "term": term, "peer": "b"}),
        json!({"event": "leader", "member": "a", "term": term}),
        log("a", term, &entries),
        log("b", term, &entries),
        json!({"event": "got_ack", "member": "a", "term": term, "peer": "b", "index": term}),
        json!({"event": "commit", "member": "a", "term": term, "index": term}),
    ]);
    events
}

/// A member forgets a high term, and then helps to elect two leaders in each lower one.
fn excused_terms(term: u64) -> Vec<Value> {
    let mut events = Vec::new();
    if term == 1 {
        events.extend([
            json!({"event": "save", "member": "c", "term": u64::MAX}),
            json!({"event": "damaged", "member": "c"}),
            json!({"event": "start", "member": "c", "term": 0, "entries": []}),
            json!({"event": "log", "member": "c", "term": 0, "from": 1}),
            json!({"event": "ack", "member": "c", "term": 0, "index": 0}),
        ]);
    }
    events.extend([
        json!({"event": "save", "member": "c", "term": term, "vote": "a"}),
        json!({"event": "vote", "member": "c", "term": term, "to": "a"}),
        json!({"event": "leader", "member": "a", "term": term}),
        json!({"event": "leader", "member": "b", "term": term}),
    ]);
    events
}

fn groups(group: u64) -> Vec<Value> {
    vec![json!({"event": "leader", "member": "a", "group": group, "term": 1})]
}

fn wiped_groups(group: u64) -> Vec<Value> {
    [groups(group), vec![json!({"event": "wiped"})]].concat()
}

fn wiped_members(member: u64) -> Vec<Value> {
    vec![
        json!({"event": "start", "member": member, "group": "g"}),
        json!({"event": "wiped", "group": "g"}),
    ]
}

/// Each term replaces the last entry by two.
fn truncations(term: u64) -> Vec<Value> {
    let entries = json!([{"log_term": term}, {"log_term": term}]);
    let mut events = first_start("a", term);
    events.push(log("a", term, &entries));
    events
}

fn input(shape: Shape, size: u64) -> String {
    let events = (1..=size).flat_map(shape);
    events.map(|event| event.to_string() + "\n").collect()
}

/// Returns the CPU time of this thread.
fn cpu_time() -> Duration {
    // The kernel updates the figure when it schedules.
    std::thread::yield_now();
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").expect("Linux has this file");
    let nanoseconds = text.split(' ').next().and_then(|it| it.parse().ok());
    Duration::from_nanos(nanoseconds.expect("the first field is the time on a CPU"))
}

/// Returns the mean time to check `text`, among this number of `copies`. All stay in memory, so
/// that a small input has no advantage from reusing the memory of its predecessor.
fn time_to_check(text: &str, copies: u32) -> Duration {
    let mut checkers = Vec::from_iter((0..copies).map(|_| Checker::new()));

    let started = cpu_time();
    for checker in &mut checkers {
        let source = checker.add_source("benchmark");
        let read = checker.push(source, text.as_bytes());
        read.and_then(|()| checker.end(source))
            .expect("the events are well formed");
        assert_eq!(checker.report().violations, []);
    }
    cpu_time().saturating_sub(started) / copies
}

fn main() -> ExitCode {
    let size = std::env::args().find_map(|arg| arg.parse().ok());
    let size: u64 = size.unwrap_or(10_000);

    let mut is_linear = true;
    for (name, shape, ratio_max) in SHAPES {
        let inputs = [size, size * u64::from(GROWTH)].map(|size| input(shape, size));
        let (mut small, mut large) = (Duration::MAX, Duration::MAX);
        for _ in 0..RUNS {
            small = small.min(time_to_check(&inputs[0], GROWTH));
            large = large.min(time_to_check(&inputs[1], 1));
        }

        let ratio = large.as_secs_f64() / small.as_secs_f64();
        println!("{name:<32} {small:>10.2?} {large:>10.2?} {ratio:>6.1} times");
        is_linear &= ratio <= ratio_max;
    }
    ExitCode::from(u8::from(!is_linear))
}
