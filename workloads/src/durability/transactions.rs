//! Registers that transactions write: the same question as of registers that are written alone.

use super::registers::RegisterDurabilityJudge;
use crate::check::Checker;
use crate::operation::{Op, Ret};
use crate::pairing::{Operation, OperationChecker, paired};
use crate::request::steps_in;

use ordeal_checker::verdict::Finding;

/// Looks for acknowledged writes of transactions that the final reads have lost.
pub(crate) fn txn_register_durability() -> Box<dyn Checker> {
    paired(TxnRegisterDurabilityJudge::default())
}

#[derive(Default)]
struct TxnRegisterDurabilityJudge {
    registers: RegisterDurabilityJudge,
}

impl OperationChecker for TxnRegisterDurabilityJudge {
    /// Each step as an operation of its own, at the time of all.
    fn record(&mut self, operation: &Operation) {
        let invocation = &operation.invocation;
        let event = operation.success().unwrap_or(invocation);
        for (name, key, value) in steps_in(&event.value) {
            let value = value.as_i64();
            let (op, ret) = match (name, value) {
                ("w", Some(value)) => (Op::Write { key, value }, Ret::Written),
                ("r", seen) => (Op::Read { key }, Ret::Value(seen)),
                _ => continue,
            };
            self.registers.record_as(&op, Some(&ret), operation);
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
    use ordeal_checker::verdict::Validity;
    use serde_json::json;

    /// Two registers are written together, twice; what the first one is at the end.
    fn judged(last: Option<i64>) -> Validity {
        let last = json!([["r", 1, last], ["r", 2, 21]]);
        let write = |value: i64| json!([["w", 1, value], ["w", 2, value + 1]]);
        let asked = |value| transaction(write(value).as_array().unwrap().clone());
        let history = history(&[
            (1, asked(10), Some(write(10)), ""),
            (1, asked(20), Some(write(20)), ""),
            (
                3,
                transaction([read(Key(1)), read(Key(2))]),
                Some(last),
                "final",
            ),
        ]);
        let judged = run(txn_register_durability(), &history, &DEFAULT_BUDGET);
        judged.unwrap().finding.validity
    }

    #[test]
    fn the_last_transaction_is_there_or_lost() {
        assert_eq!(judged(Some(20)), Validity::Valid);
        assert_eq!(judged(Some(10)), Validity::Invalid);
        assert_eq!(judged(None), Validity::Invalid);
        assert_eq!(judged(Some(11)), Validity::Invalid);
    }
}
