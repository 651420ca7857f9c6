//! Compares each algorithm, run alone, with exhaustive search on small random histories of every
//! model.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use super::class::Classes;
use super::compact_frontier::{CompactFrontier, CompactOutcome};
use super::frontier::{Frontier, FrontierOutcome};
use super::meter::Meter;
use super::object::Modelled;
use super::portfolio;
use super::problem::{Answer, MonitorOutcome, Problem, counts};
use super::reachable::{impossible, reachable};
use super::search::{DepthFirstSearch, Heuristics, SearchOutcome};
use super::sum;
use super::tighten::tightened;
use super::{backtrack, counter, queue, set, zone};
use crate::budget::Budget;
use crate::history::{History, HistoryBuilder, Operation};
use crate::model::Model;
use crate::support::generator::{HistoryGenerator, each_generator, object, random_history};
use crate::support::{Record, TestModel, exhaustive, exhaustive_on, seeds};

/// For each algorithm, the number of valid and invalid verdicts.
type AlgorithmCounts = BTreeMap<&'static str, [u64; 2]>;

fn meter() -> Meter {
    Meter::new(Budget::states(20_000), Instant::now())
}

/// The history of one key and its true verdict.
struct Case<'h, M: Model> {
    model: &'h M,
    operations: &'h [&'h Operation<M::Op, M::Ret>],
    problem: &'h Problem<'h>,
    is_valid: bool,
    label: &'h str,
    tally: &'h mut AlgorithmCounts,
}

