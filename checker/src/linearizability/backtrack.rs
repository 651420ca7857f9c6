//! Orders a long history of a register in which few operations overlap, without a cache.
//!
//! The operations are tried in invocation order. If one does not fit, a concurrent one goes first,
//! and if none does, the previous choice is undone. Many keys share the clients of a test, so this
//! usually succeeds with little backtracking, and costs less than the other algorithms spend on
//! their tables. It gives up after a linear number of steps.
//!
//! **Sound for valid.** The order is replayed through the model.

use super::meter::Meter;
use super::problem::{MonitorOutcome, Problem};
use crate::model::RegisterStep;

/// The number of operations below which the other algorithms are fast enough.
const LENGTH_MIN: u32 = 256;
/// The maximum number of steps for each operation.
const STEPS_PER_OPERATION: usize = 4;
/// The maximum number of operations that one can overtake.
const OVERTAKEN_MAX: usize = 16;

/// Returns a linearization, if the history has no indeterminate operation and one is found quickly.
pub(super) fn decide(problem: &Problem<'_>, meter: &mut Meter) -> MonitorOutcome {
    let applies = problem.len() >= LENGTH_MIN && problem.events.len() == 2 * problem.calls.len();
    let order = applies.then(|| search(problem, meter)).flatten();
    let order = order.filter(|order| problem.replays(order));
    order.map_or(MonitorOutcome::Undecided, MonitorOutcome::Order)
}

pub(super) fn search(problem: &Problem<'_>, meter: &mut Meter) -> Option<Vec<u32>> {
    let mut steps = Vec::with_capacity(problem.calls.len());
    for index in 0..problem.len() {
        steps.push(problem.object.as_register(index)?);
    }
    // The placed operations, followed by the others in invocation order.
    let mut order = Vec::from_iter(0..problem.len());
    // For each placed operation, the state before it and the number of operations that it overtook.
    let mut placed = Vec::with_capacity(order.len());
    let (mut state, mut overtaken) = (None, 0);
    let bytes = order.len() * (size_of::<RegisterStep>() + size_of::<(Option<i64>, usize, u32)>());
    for _ in 0..STEPS_PER_OPERATION * order.len() {
        let left = &mut order[placed.len()..];
        if left.is_empty() {
            return Some(order);
        }
        let next = left.get(overtaken).map(|next| *next as usize);
        let is_ready = |next: &usize| {
            let is_concurrent =
                |other: &u32| problem.returns[*other as usize] > problem.calls[*next];
            overtaken <= OVERTAKEN_MAX && left[..overtaken].iter().all(is_concurrent)
        };
        match next.filter(is_ready).map(|next| apply(steps[next], state)) {
            Some(Some(after)) => {
                (0..overtaken).rev().for_each(|at| left.swap(at, at + 1));
                placed.push((state, overtaken));
                (state, overtaken) = (after, 0);
            }
            Some(None) => overtaken += 1,
            None => {
                (state, overtaken) = placed.pop()?;
                (placed.len()..placed.len() + overtaken).for_each(|at| order.swap(at, at + 1));
                overtaken += 1;
            }
        }
        meter.tick(bytes).then_some(())?;
    }
    None
}

/// Returns the state after `step`, or `None` if the step cannot have its result in `state`.
fn apply(step: RegisterStep, state: Option<i64>) -> Option<Option<i64>> {
    match step {
        RegisterStep::Read(seen) => (seen == state).then_some(state),
        RegisterStep::Write(new) => Some(Some(new)),
        RegisterStep::Cas {
            expect,
            new,
            swapped,
        } => {
            let is_match = expect == state;
            (swapped == Some(is_match)).then_some(if is_match { Some(new) } else { state })
        }
    }
}
