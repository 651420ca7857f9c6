//! A register with read, write and compare-and-set.

use serde::{Deserialize, Serialize};

use super::describe::describe_without_names;
use super::{Mark, Model};

/// A register with compare-and-set that is initially nil.
#[derive(Clone, Copy, Debug, Default)]
pub struct CasRegister;

/// An operation on a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum RegisterOp {
    /// Reads the register.
    Read,
    /// Writes a value.
    Write(i64),
    /// Writes `new` if the register holds `expect`.
    Cas {
        /// The expected value. `None` is nil.
        expect: Option<i64>,
        /// The value to write.
        new: i64,
    },
    /// Writes nil.
    WriteNil,
    /// Writes nil if the register holds `expect`.
    CasNil {
        /// The expected value. `None` is nil.
        expect: Option<i64>,
    },
}

impl RegisterOp {
    /// Creates a write of `new`, where `None` is nil.
    pub fn write(new: Option<i64>) -> RegisterOp {
        new.map_or(RegisterOp::WriteNil, RegisterOp::Write)
    }

    /// Creates a compare-and-set from `expect` to `new`, where `None` is nil.
    pub fn cas(expect: Option<i64>, new: Option<i64>) -> RegisterOp {
        match new {
            Some(new) => RegisterOp::Cas { expect, new },
            None => RegisterOp::CasNil { expect },
        }
    }

    /// Returns the expected and the new value if this is a compare-and-set.
    fn as_cas(self) -> Option<(Option<i64>, Option<i64>)> {
        match self {
            RegisterOp::Cas { expect, new } => Some((expect, Some(new))),
            RegisterOp::CasNil { expect } => Some((expect, None)),
            RegisterOp::Read | RegisterOp::Write(_) | RegisterOp::WriteNil => None,
        }
    }
}

/// The result of an operation on a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum RegisterRet {
    /// The value that a read returned. `None` is nil.
    Value(Option<i64>),
    /// The acknowledgment of a write.
    Written,
    /// Whether a compare-and-set found the expected value. `false` is checked like a read: the
    /// register must have held a different value.
    Swapped(bool),
}

/// An operation on a register together with its result, as [`Model::as_register`] returns it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegisterStep {
    /// A read that returned this value. `None` is nil.
    Read(Option<i64>),
    /// A write of this value.
    Write(i64),
    /// A compare-and-set.
    Cas {
        /// The expected value. `None` is nil.
        expect: Option<i64>,
        /// The value to write.
        new: i64,
        /// Whether the value was swapped, or `None` if the operation is indeterminate.
        swapped: Option<bool>,
    },
}

impl Model for CasRegister {
    type Op = RegisterOp;
    type Ret = RegisterRet;
    type State = Option<i64>;
    type Key = ();

    fn init(&self) -> Option<i64> {
        None
    }

    fn step(
        &self,
        state: &Option<i64>,
        op: &RegisterOp,
        ret: Option<&RegisterRet>,
    ) -> Option<Option<i64>> {
        use RegisterOp::{Cas, CasNil, Read, Write, WriteNil};
        use RegisterRet::{Swapped, Value, Written};
        match (op, ret) {
            (Read, None) => Some(*state),
            (Read, Some(Value(seen))) => (seen == state).then_some(*state),
            (Write(new), None | Some(Written)) => Some(Some(*new)),
            (WriteNil, None | Some(Written)) => Some(None),
            (Cas { expect, new }, None) => Some(if expect == state { Some(*new) } else { *state }),
            (Cas { expect, new }, Some(Swapped(true))) => (expect == state).then_some(Some(*new)),
            (CasNil { expect }, None) => Some(if expect == state { None } else { *state }),
            (CasNil { expect }, Some(Swapped(true))) => (expect == state).then_some(None),
            (Cas { expect, .. } | CasNil { expect }, Some(Swapped(false))) => {
                (expect != state).then_some(*state)
            }
            // The result belongs to a different kind of operation.
            (Read | Write(_) | WriteNil | Cas { .. } | CasNil { .. }, Some(_)) => None,
        }
    }

    fn key(&self, _: &RegisterOp) {}

    fn is_read(&self, op: &RegisterOp, ret: Option<&RegisterRet>) -> bool {
        match op {
            RegisterOp::Read => true,
            RegisterOp::Write(_) | RegisterOp::WriteNil => false,
            // Swapping a value for itself changes nothing, whether or not the comparison succeeds.
            RegisterOp::Cas { .. } | RegisterOp::CasNil { .. } => {
                let is_same = op.as_cas().is_some_and(|(expect, new)| expect == new);
                is_same || ret == Some(&RegisterRet::Swapped(false))
            }
        }
    }

