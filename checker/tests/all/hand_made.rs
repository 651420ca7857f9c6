//! Tests histories that were written by hand or by ad hoc scripts, including malformed ones.

use ordeal_checker::check::{CheckError, FileError, Level, ModelName, Note};
use ordeal_checker::finding::Validity;
use ordeal_checker::history::{MalformedHistory, Process};
use ordeal_checker::transaction;

use crate::cases::assert_cases;
use crate::history_file::{
    assert_validity, check_as, check_at, check_bytes, check_text, edn, error_message, invalid_line,
    malformed, messages, rejection, render, script,
};

#[test]
fn integers_can_be_floats_or_strings() {
    let event = |kind: &str, process: &str, time: &str| {
        let rest = r#""f":"write","value":3"#;
        format!(r#"{{"process":{process},"type":"{kind}","time":{time},{rest}}}"#)
    };
    let file = |process, time| {
        let events = [event("invoke", "1", "10"), event("ok", process, time)];
        format!("[{}]", events.join(","))
    };
    for (process, time) in [("1.0", "20.0"), ("\"1\"", "\"20\"")] {
        let finding = check_text(&file(process, time)).finding;
        assert_eq!(finding.validity, Validity::Valid);
        assert_eq!(finding.counts.operations, Some(1));
    }
    for (process, time, field, value) in [
        ("1.5", "20", "process", "1.5"),
        ("1", "\"soon\"", "time", "soon"),
    ] {
        let message = error_message(&rejection(&file(process, time)));
        assert!(
            message.contains(field) && message.contains(value),
            "{message}"
        );
    }
}

#[test]
fn invalid_json_is_reported_with_its_line() {
    let text =
        "[\n {\"process\": 1,\n  \"type\": \"invoke\",\n  \"value\": NaN,\n  \"f\": \"read\"}]";
    assert_eq!(invalid_line(&rejection(text)), 4);
}

#[test]
fn similar_syntax_is_not_detected_as_edn() {
    let mut archive = vec![b'x'; 600];
    archive[257..262].copy_from_slice(b"ustar");
    let message = error_message(&check_bytes(&archive, None, "").unwrap_err());
    assert!(message.contains("tar"), "{message}");
    for text in [
        "{'process': 1, 'type': 'invoke'}",
        "{process: 1, type: \"invoke\"}",
        "# A page\n\nof words",
    ] {
        let error = rejection(text);
        assert!(
            matches!(error, CheckError::File(FileError::UnknownFormat(_))),
            "{error}"
        );
    }
    let tagged = check_text("#jepsen.history.Op{:process 1, :type :invoke, :f :read}");
    assert_eq!(tagged.finding.details["type"], "no_completed_operations");
}

/// The same function names can fit two models, of which the history violates only one.
#[test]
fn violation_of_a_detected_model_suggests_the_alternative() {
    let queue = "1 enqueue 1; 1 enqueue 2; 1 dequeue nil → 2; 1 dequeue nil → 1";
    for (events, other) in [
        ("1 acquire nil; 1 acquire nil", ModelName::ReentrantLock),
        (queue, ModelName::TotalQueue),
    ] {
        let text = script(events);
        let guessed = check_text(&text);
        assert_eq!(guessed.finding.validity, Validity::Invalid);
        assert!(matches!(
            guessed.notes[..],
            [Note::AmbiguousModel { alternative, .. }] if alternative == other
        ));
        let requested = check_as(&text, Some(other), "");
        assert_ne!(requested.finding.validity, Validity::Invalid);
        let explicit = check_bytes(text.as_bytes(), Some(guessed.model), "").unwrap();
        assert_eq!(explicit.notes, []);
    }
}

#[test]
fn malformed_history_error_shows_no_invented_times() {
    let error = rejection(&edn(&["1 invoke read nil", "2 ok read nil"]));
    insta::assert_snapshot!(error_message(&error));
    assert!(matches!(
        malformed(error),
        (2, MalformedHistory::NotOpen(Process(2), _))
    ));
}

/// Clients commonly return nil if a key or a row does not exist.
#[test]
fn nil_result_means_empty_except_for_sets() {
    assert_cases(
        r#"--model counter; 1 read nil → nil; 0 add 1 → 1 => valid
        --model counter; 0 add 1 → 1; 1 read nil → nil => invalid
        --model kv; 1 get nil → nil; 0 put "a" → "a" => valid
        --model kv; 0 put "a" → "a"; 1 get nil → nil => invalid
        --model queue; 1 dequeue nil → nil; 0 enqueue 1 → 1 => valid
        --model queue; 0 enqueue 1 → 1; 1 dequeue nil → nil => invalid
        # The queue is not drained after the enqueue.
        --model total-queue; 1 drain nil → nil; 0 enqueue 1 → 1 => unknown
        --model total-queue; 0 enqueue 1 → 1; 1 drain nil → nil => invalid
        # An empty set is written explicitly, so nil is a read without a result.
        0 read-set nil → nil => unknown; details/type = "only_nil_reads"
        --model set; 1 read nil → nil; 0 add 1 → 1 => unknown
        given --model set; 1 add 5 → 5
        1 read nil → nil => unknown
        1 read nil → [] => invalid
        1 read nil → #{} => invalid
        # The results of the other reads are still checked.
        1 read nil → nil; 1 read nil → [6] => invalid
        given --model set; 1 add [7 5] → [7 5]
        1 read [7 nil] → [7 nil] => unknown
        1 read [7 nil] → [7 []] => invalid"#,
    );
}

/// In Jepsen's Dgraph test, an account exists only while its balance is nonzero.
#[test]
fn missing_account_has_a_zero_balance() {
    assert_cases(
        r#"given 0 transfer {:from 0, :to 3, :amount 5} → nil; 1 read nil → {0 100}
        1 read nil → {0 95, 3 5} => valid; details/total = 100
        1 read nil → {3 100} => valid; details/total = 100
        1 read nil → {0 95} => invalid; anomaly/total = 95
        1 read nil → {} => invalid; anomaly/total = 0
        1 read nil → {0 100, 3 nil} => invalid; anomaly/type = "nil_balance""#,
    );
}

#[test]
fn write_only_transaction_can_complete_with_nil() {
    assert_cases(
        "--model rw-register; 0 txn [[:r 5 nil]] → nil => error on line 2
        given 0 txn [[:w 5 1]] → nil; 1 invoke txn [[:r 5 nil] [:r 6 nil]]
        --model rw-register; 1 ok txn [[:r 5 1] [:r 6 nil]] => valid
        --model rw-register; 1 ok txn [[:r 5 nil] [:r 6 nil]] => invalid
        --model registers; 1 ok txn [[:r 5 1] [:r 6 nil]] => valid
        --model registers; 1 ok txn [[:r 5 nil] [:r 6 nil]] => invalid
        # A single read cannot show a fork.
        --model long-fork; 1 ok txn [[:r 5 1] [:r 6 nil]] => unknown
        --model long-fork; 1 ok txn [[:r 5 nil] [:r 6 nil]] => unknown
        given --model list-append; 0 txn [[:append 5 1]] → nil
        1 txn [[:r 5 nil] [:r 6 nil]] → [[:r 5 [1]] [:r 6 nil]] => valid
        1 txn [[:r 5 nil] [:r 6 nil]] → [[:r 5 nil] [:r 6 nil]] => invalid",
    );
}

#[test]
fn failed_cas_that_explains_a_read_is_reported() {
    assert_cases(
        "0 write 1 → 1; 0 invoke cas [1 2]; 0 fail cas [1 2]; 0 invoke cas [5 6]; 0 fail cas [5 6];
            0 read nil → 2 => invalid; anomaly/failed/0/event = 2; anomaly/failed/1 = null",
    );
}

#[test]
fn explanation_mentions_ignored_operations() {
    let events = ["0 add 1 → 1", "0 add 2 → 2", "0 read nil → #{1}"];
    let result = check_text(&edn(&events));
    assert_eq!(result.finding.anomalies[0].details["ignored"], 1);
    insta::assert_snapshot!(render(&result));
}

#[test]
fn violation_names_the_requested_level() {
    let events = [
        "0 invoke txn [[:r :x nil] [:append :x 1]]",
        "1 invoke txn [[:r :x nil] [:append :x 2]]",
        "0 ok txn [[:r :x nil] [:append :x 1]]",
        "1 ok txn [[:r :x nil] [:append :x 2]]",
        "0 txn [[:r :x nil]] → [[:r :x [1 2]]]",
    ];
    let level = Level::Isolation(transaction::Level::RepeatableRead);
    insta::assert_snapshot!(messages(&check_at(edn(&events).as_bytes(), None, level)));
}

#[test]
fn console_log_and_edn_give_the_same_result() {
    let start = "0 invoke write [nil 3]; 0 ok write [1 3]; 1 invoke cas [nil [3 4]]";
    let versioned = |version| format!("{start}; 1 ok cas [{version} [3 4]]");
    // A failed operation did not take effect, whatever the reason.
    let failed = "0 invoke write 3; 0 ok write 3; 1 invoke cas [3 4]; 1 fail cas [3 4]";
    for (events, validity) in [
        (failed, Validity::Valid),
        (&versioned(2), Validity::Valid),
        (&versioned(3), Validity::Invalid),
    ] {
        let line = |event: &str| event.replacen(' ', "\t:", 2).replacen(' ', "\t", 1) + "\n";
        for text in [events.split("; ").map(line).collect(), script(events)] {
            assert_validity(&check_text(&text), validity, &text);
        }
    }
}

#[test]
fn balances_can_be_a_list() {
    for initial in ["--detects bank", "--initial 20", "--initial [10 10]"] {
        assert_cases(&format!(
            "given {initial}; 0 read nil → [10 10]; 1 transfer {{:from 0, :to 1, :amount 5}}
            0 read nil → [5 15] => valid
            0 read nil → [5 10] => invalid"
        ));
    }
}

/// The reported state includes only the operations of the contradiction, so the anomaly must also
/// report that others were ignored.
#[test]
fn partial_state_comes_with_the_ignored_count() {
    assert_cases(
        r#"0 write 1 → 1; 0 write 2 → 2; 0 write 3 → 3; 1 read nil → 1 => invalid;
            anomaly/ignored = 1; anomaly/state = "2"; anomaly/last_write/event = 2
        0 add 1 → 1; 0 add 5 → 5; 0 add -1 → -1; 1 read nil → 6 => invalid;
            anomaly/ignored = 2; anomaly/state = "-1"; anomaly/last_write/event = 4
        0 put "a" → "a"; 0 append "b" → "b"; 0 append "c" → "c"; 1 get nil → "ab" => invalid;
            anomaly/ignored = 1; anomaly/state = "\"bc\""; anomaly/last_write/event = 4"#,
    );
}
