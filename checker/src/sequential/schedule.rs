//! Decides sequential consistency for registers and sets, in near-linear time on real histories.
//!
//! The schedule places steps one at a time. Reads are placed as soon as they are valid, which can
//! never hurt. Otherwise the goal is the step that completed first, and if it cannot be placed, the
//! steps that it waits for come first (see `wait.rs`). A write also waits for the remaining reads
//! of the value that it would overwrite, unless that value can be written again.
//!
//! ```text
//!   placed: write 1      write 2 ──waits for──▶ read → 1 ──▶ read → 2 ──▶ write 2
//!                                                         (same client)
//! ```
//!
//! A deadlock follows from some choices of the form "a precedes b", here "write 1 precedes write
//! 2". They are recorded as a nogood, and the latest of them is undone, as in conflict-driven
//! clause learning (Marques-Silva and Sakallah 1999). A nogood with one choice is an inferred order
//! of two writes, and a deadlock that follows from no choice refutes the history.

mod wait;

use std::collections::BTreeSet;
use std::time::Instant;

use rustc_hash::FxHashMap;

use crate::budget::Budget;
use crate::indirect::SortIndirectly;
use crate::linearizability::Meter;
use crate::trace::{Condition, NEVER, Trace};
use wait::{Nogood, Progress};

/// The work that every step of a trace adds to the budget, so that it only limits the conflicts.
const VISITS_PER_STEP: u64 = 64;
/// The largest set of conflicting steps that is minimized.
const MINIMIZED_MAX: usize = 1_000;
/// The numbers of steps around each suspect that are searched before the whole trace is.
const RADII: [usize; 4] = [0, 8, 64, 512];
/// The budget for a part of a trace.
const PART_STATES: u64 = 20_000;

/// The orders that a schedule considers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// Only orders in which a write follows every step that completed before it was invoked. This
    /// is ordered sequential consistency (Lev-Ari, Bortnikov, Keidar and Shraer 2017), which
    /// systems with one log and local reads provide. It cannot refute a history.
    TimelyWrites,
    /// All orders, ignoring conditions that several writes can satisfy. It can only refute.
    Unambiguous,
    Exact,
}

/// The result of a search.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Valid,
    Unknown,
    /// These steps, in ascending order, have no valid order.
    Conflict(Vec<usize>),
}

/// Searches for an order in which writes respect real time. A conflict does not refute the history,
/// but is the first place to look for a violation.
pub(crate) fn with_timely_writes(trace: &Trace, budget: &Budget) -> Outcome {
    let mut budget = *budget;
    budget.states_max /= 4;
    Schedule::new(trace, Mode::TimelyWrites, &budget).run()
}

/// Decides `trace`, starting with the `suspects` that [`with_timely_writes`] returned. A conflict
/// is minimal unless it is large.
pub(crate) fn decide(trace: &Trace, suspects: &[usize], budget: &Budget) -> Outcome {
    let mut parts = RADII.iter().map(|radius| {
        let end = |step: usize| trace.steps.len().min(step + radius + 1);
        let around = |step: &usize| step.saturating_sub(*radius)..end(*step);
        let part = Vec::from_iter(BTreeSet::from_iter(suspects.iter().flat_map(around)));
        refute_part(trace, &with_sources(trace, &part))
    });
    let conflict = parts.find(|outcome| *outcome != Outcome::Unknown);
    match conflict.unwrap_or_else(|| search(trace, budget)) {
        Outcome::Conflict(steps) => Outcome::Conflict(minimized(trace, steps)),
        Outcome::Valid if trace.omits_future => Outcome::Unknown,
        outcome => outcome,
    }
}

fn search(trace: &Trace, budget: &Budget) -> Outcome {
    let mut share = *budget;
    share.states_max /= 4;
    match Schedule::new(trace, Mode::Unambiguous, &share).run() {
        Outcome::Valid | Outcome::Unknown => Schedule::new(trace, Mode::Exact, budget).run(),
        conflict => conflict,
    }
}

