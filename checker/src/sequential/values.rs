//! Values of registers that somebody still has to see.
//!
//! ```text
//!   p1   ··· │ write 2               the register holds 1, and p2 will read that:
//!   p2   ··· │ write 7, read → 1     nobody writes 1 again, so that p1 has to wait
//! ```

use rustc_hash::FxHashMap;

use super::ObjectOperation;
use crate::model::{Model, RegisterStep};

/// A value of one register; nil is one.
type RegisterValue = (u32, Option<i64>);

/// How many operations that are not done yet see a value, and how many may put it there.
#[derive(Clone, Copy, Debug, Default)]
struct RemainingAccesses {
    readers: u32,
    writers: u32,
}

/// What is left to be done to registers.
pub(super) struct RemainingValues {
    left: FxHashMap<RegisterValue, RemainingAccesses>,
    /// What each register holds.
    held: Vec<Option<i64>>,
}

/// The value that this step has seen there, and the one that it may leave.
fn sees_and_leaves(step: RegisterStep) -> (Option<Option<i64>>, Option<i64>) {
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
    /// Nothing, unless all of these are operations on registers that are nil at first.
    pub(super) fn of<M: Model>(
        model: &M,
        operations: &[&ObjectOperation<'_, M>],
        begin: &[M::State],
    ) -> Option<RemainingValues> {
        let init = model.init();
        if begin.iter().any(|state| *state != init) {
            return None;
        }
        let mut values = RemainingValues {
            left: FxHashMap::default(),
            held: vec![None; begin.len()],
        };
        for one in operations {
            let (op, ret) = one.op_and_result();
            let step = model.as_register(op, ret)?;
            values.count(one.object, step, 1);
        }
        Some(values)
    }

    fn count(&mut self, object: u32, step: RegisterStep, by: i32) {
        let (seen, left) = sees_and_leaves(step);
        if let Some(seen) = seen {
            let left = self.left.entry((object, seen)).or_default();
            left.readers = left.readers.wrapping_add_signed(by);
        }
        if let Some(new) = left {
            let left = self.left.entry((object, Some(new))).or_default();
            left.writers = left.writers.wrapping_add_signed(by);
        }
    }

    /// True where somebody has to see that value, and nobody can put it there.
    fn is_missed(&self, value: RegisterValue) -> bool {
        let left = self.left.get(&value).copied().unwrap_or_default();
        left.readers > 0 && left.writers == 0
    }

    /// True where somebody has to see what never was there.
    pub(super) fn is_hopeless(&self) -> bool {
        let mut values = self.left.keys();
        values.any(|value| self.held[value.0 as usize] != value.1 && self.is_missed(*value))
    }

    /// What that register holds.
    pub(super) fn held(&self, object: u32) -> Option<i64> {
        self.held[object as usize]
    }

    /// Does that; false where somebody waits in vain for what was there before.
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
        after == before || !self.is_missed((object, before))
    }

    /// Takes it back; the register held that before.
    pub(super) fn undo(&mut self, object: u32, step: RegisterStep, before: Option<i64>) {
        self.count(object, step, 1);
        self.held[object as usize] = before;
    }
}
