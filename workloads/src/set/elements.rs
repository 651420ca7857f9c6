//! Checks a set for lost elements, and for reads with stale, unexpected or duplicated elements.

use super::removals::{Removal, check_and_undo};
use crate::check::Checker;
use crate::durability::{Acknowledgers, to_add, to_set_read};
use crate::pairing::{Operation, OperationChecker, paired};
use crate::placeholder;
use crate::validation::{set_elements, set_op, validated};
use ordeal_checker::anomaly::Scope;
use ordeal_checker::anomaly::lost_write::{self, Add, SetRead};
use ordeal_checker::finding::Finding;
use serde_json::Value;

/// Creates a checker that finds acknowledged elements that are missing from all final reads,
/// and removed ones that are in all of them.
pub(crate) fn set_durability() -> Box<dyn Checker> {
    checker(Scope::Durability)
}

/// Creates a checker that verifies that the reads agree, and that they contain only elements that
/// were added, each once.
pub(crate) fn set_consistency() -> Box<dyn Checker> {
    placeholder::explained(checker(Scope::Contents))
}

fn checker(scope: Scope) -> Box<dyn Checker> {
    let checker = SetChecker {
        adds: Vec::new(),
        removals: Vec::new(),
        reads: Vec::new(),
        acknowledgers: Acknowledgers::default(),
        scope,
    };
    let check_result = |element: &Option<i64>, result: &Value| match element {
        Some(_) => Ok(()),
        None => set_elements(result).map(drop),
    };
    validated(set_op, check_result, paired(checker))
}

struct SetChecker {
    adds: Vec<Add>,
    removals: Vec<Removal>,
    reads: Vec<SetRead>,
    acknowledgers: Acknowledgers,
    scope: Scope,
}

impl OperationChecker for SetChecker {
    fn record(&mut self, operation: &Operation) {
        if let Ok(Some(element)) = set_op(&operation.invocation) {
            if operation.invocation.f == "remove" {
                let removal = Removal::of(element, operation, &mut self.acknowledgers);
                return self.removals.extend(removal);
            }
            let add = to_add(element, operation, &mut self.acknowledgers);
            return self.adds.push(add);
        }
        let success = operation.success();
        self.reads.push(SetRead {
            elements: success.and_then(|event| set_elements(&event.value).ok()),
            ..to_set_read(operation)
        });
    }

    fn finding(mut self) -> Finding {
        self.adds.sort_by_key(|add| (add.invoked, add.event));
        self.reads.sort_by_key(|read| (read.invoked, read.event));
        let removals = check_and_undo(&self.removals, &self.adds, &mut self.reads);
        let mut finding = lost_write::check_set(&self.adds, &self.reads, self.scope);
        removals.add_to(&mut finding, self.scope);
        finding
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::DEFAULT_BUDGET;
    use crate::check::run;
    use crate::request::Request;
    use crate::samples::timed_events;
    use ordeal_checker::finding::Validity;
    use ordeal_checker::history::EventKind::{Invoke, Ok};
    use serde_json::json;

    /// Returns the durability and consistency findings for a history that adds 1 and 2, and ends
    /// with the final reads `first` and `second`.
    fn check(first: Value, second: Value) -> (Finding, Finding) {
        let none = Value::Null;
        let (one, two) = (Request::keyless("add", 1), Request::keyless("add", 2));
        let mut history = timed_events(&[
            (1, Invoke, 1, &one, none.clone()),
            (1, Ok, 2, &one, none.clone()),
            (1, Invoke, 3, &two, none.clone()),
            (1, Ok, 4, &two, none.clone()),
            (2, Invoke, 8, &crate::set::read_set(), none.clone()),
            (2, Ok, 9, &crate::set::read_set(), first),
            (2, Invoke, 10, &crate::set::read_set(), none.clone()),
            (2, Ok, 11, &crate::set::read_set(), second),
        ]);
        for event in &mut history[4..] {
            event.phase = Some("final".into());
        }
        let budget = DEFAULT_BUDGET;
        (
            run(set_durability(), &history, &budget).unwrap().finding,
            run(set_consistency(), &history, &budget).unwrap().finding,
        )
    }

    #[test]
    fn complete_set_is_valid() {
        let (losses, contents) = check(json!([1, 2]), json!([1, 2]));
        assert_eq!(
            (losses.validity, contents.validity),
            (Validity::Valid, Validity::Valid)
        );
    }

    #[test]
    fn element_missing_from_every_final_read_is_lost() {
        let (losses, contents) = check(json!([1]), json!([1]));
        assert_eq!(
            (losses.validity, contents.validity),
            (Validity::Invalid, Validity::Valid)
        );
        assert_eq!(
            (losses.counts.lost, losses.counts.acknowledged),
            (Some(1), Some(2))
        );
        let anomaly = &losses.anomalies[0];
        assert_eq!(
            (anomaly.kind.as_str(), anomaly.events[0]),
            ("lost_write", 2)
        );
    }

    #[test]
    fn element_missing_from_one_read_is_only_inconsistent() {
        let (losses, contents) = check(json!([1]), json!([1, 2]));
        assert_eq!(
            (losses.validity, contents.validity),
            (Validity::Valid, Validity::Invalid)
        );
    }

    #[test]
    fn unexpected_element_is_inconsistent() {
        let (losses, contents) = check(json!([1, 2, 7]), json!([1, 2, 7]));
        assert_eq!(
            (losses.validity, contents.validity),
            (Validity::Valid, Validity::Invalid)
        );
    }
}
