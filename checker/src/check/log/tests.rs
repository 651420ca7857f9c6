//! Tests the log check on minimal examples, on a simulated system, and against a search.

mod search;
mod simulation;

use std::collections::BTreeSet;

use crate::anomaly::Scope;
use crate::budget::Budget;
use crate::check::{CheckError, CheckOptions, Checker, FileResult, ModelName, check_file};
use crate::finding::Finding;
use crate::finding::Validity::{Invalid, Valid};
use crate::history::Event;

use simulation::{Form, Simulation};

/// Checks an EDN file with the operations in `script`, which are separated by semicolons. Each is
/// `PROCESS[:OUTCOME][!] F ARGUMENT[ → RESULT]`, and `!` marks the final phase. An operation that
/// starts with `&` is concurrent with the previous one.
fn check_script(script: &str) -> Result<FileResult, CheckError> {
    let (mut text, mut completions) = (String::new(), String::new());
    for operation in script.split(';').map(str::trim) {
        if !operation.starts_with('&') {
            text += &std::mem::take(&mut completions);
        }
        let (client, call) = operation.trim_start_matches('&').split_once(' ').unwrap();
        let phase = client.ends_with('!').then_some(", :phase :final");
        let (client, phase) = (client.trim_end_matches('!'), phase.unwrap_or_default());
        let (process, outcome) = client.split_once(':').unwrap_or((client, "ok"));
        let (f, values) = call.split_once(' ').unwrap();
        let (argument, result) = values.split_once(" → ").unwrap_or((values, values));
        let fields = format!(":process {process}, :f :{f}{phase}");
        text += &format!("{{:type :invoke, {fields}, :value {argument}}}\n");
        completions += &format!("{{:type :{outcome}, {fields}, :value {result}}}\n");
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), text + &completions).unwrap();
    check_file(file.path(), &CheckOptions::default())
}

/// Sends the messages 5, 6 and 7 to the offsets 0, 1 and 3 of key 1, and polls all of them.
const THREE: &str = "9 send [[:send 1 5] [:send 1 6] [:send 1 7]] → \
    [[:send 1 [0 5]] [:send 1 [1 6]] [:send 1 [3 7]]]; \
    9 poll [[:poll]] → [[:poll {1 [[0 5] [1 6] [3 7]]}]]";

