//! Rechecks a history with some operations forgotten. One explanation does this dozens of times, so
//! the shared structures are built once.
//!
//! ```text
//!   indices  0 1 2 …      each operation as forgotten: indeterminate, invoked at the start
//!            n n+1 …      each operation as recorded
//!
//!   events   call 0 · call 2 ·┊· call n+1 · ret n+1 · call n+3 · ret n+3
//!            forgotten: 0, 2  ┊  known: 1, 3
//! ```
//!
//! One problem holds both copies of each operation, with one table of classes, states and
//! transitions. A recheck selects some of its events and runs the [`CompactFrontier`] on them. If
//! that is undecided, the selection becomes a separate history for the full portfolio.

use super::budget::ExplanationBudget;
use crate::finding::Validity;
use crate::history::{Relaxation, Time};
use crate::linearizability::class::Classes;
use crate::linearizability::compact_frontier::{CompactFrontier, CompactOutcome};
use crate::linearizability::meter::Meter;
use crate::linearizability::object::{Fact, Object, States};
use crate::linearizability::portfolio;
use crate::linearizability::problem::{Answer, PackedEvent, Problem};
use crate::linearizability::reachable::reachable;

/// The maximum number of configurations per recheck. If it is exceeded, the operations under test
/// stay in the contradiction.
const STATES_MAX: u64 = 20_000;
/// A history of at most this many operations is always minimized, with a larger limit per recheck.
pub(super) const SMALL: usize = 16;
const SMALL_STATES_MAX: u64 = 1_000_000;
/// The maximum number of configurations for the compact frontier in a recheck.
const COMPACT_STATES_MAX: u64 = 4_000;
/// The work units charged per event or configuration of a compact frontier search.
const COMPACT_WORK: u64 = 30;

/// Two copies of each operation, of which a recheck selects one: as recorded ("known"), and with
/// its times and result ignored ("forgotten").
pub(super) struct FactPairs {
    /// The operations of the problem.
    pub(super) facts: Vec<Fact>,
    /// For each index in the problem, the number of the original operation.
    of: Vec<usize>,
    /// For each operation, the index of its forgotten copy. A read has none.
    forgotten: Vec<Option<u32>>,
}

impl FactPairs {
    /// Creates both copies of the operations in `universe`, which is in invocation order.
    pub(super) fn new(object: &dyn Object, universe: &[u32]) -> Self {
        let mut pairs = FactPairs {
            facts: Vec::with_capacity(2 * universe.len()),
            of: Vec::with_capacity(2 * universe.len()),
            forgotten: vec![None; universe.len()],
        };
        for relaxation in [Relaxation::Forgotten, Relaxation::Known] {
            for (number, index) in universe.iter().enumerate() {
                let pair = (*index, relaxation);
                if !object.counts(pair) {
                    continue;
                }
                if relaxation == Relaxation::Forgotten {
                    let index = u32::try_from(pairs.of.len()).expect("indices are 32 bits");
                    pairs.forgotten[number] = Some(index);
                }
                pairs.facts.push(pair);
                pairs.of.push(number);
            }
        }
        pairs
    }
}

/// The part of the history that is treated as known: all events up to `until`, except those of
/// forgotten operations.
#[derive(Clone, Debug)]
pub(super) struct KnownFacts {
    pub(super) until: Time,
    /// For each operation, whether it is forgotten.
    pub(super) is_forgotten: Vec<bool>,
}

impl KnownFacts {
    fn relaxation(&self, number: usize, returned: Option<Time>) -> Relaxation {
        match returned {
            _ if self.is_forgotten[number] => Relaxation::Forgotten,
            Some(returned) if returned <= self.until => Relaxation::Known,
            _ => Relaxation::Begun,
        }
    }

    /// Returns a copy in which the operations `numbers` are also forgotten.
    pub(super) fn without(&self, numbers: &[usize]) -> KnownFacts {
        let mut fewer = self.clone();
        for number in numbers {
            fewer.is_forgotten[*number] = true;
        }
        fewer
    }

    /// Returns the facts about the operations invoked by `until`, in invocation order.
    pub(super) fn facts(&self, object: &dyn Object, universe: &[u32]) -> Vec<Fact> {
        let invoked_ops = universe.iter().enumerate();
        let invoked_ops = invoked_ops.filter(|(_, index)| object.invoked(**index) <= self.until);
        let facts = invoked_ops.map(|(number, index)| {
            let relaxation = self.relaxation(number, object.returned(*index));
            (*index, relaxation)
        });
        facts.collect()
    }
}

