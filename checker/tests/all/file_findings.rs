//! Tests the typed fields of findings for files, and pins their wording.

use ordeal_checker::check::Level;
use ordeal_checker::finding::{Anomaly, Validity};
use ordeal_checker::history::EventKind;
use serde_json::{Value, json};

use crate::cases::{Case, assert_cases, cases, model_named};
use crate::history_file::{
    check_at, check_bytes, check_text, check_with, error_message, messages, render, script,
};

/// A stale read, by clients with names, of a key whose values are strings.
const STALE: &str = r#""ann" invoke write [:k "old"]; "ann" ok write [:k "old"];
    "ann" invoke write [:k "new"]; "ann" ok write [:k "new"];
    "bob" invoke read [:k nil]; "bob" ok read [:k "old"]"#;

fn stale_read() -> String {
    script(&STALE.replace('\n', " "))
}

/// Returns the process, function, key, argument and result of each operation of `anomaly`.
fn operations(anomaly: &Anomaly) -> Value {
    let operations = anomaly.operations.iter();
    operations
        .map(|op| json!([op.process, op.f, op.key, op.argument, op.result]))
        .collect()
}

/// Returns true if `text` has a number as large as an interned value or a named client's number.
fn has_internal_number(text: &str) -> bool {
    let mut numbers = text.split(|c: char| !c.is_ascii_digit());
    numbers.any(|digits| digits.len() >= 10)
}

#[test]
fn stale_read_identifies_the_read_state_and_write() {
    let finding = check_text(&stale_read()).finding;
    assert_eq!(finding.property.as_deref(), Some("linearizability"));
    assert_eq!(finding.counts.operations, Some(3));
    let (anomaly, details) = (&finding.anomalies[0], &finding.anomalies[0].details);
    assert_eq!(details["stale_read"], true);
    assert_eq!(details["blocked"][0]["event"], anomaly.events[0]);
    assert_eq!(details["blocked"][0]["process"], "bob");
    assert_eq!(details["state"], "\"new\"");
    assert_eq!(details["last_write"]["event"], anomaly.events[1]);
    assert_eq!(details["last_write_assumed"], false);
}

#[test]
fn other_violations_are_not_stale_reads() {
    assert_cases(
        "# The value was never written.
        0 write 1 → 1; 1 read nil → 2 => invalid; anomaly/stale_read = false
        # The blocked operation is not a read.
        0 write 1 → 1; 1 cas [nil 2] → [nil 2] => invalid; anomaly/stale_read = false
        # The newer write was never acknowledged.
        0 invoke write 1; 1 read nil → 1; 1 read nil → nil => invalid; anomaly/stale_read = false",
    );
}

#[test]
fn operations_have_the_values_of_the_file() {
    let expected = json!([
        ["bob", "read", "k", null, "old"],
        ["ann", "write", "k", "new", "new"],
        ["ann", "write", "k", "old", "old"],
    ]);
    // The longer file does not fit in the look-ahead buffer, and is read twice.
    for padding in [0, 6_000] {
        let other_key = script("9 invoke write [:other 1]; 9 ok write [:other 1]").repeat(padding);
        let finding = check_text(&(other_key + &stale_read())).finding;
        assert_eq!(operations(&finding.anomalies[0]), expected, "{padding}");
    }
}

#[test]
fn operations_include_indeterminate_ones_and_transactions() {
    let events = "0 invoke txn [[:append :x \"a\"]]; 0 fail txn nil; \
                  1 invoke txn [[:r :x nil]]; 1 ok txn [[:r :x [\"a\"]]]";
    let anomaly = &check_text(&script(events)).finding.anomalies[0];
    assert_eq!(anomaly.operations[0].result, json!([["r", "x", ["a"]]]));
    assert_eq!(anomaly.operations[1].outcome, EventKind::Fail);

    let events = "0 invoke write 1; 1 invoke read nil; 1 ok read 1; 1 invoke read nil; \
                  1 ok read nil";
    let anomaly = &check_text(&script(events)).finding.anomalies[0];
    let indices = Vec::from_iter(anomaly.operations.iter().map(|operation| operation.event));
    assert_eq!(indices, anomaly.events);
}

#[test]
fn no_output_shows_an_interned_value_or_client_number() {
    let adds: String = ('a'..='l')
        .map(|c| format!("C invoke add :{c}; C ok add :{c}; "))
        .collect();
    let large_set = adds + "C invoke read nil; C ok read [:a :b :c :d :e :f :g :h :i :j :k]";
    let table = format!(
        "--model register; C invoke write :a; C fail write :a; C read nil → :a => invalid
        --model register; C invoke write :a; C info write :a; C read nil → :b => invalid
        --model versioned-register; C read nil → [3 :a] => invalid
        --model set; C add :a → :a; C read nil → [:a :a :b] => invalid
        --model set; {large_set} => invalid
        --model stack; C push :a → :a; C pop nil → :b => invalid
        --model registers; C txn [[:r 1 nil]] → [[:r 1 :a]] => invalid
        --model fenced-lock; C release nil → nil => invalid"
    );
    for Case {
        text, mut options, ..
    } in cases(&table.replace('C', "\"ann\""))
    {
        for level in [None, Some(Level::Sequential)] {
            options.level = level;
            let result = check_with(text.as_bytes(), &options).unwrap();
            assert_eq!(result.finding.validity, Validity::Invalid, "{text}");
            let output = render(&result) + &serde_json::to_string(&result.finding).unwrap();
            assert!(!has_internal_number(&output), "{output}");
        }
    }
}

