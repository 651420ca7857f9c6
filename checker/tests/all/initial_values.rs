//! Tests declared initial values, and the hints that suggest one if it would explain a violation.

use ordeal_checker::check::{CheckError, FileResult, Initial, ModelName, Note, UnsupportedOptions};
use ordeal_checker::finding::Validity::{Invalid, Valid};
use ordeal_checker::transaction;
use serde_json::{Value, json};

use crate::cases::{assert_cases, cases};
use crate::history_file::{check_as, check_bytes, check_with, edn, render, script};

/// Histories that are valid only with their initial values.
const CASES: &str = r#"
    --model register; --initial 0; 0 read nil → 0; 0 cas [0 3] → [0 3]; 1 read nil → 3 => valid
    --model kv; --initial abc; 0 append "d" → "d"; 0 get nil → "abcd" => valid
    --model set; --initial [7 8]; 0 add 1 → 1; 1 read nil → [1 7 8] => valid
    --model queue; --initial [7 8]; 0 enqueue 1 → 1;
        0 dequeue nil → 7; 0 dequeue nil → 8; 0 dequeue nil → 1 => valid
    --model stack; --initial [8 7];
        0 pop nil → 7; 0 push 1 → 1; 0 pop nil → 1; 0 pop nil → 8 => valid
    --model counter; --initial -5; 0 add 1 → 1; 1 read nil → -4 => valid
    --model mutex; --initial true; 4 release nil → nil; 1 acquire nil → nil => valid
    --model owner-aware-mutex; --initial 4; 4 release nil → nil; 1 acquire nil → nil => valid
    --model fenced-lock; --initial [4 32]; 4 release nil → nil; 1 acquire nil → 33 => valid
    --model registers; --initial {1 0, 2 9}; 0 txn [[:r 1 nil] [:r 2 nil]] → [[:r 1 0] [:r 2 9]];
        0 txn [[:w 1 5]] → [[:w 1 5]]; 0 txn [[:r 1 nil]] → [[:r 1 5]] => valid
    given "alice" release nil → nil; "bob" acquire nil → 8
    --model owner-aware-mutex; --initial "alice" => valid
    --model reentrant-lock; --initial "alice" => valid
    --model fenced-lock; --initial ["alice" 7] => valid
    given --model versioned-register
    --initial [5 9]; 0 read [nil nil] → [5 9] => valid
    --initial [5 9]; 0 read [nil nil] → [5 9]; 0 write [nil 3] → [6 3] => valid
    --initial [5 9]; 0 cas [nil [9 3]] → [6 [9 3]] => valid
    --initial [5 nil]; 0 write [nil 3] → [6 3] => valid
    --initial [5 "a"]; 0 read [nil nil] → [5 "a"] => valid"#;

/// Returns the initial value that `result` suggests, or null.
fn hint(result: &FileResult) -> &Value {
    &result.finding.details["initial_hint"]["value"]
}

/// Returns the keys that `--initial` named but no operation used.
fn unused_keys(result: &FileResult) -> &[String] {
    match &result.notes[..] {
        [Note::UnusedInitialKeys(keys)] => keys,
        notes => panic!("{notes:?}"),
    }
}

/// Returns the reason that `error` gives for rejecting `--initial`.
fn initial_error(error: CheckError) -> String {
    match error {
        CheckError::Unsupported {
            source: UnsupportedOptions::FirstValue { why, .. },
            ..
        } => why,
        other => panic!("{other:?}"),
    }
}

#[test]
fn every_model_accepts_and_suggests_initial_values() {
    for case in cases(CASES) {
        let (text, model) = (&case.text, case.options.model);
        let without = check_as(text, model, "");
        assert_eq!(without.finding.validity, Invalid, "{text}");
        let suggested = hint(&without).to_string().parse::<Initial>();
        assert_eq!(suggested.as_ref(), Ok(&case.options.initial), "{text}");
        let given = check_with(text.as_bytes(), &case.options).unwrap().finding;
        assert_eq!(given.validity, Valid, "{text}{given:?}");
        let operations = text.lines().count() as u64 / 2;
        assert_eq!(given.counts.operations, Some(operations), "{text}");
        let wrong = match model {
            // Any value is a valid initial value for a register.
            Some(ModelName::Register | ModelName::VersionedRegister) => continue,
            Some(ModelName::Mutex) => "[4]",
            _ => "true",
        };
        initial_error(check_bytes(text.as_bytes(), model, wrong).unwrap_err());
    }
}

#[test]
fn initial_values_can_be_declared_by_key() {
    let text = script("0 read [:x nil] → [:x 0]; 0 read [12 nil] → [12 1]; 0 read [:y nil]");
    let check = |initial| check_as(&text, None, initial);
    assert_eq!(hint(&check("")), &json!({"12": 1, "x": 0}));
    assert_eq!(check("{12 1, x 0}").finding.validity, Valid);
    assert_eq!(check("{\"12\": 1, \"x\": 0}").finding.validity, Valid);
    assert_eq!(check("{12 1}").finding.validity, Invalid);
    assert_eq!(check("0").finding.validity, Invalid);
    assert_eq!(unused_keys(&check("{12 1, x 0, z 4}")), ["z"]);
}

