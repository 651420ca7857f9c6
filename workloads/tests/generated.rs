//! Runs every workload against a simulated system, both correct and with an injected misbehavior.
//!
//! The system is the workload's reference model, which applies each request atomically between its
//! invocation and its completion. Some requests are indeterminate, and take effect later or never.
//!
//! An injected misbehavior must be detected in its documented category, unless it was harmless: an
//! exhaustive search then has to find an order in which a correct system gives the same responses.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod monitor;
mod run;
mod search;

use ordeal_checker::finding::Validity;
use ordeal_checker::history::Event;
use ordeal_workloads::catalogue::Misbehavior;
use ordeal_workloads::check::{DEFAULT_BUDGET, HistoryCheck};
use ordeal_workloads::workload::Workload;
use ordeal_workloads::{Axis, Mix, WorkloadName};
use run::{Run, WORKERS};
use search::{Scope, SearchResult};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::ops::Range;

/// Returns the seeds to test: 50 by default, 10,000 with `ORDEAL_SEEDS=all`, or an explicit range.
fn seeds() -> Range<u64> {
    let is_thorough = std::env::var("ORDEAL_SEEDS").is_ok_and(|seeds| seeds == "all");
    explicit_seeds().unwrap_or(0..if is_thorough { 10_000 } else { 50 })
}

fn explicit_seeds() -> Option<Range<u64>> {
    let range = std::env::var("ORDEAL_SEEDS")
        .ok()
        .filter(|seeds| seeds != "all")?;
    let (from, to) = range
        .split_once("..")
        .expect("ORDEAL_SEEDS must be `all` or FROM..TO");
    Some(from.parse().unwrap()..to.parse().unwrap())
}

/// The search itself is tested on one seed in this many.
const SEARCH_TEST_STEP: usize = 10;

/// A workload under test, with its label for failure messages.
struct Subject {
    label: String,
    name: WorkloadName,
    workload: Box<dyn Workload>,
}

/// Returns every workload, and a mix of as many workloads as can be combined.
fn subjects() -> impl Iterator<Item = Subject> {
    let all = WorkloadName::all().map(|name| Subject {
        label: name.to_string(),
        name,
        workload: name.build(WORKERS),
    });
    all.chain([Subject {
        label: "mixed of all".into(),
        name: WorkloadName::MIXED,
        workload: mix_of_all(WorkloadName::REGISTER).build(WORKERS),
    }])
}

/// Returns a mix of `first` and as many other workloads as can be combined with it.
fn mix_of_all(first: WorkloadName) -> Mix {
    let mut mix = json!({"shares": {first.as_str(): 1}, "keys": 2});
    for name in WorkloadName::all() {
        let mut more = mix.clone();
        more["shares"][name.as_str()] = json!(1);
        if serde_json::from_value::<Mix>(more.clone()).is_ok() {
            mix = more;
        }
    }
    // The largest component is undecided, instead of excused, if it gets too few requests.
    mix["shares"][first.as_str()] = json!(2);
    serde_json::from_value(mix).unwrap()
}

impl Subject {
    fn run(&self, seed: u64, misbehavior: Option<Misbehavior>) -> Run<'_> {
        Run::new((self.name, &*self.workload), seed, misbehavior)
    }

    fn check(&self, events: &[Event]) -> Vec<(Axis, Validity, String)> {
        let checks = self.workload.checks();
        checks
            .iter()
            .map(|check| run_check(check, events))
            .collect()
    }

    fn is_flagged(&self, events: &[Event], on: Axis) -> bool {
        let checks = self.workload.checks().into_iter();
        let mut checks = checks.filter(|check| check.axis() == on);
        checks.any(|check| run_check(&check, events).1 == Validity::Invalid)
    }
}

fn run_check(check: &HistoryCheck, events: &[Event]) -> (Axis, Validity, String) {
    let results = check.run(events, &DEFAULT_BUDGET);
    let finding = results
        .expect("the workload accepts its own history")
        .finding;
    (check.axis(), finding.validity, finding.details.to_string())
}

fn json_lines(events: &[Event]) -> String {
    let lines = events
        .iter()
        .map(|event| serde_json::to_string(event).unwrap());
    lines.collect::<Vec<_>>().join("\n")
}

/// Fails if there are any `failures`, and shows the first three.
fn assert_none(failures: &[String]) {
    let first: Vec<&str> = failures.iter().take(3).map(String::as_str).collect();
    assert!(
        failures.is_empty(),
        "{} failures: {}",
        failures.len(),
        first.join("\n")
    );
}

#[test]
fn correct_system_is_never_flagged() {
    let mut failures: Vec<String> = Vec::new();
    for subject in subjects() {
        let (label, mut decided, mut flagged) = (&subject.label, 0, 0);
        for seed in seeds() {
            let run = subject.run(seed, None);
            let results = subject.check(&run.events);
            match results.iter().map(|(_, validity, _)| *validity).max() {
                Some(Validity::Invalid) => {
                    flagged += 1;
                    let events = json_lines(&run.events);
                    failures.push(format!("{label}, seed {seed}: {results:?}\n{events}"));
                }
                Some(Validity::Valid) => decided += 1,
                _ => println!("{label}, seed {seed} is undecided: {results:?}"),
            }
        }
        let all = seeds().count() as u64;
        println!("{label}: {all} correct histories, {flagged} invalid, {decided} valid");
        if decided * 10 <= all * 9 && explicit_seeds().is_none() {
            failures.push(format!(
                "{label}: only {decided} of {all} histories are valid"
            ));
        }
    }
    assert_none(&failures);
}