/// The only kind of anomaly in each history.
const ANOMALIES: &str = "
    lost_write: 1 send 5 → 0; 1 send 6 → 1; 2! read-log nil → [[1 6]]
    lost_write: 1:info send 5; 2 poll 0 → [[0 5]]; 2! read-log nil → []
    lost_write: 1 send [[:send 1 5]] → [[:send 1 [0 5]]]; 2:info send [[:send 1 6]]; \
        3 poll [[:poll]] → [[:poll {1 [[1 6]]}]]
    lost_write: 1 commit 3; 2! committed nil → nil
    unseen: 1 send [[:send \"a\" 5]] → [[:send \"a\" [0 5]]]
    unseen: 2 poll [[:poll]]; 1 send [[:send 1 5]]
    stale_read: 1 send 5 → 0; 2! read-log nil → [[0 5]]; 3! read-log nil → []
    stale_read: 1 commit 3; 1 commit 4; 2 committed nil → 3
    stale_read: 1:info commit 3; 2 committed nil → 3; 3 committed nil → nil
    unexpected-offset: 1:fail commit 3; 2 committed nil → 3
    inconsistent-offsets: 1 send 5 → 0; 2 send 6 → 0
    duplicate: 1 send [7 5] → [7 0]; 2 poll [7 0] → [7 [[0 5] [1 5]]]
    unexpected-message: 1 poll 0 → [[0 \"x\"]]
    G1a: 1:fail send 5; 2 poll 0 → [[0 5]]
    precommitted-read: 1 txn [[:send 1 5] [:poll]] → [[:send 1 [0 5]] [:poll {1 [[0 5]]}]]
    int-poll-skip: THREE; 1 poll [[:poll] [:poll]] → [[:poll {1 [[0 5]]}] [:poll {1 [[3 7]]}]]
    int-nonmonotonic-poll: THREE; 1 poll [[:poll]] → [[:poll {1 [[1 6] [0 5]]}]]
    poll-skip: THREE; 1 poll [[:poll]] → [[:poll {1 [[0 5]]}]]; 1 assign [1 2]; \
        1 poll [[:poll]] → [[:poll {1 [[3 7]]}]]
    poll-skip: 1 send 5 → 0; 1 send 6 → 1; 2 poll 0 → [[1 6]]
    nonmonotonic-poll: THREE; 9 poll [[:poll]] → [[:poll {1 [[3 7]]}]]
    nonmonotonic-poll: 1 send 5 → 0; 2 poll 1 → [[0 5]]
    int-nonmonotonic-send: 1 send [[:send 1 5] [:send 1 6]]; \
        2 poll [[:poll]] → [[:poll {1 [[0 6] [1 5]]}]]
    nonmonotonic-send: 1 send 5 → 1; 1 send 6 → 0
    G1c: 1 txn [[:send 1 5] [:poll]] → [[:send 1 [0 5]] [:poll {2 [[0 6]]}]]; \
        &2 txn [[:send 2 6] [:poll]] → [[:send 2 [0 6]] [:poll {1 [[0 5]]}]]
    G1c-process: 1 poll 0 → [[0 5]]; 1 send 5 → 0
    G1c-realtime: 1 poll 0 → [[0 5]]; 2 send 5 → 0
    G1c-realtime: 1 poll 0 → [[0 5]]; 3 send 6 → 1; 2:info send 5";

/// Returns the label and the script in each row of `table`, with its abbreviations expanded.
fn rows(table: &str) -> impl Iterator<Item = (&str, String)> {
    table.trim().lines().map(|row| {
        let (label, script) = row.trim().split_once(": ").unwrap();
        let script = script
            .replace("THREE", THREE)
            .replace("SENDS", THREE.split(';').next().unwrap())
            .replace("FIRST", "poll [[:poll]] → [[:poll {1 [[0 5]]}]]")
            .replace("LAST", "poll [[:poll]] → [[:poll {1 [[3 7]]}]]");
        (label, script)
    })
}

#[test]
fn each_anomaly_has_a_minimal_example() {
    let mut wording = Vec::new();
    for (kind, script) in rows(ANOMALIES) {
        let result = check_script(&script).unwrap();
        let finding = result.finding;
        assert_eq!(result.model, ModelName::Log, "{script}");
        assert_eq!(finding.validity, Invalid, "{script}");
        let [anomaly] = &finding.anomalies[..] else {
            panic!("{script}: {:?}", finding.anomalies);
        };
        assert_eq!(anomaly.kind, kind, "{script}");
        assert!(!anomaly.events.is_empty() && anomaly.operations.len() == anomaly.events.len());
        wording.push(format!("{}\n  {}", finding.details, anomaly.details));
    }
    insta::assert_snapshot!(wording.join("\n"));
}

#[test]
fn permitted_behavior_is_not_reported() {
    let table = "
        valid: THREE; 1 FIRST; 1 assign [2]; 1 assign [1 2]; 1 LAST
        valid: THREE; 1 subscribe [1]; 1 LAST; 1 FIRST; 1 LAST
        valid: THREE; 1:fail FIRST; 1 FIRST; 1:info crash nil; 1 FIRST
        valid: THREE; 1 debug-topic-partitions [1 2] → {}
        valid: THREE; 1:info send [[:send 1 8]] → [[:send 1 [1 8]]]
        valid: 1 commit 4; 1 commit 3; 2 committed nil → 4
        unknown: THREE; 1 subscribe [1]; \
            1 poll [[:poll] [:poll]] → [[:poll {1 [[0 5]]}] [:poll {1 [[3 7]]}]]
        unknown: 1 send 5 → 0; 2:fail! read-log nil
        unknown: 1 poll 0 → []
        unknown: 1 assign [1]
        valid: THREE; 1 FIRST; 1 poll [[:poll]]; 1 LAST
        unknown: THREE; 2 send [[:send 1 8]]; 1 poll [[:poll]]
        unknown: THREE; 2 send [[:send 1 8]]; 1 poll [[:poll]] → nil
        unknown: SENDS; 1 FIRST; 1 poll [[:poll]]; 1 LAST
        unknown: 1 send 5 → 0; 2! read-log nil";
    let mut wording = BTreeSet::new();
    for (expected, script) in rows(table) {
        let finding = check_script(&script).unwrap().finding;
        let validity = finding.validity.to_string();
        assert_eq!(validity, expected, "{script}: {:?}", finding.anomalies);
        wording.insert(finding.details.to_string());
    }
    insta::assert_snapshot!(Vec::from_iter(wording).join("\n"));
}

#[test]
fn certain_anomaly_precedes_an_unseen_message() {
    let script = "1 send [[:send 1 5] [:send 2 6]]; 2 poll [[:poll]] → [[:poll {2 [[0 6] [1 6]]}]]";
    let anomalies = check_script(script).unwrap().finding.anomalies;
    let kinds = Vec::from_iter(anomalies.iter().map(|anomaly| &anomaly.kind));
    assert_eq!(kinds, ["duplicate", "unseen"]);
}

#[test]
fn malformed_operations_are_rejected() {
    let errors = [
        "1 send 5 → 0; 1 send 5 → 1",
        "1 send 5 → \"x\"",
        "1 poll nil",
        "1 poll 0 → [5]",
        "1 send [[:send 1 5]] → [[:send 1 [0 6]]]",
        "1 poll [[:poll]] → [[:poll 3]]",
        "1 send 5 → 0; 1 read nil",
    ]
    .map(|script| match check_script(script) {
        Err(CheckError::File(crate::check::FileError::Format { source, .. })) => source.to_string(),
        other => panic!("{script}: {other:?}"),
    });
    insta::assert_snapshot!(errors.join("\n"));
}

fn check(events: &[Event], scope: Scope) -> Finding {
    let mut checker = Checker::log(scope, |key| Some(key.to_owned()));
    for (line, event) in (1..).zip(events) {
        checker.record(line, event).unwrap();
    }
    checker.finish(&Budget::default()).finding
}

fn assert_correct_histories_pass(count: u64) {
    for form in [Form::Keyed, Form::Assigned, Form::Subscribed] {
        let mut valid = 0;
        for seed in 0..count {
            let finding = check(&Simulation::run(form, seed, 40).events(), Scope::All);
            assert_eq!(finding.anomalies, [], "{form:?}, seed {seed}");
            valid += u64::from(finding.validity == Valid);
        }
        println!("{form:?}: {valid} of {count} correct histories are valid, and none is invalid");
        assert!(valid * 100 >= count * 99, "{form:?}: {valid}");
    }
}

fn assert_search_agrees(count: u64) {
    let mut kinds = BTreeSet::new();
    for (form, operations) in [(Form::Keyed, 7), (Form::Assigned, 4)] {
        let mut invalid = 0;
        for seed in 0..count {
            let mut system = Simulation::run(form, seed, operations);
            (0..=seed % 3).for_each(|_| system.corrupt());
            system.drop_uncommitted_reads();
            let events = system.events();
            let finding = check(&events, Scope::All);
            let is_possible = search::is_possible(form, &system.calls);
            let context = format!("{form:?}, seed {seed}: {:?}", system.calls);
            assert_eq!(
                finding.anomalies.is_empty(),
                is_possible,
                "{context}\n{finding:?}"
            );
            let parts = [Scope::Durability, Scope::Contents].map(|scope| check(&events, scope));
            let in_parts = parts.iter().map(|part| part.anomalies.len());
            assert_eq!(
                in_parts.sum::<usize>(),
                finding.anomalies.len(),
                "{context}"
            );
            invalid += u64::from(!is_possible);
            kinds.extend(finding.anomalies.into_iter().map(|anomaly| anomaly.kind));
        }
        println!("{form:?}: {count} histories agree with the search; {invalid} are invalid");
        assert!(
            (count / 5..count * 9 / 10).contains(&invalid),
            "{form:?}: {invalid}"
        );
    }
    println!("{kinds:?}");
    assert!(kinds.len() >= 12, "{kinds:?}");
}

#[test]
fn correct_histories_are_never_flagged() {
    assert_correct_histories_pass(60);
}

#[test]
fn small_histories_agree_with_exhaustive_search() {
    assert_search_agrees(250);
}

#[test]
#[ignore = "checks 30,000 histories"]
fn many_correct_histories_are_never_flagged() {
    assert_correct_histories_pass(10_000);
}

#[test]
#[ignore = "searches 20,000 histories"]
fn many_small_histories_agree_with_exhaustive_search() {
    assert_search_agrees(10_000);
}
