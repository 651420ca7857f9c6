//! Checks the diagrams of transactions in the corpus, and compares each verdict with an exhaustive
//! search.
//!
//! Each anomaly has an invalid history, such as `G0.bad.txt`, and a similar valid one, `G0.ok.txt`.
//! The golden file `G0.expected.txt` holds the messages for the invalid one, and
//! `INSTA_UPDATE=always` rewrites it.

use std::fs;
use std::path::Path;

use crate::support::levels::satisfies;
use crate::support::many::{Fault, Transactions, invocation, large};
use crate::support::{assert_golden, copy_into, diagrams, parse_diagram_with};
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::history::HistoryBuilder;
use ordeal_checker::transaction::{Elements, Kind, Level, Name, Step, check_strict};

/// The directories of the corpus, with their data types and their numbers of pairs.
const DIRECTORIES: [(&str, Kind, usize); 2] = [
    ("list-append", Kind::ListAppend, 24),
    ("rw-register", Kind::RwRegister, 25),
];

/// Parses the steps of a transaction in a diagram, and returns its invocation and its completion.
/// `x+1` is an append, `x=1` is a write, and `x→[1,2]` and `x→nil` are reads.
fn steps(text: &str, _: u64) -> (Vec<Step>, Vec<Step>) {
    let number = |token: &str| token.parse::<i64>().expect(token);
    let name = |token: &str| Name::Word(token.into());
    let seen = |token: &str| -> Elements {
        let list = token.trim_matches(['[', ']']);
        let values = list.split(',').filter(|value| !["", "nil"].contains(value));
        values.map(number).collect()
    };
    let step = |token: &str| {
        let (key, value) = token.split_once(['→', '+', '=']).expect(token);
        match token[key.len()..].chars().next() {
            Some('→') => Step::Read(name(key), Some(seen(value))),
            Some('+') => Step::Append(name(key), number(value)),
            _ => Step::Write(name(key), number(value)),
        }
    };
    let steps: Vec<Step> = text.split(' ').map(step).collect();
    (invocation(&steps), steps)
}

/// Parses a diagram, in which one column is one millisecond.
fn history(path: &Path) -> Transactions {
    let parsed = parse_diagram_with(&fs::read_to_string(path).unwrap(), steps);
    copy_into(HistoryBuilder::new(), &parsed, 0, |at| at * 1_000_000).finish()
}

fn kinds(finding: &Finding) -> Vec<&str> {
    Vec::from_iter(finding.anomalies.iter().map(|it| it.kind.as_str()))
}

#[test]
fn diagrams_have_their_validity_and_anomaly() {
    for (directory, kind, pairs) in DIRECTORIES {
        for (name, path, is_valid) in diagrams(directory, pairs) {
            let history = history(&path);
            let is_serializable = satisfies(kind, &history, Level::StrictSerializable);
            assert_eq!(is_serializable, is_valid, "{path:?}");
            let finding = check_strict(kind, &history, &Budget::default());
            if is_valid {
                assert_eq!(finding.validity, Validity::Valid, "{path:?}: {finding:?}");
                continue;
            }
            // A violation is also found without a budget for short cycles.
            for finding in [&finding, &check_strict(kind, &history, &Budget::states(1))] {
                assert_eq!(finding.validity, Validity::Invalid, "{path:?}");
                assert!(!finding.anomalies.is_empty(), "{path:?}");
            }
            let scenarios = ["lost-append", "lost-half", "lost-write", "preloaded"];
            if !scenarios.contains(&name.as_str()) {
                let first = kinds(&finding)[0];
                let name = name.trim_end_matches("-blind").trim_end_matches("-first");
                assert_eq!(first, name, "{directory}/{name}");
            }
            let messages: String = finding
                .anomalies
                .iter()
                .map(|anomaly| format!("{}: {}\n", anomaly.kind, anomaly.details))
                .collect();
            assert_golden(&path, &messages);
        }
    }
}

#[test]
fn finds_anomalies_among_unrelated_transactions() {
    let others = large(crate::support::size(200, 2_000), Fault::Nothing);
    let (directory, _, pairs) = DIRECTORIES[0];
    for (name, path, _) in diagrams(directory, pairs) {
        let planted = history(&path);
        let alone = check_strict(Kind::ListAppend, &planted, &Budget::default());
        let builder = copy_into(HistoryBuilder::new(), &others, 1_000, |at| at * 1_000_000);
        let builder = copy_into(builder, &planted, 0, |at| at + 2_000_000_000);
        let among = check_strict(Kind::ListAppend, &builder.finish(), &Budget::default());
        assert_eq!(kinds(&among), kinds(&alone), "{name}");
    }
}
