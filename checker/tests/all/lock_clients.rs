//! Locks whose clients have names: those are told, and may be said.

use ordeal_checker::judge::{FileVerdict, ModelName};
use ordeal_checker::verdict::Validity::{Invalid, Valid};

use crate::foreign_files::{answer, edn, said};

const OWNED: [ModelName; 3] = [
    ModelName::OwnerAwareMutex,
    ModelName::ReentrantLock,
    ModelName::FencedLock,
];

fn judged(model: ModelName, events: &[&str], initial: &str) -> FileVerdict {
    let answer = answer(edn(events).as_bytes(), Some(model), initial);
    answer.unwrap_or_else(|error| panic!("{model} {initial}: {error}"))
}

/// Whoever gives it back had it.
const HELD: [&str; 4] = [
    "\"alice\" invoke release nil",
    "\"alice\" ok release nil",
    "\"bob\" invoke acquire nil",
    "\"bob\" ok acquire 8",
];

#[test]
fn who_holds_a_lock_at_first_is_said_by_name() {
    for model in OWNED {
        let holder = |name: &str| match model {
            ModelName::FencedLock => format!("[{name:?},7]"),
            _ => format!("{name:?}"),
        };
        let unsaid = judged(model, &HELD, "");
        assert_eq!(unsaid.finding.validity, Invalid, "{model}");
        let words = format!("would explain it: --initial '{}'", holder("alice"));
        let summary = &unsaid.finding.summary;
        assert!(summary.ends_with(&words), "{model}: {summary}");
        let given = judged(model, &HELD, &holder("alice"));
        assert_eq!(given.finding.validity, Valid, "{}", said(&given));
        for other in ["bob", "carol"] {
            let given = judged(model, &HELD, &holder(other));
            assert_eq!(given.finding.validity, Invalid, "{model} {other}");
            assert!(!said(&given).contains("21474836"), "{}", said(&given));
        }
    }
    let numbered = HELD.map(|event| event.replace("\"alice\"", "4").replace("\"bob\"", "5"));
    let numbered = numbered.each_ref().map(String::as_str);
    for initial in ["4", "\"4\""] {
        let given = judged(ModelName::OwnerAwareMutex, &numbered, initial);
        assert_eq!(given.finding.validity, Valid, "{}", said(&given));
    }
}

#[test]
fn who_has_a_name_is_told_by_it() {
    let twice = [
        "\"alice\" invoke acquire nil",
        "\"alice\" ok acquire 7",
        "\"bob\" invoke acquire nil",
        "\"bob\" ok acquire 8",
    ];
    for model in OWNED {
        let told = said(&judged(model, &twice, ""));
        assert!(told.contains("bob's acquire by bob"), "{told}");
        assert!(told.contains("client alice"), "{told}");
        assert!(!told.contains("21474836"), "{told}");
    }
}