#[test]
fn declared_initial_value_is_not_an_operation() {
    assert_cases("--initial 0; 0 read nil → 3 => invalid; counts/operations = 1; hint = null");
    let result = check_as(&script("0 read nil"), None, "0");
    let stale = &result.finding.anomalies[0];
    assert_eq!(stale.lines, [1]);
    let write = &stale.details["last_write"];
    assert!(write.is_object() && write["event"].is_null(), "{stale:?}");
}

#[test]
fn transactions_use_declared_or_inferred_initial_values() {
    let table = r#"
        given --level LEVEL; 0 txn [[:r x nil]] → [[:r x 7]]; 0 txn [[:w x 8]]
        --detects rw-register => valid; details/inferred_initial_values = 1
        --initial 7 => valid; details/inferred_initial_values = 0
        --initial {x 7} => valid; details/inferred_initial_values = 0
        --initial nil => invalid; anomalies/0/kind = "garbage-read"
        --initial 0 => invalid; anomalies/0/kind = "garbage-read"
        --initial {x 0} => invalid; anomalies/0/kind = "garbage-read"
        # A later write of 8 does not explain the read of 7.
        --initial 8 => invalid; anomalies/0/kind = "garbage-read"
        given --level LEVEL; 0 txn [[:r x nil]] → [[:r x [7]]]; 0 txn [[:append x 8]]
        --initial [7] => valid; details/inferred_initial_values = 0
        --initial {x [7]} => valid; details/inferred_initial_values = 0
        --detects list-append => invalid; anomalies/0/kind = "garbage-read"
        --initial nil => invalid; anomalies/0/kind = "garbage-read"
        --initial [7 9] => invalid; anomalies/0/kind = "garbage-read""#;
    for (level, _) in transaction::Level::NAMED {
        assert_cases(&table.replace("LEVEL", level));
    }
    // Nor does that write invalidate a read of the initial 8.
    assert_cases("--initial 8; 0 txn [[:r x nil]] → [[:r x 8]]; 0 txn [[:w x 8]] => valid");
    let text = script("0 txn [[:r x nil]] → [[:r x 7]]; 0 txn [[:w x 8]]");
    assert_eq!(unused_keys(&check_as(&text, None, "{x 7, y 1}")), ["y"]);
}

#[test]
fn excerpt_infers_contents_of_read_only_list() {
    let table = r#"
        given --level LEVEL
        0 txn [[:append x 8] [:r y [2 5]]] => invalid; anomalies/0/kind = "garbage-read"
        given --level LEVEL; _ txn [[:append x 8] [:r y [2 5]]]
        --detects list-append => valid; details/inferred_initial_values = 1
        --initial nil => invalid; anomalies/0/kind = "garbage-read"
        _ txn [[:r y [2]]] => invalid; anomalies/0/kind = "garbage-read"
        _ txn [[:append y 6]] => invalid; anomalies/0/kind = "garbage-read""#;
    for (level, _) in transaction::Level::ALL {
        assert_cases(&table.replace("LEVEL", level));
    }
}

/// At read committed, a transaction's second read may be the only evidence of an initial value.
#[test]
fn second_read_can_imply_an_initial_value() {
    assert_cases(
        "given --level read-committed; 0 txn [[:w x 1]] → [[:w x 1]];
            1 invoke txn [[:r x nil] [:r x nil]]
        1 ok txn [[:r x 1] [:r x 7]] => valid; details/inferred_initial_values = 1
        --initial nil; 1 ok txn [[:r x 1] [:r x 7]] => invalid",
    );
}

#[test]
fn overwritten_initial_value_must_not_reappear() {
    assert_cases(
        r#"0 txn [[:r 1 nil]] → [[:r 1 0]]; 1 txn [[:w 1 2]] → [[:w 1 2]];
            1 txn [[:r 1 nil]] → [[:r 1 0]] => invalid;
            anomaly/edges/0/reason = "read_initial"; anomaly/edges/0/initial = 0"#,
    );
}

