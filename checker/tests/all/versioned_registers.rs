//! Registers that tell their versions: which values they have, and how they begin.

use ordeal_checker::judge::{FileVerdict, ModelName};
use ordeal_checker::verdict::Validity::{Invalid, Valid};

use crate::foreign_files::{answer, edn, said};

fn judged(events: &[&str], initial: &str) -> FileVerdict {
    let model = Some(ModelName::VersionedRegister);
    answer(edn(events).as_bytes(), model, initial).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn values_may_be_anything() {
    for (one, other) in [
        ("\"a\"", "\"b\""),
        ("true", "false"),
        ("{:name \"x\"}", "{:name \"y\"}"),
        ("[1 2]", "[1 3]"),
        ("2.5", "7"),
    ] {
        for (seen, validity) in [(other, Valid), (one, Invalid)] {
            let events = [
                format!("0 invoke write [nil {one}]"),
                format!("0 ok write [1 {one}]"),
                format!("0 invoke cas [nil [{one} {other}]]"),
                format!("0 ok cas [2 [{one} {other}]]"),
                "1 invoke read [nil nil]".to_owned(),
                format!("1 ok read [2 {seen}]"),
            ];
            let answer = judged(&events.each_ref().map(String::as_str), "");
            assert_eq!(answer.finding.validity, validity, "{}", said(&answer));
        }
    }
}

#[test]
fn one_may_begin_in_any_version() {
    let read = ["0 invoke read [nil nil]", "0 ok read [5 9]"];
    let written = ["0 invoke write [nil 3]", "0 ok write [6 3]"];
    let compared = ["0 invoke cas [nil [9 3]]", "0 ok cas [6 [9 3]]"];
    let text = ["0 invoke read [nil nil]", "0 ok read [5 \"a\"]"];
    let both = [read, written].concat();
    for (events, first) in [
        (&read[..], "[5,9]"),
        (&both, "[5,9]"),
        (&compared, "[5,9]"),
        (&written, "[5,null]"),
        (&text, "[5,\"a\"]"),
    ] {
        let unsaid = judged(events, "");
        assert_eq!(unsaid.finding.validity, Invalid, "{}", said(&unsaid));
        let words = format!("would explain it: --initial '{first}'");
        let summary = &unsaid.finding.summary;
        assert!(summary.ends_with(&words), "{summary}");
        let answer = judged(events, first);
        assert_eq!(answer.finding.validity, Valid, "{}", said(&answer));
    }
    // A value alone was written once.
    let first = ["0 invoke read [nil nil]", "0 ok read [1 9]"];
    assert_eq!(judged(&first, "9").finding.validity, Valid);
    let answer = judged(&read, "9");
    assert_eq!(answer.finding.validity, Invalid, "{}", said(&answer));
    let other = judged(&["0 invoke read [nil nil]", "0 ok read [nil nil]"], "[5 8]");
    let words = "the first write 8 (version 5)";
    assert!(said(&other).contains(words), "{}", said(&other));
}
