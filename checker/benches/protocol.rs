//! Benchmarks the checker of protocol events against only parsing them.
//!
//! `cargo bench -p ordeal-checker --bench protocol -- [EVENTS]` generates the events of a correct
//! cluster of five members, by default 10 million, with a new leader every 1,000 entries. Every
//! entry has its own events, and every `applied` has a state, which is the worst case for memory.
//! The exit code is 1 if checking takes more than three times as long as parsing, or needs more
//! than 64 bytes per log index.

#![allow(missing_docs)]

use std::fmt::Write as _;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use ordeal_checker::internal::parse_event;
use ordeal_checker::protocol::Checker;

const MEMBERS: u64 = 5;
const ENTRIES_PER_TERM: u64 = 1000;
const RATIO_MAX: f64 = 3.0;
const BYTES_PER_INDEX_MAX: f64 = 64.0;

/// Appends an event to the text of a member.
macro_rules! event {
    ($text:expr, $member:expr, $kind:literal, $($fields:tt)*) => {
        let fields = format_args!($($fields)*);
        let line = writeln!($text, r#"{{"event":"{}","member":"n{}",{fields}}}"#, $kind, $member);
        line.expect("a string can grow");
    };
}

fn leader_of(term: u64) -> u64 {
    term % MEMBERS
}

fn followers_of(term: u64) -> impl Iterator<Item = u64> {
    (0..MEMBERS).filter(move |member| *member != leader_of(term))
}

/// Returns the index of the first entry of `term`, which starts after `term - 1` full terms.
fn first_index_of(term: u64) -> u64 {
    (term - 1) * ENTRIES_PER_TERM + 1
}

/// Returns the events of `member` in the election of `term`.
fn election(member: u64, term: u64) -> String {
    let mut text = String::new();
    let (leader, first) = (leader_of(term), first_index_of(term));

    if term == 1 {
        let snapshot = r#"{"index":0,"log_term":0,"voters":["n0","n1","n2","n3","n4"]}"#;
        event!(
            text,
            member,
            "start",
            r#""term":0,"snapshot":{snapshot},"entries":[]"#
        );
    }
    event!(text, member, "save", r#""term":{term},"vote":"n{leader}""#);
    if member == leader {
        for peer in followers_of(term) {
            event!(
                text,
                member,
                "got_vote",
                r#""term":{term},"peer":"n{peer}""#
            );
        }
        event!(text, member, "leader", r#""term":{term}"#);
    } else {
        let last = format!(r#""index":{},"log_term":{}"#, first - 1, term - 1);
        event!(
            text,
            member,
            "vote",
            r#""term":{term},"to":"n{leader}",{last}"#
        );
    }
    text
}

/// Returns the events of `member` while the leader of `term` replicates its entries.
fn replication(member: u64, term: u64) -> String {
    let mut text = String::new();
    let (leader, first) = (leader_of(term), first_index_of(term));

    for index in first..first + ENTRIES_PER_TERM {
        let digest = index.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 32;
        let entry = format!(r#""log_term":{term},"digest":{digest}"#);
        event!(
            text,
            member,
            "log",
            r#""term":{term},"from":{index},"entries":[{{{entry}}}]"#
        );
        event!(
            text,
            member,
            "synced",
            r#""index":{index},"log_term":{term}"#
        );
        if member == leader {
            for peer in followers_of(term) {
                event!(
                    text,
                    member,
                    "got_ack",
                    r#""term":{term},"peer":"n{peer}","index":{index}"#
                );
            }
            event!(text, member, "commit", r#""index":{index},"term":{term}"#);
        } else {
            event!(
                text,
                member,
                "ack",
                r#""term":{term},"to":"n{leader}","index":{index}"#
            );
            event!(text, member, "commit", r#""index":{index}"#);
        }
        event!(
            text,
            member,
            "applied",
            r#""index":{index},{entry},"state":{digest}"#
        );
    }
    text
}

/// Returns the resident memory of this process.
fn resident_bytes() -> f64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("Linux has this file");
    let kib = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = kib.and_then(|kib| kib.trim_end_matches("kB").trim().parse::<f64>().ok());
    kib.expect("the status has the resident size") * 1024.0
}

fn main() -> ExitCode {
    let wanted = std::env::args().find_map(|arg| arg.parse().ok());
    let wanted: u64 = wanted.unwrap_or(10_000_000);

    let mut checker = Checker::new();
    let sources = Vec::from_iter((0..MEMBERS).map(|it| checker.add_source(&it.to_string())));
    let (mut parsing, mut checking) = (Duration::ZERO, Duration::ZERO);
    let (mut events, mut terms) = (0, 0);
    let resident = resident_bytes();

    // Both take turns on the same text, so other work on the machine slows them down alike.
    while events < wanted {
        terms += 1;
        for (member, source) in (0..).zip(&sources) {
            let text = election(member, terms) + &replication(member, terms);

            let started = Instant::now();
            events += text.lines().filter(|line| parse_event(line)).count() as u64;
            parsing += started.elapsed();

            let started = Instant::now();
            let pushed = checker.push(*source, text.as_bytes());
            checking += started.elapsed();
            pushed.expect("the events are well formed");
        }
    }

    let bytes_per_index = (resident_bytes() - resident) / (terms * ENTRIES_PER_TERM) as f64;
    let report = checker.finish().expect("the events are well formed");
    assert_eq!(report.violations, []);
    assert_eq!(report.events.values().sum::<u64>(), events);

    let ratio = checking.as_secs_f64() / parsing.as_secs_f64();
    println!("{events} events: parsing {parsing:.2?}, checking {checking:.2?}, {ratio:.2} times");
    println!("{bytes_per_index:.1} bytes per log index");
    ExitCode::from(u8::from(
        ratio > RATIO_MAX || bytes_per_index > BYTES_PER_INDEX_MAX,
    ))
}
