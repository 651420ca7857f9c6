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
    use crate::check::{DEFAULT_BUDGET, run};
    use crate::samples::script;
    use ordeal_checker::finding::Validity;

    #[test]
    fn stale_read_is_reported_with_its_events() {
        let [fresh, empty, result] = ["2", "null", "1"].map(|seen| {
            let events = script(&format!("1 write k1 1; 1 write k1 2; 2 read k1 → {seen}"));
            run(linearizable(), &events, &DEFAULT_BUDGET).unwrap()
        });
        assert_eq!(fresh.finding.validity, Validity::Valid);
        assert_eq!(empty.finding.validity, Validity::Invalid);
        let diagram = result.explanation.expect("a violation has a diagram");
        assert!(!diagram.is_empty());
        let stale = result.finding;
        assert_eq!(stale.validity, Validity::Invalid);
        assert!(stale.anomalies[0].events.contains(&4), "{stale:?}");
        assert_eq!(stale.anomalies[0].key.as_deref(), Some("k1"));
        assert!(stale.anomalies[0].lines.contains(&5), "{stale:?}");
    }

    #[test]
    fn exhausted_memory_budget_gives_unknown() {
        // A repeated value forces a search, and this many operations make the search need memory.
        let round = |seen| format!("1 write k1 1; 1 write k1 2; 1 read k1 → {seen}; 1 write k1 1;");
        let events = script(&(round(2).repeat(1499) + &round(1)));
        let validity = |bytes_max| {
            let mut budget = DEFAULT_BUDGET;
            budget.bytes_max = bytes_max;
            let result = run(linearizable(), &events, &budget);
            result.unwrap().finding.validity
        };
        assert_eq!(validity(1 << 20), Validity::Invalid);
        assert_eq!(validity(0), Validity::Unknown);
    }
}
