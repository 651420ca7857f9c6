//! What a person writes in one line: faults, orders, conditions, names, times and limits.

use super::fuzz;
use crate::args::Limit;
use crate::span::Span;
use ordeal_nemesis::disk::DiskWanted;
use ordeal_nemesis::lever::Order;
use ordeal_nemesis::network::Wanted;
use ordeal_nemesis::planner::Nemesis;
use ordeal_nemesis::scenario::{Condition, Template};
use ordeal_nemesis::{Edge, Endpoint, Fault, Node, PacketEffect, PlannedFault, Schedule, Shaping};
use std::fmt::{Debug, Display};
use std::str::FromStr;

/// What the manual does not show in one piece.
const COMBINED: &[&str] = &[
    "kill leader",
    "kill minority",
    "pause followers",
    "restart one",
    "kill-starting n1 n2: 20ms",
    "cut clients | n4, n1 -> n2 n3, n5 -> n1",
    "packets clients n1 -> n2: rate 1mbit",
    "packets leader: delay 50ms ±10ms, loss 20%, reorder 0.5%",
];

/// The faults that the manual shows; what it shows to be done to packets, done to all of them.
fn documented_faults() -> Vec<String> {
    let manual = include_str!("../../../docs/faults.md").replace("\\|", "|");
    let rows = manual.lines().filter(|line| line.starts_with('|'));
    let code = rows.flat_map(|row| row.split('`').skip(1).step_by(2));
    let texts = code.flat_map(|text| [text.to_owned(), format!("packets all: {text}")]);
    texts.filter(|text| text.parse::<Fault>().is_ok()).collect()
}

#[test]
fn the_manual_shows_every_fault_and_every_effect_on_packets() {
    let faults = documented_faults();
    let effects = PacketEffect::ALL.map(|effect| format!("packets all: {effect}"));
    for words in owned(Fault::WORDS).into_iter().chain(effects) {
        let begins_so = |text: &String| *text == words || text.starts_with(&format!("{words} "));
        assert!(
            faults.iter().any(begins_so),
            "no table of docs/faults.md has `{words}`"
        );
    }
}

fn owned(samples: &[&str]) -> Vec<String> {
    samples.iter().map(ToString::to_string).collect()
}

/// Reads a value, and reads it again from what it prints.
fn prints_itself<T>(text: &str) -> Option<T>
where
    T: FromStr + Display + PartialEq + Debug,
    T::Err: Display,
{
    match text.parse::<T>() {
        Err(error) => {
            assert!(!error.to_string().is_empty());
            None
        }
        Ok(value) => {
            let printed = value.to_string();
            let again = printed.parse::<T>().ok();
            assert_eq!(again.as_ref(), Some(&value), "read back from {printed:?}");
            Some(value)
        }
    }
}

#[test]
fn faults_fuzzed() {
    let samples = [documented_faults(), owned(COMBINED)].concat();
    fuzz("faults", samples, |text| {
        let Some(fault) = prints_itself::<Fault>(text) else {
            return false;
        };
        for count in [1, 3, 5, 50] {
            let fault = fault.clone();
            let faults = vec![PlannedFault {
                id: 1,
                at_ms: 0,
                for_ms: 1,
                fault,
            }];
            let schedule = Schedule { faults };
            if let Err(error) = schedule.validate(count, 1) {
                assert!(!error.to_string().is_empty());
            }
            let targets = schedule.faults[0].fault.targets();
            assert!(targets.is_none_or(|targets| targets.most(count) < 1 << 17));
        }
        true
    });
}

#[test]
fn words_fuzzed() {
    let samples = [
        "n1",
        "n50",
        "clients",
        "n1 -> n2",
        "clients -> n3",
        "add-learner n6",
        "change n1 n2 n6",
        "step-down",
        "delay 50ms ±10ms, loss 20%",
        "rate 1mbit",
        "30s",
        "1m 30s",
        "250ms",
        "5000",
        "512MiB",
        "kill-leader",
        "mixed",
        "auto",
        "switch",
        "iptables",
        "fuse",
        "seccomp",
        "kill $old",
        "halves $leader $old | $rest",
        "leader is not $old n2",
        "ok 5 at $majority",
        "no ok at $old",
        "caught-up n1",
        "converged",
        "1500ms",
    ];
    fuzz("words", owned(&samples), |text| {
        let accepted = [
            prints_itself::<Node>(text).is_some(),
            prints_itself::<Endpoint>(text).is_some(),
            prints_itself::<Edge>(text).is_some(),
            prints_itself::<Order>(text).is_some(),
            prints_itself::<Shaping>(text).is_some(),
            prints_itself::<Span>(text).is_some(),
            prints_itself::<Nemesis>(text).is_some(),
            prints_itself::<Wanted>(text).is_some(),
            prints_itself::<DiskWanted>(text).is_some(),
            prints_itself::<Condition>(text).is_some(),
            // Any other words are a template, too.
            text.contains('$') && prints_itself::<Template>(text).is_some(),
            text.parse::<Limit>().is_ok(),
        ];
        accepted.contains(&true)
    });
}