    fn as_register(&self, op: &RegisterOp, ret: Option<&RegisterRet>) -> Option<RegisterStep> {
        match (op, ret) {
            (RegisterOp::Read, Some(RegisterRet::Value(seen))) => Some(RegisterStep::Read(*seen)),
            (RegisterOp::Write(new), None | Some(RegisterRet::Written)) => {
                Some(RegisterStep::Write(*new))
            }
            (RegisterOp::Cas { expect, new }, None | Some(RegisterRet::Swapped(_))) => {
                let swapped = match ret {
                    Some(RegisterRet::Swapped(swapped)) => Some(*swapped),
                    _ => None,
                };
                Some(RegisterStep::Cas {
                    expect: *expect,
                    new: *new,
                    swapped,
                })
            }
            _ => None,
        }
    }

    fn marks(&self, op: &RegisterOp, ret: Option<&RegisterRet>, emit: &mut dyn FnMut(Mark)) {
        let (found, left) = match (*op, ret) {
            (RegisterOp::Read, Some(RegisterRet::Value(seen))) => (*seen, None),
            (RegisterOp::Read | RegisterOp::WriteNil, _) => (None, None),
            (_, Some(RegisterRet::Swapped(false))) => (None, None),
            (RegisterOp::Write(new), _) => (None, Some(new)),
            // Swapping a value for itself stores nothing new, so it is handled by the next arm.
            (RegisterOp::Cas { expect, new }, _) if expect != Some(new) => (expect, Some(new)),
            (RegisterOp::Cas { expect, .. } | RegisterOp::CasNil { expect }, _) => (expect, None),
        };
        register_marks(found, left, ret.is_some()).for_each(emit);
    }

    describe_without_names!();
}

/// Returns the marks of an operation that found the value `found` in a register and stored `left`.
///
/// Without a result, the operation may not have found its value, so the mark is [`Mark::Needed`].
/// Nil has no mark, because a register can hold it without any write.
pub(super) fn register_marks(
    found: Option<i64>,
    left: Option<i64>,
    has_result: bool,
) -> impl Iterator<Item = Mark> {
    let found = found.map(|value| {
        if has_result {
            Mark::Seen(0, value)
        } else {
            Mark::Needed(0, value)
        }
    });
    found.into_iter().chain(left.map(|new| Mark::Left(0, new)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn step_checks_the_result_and_treats_nil_like_any_value() {
        use RegisterRet::{Swapped, Value, Written};
        let (read, empty) = (RegisterOp::Read, RegisterOp::write(None));
        let (from_nil, to_nil) = (
            RegisterOp::cas(None, Some(4)),
            RegisterOp::cas(Some(1), None),
        );
        let cas = RegisterOp::cas(Some(1), Some(2));
        for (state, op, ret, next) in [
            (None, read, Some(Value(None)), Some(None)),
            (Some(1), read, Some(Value(None)), None),
            (None, read, Some(Written), None),
            (Some(1), empty, Some(Written), Some(None)),
            (None, from_nil, Some(Swapped(true)), Some(Some(4))),
            (Some(1), from_nil, Some(Swapped(true)), None),
            (Some(1), to_nil, Some(Swapped(true)), Some(None)),
            (None, to_nil, Some(Swapped(true)), None),
            // An unswapped compare-and-set requires a different value.
            (Some(2), to_nil, Some(Swapped(false)), Some(Some(2))),
            (Some(1), to_nil, Some(Swapped(false)), None),
            (Some(3), cas, Some(Swapped(false)), Some(Some(3))),
            (Some(1), cas, Some(Swapped(false)), None),
            // An indeterminate one swaps only on a match.
            (Some(1), to_nil, None, Some(None)),
            (Some(2), to_nil, None, Some(Some(2))),
            (Some(1), cas, None, Some(Some(2))),
            (Some(3), cas, None, Some(Some(3))),
        ] {
            let actual = CasRegister.step(&state, &op, ret.as_ref());
            assert_eq!(actual, next, "{state:?} {op:?} {ret:?}");
        }
        let nil_to_nil = RegisterOp::cas(None, None);
        assert!(CasRegister.is_read(&nil_to_nil, None) && !CasRegister.is_read(&to_nil, None));
    }
}
