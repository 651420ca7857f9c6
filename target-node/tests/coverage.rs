//! The tables of TESTING.md: what they name exists, and they leave out nothing that shows a rule.

#![allow(clippy::unwrap_used, reason = "a test stops where it is surprised")]

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

const HEADER: &str = "| rule | enforced in | shown by |";

fn read(path: &str) -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    fs::read_to_string(root.join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// One line of a table.
struct Rule {
    summary: String,
    enforced_in: String,
    shown_by: String,
}

fn rules() -> Vec<Rule> {
    let document = read("TESTING.md");
    let tables = document.split(HEADER).skip(1);
    let lines = tables.flat_map(|table| {
        let lines = table.lines().skip(2);
        lines.take_while(|line| line.starts_with('|'))
    });
    lines.map(rule).collect()
}

fn rule(line: &str) -> Rule {
    let cells: Vec<&str> = line.trim_matches('|').split(" | ").map(str::trim).collect();
    let [summary, enforced_in, shown_by] = cells[..] else {
        panic!("{line:?} has not three cells")
    };
    Rule {
        summary: summary.to_owned(),
        enforced_in: enforced_in.to_owned(),
        shown_by: shown_by.to_owned(),
    }
}

/// What stands between back quotes.
fn names(cell: &str) -> impl Iterator<Item = &str> {
    cell.split('`').skip(1).step_by(2)
}

/// The invariants that the simulation checks.
fn simulated_invariants() -> BTreeSet<String> {
    let simulation = read("src/simulation.rs");
    let (_, body) = simulation.split_once("pub enum Invariant {").unwrap();
    let (body, _) = body.split_once("\n}").unwrap();
    let code = body
        .lines()
        .map(str::trim)
        .filter(|line| !line.starts_with("//"));
    let variants = code.filter_map(|line| line.strip_suffix(','));
    variants.map(str::to_owned).collect()
}

#[test]
fn every_rule_is_there_once_with_its_place_and_its_evidence() {
    let mut summaries = BTreeSet::new();
    for rule in rules() {
        assert!(
            names(&rule.enforced_in).next().is_some(),
            "{}",
            rule.summary
        );
        assert!(names(&rule.shown_by).next().is_some(), "{}", rule.summary);
        assert!(summaries.insert(rule.summary.clone()), "{}", rule.summary);
    }
    assert!(!summaries.is_empty());
}

#[test]
fn what_a_rule_names_exists() {
    let simulated = simulated_invariants();
    let audited = read("src/invariant.rs");
    for rule in rules() {
        let summary = &rule.summary;
        for name in names(&rule.enforced_in) {
            let (file, item) = name.split_once("::").unwrap_or((name, ""));
            let is_there = read(&format!("src/{file}")).contains(item);
            assert!(is_there, "{summary}: {file} has no {item}");
        }
        for name in names(&rule.shown_by) {
            if let Some((file, test)) = name.split_once("::") {
                let is_there = read(file).contains(&format!("fn {test}("));
                assert!(is_there, "{summary}: {file} has no test {test}");
            } else if name.starts_with("testdata/") {
                read(&format!("tests/{name}"));
            } else if name.contains('/') {
                assert!(
                    read(name).contains("#[test]"),
                    "{summary}: {name} tests nothing"
                );
            } else {
                let is_audited = audited.contains(&format!("\n    {name} \""));
                let is_there = simulated.contains(name) || is_audited;
                assert!(is_there, "{summary}: there is no invariant {name}");
            }
        }
    }
}

#[test]
fn every_conversation_and_every_simulated_invariant_shows_some_rule() {
    let rules = rules();
    let shown: BTreeSet<&str> = rules
        .iter()
        .flat_map(|rule| names(&rule.shown_by))
        .collect();
    for name in simulated_invariants() {
        assert!(shown.contains(name.as_str()), "{name} is in no table");
    }
    let mut folders = vec!["testdata".to_owned()];
    while let Some(folder) = folders.pop() {
        let dir = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("tests")
            .join(&folder);
        for entry in fs::read_dir(dir).unwrap() {
            let entry = entry.unwrap();
            let name = format!("{folder}/{}", entry.file_name().into_string().unwrap());
            if entry.file_type().unwrap().is_dir() {
                folders.push(name);
            } else {
                assert!(shown.contains(name.as_str()), "{name} is in no table");
            }
        }
    }
}
