//! Checks the diagrams of transactions in the corpus, and compares each verdict with an exhaustive
//! search.
//!
//! Each anomaly has an invalid history, such as `G0.bad.txt`, and a similar valid one, `G0.ok.txt`.
//! The golden file `G0.expected.txt` holds the messages for the invalid one, and
//! `INSTA_UPDATE=always` rewrites it.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::support::serial::{Transactions, copy_shifted, is_strictly_serializable, steps};
use crate::support::{assert_golden, parse_diagram_with};
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::history::HistoryBuilder;
use ordeal_checker::transaction::{Kind, check_strict};

/// The directories of the corpus, with their data types and their numbers of pairs.
const DIRECTORIES: [(&str, Kind, usize); 2] = [
    ("list-append", Kind::ListAppend, 24),
    ("rw-register", Kind::RwRegister, 25),
];

/// Returns the name and path of each diagram in `directory` whose file name ends with `suffix`.
fn diagrams(directory: &str, suffix: &str) -> Vec<(String, PathBuf)> {
    let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/corpus");
    let files = fs::read_dir(corpus.join(directory)).unwrap();
    let paths = files.map(|entry| entry.unwrap().path());
    let mut found: Vec<_> = paths
        .filter_map(|path| {
            let name = path.file_name().unwrap().to_string_lossy().into_owned();
            Some((name.strip_suffix(suffix)?.to_owned(), path))
        })
        .collect();
    found.sort();
    found
}

/// Parses a diagram, in which one column is one millisecond.
fn history(path: &Path) -> Transactions {
    let parsed = parse_diagram_with(&fs::read_to_string(path).unwrap(), steps);
    let mut builder = HistoryBuilder::new();
    copy_shifted(&mut builder, &parsed, (0, 0, 1_000_000));
    builder.finish()
}

fn kinds(finding: &Finding) -> Vec<&str> {
    finding
        .anomalies
        .iter()
        .map(|anomaly| anomaly.kind.as_str())
        .collect()
}

#[test]
fn valid_diagrams_pass_and_have_invalid_counterparts() {
    for (directory, kind, count) in DIRECTORIES {
        let good = diagrams(directory, ".ok.txt");
        for (name, path) in &good {
            let history = history(path);
            assert!(
                is_strictly_serializable(kind, &history),
                "{directory}/{name}"
            );
            let finding = check_strict(kind, &history, &Budget::default());
            assert_eq!(
                finding.validity,
                Validity::Valid,
                "{directory}/{name}: {finding:?}"
            );
        }
        let names = |diagrams: Vec<(String, PathBuf)>| -> BTreeSet<String> {
            diagrams.into_iter().map(|(name, _)| name).collect()
        };
        assert_eq!(good.len(), count, "{directory}");
        assert_eq!(
            names(good),
            names(diagrams(directory, ".bad.txt")),
            "{directory}"
        );
    }
}

#[test]
fn invalid_diagrams_report_their_anomaly() {
    for (directory, kind, _) in DIRECTORIES {
        for (name, path) in diagrams(directory, ".bad.txt") {
            let history = history(&path);
            assert!(
                !is_strictly_serializable(kind, &history),
                "{directory}/{name}"
            );
            let finding = check_strict(kind, &history, &Budget::default());
            assert_eq!(finding.validity, Validity::Invalid, "{directory}/{name}");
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
    let others = crate::many::large(
        crate::support::size(200, 2_000),
        crate::many::Fault::Nothing,
    );
    for (name, path) in diagrams("list-append", ".bad.txt") {
        let planted = history(&path);
        let alone = check_strict(Kind::ListAppend, &planted, &Budget::default());
        let mut builder = HistoryBuilder::new();
        copy_shifted(&mut builder, &others, (1_000, 0, 1_000_000));
        copy_shifted(&mut builder, &planted, (0, 2_000_000_000, 1));
        let among = check_strict(Kind::ListAppend, &builder.finish(), &Budget::default());
        assert_eq!(kinds(&among), kinds(&alone), "{name}");
    }
}

#[test]
fn finds_violations_without_budget_for_short_cycles() {
    for (directory, kind, _) in DIRECTORIES {
        for (name, path) in diagrams(directory, ".bad.txt") {
            let finding = check_strict(kind, &history(&path), &Budget::states(1));
            assert_eq!(finding.validity, Validity::Invalid, "{directory}/{name}");
            assert!(!finding.anomalies.is_empty(), "{directory}/{name}");
        }
    }
}