impl<M: TestModel> Case<'_, M> {
    /// Asserts that the algorithm's verdict is correct, and counts it.
    fn verdict(&mut self, algorithm: &'static str, is_valid: bool) {
        let label = self.label;
        assert_eq!(is_valid, self.is_valid, "{algorithm}: {label}");
        self.tally.entry(algorithm).or_default()[usize::from(!is_valid)] += 1;
    }

    fn order(&mut self, algorithm: &'static str, order: &[u32]) {
        let label = self.label;
        assert!(
            self.problem.replays(order),
            "{algorithm}: {order:?} of {label}"
        );
        self.verdict(algorithm, true);
    }

    /// Asserts that the operations in `core` are not linearizable by themselves.
    fn core(&mut self, algorithm: &'static str, core: &[u32]) {
        self.verdict(algorithm, false);
        let mut core = core.to_vec();
        core.sort_unstable();
        core.dedup();
        let mut alone = HistoryBuilder::new();
        for (process, index) in (0..).zip(core) {
            let operation = self.operations[index as usize];
            alone.begin(process, operation.invoked().0, operation.op().clone());
            if let Some(at) = operation.returned() {
                alone.end(process, at.0, operation.outcome().clone());
            }
        }
        let is_explained = exhaustive(self.model, &alone.finish());
        assert!(!is_explained, "{algorithm}: the core of {}", self.label);
    }

    fn outcome(&mut self, algorithm: &'static str, outcome: &MonitorOutcome) {
        match outcome {
            MonitorOutcome::Order(order) => self.order(algorithm, order),
            MonitorOutcome::Contradiction(core) => self.core(algorithm, core),
            MonitorOutcome::Undecided => {}
        }
    }

    fn monitors(&mut self) {
        let problem = self.problem;
        if let Some(order) = backtrack::search(problem, &mut meter()) {
            self.order("backtracking", &order);
        }
        for (name, outcome) in [
            ("zones", zone::decide(problem, &mut meter())),
            ("queue", queue::decide(problem, &mut meter())),
            ("set", set::decide(problem, &mut meter())),
            ("bounds", counter::decide(problem, &mut meter())),
        ] {
            self.outcome(name, &outcome);
        }
    }

    fn searches(&mut self) {
        let narrow = Heuristics {
            is_narrow: true,
            jumps_max: 3,
        };
        for (name, cuts) in [("depth-first", Heuristics::default()), ("narrow", narrow)] {
            let table = &mut *self.problem.object.states();
            let mut classes = Classes::new(self.problem, table);
            match DepthFirstSearch::new(self.problem, &mut classes, cuts).run(&mut meter()) {
                SearchOutcome::Order(order) => self.order(name, &order),
                _ if name == "narrow" => {}
                SearchOutcome::Exhausted { .. } => self.verdict(name, false),
                SearchOutcome::Spent { .. } => {
                    panic!("{name} exhausted its budget: {}", self.label)
                }
            }
        }
    }

    fn frontier(&mut self) {
        let table = &mut *self.problem.object.states();
        let mut classes = Classes::new(self.problem, table);
        let init = classes.init();
        match Frontier::new(self.problem, &mut classes, None).run(&[init], &mut meter()) {
            FrontierOutcome::Survived { order, .. } => self.order("frontier", &order),
            FrontierOutcome::Refuted(_) => self.verdict("frontier", false),
            FrontierOutcome::Spent => panic!("frontier exhausted its budget: {}", self.label),
        }
    }

    /// Runs the algorithms that need the list of all reachable states.
    fn with_few_states(&mut self) {
        let table = &mut *self.problem.object.states();
        let mut classes = Classes::new(self.problem, table);
        let Some(states) = reachable(&mut classes) else {
            return;
        };
        if let Some(index) = impossible(&mut classes, &states) {
            self.core("impossible results", &[index]);
        }
        let events = self.problem.events.len();
        for start in 0..events {
            let window = start..(start + 1 + self.label.len() % 9).min(events);
            let frontier = Frontier::new(self.problem, &mut classes, Some(window));
            if let FrontierOutcome::Refuted(_) = frontier.run(&states, &mut meter()) {
                self.verdict("windows", false);
            }
        }
        // The second run tests the reuse of the buffers and counted classes.
        let mut compact_frontier = CompactFrontier::default();
        for name in ["compact frontier", "second compact frontier"] {
            let events = self.problem.events.iter().copied();
            match compact_frontier.run(self.problem, &mut classes, &events, &mut meter()) {
                CompactOutcome::Order(order) => self.order(name, &order),
                CompactOutcome::Refuted(_) => self.verdict(name, false),
                CompactOutcome::Undecided => {}
            }
        }
    }

    fn all(&mut self) {
        for subsets in [sum::Subsets::All, sum::Subsets::First] {
            match sum::decide(self.problem, subsets, &mut meter()) {
                Some(Answer::Order(order)) => self.order("sums", &order),
                Some(Answer::Refuted { .. }) => self.verdict("sums", false),
                Some(Answer::Spent { .. }) | None => {}
            }
        }
        self.with_few_states();
        self.searches();
        self.frontier();
        match portfolio::decide(self.problem, &mut meter()) {
            Answer::Order(order) => self.order("portfolio", &order),
            Answer::Refuted { .. } => self.verdict("portfolio", false),
            Answer::Spent { .. } => panic!("the budget is exhausted: {}", self.label),
        }
    }
}

