//! Checks a history while it is being recorded, and reports a violation as soon as it is certain.
//!
//! ```text
//!   p1  ├─ write 1 ─┤                    ┊
//!   p2                  ├─ write 2 ─┤    ┊
//!   p3                       ├────────── ┊ read → 1 ──┤    p4's read is a violation as soon as it
//!   p4                                 ├ ┊ read → 1 ┤      completes and time advances. Write 2
//!                                        ┊            ▲    had already completed, so no later
//!                                                          event can explain it.
//! ```
//!
//! **Soundness.** Operations in flight are treated as indeterminate. If there is no valid order
//! even so, there never will be: later events only add operations that are invoked afterward, or
//! constrain those in flight. An invocation at the same instant as a completion is concurrent with
//! it, so a completion is checked only after the clock has advanced.
//!
//! A *cut point* is a moment at which a key has no operation in flight. Every earlier operation
//! precedes every later one, so later checks need only the states that are possible at that point.
//! [`super::frontier`] finds them all, because it prunes only orders that end in the same state as
//! an order that it keeps.
//!
//! **Latency.** For the first [`STRIDE`] operations on a key after a cut point, every completion
//! triggers a check, so a violation is reported at the earliest possible moment. A longer stretch
//! occurs if the key always has an operation in flight, or after an indeterminate write. It is
//! checked each time it grows by 1/[`STRIDE`], and at the next cut point. A violation that cannot
//! be found within the budget is left to [`Monitor::finish`].
//!
//! **Cost.** The time per check depends only on the operations since the key's last cut point.
//! Memory grows with the whole history, because an explanation may need any operation.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use super::class::Classes;
use super::facts::Location;
use super::frontier::{Frontier, FrontierOutcome};
use super::meter::Meter;
use super::object::{Modelled, StateTable, States};
use super::portfolio;
use super::problem::{Answer, Problem, counts};
use super::{Contradiction, Decision, Linearizability, check, check_key, cycle_in};
use crate::budget::Budget;
use crate::finding::{Anomaly, Validity};
use crate::history::{
    History, HistoryBuilder, MalformedHistory, Operation, OperationId, Outcome, Process, Time,
};
use crate::model::{Model, RegisterStep};

/// Limits how often a busy key is rechecked, since each check covers all of its operations since it
/// was last idle. A check is due once the unchecked completions are 1/`STRIDE` of those.
const STRIDE: usize = 32;
/// The maximum number of configurations that one incremental check visits.
const VISITS_MAX: u64 = 50_000;
/// The maximum number of possible states at a cut point.
const STATES_MAX: usize = 64;

/// An incremental linearizability checker, which reports a violation as soon as it is certain.
///
/// Events must arrive in time order. Operations in flight are treated as indeterminate, so a
/// reported violation is final: [`check`] rejects every extension of the history too. An invocation
/// at the same instant as a completion is concurrent with it, so a completion is checked only after
/// a later event or a call to [`Monitor::advance`].
///
/// ```
/// use ordeal_checker::budget::Budget;
/// use ordeal_checker::history::{Outcome, Process, Time};
/// use ordeal_checker::linearizability::Monitor;
/// use ordeal_checker::model::{FifoQueue, SequenceOp, SequenceRet};
///
/// let mut monitor = Monitor::new(FifoQueue, Budget::default());
/// for (at, value) in [(10, 1), (30, 2)] {
///     monitor.invoke(Process(1), Time(at), SequenceOp::Put(value))?;
///     monitor.complete(Process(1), Time(at + 10), Outcome::Ok(SequenceRet::Done))?;
/// }
/// monitor.invoke(Process(2), Time(50), SequenceOp::Take)?;
/// assert!(monitor.advance(Time(55))?.is_none());
/// monitor.complete(Process(2), Time(60), Outcome::Ok(SequenceRet::Taken(Some(2))))?;
/// let violation = monitor.advance(Time(61))?.expect("1 was enqueued first");
/// println!("{}", violation.explain().expect("a violation has an explanation"));
/// # Ok::<(), ordeal_checker::linearizability::MonitorError>(())
/// ```
///
/// A violation among the first 32 operations on a key since it was last idle is reported at the
/// earliest possible moment. If the key stays busy for longer, or has an indeterminate write, it is
/// checked each time those operations grow by 1/32. A violation that cannot be found within the
/// budget is left to [`Monitor::finish`]. Memory grows with the history, because an explanation may
/// need any operation.
#[derive(Debug)]
pub struct Monitor<M: Model> {
    model: M,
    budget: Budget,
    builder: HistoryBuilder<M::Op, M::Ret>,
    /// The index of each process's operation in flight.
    waiting: BTreeMap<Process, usize>,
    keys: BTreeMap<M::Key, WatchedKey<M::State>>,
    /// The keys on which an operation completed at the time `now`.
    due: BTreeSet<M::Key>,
    now: Time,
    violation: Option<Linearizability>,
}

