//! Checks that the complete history of each register is linearizable.

use crate::adapter::adapted;
use crate::check::Checker;
use crate::model_check::model_checker_at;
use crate::validation::register_op;
use ordeal_checker::check::{Level, ModelName};
use ordeal_checker::history::{Event, EventKind};
use std::borrow::Cow;

/// Creates a checker for the linearizability of each register. It rejects other operations.
pub(crate) fn linearizable() -> Box<dyn Checker> {
    consistency(None)
}

/// Creates a checker like [`linearizable`], for any level.
pub(crate) fn consistency(level: Option<Level>) -> Box<dyn Checker> {
    adapted(
        model_checker_at(ModelName::Register, None, level),
        |event| {
            if event.kind == EventKind::Invoke {
                register_op(event)?;
            }
            Ok(as_write_of_nil(event))
        },
    )
}

/// Rewrites a `delete` as a `write` of nil, which the register model supports.
fn as_write_of_nil(event: &Event) -> Cow<'_, Event> {
    match event.f.as_str() {
        "delete" => Cow::Owned(Event {
            f: "write".into(),
            value: serde_json::Value::Null,
            ..event.clone()
        }),
        _ => Cow::Borrowed(event),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::run;
    use crate::check::{CheckResult, DEFAULT_BUDGET};
    use crate::operation::Key;
    use crate::request::Request;
    use crate::samples::{SampleOperation, history};
    use ordeal_checker::budget::Budget;
    use ordeal_checker::finding::Validity;
    use serde_json::{Value, json};

    fn write(value: i64) -> SampleOperation<'static> {
        (
            1,
            Request::of("write", Key(1), value),
            Some(Value::Null),
            "",
        )
    }

    fn read(process: u64, result: Value) -> SampleOperation<'static> {
        (process, Request::of("read", Key(1), ()), Some(result), "")
    }

    fn check(result: Value) -> CheckResult {
        let history = history(&[write(1), write(2), read(2, result)]);
        run(linearizable(), &history, &DEFAULT_BUDGET).unwrap()
    }

    #[test]
    fn stale_read_is_reported_with_its_events() {
        assert_eq!(check(json!(2)).finding.validity, Validity::Valid);
        let result = check(json!(1));
        let diagram = result.explanation.expect("a violation has a diagram");
        assert!(!diagram.is_empty());
        let stale = result.finding;
        assert_eq!(stale.validity, Validity::Invalid);
        assert!(stale.anomalies[0].events.contains(&4), "{stale:?}");
        assert_eq!(stale.anomalies[0].key.as_deref(), Some("k1"));
        assert!(stale.anomalies[0].lines.contains(&5), "{stale:?}");
    }

    #[test]
    fn emptied_register_is_not_linearizable() {
        assert_eq!(check(json!(null)).finding.validity, Validity::Invalid);
    }

    #[test]
    fn exhausted_memory_budget_gives_unknown() {
        // A repeated value forces a search, and this many operations make the search need memory.
        let round = |seen: i64| [write(1), write(2), read(1, json!(seen)), write(1)];
        let lines: Vec<_> = [2; 1499].into_iter().chain([1]).flat_map(round).collect();
        let validity = |bytes_max| {
            let budget = Budget {
                bytes_max,
                ..DEFAULT_BUDGET
            };
            let finding = run(linearizable(), &history(&lines), &budget);
            finding.unwrap().finding.validity
        };
        assert_eq!(validity(1 << 20), Validity::Invalid);
        assert_eq!(validity(0), Validity::Unknown);
    }
}
