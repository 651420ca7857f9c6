//! Bounds the total of the indeterminate adds by the results of later reads.
//!
//! ```text
//!   p1  ├─ add 5 ─┤                    the read includes the 5 and may include the 4, so the
//!   p2                ├─ add 4 ─┤      indeterminate adds before it sum to between 3 and 7
//!   p3             ├─ read → 12 ─┤
//! ```

use crate::linearizability::problem::Problem;
use crate::model::CounterStep;

/// The range in which the sum of the indeterminate adds that take effect must lie to explain later
/// reads.
#[derive(Clone, Copy)]
pub(super) struct OpenBounds {
    pub(super) least: i64,
    pub(super) most: i64,
}

const UNBOUNDED: OpenBounds = OpenBounds {
    least: i64::MIN / 4,
    most: i64::MAX / 4,
};

/// Returns, for each event, the tightest bounds that the reads invoked after it put on the sum of
/// the indeterminate adds.
pub(super) fn open_bounds(problem: &Problem<'_>, steps: &[CounterStep]) -> Vec<OpenBounds> {
    // First, the bounds of each read alone, stored at its call.
    let mut bounds = vec![UNBOUNDED; problem.events.len()];
    // The sum of the returned adds, and of the negative and the positive in-flight adds.
    let (mut sure, mut least, mut most) = (0, 0, 0);
    let mut in_flight: Vec<(u32, i64, i64, i64)> = Vec::new();
    for event in &problem.events {
        let index = event.operation();
        match (steps[index as usize], event.is_return()) {
            _ if problem.is_open(index) => {}
            (CounterStep::Add(by), false) => {
                least += by.min(0);
                most += by.max(0);
                for (_, _, low, high) in &mut in_flight {
                    *low += by.min(0);
                    *high += by.max(0);
                }
            }
            (CounterStep::Add(by), true) => {
                least -= by.min(0);
                most -= by.max(0);
                sure += by;
            }
            (CounterStep::Read(_), false) => in_flight.push((index, sure, least, most)),
            (CounterStep::Read(seen), true) => {
                let at = in_flight.iter().position(|one| one.0 == index);
                let (_, sure, low, high) =
                    in_flight.swap_remove(at.expect("the read is in flight"));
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
