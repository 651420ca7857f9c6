//! What later reads leave for open adds.
//!
//! ```text
//!   p1  ├─ add 5 ─┤                    of the 12 that were seen 5 are sure and 4 may be in it, so
//!   p2                ├─ add 4 ─┤      that all open adds before it come to 3 at least and 7 at
//!   p3             ├─ read → 12 ─┤     most
//! ```

use crate::linearizability::problem::Problem;
use crate::model::CounterStep;

/// What all later reads leave for open adds: at least and at most.
#[derive(Clone, Copy)]
pub(super) struct OpenBounds {
    pub(super) least: i64,
    pub(super) most: i64,
}

const UNBOUNDED: OpenBounds = OpenBounds {
    least: i64::MIN / 4,
    most: i64::MAX / 4,
};

/// By rank of an event: what the reads that are called after it leave for open adds.
pub(super) fn open_bounds(problem: &Problem<'_>, steps: &[CounterStep]) -> Vec<OpenBounds> {
    // At first those of each read alone, at its call.
    let mut bounds = vec![UNBOUNDED; problem.events.len()];
    // What returned before, and what is in flight and may be negative or positive.
    let (mut sure, mut least, mut most) = (0, 0, 0);
    let mut begun: Vec<(u32, i64, i64, i64)> = Vec::new();
    for event in &problem.events {
        let index = event.operation();
        match (steps[index as usize], event.is_return()) {
            _ if problem.is_open(index) => {}
            (CounterStep::Add(by), false) => {
                least += by.min(0);
                most += by.max(0);
                for (_, _, low, high) in &mut begun {
                    *low += by.min(0);
                    *high += by.max(0);
                }
            }
            (CounterStep::Add(by), true) => {
                least -= by.min(0);
                most -= by.max(0);
                sure += by;
            }
            (CounterStep::Read(_), false) => begun.push((index, sure, least, most)),
            (CounterStep::Read(seen), true) => {
                let at = begun.iter().position(|one| one.0 == index);
                let (_, sure, low, high) = begun.swap_remove(at.expect("it was called"));
                bounds[problem.calls[index as usize] as usize] = OpenBounds {
                    least: seen - sure - high,
                    most: seen - sure - low,
                };
            }
        }
    }
    let mut later = UNBOUNDED;
    for bound in bounds.iter_mut().rev() {
        let own = std::mem::replace(bound, later);
        later.least = later.least.max(own.least);
        later.most = later.most.min(own.most);
    }
    bounds
}
