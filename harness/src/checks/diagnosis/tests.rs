//! Tests the proofs on scripts of one key, and the diagnoses on the findings of the real checks.

use super::*;
use crate::tests::{events_of, operations, verdict_of};
use std::convert::Infallible;

/// Asserts the proof about the last operation of `script`.
fn assert_proof(script: &str, expected: fn(&[Operation]) -> Option<Proof<'_>>) {
    let history = operations(script);
    let found = prove_one(history.last().unwrap(), &[], &history);
    assert_eq!(found, expected(&history), "{script}");
}

#[test]
fn overwritten_value_is_stale() {
    for script in [
        "write 1 ok; write 2 ok; read null 1",
        "write 1 ok; cas [1,2] true; cas [1,3] true",
        "read null null; write 2 ok; read null null",
        "write 1 info; cas [1,2] true; read null 1",
    ] {
        assert_proof(script, |all| Some(Proof::Stale(&all[1])));
    }
    let script = "write 1 ok; write 2 info; read null 2; read null 1";
    assert_proof(script, |all| Some(Proof::Stale(&all[2])));
}

#[test]
fn value_without_a_source_is_classified() {
    assert_proof("write 1 ok; read null 7", |_| Some(Proof::Unwritten));
    for script in ["write 7 fail; read null 7", "cas [1,7] false; read null 7"] {
        assert_proof(script, |all| Some(Proof::FailedWrite(&all[0])));
    }
    let history = operations("read null 7; write 7 ok");
    let expected = Proof::FutureWrite(&history[1]);
    assert_eq!(prove_one(&history[0], &[], &history), Some(expected));
}

#[test]
fn second_grant_without_a_release_is_diagnosed() {
    for release in ["fail", "false"] {
        let script = format!("acquire 10 1; release 10 {release}; acquire 20 2");
        assert_proof(&script, |all| Some(Proof::HeldTwice(&all[0])));
    }
}

#[test]
fn explainable_operations_have_no_proof() {
    for script in [
        "write 1 info; write 2 ok; read null 1",
        "write 1 info; write 1 ok; cas [1,2] true; read null 1",
        "write 1 ok; write 2 info; read null 1",
        "write 1 ok; cas [5,2] false; read null 1",
        "write 1 ok; write 2 ok; write 1 ok; read null 1",
        // The first read is the stale one.
        "write 1 ok; write 2 ok; read null 1; read null 2",
        "increment 5 ok; read null 5",
        "acquire 10 1; release 10 info; acquire 20 2",
    ] {
        assert_proof(script, |_| None);
    }
}

#[test]
fn overlapping_writes_are_not_ordered() {
    let mut history = operations("write 1 ok; write 2 ok; read null 1");
    history[1].invocation.time = history[0].invoked();
    assert_eq!(prove_one(&history[2], &[], &history), None);
}

#[test]
fn concurrent_operations_can_prove_a_value_stale() {
    let script = "write 1 info; write 2 ok; read null 1; read null 2";
    assert_proof(script, |all| Some(Proof::Stale(&all[2])));
    let mut history = operations("write 1 ok; cas [1,2] true; cas [1,3] true");
    history[2].invocation.time = history[1].invoked();
    let expected = Proof::Stale(&history[1]);
    assert_eq!(prove_one(&history[2], &[], &history), Some(expected));
}

#[test]
fn wrong_read_of_a_counter_is_classified() {
    for script in [
        "add 500 ok; add 30 ok; read null 560",
        "add 500 ok; add 30 info; read null 560",
    ] {
        assert_proof(script, |all| Some(Proof::AppliedTwice(&all[1])));
    }
    for script in [
        "add 500 ok; add 30 ok; add 4 ok; read null 500",
        "add 500 ok; add 30 ok; add 70 info; read null 570",
        "add 500 info; read null 500; read null 0",
    ] {
        assert_proof(script, |all| Some(Proof::Stale(&all[1])));
    }
    let script = "add 500 ok; add 30 fail; read null 530";
    assert_proof(script, |all| Some(Proof::FailedWrite(&all[1])));
    assert_proof("add 500 ok; add 30 info; read null 530", |_| None);
    // Either 2 was applied twice, or 3 is missing and the indeterminate 5 was applied.
    assert_proof("add 2 ok; add 3 ok; add 5 info; read null 7", |_| None);
}

/// Checks `script` as a history of `workload`. Returns the distinct kinds of its anomalies, in
/// which a consequence counts as its root.
fn kinds(workload: &str, script: &str) -> Vec<String> {
    kinds_in(workload, &events_of(script))
}

