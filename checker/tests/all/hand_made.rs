//! Tests histories that were written by hand or by ad hoc scripts, including malformed ones.

use ordeal_checker::check::{CheckError, FileError, Level, ModelName, Note};
use ordeal_checker::finding::Validity;
use ordeal_checker::history::{MalformedHistory, Process};
use ordeal_checker::transaction;
use serde_json::json;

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
        assert_eq!(
            (finding.validity, finding.counts.operations),
            (Validity::Valid, Some(1))
        );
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
    for (events, other) in [
        (
            "1 acquire nil → nil; 1 acquire nil → nil",
            ModelName::ReentrantLock,
        ),
        (
            "1 enqueue 1 → 1; 1 enqueue 2 → 2; 1 dequeue nil → 2; 1 dequeue nil → 1",
            ModelName::TotalQueue,
        ),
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
    use Validity::{Invalid, Valid};
    for (model, f, put, value) in [
        (ModelName::Set, "read", "add", "1"),
        (ModelName::Counter, "read", "add", "1"),
        (ModelName::Kv, "get", "put", "\"a\""),
        (ModelName::Queue, "dequeue", "enqueue", "1"),
        (ModelName::TotalQueue, "drain", "enqueue", "1"),
    ] {
        let [requested, seen] = ["invoke", "ok"].map(|kind| format!("1 {kind} {f} nil"));
        let [put, done] = ["invoke", "ok"].map(|kind| format!("0 {kind} {put} {value}"));
        let first = edn(&[&requested, &seen, &put, &done]);
        let last = edn(&[&put, &done, &requested, &seen]);
        let check = |text: &str| check_as(text, Some(model), "").finding.validity;
        // The queue is not drained after the enqueue. An empty set is written explicitly, so nil is
        // a read without a result.
        let before = if [ModelName::TotalQueue, ModelName::Set].contains(&model) {
            Validity::Unknown
        } else {
            Valid
        };
        let after = if model == ModelName::Set {
            Validity::Unknown
        } else {
            Invalid
        };
        assert_eq!((check(&first), check(&last)), (before, after), "{model}");
    }
}

/// In Jepsen's Dgraph test, an account exists only while its balance is nonzero.
#[test]
fn missing_account_has_a_zero_balance() {
    for (seen, violation) in [
        ("{0 95, 3 5}", None),
        ("{3 100}", None),
        ("{0 95}", Some(("total", json!(95)))),
        ("{}", Some(("total", json!(0)))),
        ("{0 100, 3 nil}", Some(("type", json!("nil_balance")))),
    ] {
        let transfer = "0 transfer {:from 0, :to 3, :amount 5} → nil";
        let read = format!("1 read nil → {seen}");
        let finding = check_text(&edn(&[transfer, "1 read nil → {0 100}", &read])).finding;
        if let Some((field, value)) = violation {
            assert_eq!(finding.validity, Validity::Invalid, "{seen}");
            assert_eq!(finding.anomalies[0].details[field], value, "{seen}");
        } else {
            assert_eq!(finding.validity, Validity::Valid, "{seen}");
            assert_eq!(finding.details["total"], 100, "{seen}");
        }
    }
}

#[test]
fn set_with_only_nil_reads_is_unknown() {
    let finding = check_text(&edn(&["0 read-set nil → nil"])).finding;
    assert_eq!(finding.validity, Validity::Unknown);
    assert_eq!(finding.details["type"], "only_nil_reads");
}

