//! Tests that explanations of random violations are true. Every step must be valid in the model,
//! operations reported as too early or too late must be so, and exhaustive search must confirm that
//! the contradiction is minimal and that every edge of its cycle holds.

use ordeal_checker::budget::Budget;
use ordeal_checker::history::{History, HistoryBuilder, OperationId, Outcome};
use ordeal_checker::internal::report_with_cycles;
use ordeal_checker::linearizability::{Contradiction, Decision, OperationSummary, check};
use ordeal_checker::model::Model;
use serde_json::Value;

use crate::support::generator::{HistoryGenerator, each_generator, history_of, object};
use crate::support::{Record, TestModel, exhaustive, seeds};

/// A model in which an operation can be known to have taken effect while its result is ignored.
struct OptionalResults<'m, M>(&'m M);

impl<M: Model> Model for OptionalResults<'_, M> {
    type Op = M::Op;
    type Ret = Option<M::Ret>;
    type State = M::State;
    type Key = M::Key;

    fn init(&self) -> M::State {
        self.0.init()
    }

    fn step(&self, state: &M::State, op: &M::Op, ret: Option<&Option<M::Ret>>) -> Option<M::State> {
        self.0.step(state, op, ret.and_then(Option::as_ref))
    }

    fn key(&self, op: &M::Op) -> M::Key {
        self.0.key(op)
    }
}

/// The information to keep about each operation. Operations in no list may take effect at any time.
#[derive(Default)]
struct KnownFacts {
    known: Vec<OperationId>,
    timed: Vec<OperationId>,
    left_out: Vec<OperationId>,
    /// An operation that keeps its result, but is treated as invoked at time 0.
    early: Option<OperationId>,
}

struct ExplanationCheck<'h, M: Model> {
    model: &'h M,
    history: &'h History<M::Op, M::Ret>,
    contradiction: &'h Contradiction,
    /// The name of the history and its explanation, for failure messages.
    context: String,
}