#[test]
fn checks_without_search_handle_initial_values() {
    let check =
        |model, initial, events: &[&str]| check_bytes(edn(events).as_bytes(), Some(model), initial);
    assert_cases(
        r#"given --model total-queue; 0 enqueue 1 → 1
        0 drain nil → [1 7] => invalid
        --initial [7]; 0 drain nil → [1 7] => valid
        --initial [7 "b"]; 0 drain nil → [1 7] => invalid;
            anomaly/element = "b"; anomaly/acknowledgement = null
        given --model long-fork; 0 txn [[:w 1 1]] → [[:w 1 1]];
            0 txn [[:r 1 nil] [:r 2 nil]] → [[:r 1 1] [:r 2 0]]
        1 txn [[:r 1 nil] [:r 2 nil]] → [[:r 1 0] [:r 2 0]] => unknown
        --initial 0; 1 txn [[:r 1 nil] [:r 2 nil]] → [[:r 1 0] [:r 2 0]] => valid"#,
    );
    let ids = check(ModelName::UniqueIds, "5", &["0 generate nil → 5"]);
    let [bank, queue] = [ModelName::Bank, ModelName::TotalQueue]
        .map(|model| check(model, "true", &["0 read nil → nil"]));
    let errors = [ids, bank, queue].map(|result| initial_error(result.unwrap_err()));
    insta::assert_snapshot!(errors.join("\n"));
}

/// Declaring an empty initial value, in any spelling, must not change the result.
#[test]
fn every_model_accepts_an_empty_initial_value() {
    for (name, model) in ModelName::ALL {
        let text = script(match model {
            ModelName::Register => "0 read nil → nil",
            ModelName::VersionedRegister => "0 read nil → [nil nil]",
            ModelName::Kv => "0 get nil → nil",
            ModelName::Set => "0 read nil → #{}",
            ModelName::Counter => "0 read nil → 0",
            ModelName::Queue => "0 dequeue nil → nil",
            ModelName::Stack => "0 pop nil → nil",
            ModelName::TotalQueue => "0 drain nil → []",
            ModelName::Bank | ModelName::OverdraftBank => "0 read nil → {0 10, 1 10}",
            ModelName::UniqueIds => "0 generate nil → 5",
            ModelName::Log => "0 poll 0 → []",
            ModelName::FencedLock => "0 acquire nil → 5",
            ModelName::Mutex | ModelName::OwnerAwareMutex | ModelName::ReentrantLock => {
                "0 acquire nil → nil"
            }
            ModelName::ListAppend => "0 txn [[:r 1 nil]] → [[:r 1 []]]",
            _ => "0 txn [[:r 1 nil] [:r 2 nil]] → [[:r 1 nil] [:r 2 nil]]",
        });
        let check = |initial| {
            let result = check_bytes(text.as_bytes(), Some(*model), initial);
            let result = result.unwrap_or_else(|error| panic!("{name} {initial}: {error}"));
            (result.finding.validity, result.finding.details.to_string())
        };
        let undeclared = check("");
        assert_ne!(undeclared.0, Invalid, "{name}: {}", undeclared.1);
        let empty = match model {
            ModelName::Kv => "\"\"",
            ModelName::Counter => "0",
            ModelName::Mutex => "false",
            ModelName::Set
            | ModelName::Queue
            | ModelName::Stack
            | ModelName::TotalQueue
            | ModelName::UniqueIds
            | ModelName::ListAppend => "[]",
            _ => "nil",
        };
        for initial in ["nil", "{}", empty] {
            assert_eq!(check(initial), undeclared, "{name} {initial}");
        }
    }
}

#[test]
fn each_queue_has_its_own_initial_value() {
    let text = script("0 drain nil, :key :a → [1], :key :a; 0 drain nil, :key :b → [2], :key :b");
    let check = |initial| check_as(&text, Some(ModelName::TotalQueue), initial);
    assert_eq!(check("{a [1], b [2]}").finding.validity, Valid);
    assert_eq!(check("{a [1]}").finding.validity, Invalid);
    assert_eq!(unused_keys(&check("{a [1], c [2]}")), ["c"]);
    initial_error(check_bytes(text.as_bytes(), Some(ModelName::TotalQueue), "{a 1}").unwrap_err());
}

/// A map in `--initial` assigns values to keys, so a value that is itself a map must be nested.
#[test]
fn suggested_map_value_is_a_valid_argument() {
    assert_cases(
        r#"0 read nil → {:name "x"} => invalid; hint = {"": {"name": "x"}}
        0 read nil → {:name "x"}; --initial {"":{"name":"x"}} => valid; notes = 0
        given 0 invoke read nil, :key 7
        0 ok read {:name "x"}, :key 7 => invalid; hint = {"7": {"name": "x"}}
        0 ok read {:name "x"}, :key 7; --initial {"7":{"name":"x"}} => valid; notes = 0"#,
    );
}

#[test]
fn initial_value_can_have_any_version() {
    assert_cases(
        "given --model versioned-register; --initial 9
        # An initial value without a version is at version 1.
        0 read [nil nil] → [1 9] => valid
        0 read [nil nil] → [5 9] => invalid",
    );
    let text = script("0 read [nil nil] → [nil nil]");
    let other = check_as(&text, Some(ModelName::VersionedRegister), "[5 8]");
    insta::assert_snapshot!(render(&other));
}