#[test]
fn write_only_transaction_can_complete_with_nil() {
    for (model, step, read) in [
        (ModelName::RwRegister, ":w", "1"),
        (ModelName::ListAppend, ":append", "[1]"),
        (ModelName::Registers, ":w", "1"),
        (ModelName::LongFork, ":w", "1"),
    ] {
        let write = format!("0 txn [[{step} 5 1]] → nil");
        for (seen, validity) in [(read, Validity::Valid), ("nil", Validity::Invalid)] {
            let read = format!("1 txn [[:r 5 nil] [:r 6 nil]] → [[:r 5 {seen}] [:r 6 nil]]");
            let events = [write.as_str(), &read];
            let result = check_as(&edn(&events), Some(model), "");
            // A single read cannot show a fork.
            let validity = match model {
                ModelName::LongFork => Validity::Unknown,
                _ => validity,
            };
            assert_validity(&result, validity, model);
        }
    }
    let events = ["0 txn [[:r 5 nil]] → nil"];
    let error = check_bytes(edn(&events).as_bytes(), Some(ModelName::RwRegister), "").unwrap_err();
    assert_eq!(invalid_line(&error), 2);
}

#[test]
fn failed_cas_that_explains_a_read_is_reported() {
    let events = [
        "0 write 1 → 1",
        "0 invoke cas [1 2]",
        "0 fail cas [1 2]",
        "0 invoke cas [5 6]",
        "0 fail cas [5 6]",
        "0 read nil → 2",
    ];
    let finding = check_text(&edn(&events)).finding;
    let failed = finding.anomalies[0].details["failed"].as_array().unwrap();
    assert_eq!(
        Vec::from_iter(failed.iter().map(|operation| &operation["event"])),
        [2]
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
    for (events, validity) in [
        // A failed operation did not take effect, whatever the reason.
        (
            "0 invoke write 3; 0 ok write 3; 1 invoke cas [3 4]; 1 fail cas [3 4]",
            Validity::Valid,
        ),
        (
            "0 invoke write [nil 3]; 0 ok write [1 3]; \
             1 invoke cas [nil [3 4]]; 1 ok cas [2 [3 4]]",
            Validity::Valid,
        ),
        (
            "0 invoke write [nil 3]; 0 ok write [1 3]; \
             1 invoke cas [nil [3 4]]; 1 ok cas [3 [3 4]]",
            Validity::Invalid,
        ),
    ] {
        let events: Vec<&str> = events.split("; ").collect();
        let line = |event: &&str| event.replacen(' ', "\t:", 2).replacen(' ', "\t", 1) + "\n";
        let text: String = events.iter().map(line).collect();
        for text in [text, edn(&events)] {
            let result = check_text(&text);
            assert_eq!(result.finding.validity, validity, "{text}");
        }
    }
}

#[test]
fn balances_can_be_a_list() {
    for (second, validity) in [("[5 15]", Validity::Valid), ("[5 10]", Validity::Invalid)] {
        let events = [
            "0 read nil → [10 10]",
            "1 transfer {:from 0, :to 1, :amount 5} → {:from 0, :to 1, :amount 5}",
            &format!("0 read nil → {second}"),
        ];
        for initial in ["", "20", "[10 10]"] {
            let result = check_as(&edn(&events), None, initial);
            assert_eq!(result.finding.validity, validity, "{}", render(&result));
        }
    }
}

/// The reported state includes only the operations of the contradiction, so the anomaly must also
/// report that others were ignored.
#[test]
fn partial_state_comes_with_the_ignored_count() {
    let writes = ["write 1", "write 2", "write 3"];
    let adds = ["add 1", "add 5", "add -1"];
    let appends = ["put \"a\"", "append \"b\"", "append \"c\""];
    for (changes, read, expected) in [
        (writes, "read 1", json!([1, "2", 2])),
        (adds, "read 6", json!([2, "-1", 4])),
        (appends, "get \"ab\"", json!([1, "\"bc\"", 4])),
    ] {
        let change = |change| script(&format!("0 invoke {change}; 0 ok {change}"));
        let f = read.split(' ').next().unwrap();
        let read = script(&format!("1 invoke {f} nil; 1 ok {read}"));
        let result = check_text(&(changes.map(change).concat() + &read));
        let details = &result.finding.anomalies[0].details;
        let actual = json!([
            details["ignored"],
            details["state"],
            details["last_write"]["event"]
        ]);
        assert_eq!(actual, expected, "{details}");
    }
}
