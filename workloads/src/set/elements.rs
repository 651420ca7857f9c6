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
    use crate::samples::finding_of;
    use ordeal_checker::finding::Validity::{Invalid, Valid};

    /// Returns the durability and consistency findings for a history that adds 1 and 2, and ends
    /// with the final reads `first` and `second`.
    fn check(first: &str, second: &str) -> [Finding; 2] {
        let text =
            format!("1 add 1; 1 add 2; 2 read-set final → {first}; 2 read-set final → {second}");
        [set_durability(), set_consistency()].map(|checker| finding_of(checker, &text))
    }

    #[test]
    fn incomplete_read_or_unexpected_element_is_only_inconsistent() {
        for (first, second, contents) in [
            ("[1, 2]", "[1, 2]", Valid),
            ("[1]", "[1, 2]", Invalid),
            ("[1, 2, 7]", "[1, 2, 7]", Invalid),
        ] {
            let validities = check(first, second).map(|it| it.validity);
            assert_eq!(validities, [Valid, contents], "{first}");
        }
    }

    #[test]
    fn element_missing_from_every_final_read_is_lost() {
        let [losses, contents] = check("[1]", "[1]");
        assert_eq!((losses.validity, contents.validity), (Invalid, Valid));
        assert_eq!(losses.counts.lost, Some(1));
        assert_eq!(losses.counts.acknowledged, Some(2));
        assert_eq!(losses.anomalies[0].kind, "lost_write");
        assert_eq!(losses.anomalies[0].events[0], 2);
    }
}
