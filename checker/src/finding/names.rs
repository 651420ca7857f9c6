//! Maps the integers that models work with back to the values and client names in the history.

use serde_json::Value;

use crate::history::Process;

/// The original form of the values and client names that were interned while reading a history.
///
/// Models handle only integers, so every other value is interned as an integer from a reserved
/// range. A check must pass each value and process through this table before reporting it. The
/// default table is empty and maps every integer to itself.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Names<'a> {
    /// The interned values. The value at index `i` is interned as `FIRST_VALUE + i`.
    pub(crate) values: &'a [Value],
    /// The client names. The client at index `i` is the process `Process::NAMED + i`.
    pub(crate) clients: &'a [String],
}

impl Names<'_> {
    /// The first integer of the range that is reserved for interned values.
    pub(crate) const FIRST_VALUE: i64 = i64::MIN;

    /// Returns the value that `number` represents.
    pub(crate) fn value(&self, number: i64) -> Value {
        let index = number.checked_sub(Self::FIRST_VALUE);
        let interned = index.and_then(|index| self.values.get(usize::try_from(index).ok()?));
        interned.cloned().unwrap_or_else(|| number.into())
    }

    /// Returns the name of `process` as a string, or its number if it has no name.
    pub(crate) fn process(&self, process: Process) -> Value {
        let index = process.0.checked_sub(Process::NAMED);
        let name = index.and_then(|index| self.clients.get(usize::try_from(index).ok()?));
        name.map_or_else(|| process.0.into(), |name| name.as_str().into())
    }
}
