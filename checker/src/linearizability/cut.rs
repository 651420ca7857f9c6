//! Splits a history at quiescent points, at which no operation is in flight.
//!
//! ```text
//!   p1  ├── write 1 ──┤  ┊                    before the split, either write may be last,
//!   p2    ├─ write 2 ──┤ ┊                    so the object holds 1 or 2
//!   p1                   ┊ ├ read → 1 ┤
//!   p2                   ┊   ├ cas 2→3 no ┤   the next piece is searched from both states
//! ```
//!
//! P-compositionality (Horn and Kroening 2015) splits a history by object. This splits it by time.
//!
//! **Sound for both verdicts.** Every operation before a split point precedes every operation after
//! it. A linearization is therefore a linearization of the first piece, followed by one of the
//! second piece from the resulting state, and any such pair is a linearization. It suffices to
//! carry over the complete set of end states. [`super::frontier`] finds that set, because it prunes
//! only orders that end in the same state as an order that it keeps.
//!
//! An indeterminate operation stays in flight forever, so no split point follows it, unless
//! [`super::tighten`] has bounded it by a read of its value.
//!
//! Each piece has its own budget, and its search state is dropped at its end, so a hard section
//! costs nothing elsewhere. A split point with too many possible states is skipped.

use super::class::Classes;
use super::frontier::{Frontier, FrontierOutcome, Path, Scope};
use super::meter::Meter;
use super::object::States;
use super::problem::{Answer, PackedEvent, Problem};

/// The minimum number of operations in each piece except the last.
pub(super) const PIECE_MIN: u32 = 32;
/// The maximum number of possible states at a split point.
pub(super) const STATES_MAX: usize = 64;

/// Checks `problem` in pieces of at least `piece_min` operations, visiting at most `slice`
/// configurations per piece. Returns `None` if there is no split point or the budget is exhausted.
pub(super) fn decide(
    problem: &Problem<'_>,
    piece_min: u32,
    meter: &mut Meter,
    slice: u64,
) -> Option<Answer> {
    let cuts = cuts(&problem.events, piece_min, |index| problem.is_open(index));
    if cuts.len() < 3 {
        return None;
    }
    let mut states = problem.object.states();
    states.init();
    let mut chain = PiecePaths::default();
    let (mut at, mut width) = (0, 1);
    loop {
        let to = (at + width).min(cuts.len() - 1);
        let piece = problem.part(cuts[at]..cuts[to]);
        let first = problem.events[cuts[at]].operation();
        let starts = starts(&*states);
        let mut attempt = meter.slice(slice);
        let outcome = from(&piece, &mut *states, &mut attempt);
        meter.add(&attempt);
        let is_last = to + 1 == cuts.len();
        match outcome {
            FrontierOutcome::Spent => return None,
            FrontierOutcome::Refuted(path) => {
                return Some(Answer::refuted_after(chain.order(path, first)));
            }
            FrontierOutcome::Survived(ends) if is_last => {
                return Some(Answer::Order(chain.order(ends.path(0), first)));
            }
            FrontierOutcome::Survived(ends) if ends.states.len() <= STATES_MAX => {
                states.keep(&ends.states);
                let paths = (0..ends.states.len()).map(|rank| ends.path(rank));
                chain.push(paths.collect(), first);
                (at, width) = (to, 1);
            }
            FrontierOutcome::Survived(_) => {
                states.keep(&starts);
                width *= 2;
            }
        }
        if !meter.tick(chain.bytes + states.bytes()) || meter.is_spent() {
            return None;
        }
    }
}

/// Returns every state in which `problem` can end if it starts in any of `states`. The list is
/// empty if there is no linearization. Returns `None` if the budget is exhausted.
///
/// The list is complete only if `problem` has no indeterminate operations.
pub(super) fn ends(
    problem: &Problem<'_>,
    states: &mut dyn States,
    meter: &mut Meter,
) -> Option<Vec<u32>> {
    match from(problem, states, meter) {
        FrontierOutcome::Survived(ends) => Some(ends.states),
        FrontierOutcome::Refuted(_) => Some(Vec::new()),
        FrontierOutcome::Spent => None,
    }
}

/// Returns the number that identifies each state in the table `states`.
fn starts(states: &dyn States) -> Vec<u32> {
    (0..).take(states.count()).collect()
}

/// Runs a frontier search that starts in any of `states`.
fn from(problem: &Problem<'_>, states: &mut dyn States, meter: &mut Meter) -> FrontierOutcome {
    let scope = Scope {
        events: 0..problem.events.len(),
        states: starts(states),
        is_relaxed: false,
    };
    let mut classes = Classes::new(problem, states);
    Frontier::new(problem, &mut classes, scope).run(meter)
}

/// Returns the event positions at which to split: 0, the first quiescent point after every
/// `piece_min` operations, and the end.
fn cuts(events: &[PackedEvent], piece_min: u32, is_open: impl Fn(u32) -> bool) -> Vec<usize> {
    let mut cuts = vec![0];
    let (mut in_flight, mut called) = (0_u32, 0);
    for (at, event) in events.iter().enumerate() {
        if !event.is_return() && is_open(event.operation()) {
            break;
        }
        if event.is_return() {
            in_flight -= 1;
        } else {
            in_flight += 1;
            called += 1;
        }
        if in_flight == 0 && called >= piece_min && at + 1 < events.len() {
            cuts.push(at + 1);
            called = 0;
        }
    }
    cuts.push(events.len());
    cuts
}

/// The paths through the finished pieces, from which the full order is reconstructed.
#[derive(Default)]
struct PiecePaths {
    /// For each piece, a path to each of its end states.
    links: Vec<Vec<Path>>,
    /// The memory used by `links`, in bytes.
    bytes: usize,
}

impl PiecePaths {
    /// Adds the paths of a piece whose first operation has the index `first`.
    fn push(&mut self, mut paths: Vec<Path>, first: u32) {
        for path in &mut paths {
            path.order.iter_mut().for_each(|index| *index += first);
            self.bytes += size_of::<Path>() + path.order.len() * size_of::<u32>();
        }
        self.links.push(paths);
    }

    /// Returns the order of all finished pieces, followed by the path `last` through the next
    /// piece, whose first operation has the index `first`.
    fn order(&self, mut last: Path, first: u32) -> Vec<u32> {
        last.order.iter_mut().for_each(|index| *index += first);
        let mut paths = vec![&last];
        for link in self.links.iter().rev() {
            paths.push(&link[paths[paths.len() - 1].start]);
        }
        let orders = paths.iter().rev().flat_map(|path| &path.order);
        orders.copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_only_at_quiescent_points() {
        let pair = |index| [PackedEvent::call(index), PackedEvent::ret(index)];
        let one_by_one: Vec<PackedEvent> = (0..100).flat_map(pair).collect();
        assert_eq!(cuts(&one_by_one, 32, |_| false), [0, 64, 128, 192, 200]);
        assert_eq!(cuts(&one_by_one, 32, |index| index == 40), [0, 64, 200]);
        let overlapping: Vec<PackedEvent> = [PackedEvent::call(0), PackedEvent::call(1)]
            .into_iter()
            .chain(
                (2..100).flat_map(|index| [PackedEvent::ret(index - 2), PackedEvent::call(index)]),
            )
            .chain([PackedEvent::ret(98), PackedEvent::ret(99)])
            .collect();
        assert_eq!(cuts(&overlapping, 32, |_| false), [0, 200]);
    }
}