/// The reusable state for rechecking one history. An operation's *number* is its position in
/// `universe`.
pub(super) struct Recheck<'p> {
    /// The complete history of the key.
    pub(super) object: &'p dyn Object,
    /// The operations that are candidates for forgetting.
    pub(super) universe: &'p [u32],
    pairs: &'p FactPairs,
    problem: &'p Problem<'p>,
    pub(super) budget: &'p ExplanationBudget,
    classes: Classes<'p>,
    /// Whether the model has few enough states for the compact frontier.
    has_few_states: bool,
    compact_frontier: CompactFrontier,
    /// The current facts. Only [`Recheck::keep`] may change them.
    pub(super) known: KnownFacts,
    /// For each operation, a number shared by all operations with the same request and result.
    pub(super) kinds: Vec<u32>,
    /// The invocation and return time of each operation.
    pub(super) times: Vec<(Time, Option<Time>)>,
    /// For each operation, whether it is forgotten in the current recheck only.
    is_out: Vec<bool>,
    /// The events of the problem that `known` selects.
    events: Vec<PackedEvent>,
}

impl<'p> Recheck<'p> {
    /// Creates a recheck in which everything is known. `problem` must consist of `pairs.facts`.
    pub(super) fn new(
        object: &'p dyn Object,
        universe: &'p [u32],
        pairs: &'p FactPairs,
        problem: &'p Problem<'p>,
        budget: &'p ExplanationBudget,
        states: &'p mut dyn States,
    ) -> Self {
        let mut classes = Classes::new(problem, states);
        let known = KnownFacts {
            until: Time(u64::MAX),
            is_forgotten: vec![false; universe.len()],
        };
        let mut kinds = vec![0; universe.len()];
        for (number, class) in pairs.of.iter().zip(&classes.of) {
            kinds[*number] = *class;
        }
        let times = |index: &u32| (object.invoked(*index), object.returned(*index));
        let mut recheck = Recheck {
            times: universe.iter().map(times).collect(),
            kinds,
            is_out: vec![false; universe.len()],
            object,
            universe,
            pairs,
            problem,
            budget,
            has_few_states: reachable(&mut classes).is_some(),
            classes,
            compact_frontier: CompactFrontier::default(),
            known: known.clone(),
            events: Vec::new(),
        };
        recheck.keep(known);
        recheck
    }

    /// Returns the return times of the operations that are not forgotten.
    pub(super) fn returns(&self, is_forgotten: &[bool]) -> impl Iterator<Item = Time> {
        let times = self.times.iter().zip(is_forgotten);
        times.filter_map(|((_, returned), is_forgotten)| returned.filter(|_| !is_forgotten))
    }

    /// Returns the time of the first return that no order can explain, if the compact frontier
    /// search finds one.
    pub(super) fn refuted_at(&mut self) -> Option<Time> {
        match self.run_compact(&[]).0 {
            CompactOutcome::Refuted(index) => self.problem.object.returned(index),
            CompactOutcome::Order(_) | CompactOutcome::Undecided => None,
        }
    }

    /// Adopts `known` as the part of the history that later rechecks start from.
    pub(super) fn keep(&mut self, known: KnownFacts) {
        let pairs = self.pairs;
        let chosen = |event: &PackedEvent| {
            let index = event.operation();
            let number = pairs.of[index as usize];
            let (invoked, returned) = self.times[number];
            let is_forgotten_copy = pairs.forgotten[number] == Some(index);
            if invoked > known.until {
                return None;
            }
            match known.relaxation(number, returned) {
                Relaxation::Forgotten => is_forgotten_copy.then_some(*event),
                _ if is_forgotten_copy => None,
                Relaxation::Known | Relaxation::Timed | Relaxation::Early => Some(*event),
                Relaxation::Begun if event.is_return() => None,
                Relaxation::Begun if returned.is_none() => Some(*event),
                Relaxation::Begun => pairs.forgotten[number].map(PackedEvent::call),
            }
        };
        self.events.clear();
        self.events
            .extend(self.problem.events.iter().filter_map(chosen));
        self.known = known;
    }