/// Returns `steps` and the steps that they may have read from, in ascending order.
fn with_sources(trace: &Trace, steps: &[usize]) -> Vec<usize> {
    let conditions = steps.iter().flat_map(|step| trace.conditions_of(*step));
    let sources = conditions.map(|condition| trace.sources(condition));
    let sources = sources.filter(|all| all.len() <= MINIMIZED_MAX).flatten();
    Vec::from_iter(BTreeSet::from_iter(steps.iter().chain(sources).copied()))
}

/// Searches only `steps`, with a small budget. Only a conflict applies to the whole trace.
fn refute_part(trace: &Trace, steps: &[usize]) -> Outcome {
    match search(&trace.subset(steps), &Budget::states(PART_STATES)) {
        Outcome::Conflict(part) => Outcome::Conflict(part.iter().map(|at| steps[*at]).collect()),
        Outcome::Valid | Outcome::Unknown => Outcome::Unknown,
    }
}

/// Removes ever smaller runs of steps from `conflict`, as long as the rest has a conflict.
fn minimized(trace: &Trace, conflict: Vec<usize>) -> Vec<usize> {
    let is_refuted = |steps: &[usize]| refute_part(trace, steps) != Outcome::Unknown;
    let mut steps = with_sources(trace, &conflict);
    if steps.len() > MINIMIZED_MAX || !is_refuted(&steps) {
        return conflict;
    }
    let mut run = steps.len();
    while run > 1 {
        run = run.div_ceil(2);
        let mut end = steps.len();
        while end > 0 {
            let start = end.saturating_sub(run);
            let rest = [&steps[..start], &steps[end..]].concat();
            if is_refuted(&rest) {
                steps = rest;
            }
            end = start;
        }
    }
    steps
}

struct Schedule<'t> {
    trace: &'t Trace,
    mode: Mode,
    meter: Meter,
    /// The placed steps.
    order: Vec<usize>,
    /// The index of each step in `order`, or [`NEVER`].
    positions: Vec<usize>,
    /// The acknowledged steps of each client, and how many of them are placed.
    clients: Vec<(Vec<usize>, usize)>,
    /// The acknowledged steps by deadline. Those before `goal` are placed.
    goals: Vec<usize>,
    goal: usize,
    /// The placed writes of each register, in order.
    written: Vec<Vec<usize>>,
    /// The register and the step of each write that is not placed.
    unwritten: BTreeSet<(usize, usize)>,
    /// The reads to try again when a register gets a value (true) or loses it (false).
    parked: FxHashMap<(usize, bool), Vec<usize>>,
    is_parked: Vec<bool>,
    nogoods: Vec<Nogood>,
    /// The indices of the nogoods that can delay a step.
    watches: FxHashMap<usize, Vec<usize>>,
    /// The memory of the nogoods, in bytes.
    bytes: usize,
}

impl<'t> Schedule<'t> {
    fn new(trace: &'t Trace, mode: Mode, budget: &Budget) -> Self {
        let (count, mut budget) = (trace.steps.len(), *budget);
        let allowance = VISITS_PER_STEP * (count + trace.conditions.len()) as u64;
        budget.states_max = budget.states_max.saturating_add(allowance);
        let mut goals = Vec::from_iter((0..count).filter(|at| trace.steps[*at].deadline != NEVER));
        let mut clients = vec![(Vec::new(), 0); trace.clients];
        for step in &goals {
            clients[trace.steps[*step].client].0.push(*step);
        }
        goals.sort_indirectly(|step| trace.steps[*step].deadline);
        let writes = (0..count).filter_map(|step| Some((trace.target(step)?, step)));
        Schedule {
            trace,
            mode,
            meter: Meter::new(budget, Instant::now()),
            order: Vec::with_capacity(count),
            positions: vec![NEVER; count],
            clients,
            goals,
            goal: 0,
            written: vec![Vec::new(); trace.registers.len()],
            unwritten: writes.collect(),
            parked: FxHashMap::default(),
            is_parked: vec![false; count],
            nogoods: Vec::new(),
            watches: FxHashMap::default(),
            bytes: 0,
        }
    }

