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
    use crate::samples::timed_events;
    use ordeal_checker::budget::Budget;
    use ordeal_checker::finding::Validity;
    use ordeal_checker::history::EventKind::{Invoke, Ok};
    use serde_json::json;

    fn check(read: serde_json::Value) -> CheckResult {
        let key = Key(1);
        let write = |value: i64| Request::of("write", key, value);
        let none = json!(null);
        let history = timed_events(&[
            (1, Invoke, 1, &write(1), none.clone()),
            (1, Ok, 2, &write(1), none.clone()),
            (1, Invoke, 3, &write(2), none.clone()),
            (1, Ok, 4, &write(2), none.clone()),
            (
                2,
                Invoke,
                5,
                &Request::of("read", key, serde_json::Value::Null),
                none.clone(),
            ),
            (
                2,
                Ok,
                6,
                &Request::of("read", key, serde_json::Value::Null),
                read,
            ),
        ]);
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
        let key = Key(1);
        let none = json!(null);
        let mut lines = Vec::new();
        let (write, read) = (
            |value: i64| Request::of("write", key, value),
            Request::of("read", key, serde_json::Value::Null),
        );
        // A repeated value forces a search, and this many operations make the search need memory.
        let round = [write(1), write(2), read.clone(), write(1)];
        let ops = round.iter().cycle().take(6000);
        for (at, op) in (1_u64..).step_by(2).zip(ops) {
            lines.push((1, Invoke, at, op, none.clone()));
            let is_last = at > 11_990;
            let seen = if *op == read {
                json!(if is_last { 1 } else { 2 })
            } else {
                json!(null)
            };
            lines.push((1, Ok, at + 1, op, seen));
        }
        let validity = |bytes_max| {
            let budget = Budget {
                bytes_max,
                ..DEFAULT_BUDGET
            };
            let finding = run(linearizable(), &timed_events(&lines), &budget);
            finding.unwrap().finding.validity
        };
        assert_eq!(validity(1 << 20), Validity::Invalid);
        assert_eq!(validity(0), Validity::Unknown);
    }
}