    /// Checks the current facts with `numbers` also forgotten. Returns the verdict and the number
    /// of configurations visited.
    pub(super) fn check_without(&mut self, numbers: &[usize]) -> (Validity, u64) {
        let (outcome, states) = self.run_compact(numbers);
        match outcome {
            CompactOutcome::Order(_) => (Validity::Valid, states),
            CompactOutcome::Refuted(_) => (Validity::Invalid, states),
            CompactOutcome::Undecided => {
                let known = self.known.without(numbers);
                let facts = known.facts(self.object, self.universe);
                let (validity, more) = check_facts(self.object, &facts, self.budget);
                (validity, states + more)
            }
        }
    }

    fn run_compact(&mut self, without: &[usize]) -> (CompactOutcome, u64) {
        if !self.has_few_states {
            return (CompactOutcome::Undecided, 0);
        }
        let pairs = self.pairs;
        for number in without {
            self.is_out[*number] = true;
        }
        let is_out = &self.is_out;
        let forgotten = without.iter().filter_map(|number| pairs.forgotten[*number]);
        let is_left = |event: &&PackedEvent| !is_out[pairs.of[event.operation() as usize]];
        let events = forgotten.map(PackedEvent::call);
        let events = events.chain(self.events.iter().filter(is_left).copied());
        let mut meter = self.budget.meter(COMPACT_STATES_MAX);
        let (problem, classes) = (self.problem, &mut self.classes);
        let outcome = self
            .compact_frontier
            .run(problem, classes, &events, &mut meter);
        for number in without {
            self.is_out[*number] = false;
        }
        let work = COMPACT_WORK * (self.events.len() as u64 + meter.states());
        self.budget.spend(meter.states(), work);
        (outcome, meter.states())
    }
}

/// Returns the facts that can affect the verdict. Those that may take effect at any time come
/// first.
pub(super) fn relevant(object: &dyn Object, facts: &[Fact]) -> Vec<Fact> {
    let is_early =
        |(_, relaxation): &&Fact| matches!(relaxation, Relaxation::Forgotten | Relaxation::Early);
    let early = facts.iter().filter(is_early);
    let others = facts.iter().filter(|fact| !is_early(fact));
    let mut relevant: Vec<Fact> = early
        .chain(others)
        .copied()
        .filter(|fact| object.counts(*fact))
        .collect();
    // An operation whose result is ignored could depend on any other, so keep them all then.
    if facts
        .iter()
        .all(|(_, relaxation)| *relaxation != Relaxation::Timed)
    {
        let known = facts
            .iter()
            .filter(|(_, relaxation)| matches!(relaxation, Relaxation::Known | Relaxation::Early));
        let known: Vec<u32> = known.map(|(index, _)| *index).collect();
        let helps = object.helps(&known);
        relevant.retain(|fact| is_known(object, *fact) || helps(fact.0));
    }
    relevant
}

/// Returns true if the fact requires the operation to take effect.
fn is_known(object: &dyn Object, (index, relaxation): Fact) -> bool {
    let is_used = matches!(
        relaxation,
        Relaxation::Known | Relaxation::Early | Relaxation::Timed
    );
    is_used && object.returned(index).is_some()
}

/// Returns true if `object`, with all facts known, is proven not to be linearizable.
pub(super) fn is_contradiction(object: &dyn Object, budget: &ExplanationBudget) -> bool {
    let known = (0..object.count()).map(|index| (index, Relaxation::Known));
    check_facts(object, &known.collect::<Vec<Fact>>(), budget).0 == Validity::Invalid
}

/// Checks `facts` with the full portfolio. Returns the verdict and the number of configurations
/// visited.
pub(super) fn check_facts(
    object: &dyn Object,
    facts: &[Fact],
    budget: &ExplanationBudget,
) -> (Validity, u64) {
    if budget.is_spent() {
        return (Validity::Unknown, 0);
    }
    let relevant = relevant(object, facts);
    if !relevant.iter().any(|fact| is_known(object, *fact)) {
        return (Validity::Valid, 0);
    }
    let relaxed = object.relaxation(&relevant);
    let problem = Problem::new(&*relaxed);
    let states_max = match facts.len() {
        ..=SMALL => SMALL_STATES_MAX,
        _ => STATES_MAX,
    };
    let decide = |meter: &mut Meter| portfolio::decide(&problem, meter);
    let (answer, states) = budget.search(&problem, states_max, decide);
    let validity = match answer {
        Answer::Refuted { .. } => Validity::Invalid,
        Answer::Order(_) => Validity::Valid,
        Answer::Spent { .. } => Validity::Unknown,
    };
    (validity, states)
}
