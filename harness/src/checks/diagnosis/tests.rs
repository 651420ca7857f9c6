//! Tests the proofs on scripts of one key.

use super::*;
use crate::tests::operations;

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
fn read_can_prove_an_indeterminate_compare_and_set_stale() {
    for script in [
        "write 1 ok; write 2 ok; cas [1,3] info; read null 3",
        "read null null; write 2 ok; cas [null,3] info; read null 3",
    ] {
        assert_proof(script, |all| {
            Some(Proof::StaleSwap {
                swap: &all[2],
                newer: &all[1],
            })
        });
    }
    for script in [
        "write 1 ok; cas [1,3] info; write 2 info; read null 3",
        "write 2 ok; cas [1,3] info; write 1 info; read null 3",
        "write 2 ok; delete null info; cas [null,3] info; read null 3",
    ] {
        assert_proof(script, |_| None);
    }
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

#[test]
fn value_that_a_concurrent_swap_has_replaced_was_not_rolled_back() {
    let fits = |last_read: &str| {
        let script = format!("write 1 ok; cas [1,2] true; read null null; read null {last_read}");
        let history = operations(&script);
        register::fits_rollback(&history[2], &history[0], &history)
    };
    assert_eq!((fits("null"), fits("2")), (true, false));
}

#[test]
fn value_that_outlives_a_stale_swap_was_not_rolled_back() {
    let fits = |last_read: &str| {
        let script = format!("write 1 ok; write 2 ok; cas [1,3] true; read null {last_read}");
        let history = operations(&script);
        register::fits_rollback(&history[2], &history[1], &history)
    };
    assert_eq!((fits("3"), fits("2")), (true, false));
}

#[test]
fn legal_operation_at_which_the_search_ended_is_not_the_illegal_result() {
    let illegal = |can_follow: bool| {
        let details = serde_json::json!({
            "blocked": [{ "event": 14, "can_follow": can_follow }],
            "cycle": [{ "event": 14 }, { "event": 10, "witness": { "event": 37 } }],
        });
        let anomaly = Anomaly::new("nonlinearizable", &details).with_events([14, 10, 37, 50]);
        illegal_result(&anomaly, |index| Some(Time(index)))
    };
    assert_eq!(illegal(false), Some(14));
    assert_eq!(illegal(true), Some(37));
}
