//! Tests that every model treats `[key value]`, as Jepsen's `independent` writes it, like a
//! separate key field.

use ordeal_checker::finding::Validity;

use crate::cases::{SAMPLES, assert_cases, cases};
use crate::exported::exported;
use crate::history_file::{
    check_as, check_text, error_message, invalid_line, rejection, render, script,
};

/// Returns the history `text`, in EDN, with the `key` in a field and with it in the values.
fn with_key(text: &str, key: u8) -> [String; 2] {
    let in_values = text.replace(":value ", &format!(":value [{key} "));
    [
        text.replace("}\n", &format!(", :key {key}}}\n")),
        in_values.replace("}\n", "]}\n"),
    ]
}

#[test]
fn every_model_accepts_a_key_in_the_value() {
    for case in cases(SAMPLES) {
        let detected = check_text(&case.text).model;
        let [in_field, in_values] = with_key(&case.text, 1);
        for text in [case.text, in_field, in_values] {
            for text in [exported(&text), text] {
                let result = check_as(&text, case.options.model, "");
                let validity = result.finding.validity.to_string();
                assert_eq!(validity, case.result, "{text}{}", render(&result));
                assert_eq!(check_text(&text).model, detected, "{text}");
            }
        }
    }
}

/// The same ID under one key would be a duplicate.
#[test]
fn different_keys_in_values_are_different_objects() {
    assert_cases(
        "0 generate [1 nil] → [1 5]; 0 generate [2 nil] → [2 5];
        0 generate [2 nil] → [2 6] => valid",
    );
}

#[test]
fn transactions_under_different_keys_share_no_objects() {
    let read = script("0 txn [[:r :x nil]] → [[:r :x nil]]");
    for f in ["append", "w"] {
        let writes = with_key(&script(&format!("0 txn [[:{f} :x 1]] → nil")), 1);
        for (place, write) in writes.into_iter().enumerate() {
            let [same, other] =
                [1, 2].map(|key| check_text(&(write.clone() + &with_key(&read, key)[place])));
            assert_eq!(other.finding.validity, Validity::Valid, "{write}");
            assert_eq!(same.finding.validity, Validity::Invalid);
            assert!(render(&same).contains("1/x"), "{}", render(&same));
        }
    }
}

#[test]
fn completion_with_another_key_is_rejected() {
    let mut messages = String::new();
    for (f, requested, completed) in [
        ("dequeue", "[1 nil]", "[2 5]"),
        ("drain", "[1 nil]", "[2 [5]]"),
        ("generate", "[1 nil]", "[2 5]"),
        ("read", "[1 nil]", "[2 5]"),
    ] {
        let text = script(&format!("0 {f} {requested} → {completed}"));
        let error = rejection(&text);
        assert_eq!(invalid_line(&error), 2, "{error}");
        messages += &format!("{f} => {}\n", error_message(&error));
    }
    insta::assert_snapshot!(messages);
}
