//! Tests model detection for the models that other tests do not cover, and non-integer values.

use ordeal_checker::check::ModelName;
use ordeal_checker::finding::Validity::{self, Invalid, Unknown, Valid};
use serde_json::{Value, json};

use crate::history_file::{check_as, check_bytes, check_text, edn, render, script};

/// A history, its expected result, and fields that its finding must have, by JSON pointer.
type Case<'a> = (&'a str, Validity, Value);

/// Checks each case against `model`, which must be detected automatically if `is_detected`.
fn assert_cases(model: ModelName, is_detected: bool, cases: &[Case<'_>]) {
    for (events, validity, fields) in cases {
        let given = (!is_detected).then_some(model);
        let result = check_bytes(script(events).as_bytes(), given, "");
        let result = result.unwrap_or_else(|error| panic!("{error}"));
        let finding = serde_json::to_value(&result.finding).unwrap();
        assert_eq!(
            (result.model, result.finding.validity),
            (model, *validity),
            "{finding:#}"
        );
        for (pointer, expected) in fields.as_object().into_iter().flatten() {
            assert_eq!(
                finding.pointer(pointer),
                Some(expected),
                "{pointer}: {finding:#}"
            );
        }
    }
}

/// Expects the first anomaly to have the given `details`.
fn anomaly(details: &Value) -> Value {
    let fields = details.as_object().unwrap().iter();
    fields
        .map(|(name, value)| (format!("/anomalies/0/details/{name}"), value.clone()))
        .collect()
}

/// Expects a linearizability check of the given size.
fn size(operations: u64, keys: u64) -> Value {
    json!({"/counts/operations": operations, "/details/keys": keys})
}

#[test]
fn versioned_register_is_detected() {
    let written = "0 write [nil 3] → [1 3]; ";
    let read = |seen: &str| format!("{written}1 invoke read [nil nil]; 1 ok read {seen}");
    for (seen, validity) in [("[1 3]", Valid), ("[2 3]", Invalid), ("[0 nil]", Invalid)] {
        let cases = [(&*read(seen), validity, Value::Null)];
        assert_cases(ModelName::VersionedRegister, true, &cases);
    }
    let keyed = "0 write [7 [nil 3]] → [7 [1 3]]; 0 cas [7 [nil [3 4]]] → [7 [2 [3 4]]]; \
                 1 read [7 nil] → [7 [2 4]]";
    let cases = [
        (keyed, Valid, size(3, 1)),
        (
            "0 write [7 [nil 3]] → [7 [1 3]]; 0 read [8 nil] → [8 [0 nil]]; \
             1 read [7 nil] → [7 [2 3]]",
            Invalid,
            json!({"/anomalies/0/key": "7"}),
        ),
    ];
    assert_cases(ModelName::VersionedRegister, true, &cases);
}

#[test]
fn reentrant_lock_counts_acquisitions() {
    let twice = "0 acquire nil → nil; 0 acquire nil → nil; 0 release nil → nil; \
                 1 invoke acquire nil; ";
    let taken = format!("{twice}1 ok acquire nil");
    let free = format!("{twice}0 invoke release nil; 0 ok release nil; 1 ok acquire nil");
    let cases = [
        (&*free, Valid, Value::Null),
        (
            &*taken,
            Invalid,
            anomaly(&json!({"blocked/0/process": 1, "last_write/process": 0})),
        ),
    ];
    assert_cases(ModelName::ReentrantLock, false, &cases);
}

#[test]
fn bank_is_detected() {
    let cases = [
        (
            "0 read nil → {1 10, 2 0}; 0 invoke transfer {:from 1}; 0 info transfer nil; \
             1 read nil → {1 4, 2 6}",
            Valid,
            json!({"/details/reads": 2, "/details/total": 10}),
        ),
        (
            "0 transfer {:from 1} → nil; 1 read nil → {1 10, 2 0}; 1 read nil → {1 4, 2 0}",
            Invalid,
            anomaly(&json!({"type": "wrong_total", "total": 4, "expected": 10})),
        ),
        (
            "0 invoke transfer {:from 1}; 0 fail transfer nil; 1 read nil → {1 -1, 2 6}",
            Invalid,
            anomaly(&json!({"type": "negative_balance", "balance": -1})),
        ),
    ];
    assert_cases(ModelName::Bank, true, &cases);
    // Reads of maps are enough to detect a bank. A register would not explain them either.
    let reads = "0 read nil → {1 10, 2 0}; 1 read nil → {1 4, 2 0}";
    let result = check_text(&script(reads));
    assert_eq!(
        (result.model, result.finding.validity),
        (ModelName::Bank, Invalid)
    );
    assert_eq!(result.notes, []);
    let text = edn(&["0 read nil → {1 4}"]);
    let total = |initial| check_as(&text, Some(ModelName::Bank), initial);
    assert_eq!(total("{1 3, 2 1}").finding.validity, Valid);
    assert_eq!(total("5").finding.validity, Invalid);
}

#[test]
fn fenced_lock_is_detected_from_fence_maps() {
    let cases = [
        (
            "0 acquire nil → {:fence 5}; 0 release nil → nil; 1 acquire nil → {:fence 6}",
            Valid,
            size(3, 1),
        ),
        (
            "0 acquire nil → {:fence 5}; 0 release nil → nil; 1 acquire nil → {:fence 4}",
            Invalid,
            Value::Null,
        ),
    ];
    assert_cases(ModelName::FencedLock, true, &cases);
}

#[test]
fn long_fork_finds_forks_and_future_reads() {
    let writes = "0 txn [[:w 1 1]] → [[:w 1 1]]; 1 txn [[:w 2 1]] → [[:w 2 1]]; \
                  2 txn [[:r 1 nil] [:r 2 nil]] → [[:r 1 1] [:r 2 nil]]; \
                  3 invoke txn [[:r 1 nil] [:r 2 nil]]; ";
    let with = |end: &str| format!("{writes}{end}");
    let cases = [
        (
            &*with("3 ok txn [[:r 1 1] [:r 2 1]]"),
            Valid,
            json!({"/details/reads": 2}),
        ),
        (
            &*with("3 ok txn [[:r 1 nil] [:r 2 1]]"),
            Invalid,
            anomaly(&json!({"type": "long_fork"})),
        ),
        (
            "2 txn [[:r 1 nil] [:r 2 nil]] → [[:r 1 1] [:r 2 nil]]; \
             0 txn [[:w 1 1]] → [[:w 1 1]]",
            Invalid,
            anomaly(&json!({"type": "future_read", "process": 2, "value": 1})),
        ),
    ];
    assert_cases(ModelName::LongFork, false, &cases);
}

#[test]
fn total_queue_is_detected_from_a_drain() {
    let put = "0 enqueue 1 → 1; 0 enqueue \"b\" → \"b\"; ";
    let with = |end: &str| format!("{put}{end}");
    let cases = [
        (
            &*with("1 dequeue nil → \"b\"; 1 drain nil → [1]"),
            Valid,
            json!({"/details/acknowledged": 2}),
        ),
        (
            &*with("1 drain nil → [1]"),
            Invalid,
            anomaly(&json!({"type": "lost_element", "element": "b"})),
        ),
        (
            &*with("2 invoke dequeue nil; 2 info dequeue nil; 1 drain nil → [1]"),
            Unknown,
            json!({"/details/possibly_dequeued": 1}),
        ),
        (
            &*with("1 drain nil → [1 \"b\" 7]"),
            Invalid,
            anomaly(&json!({"element": 7, "cause": "never_attempted"})),
        ),
        (
            &*with("0 invoke enqueue 3; 1 drain nil → [1 \"b\" 3]; 0 fail enqueue 3"),
            Invalid,
            anomaly(&json!({"element": 3, "cause": "all_attempts_failed"})),
        ),
    ];
    assert_cases(ModelName::TotalQueue, true, &cases);
    let left = [(
        &*with("1 dequeue nil → 1"),
        Unknown,
        json!({"/details/undrained": 1}),
    )];
    assert_cases(ModelName::TotalQueue, false, &left);
}

#[test]
fn unique_ids_are_detected() {
    let cases = [
        (
            "0 generate nil → \"a\"; 1 generate nil → 1",
            Valid,
            json!({"/details/distinct": 2}),
        ),
        (
            "0 generate nil → \"a\"; 1 generate nil → \"a\"",
            Invalid,
            anomaly(&json!({"process": 1, "id": "a", "first_process": 0})),
        ),
    ];
    assert_cases(ModelName::UniqueIds, true, &cases);
}

#[test]
fn values_can_be_any_json() {
    let cases = [
        (
            "0 write \"a b\" → \"a b\"; 0 cas [\"a b\" {:n 1}] → [\"a b\" {:n 1}]; \
             1 read nil → {:n 1}",
            Valid,
            Value::Null,
        ),
        (
            "0 write 1 → 1; 1 read nil → \"1\"",
            Invalid,
            json!({"/anomalies/0/operations/0/result": "1"}),
        ),
        (
            "0 write 2.5 → 2.5; 1 read nil → nil",
            Invalid,
            anomaly(&json!({"state": "2.5"})),
        ),
    ];
    assert_cases(ModelName::Register, true, &cases);
    let set = [(
        "0 add :a → :a; 1 read nil → [:a :b]",
        Invalid,
        json!({"/anomalies/0/operations/0/result": ["a", "b"]}),
    )];
    assert_cases(ModelName::Set, true, &set);
    let lists = [(
        "0 txn [[:append x \"one\"]] → [[:append x \"one\"]]; 1 txn [[:r x nil]] → [[:r x []]]",
        Invalid,
        json!({"/anomalies/0/operations/1/argument": [["append", "x", "one"]]}),
    )];
    assert_cases(ModelName::ListAppend, true, &lists);
    let text = edn(&["0 read nil → \"on\""]);
    let found = check_text(&text).finding;
    assert_eq!(found.details["initial_hint"]["value"], "on");
    let given = check_as(&text, None, "\"on\"").finding;
    assert_eq!(given.validity, Valid, "{}", given.details);
}

#[test]
fn values_can_be_lists_and_sets() {
    for value in [
        "[]",
        "[1]",
        "[1 2]",
        "[1 2 3]",
        "#{1 2}",
        "[\"a\" nil]",
        "[true false]",
    ] {
        let other = "[1 2 3 4]";
        for (model, history) in [
            (
                ModelName::Register,
                "0 write V → V; 1 read nil → V; 1 cas [V [0 V]] → [V [0 V]]; 1 read nil → [0 V]",
            ),
            (ModelName::Queue, "0 enqueue V → V; 1 dequeue nil → V"),
            (ModelName::Stack, "0 push V → V; 1 pop nil → V"),
            (
                ModelName::Set,
                "0 add V → V; 0 add 5 → 5; 1 read nil → [V 5]",
            ),
            (
                ModelName::RwRegister,
                "0 txn [[:w x V]] → [[:w x V]]; 1 txn [[:r x nil]] → [[:r x V]]; \
                 1 txn [[:r x nil]] → [[:r x V]]",
            ),
            (
                ModelName::ListAppend,
                "0 txn [[:append x V]] → [[:append x V]]; 1 txn [[:r x nil]] → [[:r x [V]]]",
            ),
        ] {
            let check = |history: &str| check_text(&script(history));
            let valid = check(&history.replace('V', value));
            let found = (valid.model, valid.finding.validity);
            assert_eq!(found, (model, Valid), "{value}: {}", render(&valid));
            // Change the value of the last read.
            let (before, after) = history.rsplit_once('V').unwrap();
            let wrong = format!("{before}{other}{after}").replace('V', value);
            let wrong = check(&wrong).finding;
            assert_eq!(
                wrong.validity, Invalid,
                "{model} {value}: {}",
                wrong.details
            );
        }
    }
}

/// `[7 3]` is a key and its value if the reads have keys, and a plain value if they do not.
#[test]
fn other_events_decide_whether_a_pair_has_a_key() {
    let under_key = "0 write [7 [1 2]] → [7 [1 2]]; 1 read [8 nil] → [8 nil]; \
                     1 read [7 nil] → [7 [1 2]]";
    let value = "0 write [7 [1 2]] → [7 [1 2]]; 1 read nil → [7 [1 2]]";
    let cases = [(under_key, Valid, size(3, 2)), (value, Valid, size(2, 1))];
    assert_cases(ModelName::Register, true, &cases);
    let elements = [(
        "0 add [1 2] → [1 2]; 0 add [1 3] → [1 3]; 1 read nil → [[1 3] [1 2]]",
        Valid,
        size(3, 1),
    )];
    assert_cases(ModelName::Set, true, &elements);
    let sets = [(
        "0 add [1 2] → [1 2]; 0 add [2 3] → [2 3]; 1 read [1 nil] → [1 [2]]",
        Valid,
        size(3, 2),
    )];
    assert_cases(ModelName::Set, true, &sets);
}

/// One file may have some keys in the `:key` field and others in the value.
#[test]
fn key_field_and_key_in_value_can_be_mixed() {
    let event = |number: usize, rest: &str| format!("{{:process 0, :time {number}, {rest}}}\n");
    for events in [
        [
            ":type :invoke, :f :write, :value [7 3]",
            ":type :ok, :f :write, :value [7 3]",
            ":type :invoke, :f :read, :value nil, :key 7",
            ":type :ok, :f :read, :value 3, :key 7",
        ],
        [
            ":type :invoke, :f :write, :value [7 3]",
            ":type :ok, :f :write, :value [7 3]",
            ":type :invoke, :f :read, :value [7]",
            ":type :ok, :f :read, :value [7 3]",
        ],
        [
            ":type :invoke, :f :enqueue, :value [7 3]",
            ":type :ok, :f :enqueue, :value [7 3]",
            ":type :invoke, :f :dequeue, :value nil, :key 7",
            ":type :ok, :f :dequeue, :value 3, :key 7",
        ],
        [
            ":type :invoke, :f :add, :value [7 3]",
            ":type :ok, :f :add, :value [7 3]",
            ":type :invoke, :f :read, :value nil, :key 7",
            ":type :ok, :f :read, :value #{3}, :key 7",
        ],
    ] {
        let lines = events.iter().enumerate();
        let text: String = lines.map(|(number, rest)| event(number, rest)).collect();
        let result = check_text(&text);
        assert_eq!(result.finding.validity, Valid, "{text}{}", render(&result));
    }
}

/// A read of a register may wrap its value in a list, as long as no transaction writes a list.
#[test]
fn register_read_can_be_a_singleton_list() {
    let cases = [
        (
            "0 txn [[:w x 5]] → [[:w x 5]]; 1 txn [[:r x nil]] → [[:r x [5]]]",
            Valid,
            Value::Null,
        ),
        (
            "0 txn [[:r x nil]] → [[:r x []]]; 1 txn [[:r x nil]] → [[:r x nil]]; \
             0 txn [[:w x 5]] → [[:w x 5]]",
            Valid,
            Value::Null,
        ),
        (
            "0 txn [[:w x 5]] → [[:w x 5]]; 1 txn [[:r x nil]] → [[:r x []]]",
            Invalid,
            Value::Null,
        ),
    ];
    assert_cases(ModelName::RwRegister, true, &cases);
}

/// Checks sequential operations, each given as its function, key, argument and result.
fn keyed(operations: &[(&str, &str, &str, &str)]) -> Validity {
    let lines = operations.iter().map(|(f, key, argument, result)| {
        let line = |kind, value| {
            format!(r#"{{"process":1,"type":"{kind}","f":"{f}","key":"{key}","value":{value}}}"#)
        };
        format!("{}\n{}\n", line("invoke", argument), line("ok", result))
    });
    let text: String = lines.collect();
    let result = check_text(&text);
    result.finding.validity
}

#[test]
fn ids_and_queues_are_checked_per_key() {
    let generate = |key| ("generate", key, "null", "1");
    assert_eq!(keyed(&[generate("a"), generate("b")]), Valid);
    assert_eq!(keyed(&[generate("a"), generate("a")]), Invalid);
    let enqueue = |key| ("enqueue", key, "5", "5");
    let drain = |key, left| ("drain", key, "null", left);
    let both = |left| {
        keyed(&[
            enqueue("a"),
            enqueue("b"),
            drain("a", "[5]"),
            drain("b", left),
        ])
    };
    assert_eq!(both("[5]"), Valid);
    assert_eq!(
        both("[]"),
        Invalid,
        "an element drained from a does not count for b"
    );
}

#[test]
fn error_of_an_indeterminate_dequeue_is_not_an_element() {
    let text = edn(&[
        "0 enqueue 1 → 1",
        "0 invoke dequeue nil",
        "0 info dequeue :timeout",
        "1 drain nil → []",
    ]);
    let result = check_text(&text);
    assert_ne!(result.finding.validity, Invalid, "{}", render(&result));
}
