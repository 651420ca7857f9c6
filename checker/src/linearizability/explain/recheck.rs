//! Is what is left of a history still a contradiction? Asked some dozen times of one history, so
//! that everything that stays the same is made once.
//!
//! ```text
//!   indices  0 1 2 …      every operation as it is when forgotten: open from the beginning
//!            n n+1 …      every operation as it is known
//!
//!   events   call 0 · call 2 ·┊· call n+1 · ret n+1 · call n+3 · ret n+3
//!            forgotten: 0, 2  ┊  known: 1, 3
//! ```
//!
//! One problem holds each operation twice, with one table of classes, states and steps. A re-check
//! is a choice of its events, and a run of the [`CompactFrontier`] on them. What that leaves
//! undecided goes through all algorithms, as a history of its own.

use super::budget::ExplanationBudget;
use crate::history::{Recall, Time};
use crate::linearizability::class::Classes;
use crate::linearizability::compact_frontier::{CompactFrontier, CompactOutcome};
use crate::linearizability::meter::Meter;
use crate::linearizability::object::{Fact, Object, States};
use crate::linearizability::portfolio;
use crate::linearizability::problem::{Answer, PackedEvent, Problem};
use crate::linearizability::reachable::reachable;
use crate::verdict::Validity;

/// Configurations for each re-check; a fact that takes more to be found needless is kept.
const STATES_MAX: u64 = 20_000;
/// So few operations are told minimally whatever that takes; and for each of their re-checks.
pub(super) const SMALL: usize = 16;
const SMALL_STATES_MAX: u64 = 1_000_000;
/// Of those, for the compact frontier.
const COMPACT_STATES_MAX: u64 = 4_000;
/// Work for one event, or one configuration, of the compact frontier.
const COMPACT_WORK: u64 = 30;

/// Every operation twice.
pub(super) struct FactPairs {
    /// What the problem is made of.
    pub(super) facts: Vec<Fact>,
    /// Per index in the problem: which operation that is.
    of: Vec<usize>,
    /// Per operation: its index when forgotten, if it then means anything.
    forgotten: Vec<Option<u32>>,
}

