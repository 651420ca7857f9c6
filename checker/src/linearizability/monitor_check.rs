//! Test support: compares a specialized algorithm with the exact search on small random histories.

use std::time::Instant;

use super::class::Classes;
use super::frontier::{Frontier, FrontierOutcome, Scope};
use super::meter::Meter;
use super::object::Modelled;
use super::problem::{MonitorOutcome, Problem, counts};
use crate::budget::Budget;
use crate::history::{History, HistoryBuilder, Operation, Outcome, Process, Reason, Time};
use crate::model::Model;

/// A deterministic pseudorandom number generator.
pub(super) struct Random(u64);

impl Random {
    pub(super) fn next(&mut self, below: u64) -> u64 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % below
    }

    pub(super) fn index(&mut self, length: usize) -> usize {
        usize::try_from(self.next(length as u64)).unwrap()
    }
}

/// A simulated object and its clients.
pub(super) trait SimulatedSystem<M: Model> {
    /// Returns the next operation to invoke. `begun` is the number of operations invoked so far.
    fn next_operation(&mut self, random: &mut Random, begun: u64) -> M::Op;
    /// Applies `op` to the object and returns its result, which may be wrong if `lies` is true.
    fn apply(&mut self, random: &mut Random, op: &M::Op, lies: bool) -> M::Ret;
    /// Returns `n` such that one in `n` responses to this operation is lost.
    fn lost_in(&self, _: &M::Op) -> u64 {
        8
    }
    /// Notifies the system that the response to an operation reached its client.
    fn on_response(&mut self, _: &M::Op) {}
}

/// Generates a history of `count` operations, up to `clients` of them concurrent. Each takes effect
/// atomically. With probability 1/`honest`, an operation may return a wrong result.
pub(super) fn random_history<M: Model>(
    simulated: &mut impl SimulatedSystem<M>,
    seed: u64,
    count: u64,
    clients: usize,
    honest: u64,
) -> History<M::Op, M::Ret>
where
    M::Op: Clone,
{
    let mut random = Random(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) ^ 0xBF58_476D_1CE4_E5B9);
    let mut builder = HistoryBuilder::new();
    let mut open: Vec<(Process, M::Op, Option<M::Ret>)> = Vec::new();
    let mut begun = 0;
    for now in (0..).map(Time) {
        if begun < count && open.len() < clients && (open.is_empty() || random.next(2) > 0) {
            let (process, op) = (Process(begun), simulated.next_operation(&mut random, begun));
            builder.invoke(process, now, op.clone()).unwrap();
            open.push((process, op, None));
            begun += 1;
            continue;
        }
        if open.is_empty() {
            break;
        }
        let index = random.index(open.len());
        let lies = random.next(honest) == 0;
        let (process, op, ret) = &mut open[index];
        let Some(ret) = ret.take() else {
            *ret = Some(simulated.apply(&mut random, op, lies));
            continue;
        };
        let outcome = match random.next(simulated.lost_in(op)) {
            0 => Outcome::Info(Reason::default()),
            _ => {
                simulated.on_response(op);
                Outcome::Ok(ret)
            }
        };
        builder.complete(*process, now, outcome).unwrap();
        open.swap_remove(index);
    }
    builder.finish()
}

/// The algorithm under test.
pub(super) type DecideFn = fn(&Problem<'_>, &mut Meter) -> MonitorOutcome;

fn meter() -> Meter {
    Meter::new(Budget::default(), Instant::now())
}

/// Runs the algorithm `monitor` on `history`.
pub(super) fn outcome<M: Model>(
    model: &M,
    monitor: DecideFn,
    history: &History<M::Op, M::Ret>,
) -> MonitorOutcome {
    let operations = history.operations().iter();
    let operations: Vec<_> = operations.filter(|op| counts(model, op)).collect();
    let object = Modelled::new(model, &operations);
    monitor(&Problem::new(&object), &mut meter())
}

/// Runs the algorithm `monitor` on `history`, and asserts that its result agrees with the exact
/// search and that its order or contradiction is real.
pub(super) fn verified_outcome<M: Model>(
    model: &M,
    monitor: DecideFn,
    history: &History<M::Op, M::Ret>,
) -> MonitorOutcome {
    let operations = history.operations().iter();
    let operations: Vec<_> = operations.filter(|op| counts(model, op)).collect();
    let is_valid = is_linearizable(model, &operations);
    let outcome = outcome(model, monitor, history);
    match &outcome {
        MonitorOutcome::Order(order) => {
            let object = Modelled::new(model, &operations);
            let replays = Problem::new(&object).replays(order);
            assert!(is_valid && replays, "{order:?} of {operations:?}");
        }
        MonitorOutcome::Contradiction(core) => {
            assert!(!is_valid, "{core:?} of {operations:?}");
            let mut core = core.clone();
            core.sort_unstable();
            let alone = core.iter().map(|index| operations[*index as usize]);
            let alone: Vec<_> = alone.collect();
            assert!(
                !is_linearizable(model, &alone),
                "{core:?} of {operations:?}"
            );
        }
        MonitorOutcome::Undecided => {}
    }
    outcome
}

fn is_linearizable<M: Model>(model: &M, operations: &[&Operation<M::Op, M::Ret>]) -> bool {
    let object = Modelled::new(model, operations);
    let problem = &Problem::new(&object);
    let table = &mut *problem.object.states();
    let mut classes = Classes::new(problem, table);
    let states = vec![classes.init()];
    let scope = Scope {
        events: 0..problem.events.len(),
        states,
        is_relaxed: false,
    };
    match Frontier::new(problem, &mut classes, scope).run(&mut meter()) {
        FrontierOutcome::Survived(..) => true,
        FrontierOutcome::Refuted(_) => false,
        FrontierOutcome::Spent => panic!("the default budget must suffice for a small history"),
    }
}

/// The number of results that were an order, a contradiction, or undecided.
#[derive(Debug, Default)]
pub(super) struct OutcomeCounts(pub(super) [u64; 3]);

impl OutcomeCounts {
    pub(super) fn count(&mut self, outcome: &MonitorOutcome) {
        self.0[match outcome {
            MonitorOutcome::Order(_) => 0,
            MonitorOutcome::Contradiction(_) => 1,
            MonitorOutcome::Undecided => 2,
        }] += 1;
    }

    pub(super) fn all(&self) -> u64 {
        self.0.iter().sum()
    }
}
