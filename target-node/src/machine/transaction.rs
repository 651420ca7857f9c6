//! Atomic multi-key transactions with guards.

use std::collections::BTreeMap;

use super::command::Outcome;
use super::kv::{Kv, OperationError, Versioned};
use crate::protocol::{Compare, Guard, GuardTarget, MicroOp};
use crate::raft::Index;

impl Kv {
    /// Runs the transaction of the log entry at `index`. If an operation fails, the earlier ones
    /// are rolled back and the entire transaction is rejected.
    pub(super) fn transact(
        &mut self,
        index: Index,
        guards: &[Guard],
        then: Vec<MicroOp>,
        otherwise: Vec<MicroOp>,
    ) -> Outcome {
        let succeeded = guards.iter().all(|guard| self.holds(guard));
        let mut ops = if succeeded { then } else { otherwise };
        // The undo log: each key's record before the transaction first changed it.
        let mut before = BTreeMap::new();
        for (position, op) in ops.iter_mut().enumerate() {
            if !matches!(op, MicroOp::Read { .. }) && !before.contains_key(op.key()) {
                before.insert(op.key().to_owned(), self.get(op.key()).cloned());
            }
            if let Err(error) = self.perform(index, op) {
                // Do not reword: this text is part of the session hash (see `Outcome`).
                let prefix = format!("operation {position}, on {:?}: ", op.key());
                self.undo(before);
                return error.outcome(&prefix);
            }
        }
        Outcome::Transaction { succeeded, ops }
    }

    fn undo(&mut self, before: BTreeMap<String, Option<Versioned>>) {
        for (key, found) in before {
            self.replace(&key, found);
        }
    }

    fn perform(&mut self, index: Index, op: &mut MicroOp) -> Result<(), OperationError> {
        match op {
            MicroOp::Read { key, value } => {
                *value = self.get(key).map(|found| found.value.clone());
            }
            MicroOp::Write { key, value } => {
                self.set(index, key, value.clone());
            }
            MicroOp::Append { key, element } => {
                self.append(index, key, element.clone())?;
            }
            MicroOp::Add { key, delta } => {
                self.add(index, key, *delta)?;
            }
            MicroOp::Delete { key } => {
                self.replace(key, None);
            }
        }
        Ok(())
    }

    fn holds(&self, guard: &Guard) -> bool {
        let found = self.get(&guard.key);
        let number = |of: fn(&Versioned) -> u64| found.map_or(0, of);
        let (found, expected) = match &guard.target {
            GuardTarget::Value(value) => {
                let is_same = found.is_some_and(|found| found.value == *value);
                return match guard.compare {
                    Compare::Equal => is_same,
                    Compare::NotEqual => !is_same,
                    // Deserialization rejects guards that compare values by order.
                    Compare::Less | Compare::Greater => false,
                };
            }
            GuardTarget::Version(expected) => (number(|found| found.version), *expected),
            GuardTarget::ModIndex(expected) => (number(|found| found.mod_index), *expected),
            GuardTarget::CreateIndex(expected) => (number(|found| found.create_index), *expected),
        };
        match guard.compare {
            Compare::Equal => found == expected,
            Compare::NotEqual => found != expected,
            Compare::Less => found < expected,
            Compare::Greater => found > expected,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn parse<T: serde::de::DeserializeOwned>(list: Value) -> Vec<T> {
        serde_json::from_value(list).unwrap()
    }

    /// Returns whether the guards held, and the results.
    fn results(outcome: Outcome) -> (bool, Value) {
        match outcome {
            Outcome::Transaction { succeeded, ops } => (succeeded, json!(ops)),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn operations_see_earlier_writes_and_share_an_index() {
        let mut kv = Kv::default();
        let all = json!([
            ["w", "x", 1],
            ["add", "x", 2],
            ["r", "x", null],
            ["append", "l", "a"],
            ["append", "l", "b"],
            ["r", "l", null],
            ["delete", "x", null],
            ["r", "x", null]
        ]);
        let (succeeded, results) = results(kv.transact(7, &[], parse(all), vec![]));
        assert!(succeeded);
        assert_eq!(results[2], json!(["r", "x", 3]));
        assert_eq!(results[5], json!(["r", "l", ["a", "b"]]));
        assert_eq!(results[7], json!(["r", "x", null]));
        let list = kv.get("l").unwrap();
        assert_eq!((list.mod_index, list.version), (7, 2));
    }

    #[test]
    fn guards_select_the_branch() {
        let mut kv = Kv::default();
        kv.transact(3, &[], parse(json!([["w", "x", 1]])), vec![]);
        let cases = [
            (json!({"key": "x", "value": 1}), true),
            (json!({"key": "x", "value": 2}), false),
            (
                json!({"key": "x", "value": 2, "compare": "not_equal"}),
                true,
            ),
            (json!({"key": "x", "version": 1}), true),
            (json!({"key": "y", "version": 0}), true),
            (
                json!({"key": "y", "value": 1, "compare": "not_equal"}),
                true,
            ),
            (json!({"key": "x", "mod_index": 4, "compare": "less"}), true),
            (
                json!({"key": "x", "mod_index": 3, "compare": "less"}),
                false,
            ),
            (
                json!({"key": "x", "create_index": 2, "compare": "greater"}),
                true,
            ),
        ];
        for (guard, expected) in cases {
            let read = parse(json!([["r", "x", null]]));
            let (succeeded, ops) = results(kv.transact(9, &parse(json!([guard])), read, vec![]));
            assert_eq!(succeeded, expected, "{guard}");
            assert_eq!(ops.as_array().unwrap().len(), usize::from(expected));
        }
        let both = json!([{"key": "x", "value": 1}, {"key": "y", "value": 1}]);
        let outcome = kv.transact(9, &parse(both), vec![], parse(json!([["w", "y", 1]])));
        assert!(!results(outcome).0);
        assert!(kv.get("y").is_some());
    }

    #[test]
    fn failed_operation_rolls_back_the_transaction() {
        let mut kv = Kv::default();
        let first = json!([["w", "x", "text"], ["append", "l", 1]]);
        kv.transact(1, &[], parse(first), vec![]);
        let before = kv.clone();
        let all = json!([
            ["append", "l", 2],
            ["w", "new", 1],
            ["delete", "l", null],
            ["w", "new", 2],
            ["add", "x", 1]
        ]);
        let outcome = kv.transact(2, &[], parse(all), vec![]);
        let Outcome::Refused { reason } = outcome else {
            panic!("{outcome:?}")
        };
        insta::assert_snapshot!(reason);
        assert_eq!(kv, before);
    }
}
