//! A register that counts its changes, and says so in each answer.

use serde::{Deserialize, Serialize};

use super::register::{nil_or, register_marks};
use super::{Mark, Model};

/// A register, nil and of version 0 until first written; each change makes the next version.
///
/// ```
/// use ordeal_checker::model::{Model, VersionedOp, VersionedRegister, VersionedRet};
///
/// let written_as = |version: i64| {
///     let told = VersionedRet::Changed { version: Some(version) };
///     let first = VersionedRegister.init();
///     VersionedRegister.step(&first, &VersionedOp::Write(7), Some(&told))
/// };
/// assert_eq!(written_as(1), Some((1, Some(7))));
/// assert_eq!(written_as(2), None); // somebody else wrote before
/// ```
#[derive(Clone, Copy, Debug, Default)]
pub struct VersionedRegister;

/// What can be asked of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum VersionedOp {
    /// Its value and its version.
    Read,
    /// Give it this value.
    Write(i64),
    /// Give it `new` if it holds `expect`; nil can be expected too.
    Cas {
        /// The value that must be there.
        expect: Option<i64>,
        /// The value to put there.
        new: i64,
    },
}

/// What it answers; a version of `None` was not told.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum VersionedRet {
    /// What was read; of a write, what it left whatever was there: so a register begins that has
    /// changed before.
    Seen {
        /// Its version.
        version: Option<i64>,
        /// The value; `None` is nil.
        value: Option<i64>,
    },
    /// It was changed, which made that version.
    Changed {
        /// The new one.
        version: Option<i64>,
    },
    /// The compare-and-set found another value.
    Refused,
}

/// A version and a value.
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
        let is = |told: Option<i64>, version: i64| told.is_none_or(|told| told == version);
        let same = (current, held);
        let changed = |new: i64| (current + 1, Some(new));
        match (*op, ret.copied()) {
            (Read, None) => Some(same),
            (Read, Some(Seen { version, value })) => {
                (is(version, current) && value == held).then_some(same)
            }
            (Write(new), None) => Some(changed(new)),
            (Cas { expect, new }, None) if expect == held => Some(changed(new)),
            (Cas { .. }, None) => Some(same),
            (Write(_), Some(Seen { version, value })) => Some((version?, value)),
            (Write(new), Some(Changed { version })) => {
                is(version, current + 1).then(|| changed(new))
            }
            (Cas { expect, new }, Some(Changed { version })) => {
                (expect == held && is(version, current + 1)).then(|| changed(new))
            }
            (Cas { expect, .. }, Some(Refused)) => (expect != held).then_some(same),
            _ => None,
        }
    }

    fn key(&self, _: &VersionedOp) {}

    fn is_read(&self, op: &VersionedOp, ret: Option<&VersionedRet>) -> bool {
        *op == VersionedOp::Read || ret == Some(&VersionedRet::Refused)
    }

    fn marks(&self, op: &VersionedOp, ret: Option<&VersionedRet>, say: &mut dyn FnMut(Mark)) {
        let (found, left) = match (*op, ret) {
            (VersionedOp::Read, Some(VersionedRet::Seen { value, .. })) => (*value, None),
            (VersionedOp::Read, _) | (_, Some(VersionedRet::Refused)) => (None, None),
            (VersionedOp::Write(_), Some(VersionedRet::Seen { value: None, .. })) => (None, None),
            (VersionedOp::Write(new), _) => (None, Some(new)),
            (VersionedOp::Cas { expect, new }, _) => (expect, Some(new)),
        };
        register_marks(found, left, ret.is_some()).for_each(say);
    }

    fn describe(&self, op: &VersionedOp, ret: Option<&VersionedRet>) -> String {
        let asked = match op {
            VersionedOp::Read => "read".to_owned(),
            VersionedOp::Write(new) => format!("write {new}"),
            VersionedOp::Cas { expect, new } => format!("cas {}→{new}", nil_or(*expect)),
        };
        let of = |version: &Option<i64>| {
            version.map_or_else(String::new, |version| format!(" (version {version})"))
        };
        match ret {
            None => format!("{asked} (result unknown)"),
            Some(VersionedRet::Seen { version, value }) if matches!(op, VersionedOp::Write(_)) => {
                format!("write {}{}", nil_or(*value), of(version))
            }
            Some(VersionedRet::Seen { version, value }) => {
                format!("{asked} → {}{}", nil_or(*value), of(version))
            }
            Some(VersionedRet::Changed { version }) => format!("{asked}{}", of(version)),
            Some(VersionedRet::Refused) => format!("{asked} (found another value)"),
        }
    }

    fn describe_state(&self, (version, value): &VersionedValue) -> String {
        format!("{} in version {version}", nil_or(*value))
    }

    fn describe_instead(
        &self,
        (version, value): &VersionedValue,
        op: &VersionedOp,
        _: Option<&VersionedRet>,
    ) -> Option<String> {
        Some(match op {
            VersionedOp::Read => format!("return {} in version {version}", nil_or(*value)),
            VersionedOp::Cas { expect, .. } if expect != value => {
                format!("find {}", nil_or(*value))
            }
            VersionedOp::Write(_) | VersionedOp::Cas { .. } => {
                format!("make version {}", version + 1)
            }
        })
    }
}