impl<M: TestModel> ExplanationCheck<'_, M> {
    fn is_explained(&self, facts: &KnownFacts) -> bool {
        let first = self.contradiction.minimal[0].operation;
        let key = self.model.key(self.history.get(first).op());
        let until = self.contradiction.until;
        let mut builder = HistoryBuilder::new();
        for operation in self.history.operations() {
            let id = operation.id();
            let is_early = facts.early == Some(id);
            let is_out = facts.left_out.contains(&id)
                || matches!(operation.outcome(), Outcome::Fail(_))
                || self.model.key(operation.op()) != key
                || operation.invoked() > until && !is_early;
            if is_out {
                continue;
            }
            let (is_known, is_timed) = (facts.known.contains(&id), facts.timed.contains(&id));
            let has_times = is_known || is_timed;
            let invoked = if has_times { operation.invoked().0 } else { 0 };
            // Give each operation its own process, so that any of them can become indeterminate.
            builder.begin(id.0 as u64, invoked, operation.op().clone());
            let ret = operation.outcome().ok().cloned();
            let ret = match operation.returned() {
                Some(at) if is_early || is_known && at <= until => Some((at, Some(ret.unwrap()))),
                Some(at) if is_timed => Some((at, None)),
                _ => None,
            };
            if let Some((at, ret)) = ret {
                builder.end(id.0 as u64, at.0, Outcome::Ok(ret));
            }
        }
        exhaustive(&OptionalResults(self.model), &builder.finish())
    }

    fn ids(summaries: &[OperationSummary]) -> Vec<OperationId> {
        summaries.iter().map(|summary| summary.operation).collect()
    }

    fn check(&self) {
        let contradiction = self.contradiction;
        assert!(contradiction.is_minimal, "{}", self.context);
        self.check_facts();
        self.check_order();
        self.check_times();
        if let Some(late) = &contradiction.late {
            let facts = KnownFacts {
                known: Self::ids(&contradiction.minimal),
                timed: self.early(),
                early: Some(late.operation),
                ..KnownFacts::default()
            };
            assert!(late.invoked > contradiction.until, "{}", self.context);
            assert!(self.is_explained(&facts), "{}", self.context);
        }
    }

    fn early(&self) -> Vec<OperationId> {
        let groups = self.contradiction.early.iter();
        groups
            .flat_map(|early| Self::ids(&early.operations))
            .collect()
    }

    /// Checks that the contradiction is sufficient and minimal.
    fn check_facts(&self) {
        let needed = Self::ids(&self.contradiction.minimal);
        let (early, context) = (self.early(), &self.context);
        let facts = |known: &[OperationId]| KnownFacts {
            known: known.to_vec(),
            timed: early.clone(),
            ..KnownFacts::default()
        };
        assert!(!self.is_explained(&facts(&needed)), "{context}");
        for left in &needed {
            let fewer: Vec<_> = needed.iter().filter(|id| *id != left).copied().collect();
            assert!(self.is_explained(&facts(&fewer)), "{left:?}: {context}");
        }
        let without = KnownFacts {
            timed: Vec::new(),
            left_out: early.clone(),
            ..facts(&needed)
        };
        assert!(!self.is_explained(&without), "{context}");
        for early in &self.contradiction.early {
            assert!(needed.contains(&early.before.operation), "{context}");
            let mut ends = early.operations.iter().map(|one| one.returned.unwrap());
            assert!(ends.all(|end| end < early.before.invoked), "{context}");
        }
    }

    /// Replays the order with exactly the results that the explanation uses.
    fn check_order(&self) {
        let (contradiction, context) = (self.contradiction, &self.context);
        let mut state = self.model.init();
        for (rank, step) in contradiction.steps.iter().enumerate() {
            let operation = self.history.get(step.telling.operation);
            let returned = operation.returned();
            let is_known = step.is_needed && returned.is_some_and(|at| at <= contradiction.until);
            let ret = operation.outcome().ok().filter(|_| is_known);
            let description = if is_known {
                self.model.describe(operation.op(), ret)
            } else {
                self.model.describe_invocation(operation.op())
            };
            let is_indeterminate = returned.is_none()
                && step.telling.what == self.model.describe(operation.op(), None);
            let is_described = step.telling.what == description || is_indeterminate;
            assert!(is_described, "{context}");
            let next = self.model.step(&state, operation.op(), ret);
            let next = next.expect(context);
            let expected = (next != state).then(|| self.model.describe_state(&next));
            assert_eq!(step.state, expected, "{context}");
            state = next;
            let mut later = contradiction.steps[rank + 1..].iter();
            let is_before =
                |later: &OperationSummary| self.history.get(later.operation).precedes(operation);
            let is_overtaken = later.any(|later| later.is_needed && is_before(&later.telling));
            assert!(!step.is_needed || !is_overtaken, "{context}");
        }
        assert!(!contradiction.prefix.stuck.is_empty(), "{context}");
        for stuck in &contradiction.prefix.stuck {
            let operation = self.history.get(stuck.telling.operation);
            let (op, ret) = (operation.op(), operation.outcome().ok());
            let follows = self.model.step(&state, op, ret).is_some();
            assert_eq!(stuck.can_follow, follows, "{context}");
            let instead = self.model.describe_instead(&state, op, ret);
            assert_eq!(stuck.instead, instead, "{context}");
        }
    }

    /// Checks that the witness of each edge is impossible in the opposite order, but not always.
    fn check_cycle(&self, edges: &[Value]) {
        let id = |of: &Value| usize::try_from(of["event"].as_u64().unwrap()).unwrap();
        let (all, found) = (self.history.operations(), self.contradiction);
        let minimal = Self::ids(&found.minimal);
        let is_known = |at: usize| {
            let has_returned = all[at].returned().is_some_and(|at| at <= found.until);
            has_returned && minimal.contains(&OperationId(at))
        };
        for (edge, next) in edges.iter().zip(edges.iter().cycle().skip(1)) {
            let (a, b) = (id(edge), id(next));
            let context = format!("{edge}: {}", self.context);
            let is_real_time = edge["reason"] == "real_time";
            assert_eq!(is_real_time, all[a].precedes(&all[b]), "{context}");
            if is_real_time {
                continue;
            }
            let witness = edge.get("witness").map_or(a, id);
            assert!(is_known(witness) && is_known(b), "{context}");
            let reaches = |b_first: bool| {
                let is_known = |at| is_known(at) && (b_first || [a, b, witness].contains(&at));
                let precedes = |x: usize, y: usize| {
                    let is_timed = (is_known(x) || is_known(y)) && all[x].precedes(&all[y]);
                    if (x, y) == (b, a) { b_first } else { is_timed }
                };
                let order = PartialOrders {
                    model: self.model,
                    history: self.history,
                    is_known: &is_known,
                    has_result: &|at| b_first || is_known(at),
                    precedes: &precedes,
                };
                order.reaches(witness, &self.model.init(), 0)
            };
            assert!(!reaches(true) && reaches(false), "{context}");
        }
    }

    /// Checks the times from which the explanation derives its real-time constraints.
    fn check_times(&self) {
        let (contradiction, context) = (self.contradiction, &self.context);
        for summary in contradiction.minimal.iter().chain(&contradiction.late) {
            let operation = self.history.get(summary.operation);
            assert_eq!(summary.process, operation.process(), "{context}");
            assert_eq!(summary.invoked, operation.invoked(), "{context}");
            assert_eq!(summary.returned, operation.returned(), "{context}");
        }
    }
}

