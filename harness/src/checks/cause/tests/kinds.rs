//! Tests that one bug has one symptom, whichever workload and check meet it.

use super::groups_in;
use crate::tests::events_of;
use ordeal_checker::history::Event;
use std::collections::BTreeSet;

/// Returns the distinct symptoms of the history `events` of `workload`.
fn symptoms(workload: &str, events: &[Event]) -> Vec<String> {
    let groups = groups_in(workload, events, &[]).into_iter();
    Vec::from_iter(BTreeSet::from_iter(
        groups.map(|it| it.anomaly_kind().to_string()),
    ))
}

fn kinds(workload: &str, script: &str) -> Vec<String> {
    symptoms(workload, &events_of(script))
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
        symptoms("register", &events)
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

#[test]
fn result_without_a_proof_is_a_loss_only_if_a_write_vanished_next_to_another() {
    // The first write is to a key of its own, and is lost. No proof covers the refused swap.
    let kinds_with = |before: &str, after: &str| {
        let script = format!(
            "write 9 ok; {before} write 2 ok; cas [2,5] false; {after} write 3 ok;
             final read null 3; final read null null"
        );
        let mut events = events_of(&script);
        let last = events.len() - 1;
        for index in [0, 1, last - 1, last] {
            events[index].key = Some(4.into());
        }
        symptoms("register", &events)
    };

    assert_eq!(kinds_with("", ""), ["lost write"]);
    let on_its_own_node = "write 7 fail; read null 2;";
    assert_eq!(kinds_with("", on_its_own_node), ["lost write"]);
    for (before, after) in [("read null null;", ""), ("", "read null 2;")] {
        assert_eq!(
            kinds_with(before, after),
            ["lost write", "not linearizable"]
        );
    }
}
