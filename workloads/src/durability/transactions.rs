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
    use crate::samples::finding_of;
    use ordeal_checker::finding::Validity::{Invalid, Valid};

    #[test]
    fn final_read_must_show_the_last_transaction() {
        let text = r#"1 txn [["w",1,10],["w",2,11]] → [["w",1,10],["w",2,11]];
            1 txn [["w",1,20],["w",2,21]] → [["w",1,20],["w",2,21]];
            3 txn [["r",1,null],["r",2,null]] final → [["r",1,LAST],["r",2,21]]"#;
        let check = |last| finding_of(txn_register_durability(), &text.replace("LAST", last));
        let results = ["20", "10", "null", "11"].map(|last| check(last).validity);
        assert_eq!(results, [Valid, Invalid, Invalid, Invalid]);
    }
}