/// An exhaustive search of partial orders, in which only known operations cannot be skipped.
struct PartialOrders<'h, M: Model> {
    model: &'h M,
    history: &'h History<M::Op, M::Ret>,
    is_known: &'h dyn Fn(usize) -> bool,
    has_result: &'h dyn Fn(usize) -> bool,
    precedes: &'h dyn Fn(usize, usize) -> bool,
}

impl<M: Model> PartialOrders<'_, M> {
    fn reaches(&self, goal: usize, state: &M::State, done: u64) -> bool {
        let (all, is_done) = (self.history.operations(), |at| done >> at & 1 == 1);
        all.iter().enumerate().any(|(at, one)| {
            let is_in_order = |other: usize| {
                let is_missing = (self.is_known)(other) && (self.precedes)(other, at);
                !if is_done(other) {
                    (self.precedes)(at, other)
                } else {
                    is_missing
                }
            };
            let ret = one.outcome().ok().filter(|_| (self.has_result)(at));
            !is_done(at)
                && !matches!(one.outcome(), Outcome::Fail(_))
                && self.model.key(one.op()) == self.model.key(all[goal].op())
                && (0..all.len()).all(is_in_order)
                && (self.model.step(state, one.op(), ret))
                    .is_some_and(|next| at == goal || self.reaches(goal, &next, done | 1 << at))
        })
    }
}

/// Returns the numbers of groups that were too early, and of operations that were too late.
fn check_explanations<M: TestModel>(name: &str, generator: &HistoryGenerator<M>) -> [usize; 2] {
    let [mut all, mut conflicts, mut cycles, mut early, mut late] = [0; 5];
    for seed in seeds(0..2_000) {
        let history = history_of(generator, seed, 4 + seed % 5, 1 + seed % 4);
        let verdict = check(&generator.model, &history, &Budget::default());
        for key in 0..verdict.keys.len() {
            let Decision::Invalid(contradiction) = &verdict.keys[key].decision else {
                continue;
            };
            let mut alone = verdict.clone();
            alone.keys = vec![alone.keys.swap_remove(key)];
            all += 1;
            early += contradiction.early.len();
            late += usize::from(contradiction.late.is_some());
            let (finding, text) =
                report_with_cycles(&generator.model, &history, &alone, &|_| String::new());
            let cycle = finding.anomalies[0].details["cycle"].as_array();
            let involved = contradiction.minimal.iter().chain(&contradiction.late);
            conflicts += usize::from(involved.count() > 1);
            cycles += usize::from(cycle.is_some());
            let explanation = ExplanationCheck {
                model: &generator.model,
                history: &history,
                contradiction,
                context: format!("{name}, seed {seed}: {}", text.unwrap()),
            };
            explanation.check();
            explanation.check_cycle(cycle.map_or(&[], |edges| edges));
        }
    }
    println!("{name}: {all} violations, {conflicts} of several operations, {cycles} cycles");
    assert!(all > 2, "{name}: too few violations");
    assert!(2 * cycles >= conflicts, "{name}: too few cycles");
    [early, late]
}

/// Set `ORDEAL_SEEDS=0..100000` to test more histories of each model.
#[test]
fn explanations_are_true_of_their_histories() {
    let counts = each_generator!(check_explanations);
    let [early, late] = [0, 1].map(|at| counts.iter().map(|one| one[at]).sum::<usize>());
    println!("{early} groups were too early, {late} operations too late");
    assert!(early > 1 && late > 2);
}