impl FactPairs {
    /// Of operations in order of call.
    pub(super) fn new(object: &dyn Object, universe: &[u32]) -> Self {
        let mut pairs = FactPairs {
            facts: Vec::with_capacity(2 * universe.len()),
            of: Vec::with_capacity(2 * universe.len()),
            forgotten: vec![None; universe.len()],
        };
        for recall in [Recall::Forgotten, Recall::Known] {
            for (number, index) in universe.iter().enumerate() {
                let pair = (*index, recall);
                if !object.counts(pair) {
                    continue;
                }
                if recall == Recall::Forgotten {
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

/// What is taken as known: all that was learned by then, but for what is forgotten.
#[derive(Clone, Debug)]
pub(super) struct KnownFacts {
    pub(super) until: Time,
    /// Per operation.
    pub(super) is_forgotten: Vec<bool>,
}

impl KnownFacts {
    fn recall(&self, number: usize, returned: Option<Time>) -> Recall {
        match returned {
            _ if self.is_forgotten[number] => Recall::Forgotten,
            Some(returned) if returned <= self.until => Recall::Known,
            _ => Recall::Begun,
        }
    }

    /// The same, with these forgotten too.
    pub(super) fn without(&self, numbers: &[usize]) -> KnownFacts {
        let mut fewer = self.clone();
        for number in numbers {
            fewer.is_forgotten[*number] = true;
        }
        fewer
    }

    /// Those facts, in order of call.
    pub(super) fn facts(&self, object: &dyn Object, universe: &[u32]) -> Vec<Fact> {
        let begun = universe.iter().enumerate();
        let begun = begun.filter(|(_, index)| object.invoked(**index) <= self.until);
        let facts = begun.map(|(number, index)| {
            let recall = self.recall(number, object.returned(*index));
            (*index, recall)
        });
        facts.collect()
    }
}

/// Re-checks of one history. An operation is its *number* in `universe`.
pub(super) struct Recheck<'p> {
    /// The whole history.
    pub(super) object: &'p dyn Object,
    /// Those of its operations that there are to be forgotten.
    pub(super) universe: &'p [u32],
    pairs: &'p FactPairs,
    problem: &'p Problem<'p>,
    pub(super) budget: &'p ExplanationBudget,
    classes: Classes<'p>,
    /// False where there are too many for the compact frontier.
    has_few_states: bool,
    compact_frontier: CompactFrontier,
    /// Changed only by [`Recheck::keep`].
    pub(super) known: KnownFacts,
    /// Per operation: one number for all that ask the same, with the same result.
    pub(super) kinds: Vec<u32>,
    /// Per operation: when it was invoked, and when it returned.
    pub(super) times: Vec<(Time, Option<Time>)>,
    /// Per operation: forgotten during this run.
    is_out: Vec<bool>,
    /// What is left of the problem's events by what is known.
    events: Vec<PackedEvent>,
}

impl<'p> Recheck<'p> {
    /// `problem` is made of the facts of `pairs`.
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

    /// When each of those returned that are not forgotten.
    pub(super) fn returns(&self, is_forgotten: &[bool]) -> impl Iterator<Item = Time> {
        let times = self.times.iter().zip(is_forgotten);
        times.filter_map(|((_, returned), is_forgotten)| returned.filter(|_| !is_forgotten))
    }

    /// The return at which all is refuted, if the compact frontier finds it.
    pub(super) fn refuted_at(&mut self) -> Option<Time> {
        match self.run_compact(&[]).0 {
            CompactOutcome::Refuted(index) => self.problem.object.returned(index),
            CompactOutcome::Order(_) | CompactOutcome::Undecided => None,
        }
    }

    /// From now on no more than that is known.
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
            match known.recall(number, returned) {
                Recall::Forgotten => is_forgotten_copy.then_some(*event),
                _ if is_forgotten_copy => None,
                Recall::Known | Recall::Timed | Recall::Early => Some(*event),
                Recall::Begun if event.is_return() => None,
                Recall::Begun if returned.is_none() => Some(*event),
                Recall::Begun => pairs.forgotten[number].map(PackedEvent::call),
            }
        };
        self.events.clear();
        self.events
            .extend(self.problem.events.iter().filter_map(chosen));
        self.known = known;
    }

    /// The verdict on what is known but for these, and the configurations that it took.
    pub(super) fn judge_without(&mut self, numbers: &[usize]) -> (Validity, u64) {
        let (outcome, states) = self.run_compact(numbers);
        match outcome {
            CompactOutcome::Order(_) => (Validity::Valid, states),
            CompactOutcome::Refuted(_) => (Validity::Invalid, states),
            CompactOutcome::Undecided => {
                let known = self.known.without(numbers);
                let facts = known.facts(self.object, self.universe);
                let (validity, more) = judge(self.object, &facts, self.budget);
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

/// Those facts, what may have been at any time first. What cannot help is left out.
pub(super) fn relevant(object: &dyn Object, facts: &[Fact]) -> Vec<Fact> {
    let is_early = |(_, recall): &&Fact| matches!(recall, Recall::Forgotten | Recall::Early);
    let early = facts.iter().filter(is_early);
    let others = facts.iter().filter(|fact| !is_early(fact));
    let mut relevant: Vec<Fact> = early
        .chain(others)
        .copied()
        .filter(|fact| object.counts(*fact))
        .collect();
    // What is only known to have happened may have done whatever the others make possible.
    if facts.iter().all(|(_, recall)| *recall != Recall::Timed) {
        let known = facts
            .iter()
            .filter(|(_, recall)| matches!(recall, Recall::Known | Recall::Early));
        let known: Vec<u32> = known.map(|(index, _)| *index).collect();
        let helps = object.helps(&known);
        relevant.retain(|fact| is_known(object, *fact) || helps(fact.0));
    }
    relevant
}

/// True where it certainly happened.
fn is_known(object: &dyn Object, (index, recall): Fact) -> bool {
    let is_used = matches!(recall, Recall::Known | Recall::Early | Recall::Timed);
    is_used && object.returned(index).is_some()
}

/// True where these operations, all known, are one for certain.
pub(super) fn is_contradiction(object: &dyn Object, budget: &ExplanationBudget) -> bool {
    let known = (0..object.count()).map(|index| (index, Recall::Known));
    judge(object, &known.collect::<Vec<Fact>>(), budget).0 == Validity::Invalid
}

/// The verdict on those facts, and the configurations that it took.
pub(super) fn judge(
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
    let recalled = object.recall(&relevant);
    let problem = Problem::new(&*recalled);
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
