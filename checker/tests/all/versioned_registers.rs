//! Tests the values and initial values of versioned registers.

use ordeal_checker::check::{FileResult, ModelName};
use ordeal_checker::finding::Validity::{Invalid, Valid};

use crate::cases::assert_cases;
use crate::history_file::{check_as, edn, render};

fn check_register(events: &[&str], initial: &str) -> FileResult {
    check_as(&edn(events), Some(ModelName::VersionedRegister), initial)
}

#[test]
fn values_can_be_any_json() {
    for (one, other) in [
        ("\"a\"", "\"b\""),
        ("true", "false"),
        ("{:name \"x\"}", "{:name \"y\"}"),
        ("[1 2]", "[1 3]"),
        ("2.5", "7"),
    ] {
        for (seen, validity) in [(other, Valid), (one, Invalid)] {
            let events = [
                format!("0 write [nil {one}] → [1 {one}]"),
                format!("0 cas [nil [{one} {other}]] → [2 [{one} {other}]]"),
                format!("1 read [nil nil] → [2 {seen}]"),
            ];
            let result = check_register(&events.each_ref().map(String::as_str), "");
            assert_eq!(result.finding.validity, validity, "{}", render(&result));
        }
    }
}

#[test]
fn initial_value_can_have_any_version() {
    assert_cases(
        "given --model versioned-register; --initial 9
        # An initial value without a version is at version 1.
        0 read [nil nil] → [1 9] => valid
        0 read [nil nil] → [5 9] => invalid",
    );
    let other = check_register(&["0 read [nil nil] → [nil nil]"], "[5 8]");
    insta::assert_snapshot!(render(&other));
}