/// Calls `test` with the case of the operations on `key`.
fn with_case<M: TestModel>(
    model: &M,
    (history, key): (&History<M::Op, M::Ret>, &M::Key),
    tally: &mut AlgorithmCounts,
    test: impl FnOnce(Case<'_, M>),
) {
    let is_own = |one: &&Operation<_, _>| counts(model, one) && model.key(one.op()) == *key;
    let operations = &Vec::from_iter(history.operations().iter().filter(is_own));
    let object = Modelled::new(model, operations);
    test(Case {
        model,
        operations,
        problem: &Problem::new(&object),
        is_valid: exhaustive_on(model, history, key),
        label: &format!("{operations:?}"),
        tally,
    });
}

fn check_every_algorithm<M: TestModel>(mut case: Case<'_, M>) {
    case.monitors();
    case.all();
    match tightened(case.problem) {
        Err(core) => case.core("tightening", &core),
        Ok(None) => {}
        Ok(Some(tight)) => {
            let (problem, label) = (&tight, &format!("tight, {}", case.label));
            let mut case = Case {
                problem,
                label,
                ..case
            };
            case.verdict("tight", case.is_valid);
            case.all();
        }
    }
}

/// An algorithm for one model.
type DecideFn = fn(&Problem<'_>, &mut Meter) -> MonitorOutcome;

/// Runs the algorithm `decide` on `history`, which has one key.
pub(super) fn outcome<M: Model>(
    model: &M,
    decide: DecideFn,
    history: &History<M::Op, M::Ret>,
) -> MonitorOutcome {
    let operations = Vec::from_iter(history.operations().iter().filter(|op| counts(model, op)));
    let mut meter = Meter::new(Budget::default(), Instant::now());
    decide(
        &Problem::new(&Modelled::new(model, &operations)),
        &mut meter,
    )
}

/// Verifies the results of the algorithm `decide` on `histories`. Returns the numbers of those that
/// it found valid, found invalid, and left undecided.
pub(super) fn verify<M: TestModel<Key = ()>>(
    model: &M,
    decide: DecideFn,
    histories: &[History<M::Op, M::Ret>],
) -> [u64; 3] {
    let mut tally = AlgorithmCounts::from([("alone", [0; 2])]);
    for history in histories {
        with_case(model, (history, &()), &mut tally, |mut case| {
            case.outcome("alone", &outcome(model, decide, history));
        });
    }
    let [valid, invalid] = tally["alone"];
    [valid, invalid, histories.len() as u64 - valid - invalid]
}

/// For a model and an algorithm, the minimum numbers of valid and invalid verdicts per 600
/// histories. These guard against an algorithm that passes by never deciding.
const EXPECTED: [(&str, &str, [u64; 2]); 15] = [
    ("registers_with_cas", "backtracking", [50, 0]),
    ("registers_with_cas", "compact frontier", [50, 20]),
    ("registers_with_cas", "second compact frontier", [50, 20]),
    ("counters", "sums", [50, 20]),
    ("counters", "bounds", [0, 20]),
    ("locks", "compact frontier", [50, 20]),
    ("registers_of_distinct_values", "zones", [50, 20]),
    ("queues_of_distinct_values", "queue", [50, 20]),
    ("sets_of_distinct_elements", "set", [50, 20]),
    ("registers_with_cas", "windows", [0, 10]),
    ("registers_of_distinct_values", "tight", [10, 1]),
    ("stacks", "tight", [10, 1]),
    ("sets", "tight", [10, 0]),
    ("sets_of_distinct_elements", "tight", [10, 1]),
    ("transactions_on_registers", "tight", [10, 1]),
];

/// For a longer run, set `ORDEAL_SEEDS=0..100000` and use a release build.
#[test]
fn every_algorithm_alone_agrees_with_exhaustive_search() {
    fn test<M: TestModel>(name: &str, generator: &HistoryGenerator<M>) {
        let (model, mut tally) = (&generator.model, AlgorithmCounts::new());
        for seed in seeds(0..1_000) {
            let history = random_history(generator, seed);
            let operations = history.operations().iter().filter(|op| counts(model, op));
            for key in BTreeSet::from_iter(operations.map(|one| model.key(one.op()))) {
                with_case(model, (&history, &key), &mut tally, check_every_algorithm);
            }
        }
        println!("{name}: {tally:?}");
        let [valid, invalid] = tally["portfolio"];
        let all = valid + invalid;
        for complete in ["depth-first", "frontier", "portfolio"] {
            let [valid, invalid] = tally[complete];
            assert!(valid * 50 > all && invalid * 50 > all, "{name}: {tally:?}");
        }
        for (_, algorithm, least) in EXPECTED.iter().filter(|(of, ..)| *of == name) {
            let decided = tally.get(algorithm).copied().unwrap_or_default();
            // The `+ 1` allows a small sample to miss an algorithm that rarely applies.
            let is_silent = (0..2).any(|at| (decided[at] + 1) * 600 < least[at] * all);
            assert!(!is_silent, "{name}: {algorithm}: {decided:?} of {all}");
        }
    }
    each_generator!(test);
}