/// The progress of the incremental check of one key.
#[derive(Debug)]
struct WatchedKey<S> {
    /// The indices of the key's operations in the history.
    indices: Vec<usize>,
    /// The position in `indices` of the first operation after the last cut point, a moment at which
    /// the key had nothing in flight.
    from: usize,
    /// The possible states at the last cut point, or `None` to check from the initial state.
    starts: Option<Vec<S>>,
    /// The number of operations that may still change the state or return a result.
    in_flight: usize,
    /// True if the key's history is no longer split at idle moments, so that every check starts
    /// from the initial state.
    is_uncut: bool,
    /// The time of the latest completion.
    returned: Time,
    /// The number of completions since the last check.
    unchecked: usize,
}

/// An event that a [`Monitor`] rejects.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MonitorError {
    /// The event would make the history malformed.
    #[error(transparent)]
    Malformed(#[from] MalformedHistory),
    /// The event's time (first) is earlier than the monitor's clock (second).
    #[error("events must arrive in time order, but an event at {0} arrived after one at {1}")]
    OutOfOrder(Time, Time),
}

impl<S> Default for WatchedKey<S> {
    fn default() -> Self {
        WatchedKey {
            indices: Vec::new(),
            from: 0,
            starts: None,
            in_flight: 0,
            is_uncut: false,
            returned: Time(0),
            unchecked: 0,
        }
    }
}

impl<M: Model> Monitor<M> {
    /// Creates a monitor with an empty history. `budget` limits each incremental check, the
    /// explanation of a violation, and [`Monitor::finish`].
    pub fn new(model: M, budget: Budget) -> Self {
        Monitor {
            model,
            budget,
            builder: HistoryBuilder::new(),
            waiting: BTreeMap::new(),
            keys: BTreeMap::new(),
            due: BTreeSet::new(),
            now: Time(0),
            violation: None,
        }
    }

    /// Records that `process` invoked `op` at the time `at`. Returns the first violation found so
    /// far.
    ///
    /// # Errors
    /// If `at` is earlier than the previous event, or the event would make the history malformed.
    pub fn invoke(
        &mut self,
        process: Process,
        at: Time,
        op: M::Op,
    ) -> Result<Option<&Linearizability>, MonitorError> {
        self.advance(at)?;
        let key = self.model.key(&op);
        let index = self.builder.operations().len();
        self.builder.invoke(process, at, op)?;
        self.waiting.insert(process, index);
        let mut watched = self.keys.remove(&key).unwrap_or_default();
        if watched.in_flight == 0 && watched.returned < at {
            self.cut(&key, &mut watched);
        }
        watched.indices.push(index);
        watched.in_flight += 1;
        self.keys.insert(key, watched);
        Ok(self.violation.as_ref())
    }

    /// Records that the operation of `process` completed at the time `at`. Returns the first
    /// violation found so far.
    ///
    /// # Errors
    /// If `at` is earlier than the previous event, or the event would make the history malformed.
    pub fn complete(
        &mut self,
        process: Process,
        at: Time,
        outcome: Outcome<M::Ret>,
    ) -> Result<Option<&Linearizability>, MonitorError> {
        self.advance(at)?;
        let is_info = outcome.is_info();
        self.builder.complete(process, at, outcome)?;
        let index = self.waiting.remove(&process);
        let index = index.ok_or(MalformedHistory::NotOpen(process, at))?;
        let op = self.builder.operations()[index].op();
        let key = self.model.key(op);
        if let Some(watched) = self.keys.get_mut(&key) {
            // An indeterminate read has no effect, so it is finished too.
            if !is_info || self.model.is_read(op, None) {
                watched.in_flight -= 1;
                watched.returned = at;
            }
            watched.unchecked += usize::from(!is_info);
        }
        self.due.extend((!is_info).then_some(key));
        Ok(self.violation.as_ref())
    }

    /// Declares that no event earlier than `now` will arrive, and checks the completions before
    /// `now`. Returns the first violation found so far.
    ///
    /// # Errors
    /// If `now` is earlier than the previous event.
    pub fn advance(&mut self, now: Time) -> Result<Option<&Linearizability>, MonitorError> {
        if now < self.now {
            return Err(MonitorError::OutOfOrder(now, self.now));
        }
        if now > self.now {
            self.now = now;
            for key in std::mem::take(&mut self.due) {
                let mut watched = self.keys.remove(&key).unwrap_or_default();
                self.check_if_due(&key, &mut watched);
                self.keys.insert(key, watched);
            }
        }
        Ok(self.violation.as_ref())
    }

    /// Returns the first violation found so far. The result includes only the invalid key.
    pub fn violation(&self) -> Option<&Linearizability> {
        self.violation.as_ref()
    }

