//! Tests locks whose clients have names, both in findings and in initial values.

use ordeal_checker::check::{FileResult, ModelName};
use ordeal_checker::finding::Validity::Invalid;

use crate::cases::assert_cases;
use crate::history_file::{check_as, edn, render};

const OWNED: [ModelName; 3] = [
    ModelName::OwnerAwareMutex,
    ModelName::ReentrantLock,
    ModelName::FencedLock,
];

fn check_lock(model: ModelName, events: &[&str], initial: &str) -> FileResult {
    check_as(&edn(events), Some(model), initial)
}

/// A history that is valid only if alice holds the lock initially.
const HELD: [&str; 2] = ["\"alice\" release nil → nil", "\"bob\" acquire nil → 8"];

#[test]
fn initial_holder_can_be_a_name() {
    for model in OWNED {
        let holder = |name: &str| match model {
            ModelName::FencedLock => format!("[{name:?},7]"),
            _ => format!("{name:?}"),
        };
        for other in ["bob", "carol"] {
            let given = check_lock(model, &HELD, &holder(other));
            assert_eq!(given.finding.validity, Invalid, "{model} {other}");
            assert!(!render(&given).contains("21474836"), "{}", render(&given));
        }
    }
    assert_cases(
        r#"given --model owner-aware-mutex; 4 release nil → nil; 5 acquire nil → 8
        --initial 4 => valid
        --initial "4" => valid"#,
    );
}

#[test]
fn findings_refer_to_clients_by_name() {
    let twice = ["\"alice\" acquire nil → 7", "\"bob\" acquire nil → 8"];
    for model in OWNED {
        let result = check_lock(model, &twice, "");
        let details = &result.finding.anomalies[0].details;
        assert_eq!(details["blocked"][0]["process"], "bob");
        assert!(
            details["state"].as_str().unwrap().contains("alice"),
            "{details}"
        );
        assert!(!render(&result).contains("21474836"), "{}", render(&result));
    }
}
