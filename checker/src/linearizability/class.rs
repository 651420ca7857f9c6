//! Groups interchangeable operations. Operations with the same request and result form a *class*.
//!
//! ```text
//!   p1   ├── write 1 ──────────┤        both writes of 1 are candidates;
//!   p2      ├── write 1 ──┤             use p2's, which returns first
//! ```
//!
//! **Soundness.** Suppose that an order uses p1's write now and p2's later. Exchanging the two
//! gives the same steps and still respects real time: p2's write has already been invoked, and p1's
//! returns after p2's, so it can take the later position. A search therefore needs to try only the
//! first operation of each class to return, and 100 concurrent writes of five values give only five
//! choices. An indeterminate operation never returns, so it comes after the completed operations of
//! its class. Among indeterminate operations, the earliest invocation comes first.

use super::object::States;
use super::problem::Problem;

/// The maximum number of (state, class) transitions to cache.
const TABLE_MAX: usize = 1 << 22;
const UNKNOWN: u32 = u32::MAX;
const IMPOSSIBLE: u32 = u32::MAX - 1;

/// The operation classes of a problem, with a cache of the transitions between numbered states.
pub(crate) struct Classes<'p> {
    /// The class of each operation.
    pub(crate) of: Vec<u32>,
    /// For each operation, a number that it shares with all operations that have the same request,
    /// regardless of the result.
    pub(crate) op_number: Vec<u32>,
    /// For each class, whether its operations leave the state unchanged.
    pub(crate) is_read: Vec<bool>,
    /// For each class, whether it has been found illegal in some state.
    pub(crate) can_fail: Vec<bool>,
    states: &'p mut dyn States,
    /// The next state for each state and class. It stops growing at [`TABLE_MAX`] entries.
    table: Vec<u32>,
}

impl<'p> Classes<'p> {
    /// Classifies the operations of `problem`. `states` may already contain states.
    pub(crate) fn new(problem: &Problem<'_>, states: &'p mut dyn States) -> Self {
        let kinds = problem.object.kinds();
        let mut classes = Classes {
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

    /// Returns the memory used by the states and the transition cache, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.states.bytes() + self.table.len() * size_of::<u32>()
    }

    pub(crate) fn count(&self) -> usize {
        self.is_read.len()
    }

    /// Returns the initial state.
    pub(crate) fn init(&mut self) -> u32 {
        let init = self.states.init();
        self.grow();
        init
    }

    /// Returns the number of states discovered so far.
    pub(crate) fn states_count(&self) -> usize {
        self.states.count()
    }

    /// Extends the transition cache to cover every known state, unless it would exceed the limit.
    fn grow(&mut self) {
        let cells = self.states.count() * self.count();
        if cells > self.table.len() && cells <= TABLE_MAX {
            self.table.resize(cells, UNKNOWN);
        }
    }

    /// Returns one operation from each class.
    pub(crate) fn examples(&self) -> Vec<u32> {
        let mut is_new = vec![true; self.count()];
        (0..)
            .zip(&self.of)
            .filter(|(_, class)| std::mem::replace(&mut is_new[**class as usize], false))
            .map(|(index, _)| index)
            .collect()
    }

    /// Returns the state after operation `index`, or `None` if it is illegal in `state`.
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

    /// Computes a transition that is not cached, and stores it at `cell` if the cache covers it.
    #[inline(never)]
    fn first_step(&mut self, state: u32, index: u32, cell: usize) -> Option<u32> {
        let class = self.of[index as usize];
        let next = self.states.step(state, index);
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

/// Assigns each operation a slot: its bit position in the set of linearized in-flight operations. A
/// slot is reused after its operation returns. Indeterminate operations are numbered separately.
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

/// Returns a 128-bit hash of `value`.
pub(crate) fn mix(value: u64) -> u128 {
    let low = scramble(value.wrapping_add(0x9E37_79B9_7F4A_7C15));
    let high = scramble(value ^ 0xD1B5_4A32_D192_ED03);
    u128::from(high) << 64 | u128::from(low)
}

/// Applies the SplitMix64 finalizer (Steele, Lea and Flood 2014), a bijective bit mixer.
fn scramble(value: u64) -> u64 {
    let mixed = (value ^ (value >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    mixed ^ (mixed >> 31)
}
