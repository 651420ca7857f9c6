//! Cut points: where nothing is in flight a history splits, and of its past only a few states
//! matter.
//!
//! ```text
//!   p1  ├── write 1 ──┤  ┊              before the cut: either write may be the last,
//!   p2    ├─ write 2 ──┤ ┊              so the object holds 1 or 2
//!   p1                   ┊ ├ read → 1 ┤
//!   p2                   ┊   ├ cas 2→3 no ┤   after it: all of this from 1, or all from 2
//!                       cut
//! ```
//!
//! (Horn and Kroening 2015, "Faster linearizability checking via P-compositionality", split by
//! object; this splits by time.)
//!
//! **Sound for both verdicts.** Every operation before the cut returned before every one after it
//! was called. So any order of all is an order of those before, which ends in some state, and then
//! one of those after, from that state; and any two such make one. It is enough to carry on the
//! *closed* set of end states, which [`super::frontier`] finds: its cuts drop only orders that end
//! in the same state as one that is kept.
//!
//! An operation of unknown result is in flight for ever: after it there is no cut. What was seen is
//! known, though ([`super::tighten`]).
//!
//! Pieces are short, so that what is hard costs only there: each has a budget of its own, and what
//! was tried is forgotten at its end. A cut at which too many states are possible is none.

use super::class::Classes;
use super::frontier::{Frontier, FrontierOutcome, Path, Scope};
use super::meter::Meter;
use super::object::States;
use super::problem::{Answer, PackedEvent, Problem};

/// A piece has at least so many operations, but the last.
pub(super) const PIECE_MIN: u32 = 32;
/// With more end states than that, a cut point is none.
pub(super) const STATES_MAX: usize = 64;

/// Decides piece by piece, each of at least `piece_min` operations and with `slice` configurations
/// at most; `None` where there is no cut, or the budget ran out.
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

/// Every state that these operations can end in, begun in any of those that are numbered already:
/// none where no order explains them. `None` if the budget ran out.
///
/// Operations that are still open may be used or not; the states are all only if there are none.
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

/// All that are numbered.
fn starts(states: &dyn States) -> Vec<u32> {
    (0..).take(states.count()).collect()
}

/// Begins in any of the states that are numbered.
fn from(problem: &Problem<'_>, states: &mut dyn States, meter: &mut Meter) -> FrontierOutcome {
    let scope = Scope {
        events: 0..problem.events.len(),
        states: starts(states),
        is_relaxed: false,
    };
    let mut classes = Classes::new(problem, states);
    Frontier::new(problem, &mut classes, scope).run(meter)
}

/// Where to cut, in events: the beginning, then after every so many operations the next point at
/// which nothing is in flight, and the end.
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

/// Pieces that are over: how each state at the end of one came about.
#[derive(Default)]
struct PiecePaths {
    /// Per piece, for each state that the next one may begin in.
    links: Vec<Vec<Path>>,
    /// What the links take.
    bytes: usize,
}

impl PiecePaths {
    /// Adds a piece, whose operations are counted from `first` on.
    fn push(&mut self, mut paths: Vec<Path>, first: u32) {
        for path in &mut paths {
            path.order.iter_mut().for_each(|index| *index += first);
            self.bytes += size_of::<Path>() + path.order.len() * size_of::<u32>();
        }
        self.links.push(paths);
    }

    /// An order of all, up to and with that path through a piece that comes next.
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
    fn a_cut_is_where_nothing_is_in_flight() {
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
