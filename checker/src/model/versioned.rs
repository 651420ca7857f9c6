//! A register whose responses include a version number.

use serde::{Deserialize, Serialize};

use super::describe::describe_without_names;
use super::register::register_marks;
use super::{Mark, Model};

/// A register that starts as nil at version 0. Each write increments the version.
///
/// ```
/// use ordeal_checker::model::{Model, VersionedOp, VersionedRegister, VersionedRet};
///
/// let written_as = |version: i64| {
///     let result = VersionedRet::Changed { version: Some(version) };
///     let initial = VersionedRegister.init();
///     VersionedRegister.step(&initial, &VersionedOp::Write(7), Some(&result))
/// };
/// assert_eq!(written_as(1), Some((1, Some(7))));
/// assert_eq!(written_as(2), None); // version 2 requires an earlier write
/// ```
#[derive(Clone, Copy, Debug, Default)]
pub struct VersionedRegister;

/// An operation on a versioned register.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum VersionedOp {
    /// Reads the value and the version.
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
}

/// The result of an operation on a versioned register. A version of `None` matches any version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum VersionedRet {
    /// The result of a read. As the result of a write, it sets the version and the value
    /// unconditionally, which models a register that does not start at version 0.
    Seen {
        /// The version, if the response includes it.
        version: Option<i64>,
        /// The value. `None` is nil.
        value: Option<i64>,
    },
    /// The acknowledgment of a write or a successful compare-and-set.
    Changed {
        /// The new version, if the response includes it.
        version: Option<i64>,
    },
    /// The compare-and-set found a value other than the expected one, and changed nothing.
    Refused,
}

type VersionedValue = (i64, Option<i64>);

impl Model for VersionedRegister {
    type Op = VersionedOp;
    type Ret = VersionedRet;
    type State = VersionedValue;
    type Key = ();

    fn init(&self) -> VersionedValue {
        (0, None)
    }

    fn step(
        &self,
        &(current, held): &VersionedValue,
        op: &VersionedOp,
        ret: Option<&VersionedRet>,
    ) -> Option<VersionedValue> {
        use VersionedOp::{Cas, Read, Write};
        use VersionedRet::{Changed, Refused, Seen};
        let is_version = |reported: Option<i64>, version: i64| {
            reported.is_none_or(|reported| reported == version)
        };
        let same = (current, held);
        let changed = |new: i64| (current + 1, Some(new));
        match (*op, ret.copied()) {
            (Read, None) => Some(same),
            (Read, Some(Seen { version, value })) => {
                (is_version(version, current) && value == held).then_some(same)
            }
            (Write(new), None) => Some(changed(new)),
            (Cas { expect, new }, None) if expect == held => Some(changed(new)),
            (Cas { .. }, None) => Some(same),
            (Write(_), Some(Seen { version, value })) => Some((version?, value)),
            (Write(new), Some(Changed { version })) => {
                is_version(version, current + 1).then(|| changed(new))
            }
            (Cas { expect, new }, Some(Changed { version })) => {
                (expect == held && is_version(version, current + 1)).then(|| changed(new))
            }
            (Cas { expect, .. }, Some(Refused)) => (expect != held).then_some(same),
            _ => None,
        }
    }

    fn key(&self, _: &VersionedOp) {}

    fn is_read(&self, op: &VersionedOp, ret: Option<&VersionedRet>) -> bool {
        *op == VersionedOp::Read || ret == Some(&VersionedRet::Refused)
    }

    fn marks(&self, op: &VersionedOp, ret: Option<&VersionedRet>, emit: &mut dyn FnMut(Mark)) {
        let (found, left) = match (*op, ret) {
            (VersionedOp::Read, Some(VersionedRet::Seen { value, .. })) => (*value, None),
            (VersionedOp::Read, _) | (_, Some(VersionedRet::Refused)) => (None, None),
            (VersionedOp::Write(_), Some(VersionedRet::Seen { value: None, .. })) => (None, None),
            (VersionedOp::Write(new), _) => (None, Some(new)),
            (VersionedOp::Cas { expect, new }, _) => (expect, Some(new)),
        };
        register_marks(found, left, ret.is_some()).for_each(emit);
    }

    describe_without_names!();
}