fn kinds_in(workload: &str, events: &[Event]) -> Vec<String> {
    let verdict = verdict_of(workload, events);
    let history = || Ok::<_, Infallible>(events.iter().cloned().map(Ok));
    let Ok(diagnoses) = diagnose(&verdict, true, history);
    let kinds = diagnoses.iter().map(|diagnosis| {
        let root = diagnosis.root.map_or(diagnosis, |index| &diagnoses[index]);
        root.kind.to_string()
    });
    Vec::from_iter(std::collections::BTreeSet::from_iter(kinds))
}

#[test]
fn stale_read_has_one_kind_in_every_workload() {
    for (workload, script) in [
        (
            "register",
            "write 1 ok; write 2 ok; read null 1; final read null 2",
        ),
        (
            "counter",
            "add 10 ok; add 2 ok; read null 10; final read null 12",
        ),
        (
            "register",
            "write 1 ok; write 2 ok; write 3 ok; final read null 1; final read null 3",
        ),
        (
            "counter",
            "add 10 ok; add 2 ok; final read null 10; final read null 12",
        ),
        (
            "set",
            "add 1 ok; final read-set null []; final read-set null [1]",
        ),
        (
            "append",
            r#"txn [["append",1,5]] ok; txn [["r",1,null]] [["r",1,[]]];
               final txn [["r",1,null]] [["r",1,[5]]]"#,
        ),
    ] {
        assert_eq!(kinds(workload, script), ["stale read"], "{workload}");
    }
}

#[test]
fn consequences_of_a_loss_are_lost_writes() {
    for (workload, script) in [
        (
            "register",
            "write 1 ok; write 2 ok; read null 1; final read null 1",
        ),
        (
            "counter",
            "add 10 ok; add 2 ok; read null 10; final read null 10",
        ),
        (
            "append",
            r#"txn [["append",1,5]] ok; txn [["r",1,null]] [["r",1,[5]]];
               txn [["r",1,null]] [["r",1,[]]]; txn [["append",1,6]] ok;
               final txn [["r",1,null]] [["r",1,[6]]]"#,
        ),
    ] {
        assert_eq!(kinds(workload, script), ["lost write"], "{workload}");
    }
}

#[test]
fn loss_does_not_hide_an_unrelated_stale_read() {
    let script = r#"txn [["append",1,5]] ok; txn [["r",1,null]] [["r",1,[]]];
        txn [["append",2,6]] ok; final txn [["r",1,null],["r",2,null]] [["r",1,[5]],["r",2,[]]]"#;
    assert_eq!(kinds("append", script), ["lost write", "stale read"]);
}

#[test]
fn overwritten_loss_is_recognized_only_next_to_another_loss() {
    // The first write is to a key of its own, and is lost.
    let kinds_with = |read_again: &str| {
        let script = format!(
            "write 9 ok; write 2 ok; read null null; {read_again} write 3 ok; final read null 3;
             final read null null"
        );
        let mut events = events_of(&script);
        let last = events.len() - 1;
        for index in [0, 1, last - 1, last] {
            events[index].key = Some(4.into());
        }
        kinds_in("register", &events)
    };
    assert_eq!(kinds_with(""), ["lost write"]);
    assert_eq!(kinds_with("read null 2;"), ["lost write", "stale read"]);
    let alone = "write 2 ok; read null null; write 3 ok; final read null 3";
    assert_eq!(kinds("register", alone), ["stale read"]);
}

#[test]
fn counter_that_is_too_low_has_lost_a_write() {
    let script = "add 1000 ok; read null 7; final read null 7";
    assert_eq!(kinds("counter", script), ["lost write"]);
}

#[test]
fn write_that_is_applied_twice_is_a_duplicated_write() {
    for (workload, script) in [
        ("counter", "add 10 ok; add 2 ok; final read null 14"),
        ("counter", "add 10 ok; add 3 info; final read null 16"),
        ("set", "add 1 ok; final read-set null [1,1]"),
        // The second execution reads the element that the first one appended.
        (
            "append",
            r#"txn [["r",1,null],["append",1,5]] [["r",1,[5]],["append",1,5]];
               final txn [["r",1,null]] [["r",1,[5,5]]]"#,
        ),
    ] {
        assert_eq!(kinds(workload, script), ["duplicated write"], "{script}");
    }
}

#[test]
fn failed_write_in_the_final_reads_is_a_read_of_a_failed_write() {
    for (workload, script) in [
        ("set", "add 1 ok; add 2 fail; final read-set null [1,2]"),
        ("register", "write 1 ok; write 2 fail; final read null 2"),
    ] {
        assert_eq!(kinds(workload, script), ["read of a failed write"]);
    }
}
