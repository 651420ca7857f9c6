//! Compares each algorithm, run alone, with exhaustive search on small random histories of every
//! model.

// Shared with the integration tests, which use more of it.
#[path = "../../tests/all/support/mod.rs"]
#[allow(dead_code, unused_imports)]
mod support;

use std::collections::BTreeMap;
use std::time::Instant;

use super::class::Classes;
use super::compact_frontier::{CompactFrontier, CompactOutcome};
use super::cut;
use super::frontier::{Frontier, FrontierOutcome, Scope};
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
use crate::history::{History, HistoryBuilder, Operation, Process};
use crate::model::Model;
use support::generator::{HistoryGenerator, NAMES, Visit, random_history, visit};
use support::{exhaustive, exhaustive_on};
pub(super) use support::{seeds, size};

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

impl<M: Model> Case<'_, M>
where
    M::Op: Clone,
    M::Ret: Clone,
{
    /// Asserts that the algorithm's verdict, if it has one, is correct, and counts it.
    fn verdict(&mut self, algorithm: &'static str, is_valid: Option<bool>) {
        let Some(is_valid) = is_valid else { return };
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
        self.verdict(algorithm, Some(true));
    }

    /// Asserts that the operations in `core` are not linearizable by themselves.
    fn core(&mut self, algorithm: &'static str, core: &[u32]) {
        self.verdict(algorithm, Some(false));
        let mut core = core.to_vec();
        core.sort_unstable();
        core.dedup();
        let mut alone = HistoryBuilder::new();
        for (process, index) in (0..).zip(core) {
            let operation = self.operations[index as usize];
            let process = Process(process);
            let (op, at) = (operation.op().clone(), operation.invoked());
            alone.invoke(process, at, op).unwrap();
            if let Some(at) = operation.returned() {
                let outcome = operation.outcome().clone();
                alone.complete(process, at, outcome).unwrap();
            }
        }
        let is_explained = exhaustive(self.model, &alone.finish());
        assert!(!is_explained, "{algorithm}: the core of {}", self.label);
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
            match outcome {
                MonitorOutcome::Order(order) => self.order(name, &order),
                MonitorOutcome::Contradiction(core) => self.core(name, &core),
                MonitorOutcome::Undecided => {}
            }
        }
    }

    fn sums(&mut self) {
        match sum::decide(self.problem, &mut meter()) {
            Some(Answer::Order(order)) => self.order("sums", &order),
            Some(Answer::Refuted { .. }) => self.verdict("sums", Some(false)),
            Some(Answer::Spent { .. }) | None => {}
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
                SearchOutcome::Exhausted { .. } => self.verdict(name, Some(false)),
                SearchOutcome::Spent { .. } => {
                    panic!("{name} exhausted its budget: {}", self.label)
                }
            }
        }
    }

    fn frontier(&self, scope: impl Fn(u32, &[u32]) -> Option<Scope>) -> Option<FrontierOutcome> {
        let table = &mut *self.problem.object.states();
        let mut classes = Classes::new(self.problem, table);
        let states = reachable(&mut classes).unwrap_or_default();
        let init = classes.init();
        let scope = scope(init, &states)?;
        Some(Frontier::new(self.problem, &mut classes, scope).run(&mut meter()))
    }

    fn frontiers(&mut self) {
        let all = 0..self.problem.events.len();
        for (name, is_relaxed) in [("frontier", false), ("relaxed frontier", true)] {
            // With an unbounded state space, reusing indeterminate operations would never
            // terminate.
            let scope = |init, states: &[u32]| {
                let scope = Scope {
                    events: all.clone(),
                    states: vec![init],
                    is_relaxed,
                };
                (!is_relaxed || !states.is_empty()).then_some(scope)
            };
            match self.frontier(scope) {
                Some(FrontierOutcome::Survived(end_states)) if !is_relaxed => {
                    for rank in 0..end_states.states.len() {
                        self.order(name, &end_states.path(rank).order);
                    }
                }
                Some(FrontierOutcome::Refuted(_)) => self.verdict(name, Some(false)),
                _ => assert!(is_relaxed, "{name} exhausted its budget: {}", self.label),
            }
        }
        for start in all.clone() {
            let end = (start + 1 + self.label.len() % 9).min(all.end);
            let window = |_, states: &[u32]| {
                let scope = Scope {
                    events: start..end,
                    states: states.to_vec(),
                    is_relaxed: true,
                };
                (!states.is_empty()).then_some(scope)
            };
            if let Some(FrontierOutcome::Refuted(_)) = self.frontier(window) {
                self.verdict("windows", Some(false));
            }
        }
    }

    fn pieces(&mut self) {
        for piece_min in 1..4 {
            match cut::decide(self.problem, piece_min, &mut meter(), 5_000) {
                Some(Answer::Order(order)) => self.order("pieces", &order),
                Some(Answer::Refuted { .. }) => self.verdict("pieces", Some(false)),
                Some(Answer::Spent { .. }) | None => {}
            }
        }
    }

    fn impossible(&mut self) {
        let table = &mut *self.problem.object.states();
        let mut classes = Classes::new(self.problem, table);
        let states = reachable(&mut classes);
        let index = states.and_then(|states| impossible(&mut classes, &states));
        if let Some(index) = index {
            self.core("impossible results", &[index]);
        }
    }

    /// Runs the compact frontier twice, to test the reuse of its buffers and counted classes.
    fn compact_frontiers(&mut self) {
        let table = &mut *self.problem.object.states();
        let mut classes = Classes::new(self.problem, table);
        if reachable(&mut classes).is_none() {
            return;
        }
        let mut compact_frontier = CompactFrontier::default();
        for name in ["compact frontier", "second compact frontier"] {
            let events = self.problem.events.iter().copied();
            match compact_frontier.run(self.problem, &mut classes, &events, &mut meter()) {
                CompactOutcome::Order(order) => self.order(name, &order),
                CompactOutcome::Refuted(_) => self.verdict(name, Some(false)),
                CompactOutcome::Undecided => {}
            }
        }
    }

    fn all(&mut self) {
        self.sums();
        self.compact_frontiers();
        self.searches();
        self.frontiers();
        self.pieces();
        self.impossible();
        match portfolio::decide(self.problem, &mut meter()) {
            Answer::Order(order) => self.order("portfolio", &order),
            Answer::Refuted { .. } => self.verdict("portfolio", Some(false)),
            Answer::Spent { .. } => panic!("the budget is exhausted: {}", self.label),
        }
    }
}

