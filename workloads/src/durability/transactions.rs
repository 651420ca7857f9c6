//! Durability of registers that are written in transactions, by reduction to plain registers.

use super::registers::RegisterDurabilityChecker;
use crate::check::Checker;

use crate::pairing::{Operation, OperationChecker, paired};
use crate::request::steps_in;

use ordeal_checker::finding::Finding;
use ordeal_checker::model::{RegisterOp, RegisterRet};

/// Creates a checker that finds acknowledged transactional writes that the final reads have lost.
pub(crate) fn txn_register_durability() -> Box<dyn Checker> {
    paired(TxnRegisterDurabilityChecker::default())
}

#[derive(Default)]
struct TxnRegisterDurabilityChecker {
    registers: RegisterDurabilityChecker,
}

impl OperationChecker for TxnRegisterDurabilityChecker {
    /// Records each step as a separate operation with the timing and outcome of its transaction.
    fn record(&mut self, operation: &Operation) {
        let invocation = &operation.invocation;
        let event = operation.success().unwrap_or(invocation);
        for (name, key, value) in steps_in(&event.value) {
            let value = value.as_i64();
            let (op, ret) = match (name, value) {
                ("w", Some(value)) => (RegisterOp::Write(value), RegisterRet::Written),
                ("r", seen) => (RegisterOp::Read, RegisterRet::Value(seen)),
                _ => continue,
            };
            self.registers.record_as(key, &op, Some(&ret), operation);
        }
    }

    fn finding(self) -> Finding {
        self.registers.finding()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Key;
    use crate::check::DEFAULT_BUDGET;
    use crate::check::run;
    use crate::request::{read, transaction};
    use crate::samples::history;
    use ordeal_checker::finding::Validity;
    use serde_json::json;

    /// Checks a history in which two transactions each write two registers, and the first register
    /// ends with `last`.
    fn check(last: Option<i64>) -> Validity {
        let last = json!([["r", 1, last], ["r", 2, 21]]);
        let write = |value: i64| json!([["w", 1, value], ["w", 2, value + 1]]);
        let request = |value| transaction(write(value).as_array().unwrap().clone());
        let history = history(&[
            (1, request(10), Some(write(10)), ""),
            (1, request(20), Some(write(20)), ""),
            (
                3,
                transaction([read(Key(1)), read(Key(2))]),
                Some(last),
                "final",
            ),
        ]);
        let result = run(txn_register_durability(), &history, &DEFAULT_BUDGET);
        result.unwrap().finding.validity
    }

    #[test]
    fn final_read_must_show_the_last_transaction() {
        assert_eq!(check(Some(20)), Validity::Valid);
        assert_eq!(check(Some(10)), Validity::Invalid);
        assert_eq!(check(None), Validity::Invalid);
        assert_eq!(check(Some(11)), Validity::Invalid);
    }
}
