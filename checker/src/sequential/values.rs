//! Prunes the search for registers by tracking the values that must still be read.
//!
//! ```text
//!   p1   ··· │ write 2               the register holds 1, which p2 must still read, and no
//!   p2   ··· │ write 7, read → 1     operation writes 1 again, so p1's write has to wait
//! ```

use rustc_hash::FxHashMap;

use super::ObjectOperation;
use crate::model::RegisterStep;

/// The index of a register and one of its values, with `None` for nil.
type RegisterValue = (u32, Option<i64>);

/// The numbers of unapplied operations that must observe a value, and that may write it.
#[derive(Clone, Copy, Debug, Default)]
struct RemainingAccesses {
    readers: u32,
    writers: u32,
}

/// The accesses of all unapplied operations, by register and value.
pub(super) struct RemainingValues {
    remaining: FxHashMap<RegisterValue, RemainingAccesses>,
    /// The current value of each register.
    held: Vec<Option<i64>>,
}

/// Returns the value that `step` must observe, and the value that it may write.
fn read_and_written(step: RegisterStep) -> (Option<Option<i64>>, Option<i64>) {
    match step {
        RegisterStep::Read(seen) => (Some(seen), None),
        RegisterStep::Write(new) => (None, Some(new)),
        RegisterStep::Cas {
            expect,
            new,
            swapped,
        } => match swapped {
            Some(true) => (Some(expect), Some(new)),
            Some(false) => (None, None),
            None => (None, Some(new)),
        },
    }
}

impl RemainingValues {
    /// Counts the accesses of `operations` to `objects` registers that are initially nil. Returns
    /// `None` unless all of them are register operations.
    pub(super) fn of(operations: &[ObjectOperation], objects: usize) -> Option<RemainingValues> {
        let mut values = RemainingValues {
            remaining: FxHashMap::default(),
            held: vec![None; objects],
        };
        for one in operations {
            values.count(one.object, one.register_step?, 1);
        }
        Some(values)
    }

    fn count(&mut self, object: u32, step: RegisterStep, by: i32) {
        let (seen, written) = read_and_written(step);
        if let Some(seen) = seen {
            let remaining = self.remaining.entry((object, seen)).or_default();
            remaining.readers = remaining.readers.wrapping_add_signed(by);
        }
        if let Some(new) = written {
            let remaining = self.remaining.entry((object, Some(new))).or_default();
            remaining.writers = remaining.writers.wrapping_add_signed(by);
        }
    }

    /// Returns true if an unapplied operation must observe `value`, and none can write it.
    fn is_unobtainable(&self, value: RegisterValue) -> bool {
        let remaining = self.remaining.get(&value).copied().unwrap_or_default();
        remaining.readers > 0 && remaining.writers == 0
    }

    /// Returns true if an operation must observe a value that is neither current nor ever written.
    pub(super) fn is_hopeless(&self) -> bool {
        let mut values = self.remaining.keys();
        values.any(|value| self.held[value.0 as usize] != value.1 && self.is_unobtainable(*value))
    }

    /// Returns the current value of the register `object`.
    pub(super) fn held(&self, object: u32) -> Option<i64> {
        self.held[object as usize]
    }

    /// Applies `step`. Returns false if it overwrites a value that must still be read and cannot be
    /// written again.
    pub(super) fn step(&mut self, object: u32, step: RegisterStep) -> bool {
        self.count(object, step, -1);
        let before = self.held(object);
        let after = match step {
            RegisterStep::Read(_) => before,
            RegisterStep::Write(new) => Some(new),
            RegisterStep::Cas { expect, new, .. } if expect == before => Some(new),
            RegisterStep::Cas { .. } => before,
        };
        self.held[object as usize] = after;
        after == before || !self.is_unobtainable((object, before))
    }

    /// Undoes `step`, restoring the register to the value `before`.
    pub(super) fn undo(&mut self, object: u32, step: RegisterStep, before: Option<i64>) {
        self.count(object, step, 1);
        self.held[object as usize] = before;
    }
}
