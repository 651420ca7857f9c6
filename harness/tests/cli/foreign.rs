//! Control characters in files, plans and arguments never reach the terminal.

use crate::script::assert_exit;
use crate::{Finish, Results, ordeal, stderr, stdout};
use serde_json::{Value, json};
use std::process::Output;

tests! {
    check_and_export_escape_control_characters,
    plans_paths_and_flags_are_escaped,
}

/// A color code, a window title, a bell, a C1 escape, a carriage return and a right-to-left
/// override.
const CONTROLS: &str = "\u{1b}[31m\u{1b}]0;owned\u{7}\u{9b}1A\rVALID\u{202e}DILAV\u{2069}\u{7f}";

/// Returns stdout and stderr of `output`, after asserting that they have no control characters.
fn escaped_output(output: &Output) -> String {
    let text = format!("{}{}", stdout(output), stderr(output));
    let is_control = |c: char| {
        let is_bidi =
            ('\u{202a}'..='\u{202e}').contains(&c) || ('\u{2066}'..='\u{2069}').contains(&c);
        is_bidi || (c.is_control() && c != '\n')
    };
    let found: Vec<char> = text.chars().filter(|c| is_control(*c)).collect();
    assert!(found.is_empty(), "{found:?} in {text:?}");
    text
}

/// Writes a history in which the list with the key `value` loses an element, so that the report
/// includes `value`. Returns its path.
fn history(dir: &Results, value: &str) -> String {
    let event = |index: u64, kind: &str, process: u64, step: Value| {
        json!({ "index": index, "time": index, "type": kind, "process": process, "f": "txn",
            "value": [step] })
    };
    let events = json!([
        event(0, "invoke", 0, json!(["append", value, 1])),
        event(1, "ok", 0, json!(["append", value, 1])),
        event(2, "invoke", 1, json!(["r", value, null])),
        event(3, "ok", 1, json!(["r", value, []])),
    ]);
    dir.write("history\u{1b}[31m.json", events.to_string())
}

fn check_and_export_escape_control_characters() {
    let dir = Results::new();
    let path = history(&dir, CONTROLS);
    for flags in [&[][..], &["--explain"], &["--json"]] {
        let output = ordeal(&["check", &path]).args(flags).exits(1);
        let text = escaped_output(&output);
        assert!(text.contains("\\u001b]0;owned\\u0007"), "{text}");
        if flags == ["--json"] {
            let json: Value = serde_json::from_str(&stdout(&output)).unwrap();
            assert_eq!(json[0]["path"], path, "the escaped path round-trips");
        }
    }
    let first = ordeal(&["export", &path]).finish();
    assert!(escaped_output(&first).contains("\\u001b[31m"));
    let second = ordeal(&["export", &dir.write("again.edn", &first.stdout)]).finish();
    assert_eq!(stdout(&second), stdout(&first));
}

fn plans_paths_and_flags_are_escaped() {
    let results = Results::new();
    for text in [
        "nemesis = \"\\u001b[31mkill\"".to_owned(),
        format!("seed = 1 # {CONTROLS}\n{CONTROLS} = 2"),
        "node_flags = [\"--\\u202elogs\"]\nseed = 1".to_owned(),
    ] {
        let plan = results.write("plan\u{9b}2J.toml", text);
        escaped_output(&results.run(&[&plan, "--dry-run"]));
    }
    for flags in [
        &["--nemesis", CONTROLS][..],
        &["--workload", CONTROLS],
        &["--time", CONTROLS],
        &[CONTROLS],
        &["--\u{1b}[31m"],
    ] {
        let output = results.run(flags);
        assert_exit(&output, 64);
        escaped_output(&output);
    }
    let path = format!("{}/{CONTROLS}", results.path().display());
    for command in [
        &["clean", "--results", &path][..],
        &["check", &path],
        &["export", &path],
    ] {
        escaped_output(&ordeal(command).finish());
    }
}
