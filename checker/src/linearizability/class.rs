//! Equal operations are interchangeable: all of one kind, with one result, form a class.
//!
//! ```text
//!   p1   ├── write 1 ──────────┤        two writes of 1, both possible now:
//!   p2      ├── write 1 ──┤             use p2's, which must be done first
//! ```
//!
//! **Why that is enough.** If some order uses p1's now and p2's later, exchange the two: the steps
//! are the same; p2's was called before now; p1's returns after p2's does, so it may come where
//! p2's was. So only the first to return of each class has to be tried, and a hundred concurrent
//! writes of five values are five possibilities. An open operation returns last of all, so it comes
//! after every equal one, and among open ones the first called comes first.

use super::object::States;
use super::problem::Problem;

/// Steps are remembered up to that many pairs of class and state.
const TABLE_MAX: usize = 1 << 22;
const UNKNOWN: u32 = u32::MAX;
const IMPOSSIBLE: u32 = u32::MAX - 1;

/// The classes of a problem, its states by number, and the steps between them.
pub(crate) struct Classes<'p> {
    problem: &'p Problem<'p>,
    /// Per operation: its class.
    pub(crate) of: Vec<u32>,
    /// Per operation: one number for all that ask the same, whatever the result.
    pub(crate) op_number: Vec<u32>,
    /// Per class: true where it changes no state.
    pub(crate) is_read: Vec<bool>,
    /// Per class: true once a step of it was impossible somewhere.
    pub(crate) can_fail: Vec<bool>,
    states: &'p mut dyn States,
    /// Per state, per class: the state after. Empty where it would be too large.
    table: Vec<u32>,
}

impl<'p> Classes<'p> {
    /// Some of the states may have their numbers already.
    pub(crate) fn new(problem: &'p Problem<'p>, states: &'p mut dyn States) -> Self {
        let kinds = problem.kinds();
        let mut classes = Classes {
            problem,
            of: kinds.class,
            op_number: kinds.op_number,
            can_fail: vec![false; kinds.is_read.len()],
            is_read: kinds.is_read,
            states,
            table: Vec::new(),
        };
        classes.grow();
        classes
    }

    /// What the states and the steps between them take.
    pub(crate) fn bytes(&self) -> usize {
        self.states.bytes() + self.table.len() * size_of::<u32>()
    }

    pub(crate) fn count(&self) -> usize {
        self.is_read.len()
    }

    /// The state before anything was done.
    pub(crate) fn init(&mut self) -> u32 {
        let init = self.states.init();
        self.grow();
        init
    }

    /// How many states are numbered.
    pub(crate) fn states_count(&self) -> usize {
        self.states.count()
    }

    /// Makes room for the steps from every state, up to a limit.
    fn grow(&mut self) {
        let cells = self.states.count() * self.count();
        if cells > self.table.len() && cells <= TABLE_MAX {
            self.table.resize(cells, UNKNOWN);
        }
    }

    /// One operation of each class.
    pub(crate) fn examples(&self) -> Vec<u32> {
        let mut is_new = vec![true; self.count()];
        (0..)
            .zip(&self.of)
            .filter(|(_, class)| std::mem::replace(&mut is_new[**class as usize], false))
            .map(|(index, _)| index)
            .collect()
    }

    /// The state after `index`, if it is possible.
    #[inline]
    pub(crate) fn step(&mut self, state: u32, index: u32) -> Option<u32> {
        let class = self.of[index as usize];
        let cell = state as usize * self.count() + class as usize;
        match self.table.get(cell) {
            Some(&IMPOSSIBLE) => None,
            Some(&next) if next != UNKNOWN => Some(next),
            _ => self.first_step(state, index, cell),
        }
    }

    /// The same where the table does not have it at `cell` yet.
    #[inline(never)]
    fn first_step(&mut self, state: u32, index: u32, cell: usize) -> Option<u32> {
        let class = self.of[index as usize];
        let next = self.states.step(state, self.problem.of_object(index));
        self.grow();
        if let Some(known) = self.table.get_mut(cell) {
            *known = next.unwrap_or(IMPOSSIBLE);
        }
        if next.is_none() {
            self.can_fail[class as usize] = true;
        }
        next
    }
}

/// Per operation, the bit that stands for it while it is live: free again after its return. Open
/// operations have a sequence of their own.
pub(crate) fn slots(problem: &Problem<'_>) -> Vec<u32> {
    let mut slots = vec![0; problem.calls.len()];
    let mut free: Vec<u32> = Vec::new();
    let (mut live, mut open) = (0, 0);
    for event in &problem.events {
        let index = event.operation() as usize;
        if event.is_return() {
            free.push(slots[index]);
        } else if problem.is_open(event.operation()) {
            slots[index] = open;
            open += 1;
        } else {
            slots[index] = free.pop().unwrap_or_else(|| {
                live += 1;
                live - 1
            });
        }
    }
    slots
}

/// Hash of anything, for callers that need one number.
pub(crate) fn mix(value: u64) -> u128 {
    let low = scramble(value.wrapping_add(0x9E37_79B9_7F4A_7C15));
    let high = scramble(value ^ 0xD1B5_4A32_D192_ED03);
    u128::from(high) << 64 | u128::from(low)
}

/// The finalizer of SplitMix64 (Steele, Lea and Flood 2014): a bijection without visible pattern.
fn scramble(value: u64) -> u64 {
    let mixed = (value ^ (value >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    mixed ^ (mixed >> 31)
}
