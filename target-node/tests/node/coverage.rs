//! Checks the tables in TESTING.md: everything that they reference exists, and they reference every
//! data-driven test and every invariant of the simulation.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

pub(crate) fn cases() -> Vec<crate::Case> {
    cases![
        rules_are_unique_and_cite_code_and_tests,
        referenced_code_and_tests_exist,
        every_script_and_simulated_invariant_is_referenced,
    ]
}

const HEADER: &str = "| rule | enforced in | shown by |";

fn read(path: &str) -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    fs::read_to_string(root.join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// One row of a table in TESTING.md.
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
        panic!("expected three cells in {line:?}")
    };
    Rule {
        summary: summary.to_owned(),
        enforced_in: enforced_in.to_owned(),
        shown_by: shown_by.to_owned(),
    }
}

/// Returns the spans of `cell` that are enclosed in backticks.
fn names(cell: &str) -> impl Iterator<Item = &str> {
    cell.split('`').skip(1).step_by(2)
}

/// Returns the names of the invariants that the simulation checks.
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

fn rules_are_unique_and_cite_code_and_tests() {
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

fn referenced_code_and_tests_exist() {
    let simulated = simulated_invariants();
    let audited = read("src/invariant.rs");
    for rule in rules() {
        let summary = &rule.summary;
        for name in names(&rule.enforced_in) {
            let (file, item) = name.split_once("::").unwrap_or((name, ""));
            let exists = read(&format!("src/{file}")).contains(item);
            assert!(exists, "{summary}: {file} does not contain {item}");
        }
        for name in names(&rule.shown_by) {
            if let Some((file, test)) = name.split_once("::") {
                let exists = read(file).contains(&format!("fn {test}("));
                assert!(exists, "{summary}: {file} has no test {test}");
            } else if name.starts_with("testdata/") {
                read(&format!("tests/{name}"));
            } else if name.contains('/') {
                let mark = if name.starts_with("tests/") {
                    "cases!["
                } else {
                    "#[test]"
                };
                assert!(
                    read(name).contains(mark),
                    "{summary}: {name} contains no tests"
                );
            } else {
                let is_audited = audited.contains(&format!("\n    {name} \""));
                let exists = simulated.contains(name) || is_audited;
                assert!(exists, "{summary}: unknown invariant {name}");
            }
        }
    }
}

fn every_script_and_simulated_invariant_is_referenced() {
    let rules = rules();
    let shown: BTreeSet<&str> = rules
        .iter()
        .flat_map(|rule| names(&rule.shown_by))
        .collect();
    for name in simulated_invariants() {
        assert!(
            shown.contains(name.as_str()),
            "TESTING.md does not reference {name}"
        );
    }
    let mut directories = vec!["testdata".to_owned()];
    while let Some(directory) = directories.pop() {
        let dir = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("tests")
            .join(&directory);
        for entry in fs::read_dir(dir).unwrap() {
            let entry = entry.unwrap();
            let name = format!("{directory}/{}", entry.file_name().into_string().unwrap());
            if entry.file_type().unwrap().is_dir() {
                directories.push(name);
            } else {
                assert!(
                    shown.contains(name.as_str()),
                    "TESTING.md does not reference {name}"
                );
            }
        }
    }
}
