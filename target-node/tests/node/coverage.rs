//! Checks the tables in TESTING.md: everything that they reference exists, and they reference every
//! data-driven test and every invariant of the simulation.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

pub(crate) fn cases() -> Vec<crate::Case> {
    cases![
        referenced_code_and_tests_exist,
        every_script_and_simulated_invariant_is_referenced,
    ]
}

const HEADER: &str = "| rule | enforced in | shown by |";

fn read(path: &str) -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    fs::read_to_string(root.join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Returns the rows of the tables in TESTING.md: each rule, its code and its tests.
fn rules() -> Vec<[String; 3]> {
    let document = read("TESTING.md");
    let tables = document.split(HEADER).skip(1);
    let lines = tables.flat_map(|table| {
        let lines = table.lines().skip(2);
        lines.take_while(|line| line.starts_with('|'))
    });
    let cells = |line: &str| Vec::from_iter(line.trim_matches('|').split(" | ").map(String::from));
    lines.map(|line| cells(line).try_into().unwrap()).collect()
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

fn referenced_code_and_tests_exist() {
    let simulated = simulated_invariants();
    let audited = read("src/invariant.rs");
    let mut summaries = BTreeSet::new();
    for [summary, enforced_in, shown_by] in rules() {
        assert!(summaries.insert(summary.clone()), "{summary}: repeated");
        assert!(names(&enforced_in).next().is_some(), "{summary}: no code");
        assert!(names(&shown_by).next().is_some(), "{summary}: no tests");
        for name in names(&enforced_in) {
            let (file, item) = name.split_once("::").unwrap_or((name, ""));
            let exists = read(&format!("src/{file}")).contains(item);
            assert!(exists, "{summary}: {file} does not contain {item}");
        }
        for name in names(&shown_by) {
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
    let shown = BTreeSet::from_iter(rules.iter().flat_map(|[.., shown_by]| names(shown_by)));
    let tests = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests");
    let scripts = crate::purity::files(&tests.join("testdata")).into_iter();
    let scripts = scripts.map(|path| path.strip_prefix(&tests).unwrap().display().to_string());
    for name in scripts.chain(simulated_invariants()) {
        assert!(shown.contains(&*name), "TESTING.md lacks {name}");
    }
}