impl Visit for AlgorithmCounts {
    fn visit<M: Model + Default>(&mut self, generator: &HistoryGenerator<M>)
    where
        M::Op: Clone,
        M::Ret: Clone,
    {
        for seed in seeds(0..1_000) {
            let history = random_history(generator, seed);
            let mut keys: BTreeMap<M::Key, Vec<_>> = BTreeMap::new();
            for operation in history.operations() {
                if counts(&generator.model, operation) {
                    let key = generator.model.key(operation.op());
                    keys.entry(key).or_default().push(operation);
                }
            }
            for (key, operations) in keys {
                check_key(generator, &history, &key, &operations, self, seed);
            }
        }
    }
}

fn check_key<M: Model>(
    generator: &HistoryGenerator<M>,
    history: &History<M::Op, M::Ret>,
    key: &M::Key,
    operations: &[&Operation<M::Op, M::Ret>],
    tally: &mut AlgorithmCounts,
    seed: u64,
) where
    M::Op: Clone,
    M::Ret: Clone,
{
    let label = format!("seed {seed}: {operations:?}");
    let object = Modelled::new(&generator.model, operations);
    let problem = Problem::new(&object);
    let mut case = Case {
        model: &generator.model,
        operations,
        problem: &problem,
        is_valid: exhaustive_on(&generator.model, history, key),
        label: &label,
        tally,
    };
    case.monitors();
    case.all();
    match tightened(&problem) {
        Err(core) => case.core("tightening", &core),
        Ok(None) => {}
        Ok(Some(tight)) => {
            let label = format!("tight, {label}");
            let is_valid = case.is_valid;
            let mut case = Case {
                model: &generator.model,
                operations,
                problem: &tight,
                is_valid,
                label: &label,
                tally,
            };
            case.verdict("tight", Some(is_valid));
            case.all();
        }
    }
}

/// For a model and an algorithm, the minimum numbers of valid and invalid verdicts per 600
/// histories. These guard against an algorithm that passes by never deciding.
const EXPECTED: [(&str, &str, [u64; 2]); 18] = [
    ("registers_with_cas", "backtracking", [50, 0]),
    ("registers_with_cas", "compact frontier", [50, 20]),
    ("registers_with_cas", "second compact frontier", [50, 20]),
    ("counters", "sums", [50, 20]),
    ("counters", "bounds", [0, 20]),
    ("locks", "compact frontier", [50, 20]),
    ("registers_of_distinct_values", "zones", [50, 20]),
    ("queues_of_distinct_values", "queue", [50, 20]),
    ("sets_of_distinct_elements", "set", [50, 20]),
    ("registers_with_cas", "pieces", [50, 10]),
    ("stacks", "pieces", [50, 10]),
    ("registers_with_cas", "windows", [0, 10]),
    ("registers_with_cas", "relaxed frontier", [0, 10]),
    ("locks", "relaxed frontier", [0, 10]),
    ("registers_of_distinct_values", "tight", [10, 1]),
    ("stacks", "tight", [10, 1]),
    ("sets", "tight", [10, 1]),
    ("transactions_on_registers", "tight", [10, 1]),
];

/// For a longer run, set `ORDEAL_SEEDS=0..100000` and use a release build.
#[test]
fn every_algorithm_alone_agrees_with_exhaustive_search() {
    let mut silent = Vec::new();
    for name in NAMES {
        let mut tally = AlgorithmCounts::new();
        visit(name, &mut tally);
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
            if (0..2).any(|at| (decided[at] + 1) * 600 < least[at] * all) {
                silent.push(format!("{name}: {algorithm} decided {decided:?} of {all}"));
            }
        }
    }
    assert!(silent.is_empty(), "{silent:#?}");
}