/// The results for the histories with one injected misbehavior.
#[derive(Default)]
struct Tally {
    flagged: u64,
    /// The number of histories that a correct system could also have produced.
    harmless: u64,
    /// The seeds for which the search exhausted its budget.
    undecided: Vec<u64>,
    /// The descriptions of incorrect histories that no check flagged.
    missed: Vec<String>,
}

impl Subject {
    fn tally(&self, misbehavior: Misbehavior) -> Tally {
        let (label, mut tally) = (&self.label, Tally::default());
        for seed in seeds() {
            let run = self.run(seed, Some(misbehavior));
            let axis = run.shown_on.expect("the misbehavior was injected");
            if self.is_flagged(&run.events, axis) {
                tally.flagged += 1;
                continue;
            }
            let scope = match axis {
                Axis::Consistency => Scope::Everything,
                Axis::Durability => Scope::LastAnswers,
            };
            match search::explain(&*self.workload, &run.events, scope) {
                SearchResult::Possible => tally.harmless += 1,
                SearchResult::Undecided => tally.undecided.push(seed),
                SearchResult::Impossible => tally.missed.push(format!(
                    "{label}, seed {seed}, {misbehavior:?} on {axis:?}: {:?}\n{}",
                    self.check(&run.events),
                    json_lines(&run.events)
                )),
            }
        }
        tally
    }
}

fn assert_all_detect(misbehavior: Misbehavior) {
    let mut failures: Vec<String> = Vec::new();
    for subject in subjects().filter(|subject| subject.name.detects(misbehavior).is_some()) {
        let Tally {
            flagged,
            harmless,
            undecided,
            missed,
        } = subject.tally(misbehavior);
        let (label, all) = (&subject.label, seeds().count() as u64);
        println!(
            "{label}, {misbehavior:?}: {all} histories, {flagged} flagged, {harmless} harmless, \
             {} undecided, {} missed",
            undecided.len(),
            missed.len()
        );
        failures.extend(missed);
        if !undecided.is_empty() {
            failures.push(format!(
                "{label}, {misbehavior:?}: {undecided:?} are undecided"
            ));
        }
        if flagged * 10 <= all && explicit_seeds().is_none() {
            failures.push(format!(
                "{label}, {misbehavior:?}: only {flagged} of {all} histories were flagged"
            ));
        }
    }
    assert_none(&failures);
}

#[test]
fn lost_write_is_detected() {
    assert_all_detect(Misbehavior::LostWrite);
}

#[test]
fn stale_response_is_detected() {
    assert_all_detect(Misbehavior::OldAnswer);
}

#[test]
fn stale_final_response_is_detected() {
    assert_all_detect(Misbehavior::OldLastAnswer);
}

#[test]
fn repeated_write_is_detected() {
    assert_all_detect(Misbehavior::SecondWrite);
}

/// Validates the search that excuses unflagged histories: it must find an order for every correct
/// history, and none for a flagged one.
#[test]
fn search_agrees_with_the_checks() {
    let misbehaviors = [
        Misbehavior::LostWrite,
        Misbehavior::OldAnswer,
        Misbehavior::OldLastAnswer,
        Misbehavior::SecondWrite,
    ];
    for subject in subjects() {
        let explain =
            |run: &Run<'_>, scope| search::explain(&*subject.workload, &run.events, scope);
        let (label, mut flagged) = (&subject.label, 0);
        for seed in seeds().step_by(SEARCH_TEST_STEP) {
            let correct = subject.run(seed, None);
            for scope in [Scope::Everything, Scope::LastAnswers] {
                let found = explain(&correct, scope);
                assert_eq!(
                    found,
                    SearchResult::Possible,
                    "{label}, seed {seed}, {scope:?}"
                );
            }
            for misbehavior in misbehaviors {
                if subject.name.detects(misbehavior).is_none() {
                    continue;
                }
                let run = subject.run(seed, Some(misbehavior));
                if subject.is_flagged(&run.events, run.shown_on.unwrap()) {
                    let found = explain(&run, Scope::Everything);
                    assert_eq!(
                        found,
                        SearchResult::Impossible,
                        "{label}, seed {seed}, {misbehavior:?}"
                    );
                    flagged += 1;
                }
            }
        }
        println!("{label}: the search confirmed all {flagged} flagged histories");
    }
}

#[test]
fn every_write_has_an_observable_effect() {
    let is_mix = |name: &WorkloadName| name.parts().next().is_some();
    for name in WorkloadName::all().filter(|name| !is_mix(name)) {
        let workload = name.build(WORKERS);
        let mut stream = workload.generator(1, 0);
        let requests = (0..100).map(|_| stream.next_request());
        let examples = workload.examples().into_iter().map(|(request, _)| request);
        let changes = requests
            .chain(examples)
            .filter(|request| !request.is_read());
        let changes: BTreeSet<String> = changes.map(|request| request.operation()).collect();
        let writes = workload.observable_writes(0).into_iter();
        let observable: BTreeSet<String> = writes.map(|write| write.request.operation()).collect();
        assert!(!changes.is_empty());
        assert_eq!(observable, changes, "{name}");
        let mut state = Value::Null;
        for count in 0..20 {
            for write in workload.observable_writes(count) {
                let before = write
                    .before
                    .iter()
                    .map(|request| workload.apply(&mut state, request));
                let before: Vec<Value> = before.collect::<Option<_>>().unwrap();
                let happens = count % 3 > 0;
                let result = happens.then(|| workload.apply(&mut state, &write.request).unwrap());
                assert!(write.taken.is_none() || result.is_none() || result == write.taken);
                let after = workload.apply(&mut state, &write.after).unwrap();
                let observed = write.has_happened(&before, &after);
                assert_eq!(
                    observed,
                    Some(happens),
                    "{name}, {}: {after}",
                    write.request
                );
            }
        }
    }
}