#[test]
fn lock_holders_keep_their_names() {
    let table = r#"
        given "alice" release nil; "bob" acquire nil → 8
        --model owner-aware-mutex; --initial "NAME" => invalid
        --model reentrant-lock; --initial "NAME" => invalid
        --model fenced-lock; --initial ["NAME" 7] => invalid"#;
    let tables = ["bob", "carol"].map(|name| table.replace("NAME", name));
    for Case { text, options, .. } in cases(&tables.concat()) {
        let given = check_with(text.as_bytes(), &options).unwrap();
        assert_eq!(given.finding.validity, Validity::Invalid, "{options:?}");
        let twice = script(r#""alice" acquire nil → 7; "bob" acquire nil → 8"#);
        let result = check_bytes(twice.as_bytes(), options.model, "").unwrap();
        let details = &result.finding.anomalies[0].details;
        assert_eq!(details["blocked"][0]["process"], "bob");
        assert!(details["state"].to_string().contains("alice"), "{details}");
        let output = render(&given) + &render(&result);
        assert!(!has_internal_number(&output), "{output}");
    }
    assert_cases(
        r#"given --model owner-aware-mutex; 4 release nil; 5 acquire nil → 8
        --initial 4 => valid
        --initial "4" => valid"#,
    );
}

#[test]
fn errors_show_values_as_the_file_has_them() {
    let mut messages = String::new();
    for (model, initial, events) in [
        ("register", "", r#"C invoke cas ["a" "x" "y"]"#),
        ("register", "", r#"C invoke write "a"; C ok read "a""#),
        ("register", "", "C invoke pop nil"),
        ("versioned-register", "", r#"C invoke write [1 "a" "b"]"#),
        ("set", "", r#"C invoke read nil; C ok read "a""#),
        ("queue", "", "C invoke drain nil"),
        ("registers", "{x \"a\"}", "C invoke txn [[:r 1 nil]]"),
        ("list-append", r#"["a" "a"]"#, "C invoke txn [[:r 1 nil]]"),
    ] {
        let text = script(&events.replace('C', "\"ann\""));
        let error = check_bytes(text.as_bytes(), Some(model_named(model)), initial).unwrap_err();
        let message = error_message(&error);
        assert!(!has_internal_number(&message), "{message}");
        messages += &format!("{events} => {message}\n");
    }
    insta::assert_snapshot!(messages);
}

#[test]
fn explanation_uses_client_names_and_original_values() {
    insta::assert_snapshot!(render(&check_text(&stale_read())));
}

#[test]
fn findings_are_rendered() {
    let mut text = String::new();
    for events in [
        "0 invoke write 1; 0 ok write 1",
        "0 invoke write [1 1]; 0 ok write [1 1]; 0 invoke read [2 nil]; 0 ok read [2 nil]",
        "0 invoke write [1 1]; 0 ok write [1 1]; 0 invoke read [2 nil]; 0 ok read [2 nil]; \
         0 invoke read [1 nil]; 0 ok read [1 nil]",
        "0 invoke write 1; 0 fail write 1; 0 invoke read nil; 0 ok read 1",
        "0 invoke write 1; 1 invoke read nil; 1 ok read 1; 1 invoke read nil; 1 ok read nil",
        "0 invoke acquire nil; 0 ok acquire nil; 1 invoke acquire nil; 1 ok acquire nil",
        "0 invoke add 1; 0 ok add 1; 0 invoke read nil; 0 ok read [1 1]",
        "0 invoke add 1; 0 ok add 1",
        "0 invoke read-set nil; 0 ok read-set nil",
        "0 invoke write 1; 0 fail write 1",
        "0 invoke write 1, :time 5; 0 ok write 1, :time 5",
        "0 invoke write 1, :index 0, :time 5; 0 ok write 1, :index 1",
        "0 invoke write 1, :time 30; 0 ok write 1, :time 20; 1 invoke read nil, :time 40; \
         1 ok read nil, :time 50",
        "0 invoke write 1, :index 0, :time 51; 0 ok write 1, :index 1, :time 60; \
         1 invoke read nil, :index 2, :time 10; 1 ok read nil, :index 3, :time 20",
    ] {
        text += &format!("{events}\n{}\n", messages(&check_text(&script(events))));
    }
    for events in [
        "0 invoke write 1; 0 ok write 1",
        "0 invoke write 1; 0 ok write 1; 1 invoke read nil; 1 ok read nil",
        "0 invoke write 1; 0 ok write 1; 0 invoke read nil; 0 ok read nil",
    ] {
        let result = check_at(script(events).as_bytes(), None, Level::Sequential);
        text += &format!("--level sequential: {events}\n{}\n", messages(&result));
    }
    insta::assert_snapshot!(text);
}
