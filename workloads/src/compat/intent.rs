//! Streams of [`Op`]s whose compare-and-sets are completed from the values that a worker has seen.
//!
//! The stream of intents depends only on the seed. The operations also depend on the target's
//! responses.

use super::op::{Op, Ret};
use crate::operation::Key;
use crate::register::REMEMBERED_KEYS_MAX;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// An operation that may still need an expected value.
#[deprecated(note = "use `workload::Generator`, which returns complete requests")]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Intent {
    /// A complete operation.
    Op(Op),
    /// A compare-and-set that expects the value that this worker last saw in the register.
    CasSeen {
        /// The register.
        #[serde(rename = "cas-seen")]
        key: Key,
        /// The new value.
        new: i64,
    },
}

impl Intent {
    /// Completes the operation with the values in `seen`.
    pub fn with(self, seen: &LastValues) -> Op {
        match self {
            Intent::Op(op) => op,
            Intent::CasSeen { key, new } => Op::Cas {
                key,
                expect: seen.last(key),
                new,
            },
        }
    }
}

impl fmt::Display for Intent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Intent::Op(op) => op.fmt(f),
            Intent::CasSeen { key, new } => write!(f, "cas {key} last-seen → {new}"),
        }
    }
}

/// The operation stream of one worker.
#[deprecated(note = "use `workload::Generator`")]
pub trait Generator: Send {
    /// Returns the next operation to perform.
    fn next_intent(&mut self) -> Intent;
}

impl<F: FnMut() -> Intent + Send> Generator for std::iter::RepeatWith<F> {
    fn next_intent(&mut self) -> Intent {
        self.next().expect("`RepeatWith` is endless")
    }
}

/// The value that one worker last saw in each register.
#[deprecated(note = "use `workload::Generator::learn`")]
#[derive(Clone, Debug, Default)]
pub struct LastValues(BTreeMap<Key, Option<i64>>);

/// The former name of [`LastValues`].
pub use LastValues as Seen;

impl LastValues {
    /// Returns the value last seen under `key`, or `None` if the register was empty or never seen.
    pub fn last(&self, key: Key) -> Option<i64> {
        self.0.get(&key).copied().flatten()
    }

    /// Records the value that a successful operation read or wrote.
    pub fn learn(&mut self, op: &Op, ret: &Ret) {
        let value = match (op, ret) {
            (Op::Read { .. }, Ret::Value(value)) => *value,
            (Op::Write { value, .. }, Ret::Written) => Some(*value),
            (Op::Cas { new, .. }, Ret::Swapped(true)) => Some(*new),
            _ => return,
        };
        let Some(key) = op.key() else { return };
        self.0.insert(key, value);
        if self.0.len() > REMEMBERED_KEYS_MAX {
            self.0.pop_first();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cas_expects_the_last_seen_value() {
        let (key, new, mut seen) = (Key(1), 9, LastValues::default());
        let cas = |expect| Op::Cas { key, expect, new };
        assert_eq!(Intent::CasSeen { key, new }.with(&seen), cas(None));
        seen.learn(&Op::Read { key }, &Ret::Value(Some(4)));
        assert_eq!(Intent::CasSeen { key, new }.with(&seen), cas(Some(4)));
        seen.learn(&cas(Some(4)), &Ret::Swapped(false));
        assert_eq!(seen.last(key), Some(4));
    }

    #[test]
    fn old_keys_are_evicted() {
        let mut seen = LastValues::default();
        for key in (0..1_000).map(Key) {
            seen.learn(&Op::Write { key, value: 1 }, &Ret::Written);
        }
        assert_eq!(seen.0.len(), REMEMBERED_KEYS_MAX);
        assert_eq!(seen.last(Key(999)), Some(1));
    }
}
