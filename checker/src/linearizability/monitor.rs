//! The same question while the history still grows: a violation is told as soon as it is certain.
//!
//! ```text
//!   p1  ├─ write 1 ─┤                    ┊
//!   p2                  ├─ write 2 ─┤    ┊
//!   p3                       ├────────── ┊ read → 1 ──┤     p4's read is certain to be wrong as
//!   p4                                 ├ ┊ read → 1 ┤      soon as it returned and time went on:
//!                                        ┊            ▲     whatever p3 and others hear later,
//!                                                           write 2 had returned before
//! ```
//!
//! **What is certain.** What is still open counts as unknown: it may have happened or not, with any
//! result. If even so no order explains what returned, none ever will: whatever comes later only
//! adds operations that were called after all that, and results to those that are open. Operations
//! called at the very instant of a return count as concurrent with it, so that a return is judged
//! when the clock has gone on.
//!
//! **What is promised.** Never is a violation told that [`check`] would deny of any longer history.
//! On each key the first [`STRIDE`] operations after a cut point ([`super::cut`]) are judged at
//! each return, so that a violation among them is told at the earliest moment at which it is
//! certain. Beyond that, which takes a key on which something is always in flight, or a client that
//! gave up on a write, they are judged after every further thirty-second part of them, and at the
//! next cut point. What the budget does not suffice for is not told; [`Monitor::finish`] gives the
//! verdict of the whole.
//!
//! **What it costs.** Time depends on what happened since the last cut point of a key. Memory does
//! not: all operations are kept, for a violation has to be explained by any of them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use super::meter::Meter;
use super::object::{Modelled, StateTable};
use super::portfolio;
use super::problem::{Answer, Problem, counts};
use super::{Contradiction, Decision, Linearizability, check, check_key, cut};
use crate::budget::Budget;
use crate::finding::Anomaly;
use crate::history::{
    History, HistoryBuilder, MalformedHistory, Operation, Outcome, Process, Time,
};
use crate::model::Model;
use crate::verdict::Validity;

/// So many operations after a cut point are judged at every return; of more, whenever there are a
/// part more that is the inverse of this.
const STRIDE: usize = 32;
/// Configurations for each look at what is new.
const VISITS_MAX: u64 = 50_000;

/// A history that is judged while it grows: a violation is told as soon as it is certain.
///
/// Events come in the order of their times. What is still open counts as unknown, so that no later
/// event can take a violation back: never is one told that [`check`] would deny of any longer
/// history. A return is judged once the clock has gone on, for what is called at that very instant
/// counts as concurrent with it: hence [`Monitor::advance`].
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
/// let violation = monitor.advance(Time(61))?.expect("the 1 went in first");
/// println!("{}", violation.explain().expect("a violation has an explanation"));
/// # Ok::<(), ordeal_checker::linearizability::MonitorError>(())
/// ```
///
/// How early that is: at the first moment at which it is certain, among the first 32 operations on
/// a key after nothing was in flight on it; beyond that, which takes a key that is always busy or a
/// client that gave up on a write, after every further thirty-second part. What the budget does not
/// suffice for is not told before [`Monitor::finish`], which gives the verdict of the whole. Memory
/// grows with the history: a violation has to be explained by any of it.
///
/// *Before: [`judge`](crate::judge) · [contents](crate).*
#[derive(Debug)]
pub struct Monitor<M: Model> {
    model: M,
    budget: Budget,
    builder: HistoryBuilder<M::Op, M::Ret>,
    /// Which operation each process waits for.
    waiting: BTreeMap<Process, usize>,
    keys: BTreeMap<M::Key, WatchedKey<M::State>>,
    /// Keys on which something ended at the present time.
    due: BTreeSet<M::Key>,
    now: Time,
    violation: Option<Linearizability>,
}

/// What is known of one key.
#[derive(Debug)]
struct WatchedKey<S> {
    /// Its operations, by index in the history.
    indices: Vec<usize>,
    /// The first that came after the last cut point.
    from: usize,
    /// The states that were possible there; `None` from the very beginning on.
    starts: Option<Vec<S>>,
    /// Operations that nobody heard of yet.
    in_flight: usize,
    /// There will be no further cut point.
    is_whole: bool,
    /// When something last returned.
    returned: Time,
    /// Returns that were not judged yet.
    fresh: usize,
}

/// An event that cannot come now.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MonitorError {
    /// It fits no history.
    #[error(transparent)]
    Malformed(#[from] MalformedHistory),
    /// It is older than what came before.
    #[error("an event at {0} came after one at {1}: a monitor takes events in the order of time")]
    OutOfOrder(Time, Time),
}

impl<S> Default for WatchedKey<S> {
    fn default() -> Self {
        WatchedKey {
            indices: Vec::new(),
            from: 0,
            starts: None,
            in_flight: 0,
            is_whole: false,
            returned: Time(0),
            fresh: 0,
        }
    }
}

impl<M: Model> Monitor<M> {
    /// Of a history that is empty so far. The budget is for the explanation and for
    /// [`Monitor::finish`].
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

    /// A process asks for `op`. Gives the first violation, once there is one.
    ///
    /// # Errors
    /// If the event is older than the one before, or fits no history.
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

