//! Tests that completions are matched with their invocations, and that keys keep their types.

use ordeal_checker::check::ModelName;
use ordeal_checker::finding::Validity;

use crate::history_file::{check_as, check_bytes, check_text, error_message, invalid_line};

/// Returns an invocation at the time `at` and its completion, in EDN.
fn operation(f: &str, argument: &str, kind: &str, result: &str, at: u64) -> String {
    format!(
        "{{:process 0, :type :invoke, :f :{f}, :value {argument}, :time {at}}}\n\
         {{:process 0, :type :{kind}, :f :{f}, :value {result}, :time {}}}\n",
        at + 1
    )
}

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
        let text = operation(f, argument, "ok", result, 1);
        let error = check_bytes(text.as_bytes(), Some(model), "").unwrap_err();
        assert_eq!(invalid_line(&error), 2, "{text}");
        messages += &format!("{f} {argument} → {result} => {}\n", error_message(&error));
    }
    insta::assert_snapshot!(messages);
}

#[test]
fn completion_need_not_repeat_the_arguments() {
    for (f, argument, result) in [
        ("write", "3", "nil"),
        ("write", "[7 3]", "[7 3]"),
        ("cas", "[nil 3]", "true"),
        ("cas", "[nil 3]", "[nil 3]"),
        ("cas", "[7 [nil 3]]", "[7 true]"),
    ] {
        let finding = check_text(&operation(f, argument, "ok", result, 1)).finding;
        assert_eq!(finding.validity, Validity::Valid, "{f} {argument}");
    }
}

#[test]
fn number_and_string_are_different_keys() {
    let text = operation("write", "[\"1\" 3]", "ok", "[\"1\" 3]", 1)
        + &operation("read", "[1 nil]", "ok", "[1 nil]", 3)
        + &operation("read", "[\"a\" nil]", "ok", "[\"a\" nil]", 5);
    let finding = check_text(&text).finding;
    assert_eq!(finding.validity, Validity::Valid);
    assert_eq!(finding.statistics["keys"], 3);
    let stale = text + &operation("read", "[\"1\" nil]", "ok", "[\"1\" nil]", 7);
    let finding = check_text(&stale).finding;
    assert_eq!(finding.anomalies[0].key.as_deref(), Some("\"1\""));
}

#[test]
fn history_of_failed_operations_is_unknown() {
    let finding = check_text(&operation("dequeue", "nil", "fail", "nil", 1)).finding;
    assert_eq!(finding.validity, Validity::Unknown);
    assert_eq!(finding.details["type"], "no_completed_operations");
}

#[test]
fn impossible_result_is_reported_as_unexplained() {
    let text = operation("add", "1", "ok", "1", 1) + &operation("read", "nil", "ok", "2", 3);
    let result = check_as(&text, Some(ModelName::Counter), "");
    assert_eq!(result.finding.anomalies[0].details["unexplained"], true);
}