    fn run(mut self) -> Outcome {
        (0..self.trace.clients).for_each(|client| self.place_reads(client));
        while let Some(&goal) = self.goals.get(self.goal) {
            if self.is_placed(goal) {
                self.goal += 1;
                continue;
            }
            match self.pursue(goal) {
                Progress::Ready(step) => self.place_and_wake(step),
                Progress::Deadlock(nogood) => match nogood.pivot {
                    Some(pivot) => self.learn(pivot, nogood),
                    None => return Outcome::Conflict(self.proof(&nogood)),
                },
                Progress::Exhausted => return Outcome::Unknown,
            }
        }
        Outcome::Valid
    }

    fn is_placed(&self, step: usize) -> bool {
        self.positions[step] != NEVER
    }

    /// Returns the first acknowledged step of `client` that is not placed.
    fn head(&self, client: usize) -> Option<usize> {
        let (steps, placed) = &self.clients[client];
        steps.get(*placed).copied()
    }

    /// Returns the value that `register` holds.
    fn held(&self, register: usize) -> usize {
        let last = self.written[register].last();
        let written = last.and_then(|step| self.trace.steps[*step].write);
        written.unwrap_or(self.trace.registers[register].initial)
    }

    /// Returns a condition of `step` that does not hold.
    fn unmet(&self, step: usize) -> Option<&'t Condition> {
        self.trace.conditions_of(step).iter().find(|condition| {
            let value = &self.trace.values[condition.value];
            let is_ignored =
                self.mode == Mode::Unambiguous && (!condition.is_equal || value.is_ambiguous());
            !is_ignored && (self.held(value.register) == condition.value) != condition.is_equal
        })
    }

    fn place(&mut self, step: usize) {
        self.meter.visit(self.bytes);
        self.positions[step] = self.order.len();
        self.order.push(step);
        let placed = &self.trace.steps[step];
        self.clients[placed.client].1 += usize::from(placed.deadline != NEVER);
        if let Some(register) = self.trace.target(step) {
            self.written[register].push(step);
            self.unwritten.remove(&(register, step));
        }
    }

    /// Places `step`, and then the reads that it makes valid.
    fn place_and_wake(&mut self, step: usize) {
        let before = self.trace.target(step).map(|register| self.held(register));
        self.place(step);
        let placed = &self.trace.steps[step];
        self.place_reads(placed.client);
        let changes = before.zip(placed.write).into_iter();
        for change in changes.flat_map(|(old, new)| [(old, false), (new, true)]) {
            for read in self.parked.remove(&change).unwrap_or_default() {
                self.is_parked[read] = false;
                self.place_reads(self.trace.steps[read].client);
            }
        }
    }

    /// Places the next steps of `client` as long as they are valid reads.
    fn place_reads(&mut self, client: usize) {
        while let Some(read) = self.head(client)
            && self.trace.steps[read].write.is_none()
        {
            let Some(unmet) = self.unmet(read) else {
                self.place(read);
                continue;
            };
            if !std::mem::replace(&mut self.is_parked[read], true) {
                let parked = self.parked.entry((unmet.value, unmet.is_equal));
                parked.or_default().push(read);
            }
            return;
        }
    }

    /// Records `nogood`, and undoes `pivot` and all later steps.
    fn learn(&mut self, pivot: usize, nogood: Nogood) {
        self.bytes += nogood.bytes();
        (self.watches.entry(pivot).or_default()).push(self.nogoods.len());
        self.nogoods.push(nogood);
        let (trace, undone) = (self.trace, self.order.split_off(self.positions[pivot]));
        let mut deadline = NEVER;
        for index in &undone {
            let step = &trace.steps[*index];
            self.positions[*index] = NEVER;
            self.clients[step.client].1 -= usize::from(step.deadline != NEVER);
            deadline = deadline.min(step.deadline);
            if let Some(register) = trace.target(*index) {
                self.written[register].pop();
                self.unwritten.insert((register, *index));
            }
        }
        let goals = &self.goals[..self.goal];
        self.goal = goals.partition_point(|goal| trace.steps[*goal].deadline < deadline);
        for step in undone {
            self.place_reads(trace.steps[step].client);
        }
    }
}
