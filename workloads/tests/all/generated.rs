//! Runs every workload against a simulated system, both correct and with an injected misbehavior.
//!
//! The system is the workload's reference model, which applies each request atomically between its
//! invocation and its completion. Some requests are indeterminate, and take effect later or never.
//!
//! An injected misbehavior must be detected in its documented category, unless it was harmless: an
//! exhaustive search then has to find an order in which a correct system gives the same responses.

use crate::deletes::{WITH_DELETES, settings};
use crate::run::{Run, WORKERS};
use crate::search::{self, Scope, SearchResult};
use crate::subject::{SEARCH_TEST_STEP, explicit_seeds, seeds, subjects};
use ordeal_checker::finding::Validity;
use ordeal_checker::history::Event;
use ordeal_workloads::catalogue::Misbehavior;
use ordeal_workloads::{Axis, WorkloadName};
use serde_json::Value;
use std::collections::BTreeSet;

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

fn assert_all_detect(misbehavior: Misbehavior) {
    let mut failures: Vec<String> = Vec::new();
    for subject in subjects().filter(|subject| subject.name.detects(misbehavior).is_some()) {
        let (label, all, mut flagged) = (&subject.label, seeds().count(), 0);
        let mut harmless = 0;
        for seed in seeds() {
            let run = subject.run(seed, Some(misbehavior));
            let axis = run.shown_on.expect("the misbehavior was injected");
            if subject.is_flagged(&run.events, axis) {
                flagged += 1;
                continue;
            }
            let scope = match axis {
                Axis::Consistency => Scope::Everything,
                Axis::Durability => Scope::LastAnswers,
            };
            match search::explain(&*subject.workload, &run.events, scope) {
                SearchResult::Possible => harmless += 1,
                result => failures.push(format!(
                    "{label}, seed {seed}, {misbehavior:?} on {axis:?} is {result:?}: {:?}\n{}",
                    subject.check(&run.events),
                    json_lines(&run.events)
                )),
            }
        }
        println!("{label}, {misbehavior:?}: {flagged} of {all} flagged, {harmless} harmless");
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
    use Misbehavior::{LostWrite, OldAnswer, OldLastAnswer, SecondWrite};
    use SearchResult::{Impossible, Possible};
    for subject in subjects() {
        let explain =
            |run: &Run<'_>, scope| search::explain(&*subject.workload, &run.events, scope);
        let (label, mut flagged) = (&subject.label, 0);
        for seed in seeds().step_by(SEARCH_TEST_STEP) {
            let (correct, context) = (subject.run(seed, None), format!("{label}, seed {seed}"));
            for scope in [Scope::Everything, Scope::LastAnswers] {
                assert_eq!(explain(&correct, scope), Possible, "{context}, {scope:?}");
            }
            for misbehavior in [LostWrite, OldAnswer, OldLastAnswer, SecondWrite] {
                if subject.name.detects(misbehavior).is_none() {
                    continue;
                }
                let run = subject.run(seed, Some(misbehavior));
                if subject.is_flagged(&run.events, run.shown_on.unwrap()) {
                    let found = explain(&run, Scope::Everything);
                    assert_eq!(found, Impossible, "{context}, {misbehavior:?}");
                    flagged += 1;
                }
            }
        }
        println!("{label}: the search confirmed all {flagged} flagged histories");
    }
}

#[test]
fn every_write_has_an_observable_effect() {
    let plain = WorkloadName::all().filter(|name| !name.is_mix());
    let plain = plain.map(|name| (name, name.build(WORKERS)));
    let deleting = WITH_DELETES.map(|name| (name, name.build_with(WORKERS, settings())));
    for (name, workload) in plain.chain(deleting) {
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
                let request = &write.request;
                assert_eq!(observed, Some(happens), "{name}, {request}: {after}");
            }
        }
    }
}
