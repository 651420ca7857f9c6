//! Atomic transactions on several registers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::describe::describe_without_names;
use super::{Mark, Model};

/// Numbered registers that are initially nil, modeled as one object whose operations are
/// transactions. Linearizability of this object is strict serializability of the transactions.
#[derive(Clone, Copy, Debug, Default)]
pub struct Registers;

/// One step of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum RegistersOp {
    /// Reads the register with this number.
    Read(i64),
    /// Writes the second value to the register with the first number.
    Write(i64, i64),
}

impl Model for Registers {
    type Op = Vec<RegistersOp>;
    /// The value of each read in the transaction, in order.
    type Ret = Vec<Option<i64>>;
    type State = BTreeMap<i64, i64>;
    type Key = ();

    fn init(&self) -> BTreeMap<i64, i64> {
        BTreeMap::new()
    }

    fn step(
        &self,
        state: &BTreeMap<i64, i64>,
        op: &Vec<RegistersOp>,
        ret: Option<&Vec<Option<i64>>>,
    ) -> Option<BTreeMap<i64, i64>> {
        let mut next = state.clone();
        let mut seen = ret.map(|ret| ret.iter());
        for step in op {
            match step {
                RegistersOp::Write(register, value) => {
                    next.insert(*register, *value);
                }
                RegistersOp::Read(register) => {
                    if let Some(seen) = &mut seen
                        && seen.next()? != &next.get(register).copied()
                    {
                        return None;
                    }
                }
            }
        }
        seen.is_none_or(|mut rest| rest.next().is_none())
            .then_some(next)
    }

    fn key(&self, _: &Vec<RegistersOp>) {}

    fn is_read(&self, op: &Vec<RegistersOp>, _: Option<&Vec<Option<i64>>>) -> bool {
        op.iter().all(|step| matches!(step, RegistersOp::Read(_)))
    }

    /// Emits no mark for a read of a register that the same transaction has already written,
    /// because that read does not depend on another transaction.
    fn marks(
        &self,
        op: &Vec<RegistersOp>,
        ret: Option<&Vec<Option<i64>>>,
        emit: &mut dyn FnMut(Mark),
    ) {
        let mut seen = ret.into_iter().flatten();
        for (at, step) in op.iter().enumerate() {
            match *step {
                RegistersOp::Write(register, value) => emit(Mark::Left(register, value)),
                RegistersOp::Read(register) => {
                    let is_write = |step: &RegistersOp| match *step {
                        RegistersOp::Write(to, _) => to == register,
                        RegistersOp::Read(_) => false,
                    };
                    let value = seen.next().copied().flatten();
                    if let Some(value) = value.filter(|_| !op[..at].iter().any(is_write)) {
                        emit(Mark::Seen(register, value));
                    }
                }
            }
        }
    }

    fn state_bytes(&self, state: &BTreeMap<i64, i64>) -> usize {
        // A B-tree node has space for 11 entries, and holds about 8.
        state.len().div_ceil(8) * 12 * size_of::<(i64, i64)>()
    }

    describe_without_names!();
}