    /// A process hears what became of its operation. Gives the first violation, once there is one.
    ///
    /// # Errors
    /// If the event is older than the one before, or fits no history.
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
            // What nobody knows of, but changed nothing, is over too.
            if !is_info || self.model.is_read(op, None) {
                watched.in_flight -= 1;
                watched.returned = at;
            }
            watched.fresh += usize::from(!is_info);
        }
        self.due.extend((!is_info).then_some(key));
        Ok(self.violation.as_ref())
    }

    /// The clock has reached that time, and no older event will come. Gives the first violation,
    /// once there is one.
    ///
    /// # Errors
    /// If it runs backwards.
    pub fn advance(&mut self, now: Time) -> Result<Option<&Linearizability>, MonitorError> {
        if now < self.now {
            return Err(MonitorError::OutOfOrder(now, self.now));
        }
        if now > self.now {
            self.now = now;
            for key in std::mem::take(&mut self.due) {
                let mut watched = self.keys.remove(&key).unwrap_or_default();
                self.look(&key, &mut watched);
                self.keys.insert(key, watched);
            }
        }
        Ok(self.violation.as_ref())
    }

    /// The first violation: its key's verdict, with its explanation; `None` if there is none so
    /// far.
    pub fn violation(&self) -> Option<&Linearizability> {
        self.violation.as_ref()
    }

    /// Returns the first violation as an anomaly, or `None` if there has been none.
    ///
    /// A monitor does not see event indices, so [`Anomaly::events`] holds operation ids: the first
    /// call of [`Monitor::invoke`] is operation 0, the second is operation 1, and so on.
    pub fn anomaly(&self) -> Option<Anomaly> {
        self.violation.as_ref()?.to_finding().anomalies.pop()
    }

    /// The history, and the verdict that [`check`] gives of it.
    pub fn finish(self) -> (History<M::Op, M::Ret>, Linearizability) {
        let history = self.builder.finish();
        let verdict = check(&self.model, &history, &self.budget);
        (history, verdict)
    }

    /// Whether an order explains what is new there, if that can be told.
    fn is_explained(&self, watched: &WatchedKey<M::State>) -> Option<bool> {
        let operations = self.operations(&watched.indices[watched.from..]);
        let object = Modelled::new(&self.model, &operations);
        let problem = Problem::new(&object);
        let mut meter = self.meter();
        match &watched.starts {
            Some(starts) => {
                let mut states = StateTable::of(&object, starts);
                let ends = cut::ends(&problem, &mut states, &mut meter);
                ends.map(|ends| !ends.is_empty())
            }
            None => {
                let answer = portfolio::decide(&problem, &mut meter);
                Some(!matches!(answer, Answer::Refuted { .. }))
            }
        }
    }

    /// The states that what is new there can end in, if there are few enough to tell.
    fn ends(&self, watched: &WatchedKey<M::State>) -> Option<Vec<M::State>> {
        let operations = self.operations(&watched.indices[watched.from..]);
        let init = [self.model.init()];
        let starts = watched.starts.as_deref().unwrap_or(&init);
        let object = Modelled::new(&self.model, &operations);
        let mut states = StateTable::of(&object, starts);
        let ends = cut::ends(&Problem::new(&object), &mut states, &mut self.meter())?;
        let ends = ends.iter().map(|end| states.get(*end).clone());
        Some(ends.collect())
    }

    /// Judges what is new on that key, if it is enough.
    fn look(&mut self, key: &M::Key, watched: &mut WatchedKey<M::State>) {
        let new = watched.indices.len() - watched.from;
        if self.violation.is_some() || watched.fresh * STRIDE < new {
            return;
        }
        match self.is_explained(watched) {
            Some(true) => {}
            Some(false) => self.explain(key, watched),
            None => watched.take_whole(),
        }
        watched.fresh = 0;
    }

    /// Nothing is in flight on that key: of all before only the states matter.
    fn cut(&mut self, key: &M::Key, watched: &mut WatchedKey<M::State>) {
        if self.violation.is_some() || watched.is_whole {
            return;
        }
        match self.ends(watched) {
            Some(ends) if ends.is_empty() => self.explain(key, watched),
            Some(ends) if ends.len() <= cut::STATES_MAX => {
                watched.from = watched.indices.len();
                watched.starts = Some(ends);
                watched.fresh = 0;
            }
            _ => watched.take_whole(),
        }
    }

    /// A violation is certain: says why, as well as the budget allows.
    fn explain(&mut self, key: &M::Key, watched: &WatchedKey<M::State>) {
        let operations = self.operations(&watched.indices);
        let words = self.model.describe_key(key);
        let meter = Meter::new(self.budget, Instant::now());
        let (mut verdict, _) = check_key(words, &Modelled::new(&self.model, &operations), meter);
        assert_ne!(
            verdict.validity(),
            Validity::Valid,
            "what a part shows to be wrong is wrong as a whole"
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
    /// From now on everything is judged from the beginning.
    fn take_whole(&mut self) {
        (self.from, self.starts, self.is_whole) = (0, None, true);
    }
}
