//! Tests that completions are matched with their invocations, and that keys keep their types.

use ordeal_checker::check::ModelName;

use crate::cases::assert_cases;
use crate::history_file::{check_bytes, error_message, invalid_line, script};

#[test]
fn mismatched_completion_is_rejected_with_its_line() {
    use ModelName::{ListAppend, Register, Registers, RwRegister};
    let mut messages = String::new();
    for (f, argument, result, model) in [
        ("write", "3", "4", Register),
        ("write", "\"a\"", "\"b\"", Register),
        ("cas", "[nil 3]", "[1 2]", Register),
        ("write", "[7 3]", "[8 3]", Register),
        ("txn", "[[:r 1 nil]]", "[[:r 2 5]]", Registers),
        ("txn", "[[:r 1 nil]]", "[[:r 2 [5]]]", ListAppend),
        ("txn", "[[:append 1 2]]", "[[:append 1 3]]", ListAppend),
        ("txn", "[[:w 1 2]]", "[[:w 1 2] [:r 1 2]]", RwRegister),
    ] {
        let text = script(&format!("0 {f} {argument} → {result}"));
        let error = check_bytes(text.as_bytes(), Some(model), "").unwrap_err();
        assert_eq!(invalid_line(&error), 2, "{text}");
        messages += &format!("{f} {argument} → {result} => {}\n", error_message(&error));
    }
    insta::assert_snapshot!(messages);
}

#[test]
fn completion_need_not_repeat_the_arguments() {
    assert_cases(
        "0 write 3 → nil => valid
        0 write [7 3] → [7 3] => valid
        0 cas [nil 3] → true => valid
        0 cas [nil 3] → [nil 3] => valid
        0 cas [7 [nil 3]] → [7 true] => valid",
    );
}

#[test]
fn number_and_string_are_different_keys() {
    assert_cases(
        r#"given 0 write ["1" 3] → ["1" 3]; 0 read [1 nil] → [1 nil]
        0 read ["a" nil] → ["a" nil] => valid; statistics/keys = 3
        0 read ["1" nil] → ["1" nil] => invalid; anomalies/0/key = "\"1\"""#,
    );
}

#[test]
fn impossible_result_is_reported_as_unexplained() {
    assert_cases(
        "--model counter; 0 add 1 → 1; 0 read nil → 2 => invalid; anomaly/unexplained = true",
    );
}