    /// Returns the first violation as an anomaly, or `None` if there has been none.
    ///
    /// A monitor does not see event indices, so [`Anomaly::events`] holds operation ids: the first
    /// call of [`Monitor::invoke`] is operation 0, the second is operation 1, and so on.
    pub fn anomaly(&self) -> Option<Anomaly> {
        let is_read = |id: OperationId| {
            let operation = &self.builder.operations()[id.0];
            let step = self
                .model
                .as_register(operation.op(), operation.outcome().ok());
            matches!(step, Some(RegisterStep::Read(_)))
        };
        let violation = self.violation.as_ref()?;
        let reports = violation.reports(&Location::in_memory, &is_read, &|found, locator| {
            cycle_in(&self.model, self.builder.operations(), found, locator)
        });
        reports.into_iter().next()?.anomaly
    }

    /// Returns the recorded history, and the result of [`check`] for it.
    pub fn finish(self) -> (History<M::Op, M::Ret>, Linearizability) {
        let history = self.builder.finish();
        let verdict = check(&self.model, &history, &self.budget);
        (history, verdict)
    }

    /// Returns whether the operations since the last cut point have a valid order, or `None` if the
    /// search from those states exhausts its budget.
    fn is_explained(&self, watched: &WatchedKey<M::State>) -> Option<bool> {
        if watched.starts.is_some() {
            return Some(!self.end_states(watched)?.is_empty());
        }
        let operations = self.operations(&watched.indices[watched.from..]);
        let object = Modelled::new(&self.model, &operations);
        let answer = portfolio::decide(&Problem::new(&object), &mut self.meter());
        Some(!matches!(answer, Answer::Refuted { .. }))
    }

    /// Returns the possible states after the operations since the last cut point, or `None` if the
    /// search exhausts its budget.
    fn end_states(&self, watched: &WatchedKey<M::State>) -> Option<Vec<M::State>> {
        let operations = self.operations(&watched.indices[watched.from..]);
        let init = [self.model.init()];
        let starts = watched.starts.as_deref().unwrap_or(&init);
        let object = Modelled::new(&self.model, &operations);
        let mut states = StateTable::of(&object, starts);
        let starts = Vec::from_iter((0..).take(states.count()));
        let problem = Problem::new(&object);
        let classes = &mut Classes::new(&problem, &mut states);
        let outcome = Frontier::new(&problem, classes, None).run(&starts, &mut self.meter());
        match outcome {
            FrontierOutcome::Survived { states: ends, .. } => {
                Some(ends.iter().map(|end| states.get(*end).clone()).collect())
            }
            FrontierOutcome::Refuted(_) => Some(Vec::new()),
            FrontierOutcome::Spent => None,
        }
    }

    /// Checks `key` if enough operations have completed since its last check.
    fn check_if_due(&mut self, key: &M::Key, watched: &mut WatchedKey<M::State>) {
        let new = watched.indices.len() - watched.from;
        if self.violation.is_some() || watched.unchecked * STRIDE < new {
            return;
        }
        match self.is_explained(watched) {
            Some(true) => {}
            Some(false) => self.explain(key, watched),
            None => watched.disable_cuts(),
        }
        watched.unchecked = 0;
    }

    /// Makes a cut point on `key`, which has nothing in flight. Later checks need only the states
    /// that are possible at this point.
    fn cut(&mut self, key: &M::Key, watched: &mut WatchedKey<M::State>) {
        if self.violation.is_some() || watched.is_uncut {
            return;
        }
        match self.end_states(watched) {
            Some(end_states) if end_states.is_empty() => self.explain(key, watched),
            Some(end_states) if end_states.len() <= STATES_MAX => {
                watched.from = watched.indices.len();
                watched.starts = Some(end_states);
                watched.unchecked = 0;
            }
            _ => watched.disable_cuts(),
        }
    }

    /// Records the violation on `key`, with the best explanation that the budget allows.
    fn explain(&mut self, key: &M::Key, watched: &WatchedKey<M::State>) {
        let operations = self.operations(&watched.indices);
        let label = self.model.describe_key(key);
        let meter = Meter::new(self.budget, Instant::now());
        let (mut verdict, _) = check_key(label, &Modelled::new(&self.model, &operations), meter);
        assert_ne!(
            verdict.validity(),
            Validity::Valid,
            "a key with an invalid segment cannot be valid"
        );
        if let Decision::Unknown(prefix) = verdict.decision {
            verdict.decision = Decision::Invalid(Contradiction::not_narrowed(prefix));
        }
        self.violation = Some(Linearizability {
            keys: vec![verdict],
        });
    }

    fn operations(&self, indices: &[usize]) -> Vec<&Operation<M::Op, M::Ret>> {
        let all = self.builder.operations();
        indices
            .iter()
            .map(|index| &all[*index])
            .filter(|operation| counts(&self.model, operation))
            .collect()
    }

    fn meter(&self) -> Meter {
        Meter::new(self.budget, Instant::now()).slice(VISITS_MAX)
    }
}

impl<S> WatchedKey<S> {
    /// Stops using cut points, so that every later check starts from the initial state.
    fn disable_cuts(&mut self) {
        (self.from, self.starts, self.is_uncut) = (0, None, true);
    }
}
