//! Tests the values and initial values of versioned registers.

use ordeal_checker::check::{FileResult, ModelName};
use ordeal_checker::finding::Validity::{Invalid, Valid};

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
    let read = ["0 read [nil nil] → [5 9]"];
    let written = ["0 write [nil 3] → [6 3]"];
    let compared = ["0 cas [nil [9 3]] → [6 [9 3]]"];
    let text = ["0 read [nil nil] → [5 \"a\"]"];
    let both = [read, written].concat();
    for (events, first) in [
        (&read[..], "[5,9]"),
        (&both, "[5,9]"),
        (&compared, "[5,9]"),
        (&written, "[5,null]"),
        (&text, "[5,\"a\"]"),
    ] {
        let unspecified = check_register(events, "");
        assert_eq!(unspecified.finding.validity, Invalid, "{unspecified:?}");
        assert_eq!(
            unspecified.finding.details["initial_hint"]["value"].to_string(),
            first
        );
        let result = check_register(events, first);
        assert_eq!(result.finding.validity, Valid, "{}", render(&result));
    }
    // An initial value without a version is at version 1.
    let first = ["0 read [nil nil] → [1 9]"];
    assert_eq!(check_register(&first, "9").finding.validity, Valid);
    let result = check_register(&read, "9");
    assert_eq!(result.finding.validity, Invalid, "{}", render(&result));
    let other = check_register(&["0 read [nil nil] → [nil nil]"], "[5 8]");
    insta::assert_snapshot!(render(&other));
}
