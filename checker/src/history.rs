//! Histories: the operations that clients performed, each with an invocation and an outcome.
//!
//! ```text
//!   process 1   ├── write 1 ──┤ ok
//!   process 2        ├──── read ────┤ ok 1
//!   process 3   ├── write 2 ─ ─ ─ ─ ─ ─ ─ ─ ─ ▸   info: may take effect later, or never
//!   ───────────────────────────────────────────▸ time
//! ```
//!
//! An operation takes effect at one instant between its invocation and its completion. It precedes
//! another operation if it completes strictly before the other is invoked. Equal times count as
//! concurrent, which can hide a violation but cannot create a false one.
//!
//! # Outcomes
//!
//! | outcome | meaning | when the operation takes effect |
//! |---|---|---|
//! | [`Outcome::Ok`] | succeeded, with this result | between invocation and completion |
//! | [`Outcome::Fail`] | definitely failed | never, so the checker ignores it |
//! | [`Outcome::Info`] | indeterminate, as after a timeout | after its invocation, or never |
//!
//! Recording a timeout as a failure creates false violations, and recording it as a success hides
//! real ones. A process is single-threaded, so it cannot continue after an indeterminate operation.
//! Its worker must continue under a new process number. [`HistoryBuilder`] rejects any sequence of
//! events that breaks these rules:
//!
//! ```
//! use ordeal_checker::history::{HistoryBuilder, MalformedHistory, Outcome, Process, Reason, Time};
//!
//! let mut history: HistoryBuilder<&str, u8> = HistoryBuilder::new();
//! let p1 = Process(1);
//! history.invoke(p1, Time(10), "write 1")?;
//! history.complete(p1, Time(20), Outcome::Info(Reason("timed out".into())))?;
//! assert_eq!(
//!     history.invoke(p1, Time(30), "read"),
//!     Err(MalformedHistory::Retired(p1, Time(30)))
//! );
//! let history = history.finish();
//! assert_eq!(history.operations()[0].returned(), None); // it may still take effect
//! # Ok::<(), MalformedHistory>(())
//! ```
//!
//! A [model](crate::model) defines the types of operations and results. An [`Event`] is an entry of
//! a history file that no model has interpreted yet, and [`format`](mod@crate::format) reads those.

mod builder;
mod event;
pub use builder::{HistoryBuilder, MalformedHistory, Processes};
pub(crate) use event::Position;
pub use event::{Event, EventError, EventKind};

use serde::{Deserialize, Serialize};
use std::fmt;

/// A time on the run's monotonic clock, in nanoseconds since the start of the run.
///
/// For an imported file without timestamps, this is the position of the event, and only the order
/// is meaningful.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Time(pub u64);

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Small values come from handwritten histories, or from files that use another unit.
        if self.0 < 1_000_000 {
            return write!(f, "{} ns", self.0);
        }
        let us = self.0 / 1_000;
        write!(f, "{}.{:06} s", us / 1_000_000, us % 1_000_000)
    }
}

/// A logical client. It is single-threaded, and retires after its first indeterminate operation.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Process(pub u64);

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Process::INITIAL {
            return f.write_str("initial");
        }
        let (incarnation, number) = (self.0 / Process::INCARNATION, self.0 % Process::INCARNATION);
        match usize::try_from(incarnation) {
            Ok(incarnation @ 0..=3) => write!(f, "p{number}{}", "′".repeat(incarnation)),
            _ => write!(f, "p{number}′{incarnation}"),
        }
    }
}

impl Process {
    /// The offset that is added to a process number each time a file reuses it after an
    /// indeterminate operation. The result is a distinct process, which is displayed as `p7′`.
    pub(crate) const INCARNATION: u64 = 1 << 32;

    /// The first process number for clients that a file identifies by name.
    pub(crate) const NAMED: u64 = 1 << 31;

    /// The synthetic process that establishes initial values before the history starts.
    pub(crate) const INITIAL: Process = Process(u64::MAX);
}

/// The outcome of an operation, as its client knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome<R> {
    /// The operation took effect and returned this result.
    Ok(R),
    /// The operation did not take effect, and never will.
    Fail(Reason),
    /// The operation is indeterminate: it may have taken effect, may do so later, or may never.
    Info(Reason),
}

impl<R> Outcome<R> {
    /// Returns the result if the operation succeeded.
    pub fn ok(&self) -> Option<&R> {
        match self {
            Outcome::Ok(ret) => Some(ret),
            Outcome::Fail(_) | Outcome::Info(_) => None,
        }
    }

    /// Returns true if the operation is indeterminate.
    pub fn is_info(&self) -> bool {
        matches!(self, Outcome::Info(_))
    }
}

/// The client's description of why an operation failed or is indeterminate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Reason(pub String);

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The index of an operation in its history, which is sorted by invocation time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct OperationId(pub usize);

/// An invocation together with its outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation<O, R> {
    id: OperationId,
    process: Process,
    op: O,
    invoked: Time,
    completed: Option<Time>,
    outcome: Outcome<R>,
}

impl<O, R> Operation<O, R> {
    /// Creates an operation that succeeded with the time and result in `completion`, or an
    /// indeterminate operation if `completion` is `None`.
    pub(crate) fn new(
        id: OperationId,
        process: Process,
        op: O,
        invoked: Time,
        completion: Option<(Time, R)>,
    ) -> Self {
        let (completed, outcome) = match completion {
            Some((at, ret)) => (Some(at), Outcome::Ok(ret)),
            None => (None, Outcome::Info(Reason::default())),
        };
        Operation {
            id,
            process,
            op,
            invoked,
            completed,
            outcome,
        }
    }

    pub(crate) fn renumber(&mut self, id: OperationId) {
        self.id = id;
    }

    pub(crate) fn reassign(&mut self, process: Process) {
        self.process = process;
    }

    /// Returns the index of the operation in its history.
    pub fn id(&self) -> OperationId {
        self.id
    }

    /// Returns the process that performed the operation.
    pub fn process(&self) -> Process {
        self.process
    }

    /// Returns the request.
    pub fn op(&self) -> &O {
        &self.op
    }

    /// Returns the time of the invocation.
    pub fn invoked(&self) -> Time {
        self.invoked
    }

    /// Returns the time of the completion, or `None` if the operation was still pending at the end
    /// of the history.
    ///
    /// An indeterminate operation may take effect after this time. See [`Operation::returned`].
    pub fn completed(&self) -> Option<Time> {
        self.completed
    }

    /// Returns the time by which the operation certainly took effect: its completion, if it
    /// succeeded.
    pub fn returned(&self) -> Option<Time> {
        self.outcome.ok().and(self.completed)
    }

    /// Returns the outcome.
    pub fn outcome(&self) -> &Outcome<R> {
        &self.outcome
    }

    /// Returns true if this operation succeeded before `other` was invoked.
    pub fn precedes(&self, other: &Self) -> bool {
        self.returned()
            .is_some_and(|returned| returned < other.invoked)
    }
}

/// The facts about an operation that a check takes into account. Explanations relax operations to
/// find out which facts a violation depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Relaxation {
    /// The invocation, the completion and the result.
    Known,
    /// The interval in which the operation took effect, but not its result.
    Timed,
    /// Only the invocation: the operation may take effect at any later time, or never.
    Begun,
    /// Everything except the invocation time, as if it was invoked at the start of the history.
    Early,
    /// Only the request: the operation may take effect at any time, or never.
    Forgotten,
}

/// A well-formed sequence of operations, sorted by invocation time.
///
/// Each process has at most one pending operation, its times never decrease, and it invokes nothing
/// after an indeterminate operation. Use [`HistoryBuilder`] to create a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History<O, R> {
    operations: Vec<Operation<O, R>>,
}

impl<O, R> History<O, R> {
    /// Returns the operations, sorted by invocation time.
    pub fn operations(&self) -> &[Operation<O, R>] {
        &self.operations
    }

    /// Returns the operation with this `id`.
    ///
    /// # Panics
    /// If `id` is out of range, which can happen if it belongs to another history.
    pub fn get(&self, id: OperationId) -> &Operation<O, R> {
        &self.operations[id.0]
    }

    /// Returns the number of operations.
    pub fn len(&self) -> usize {
        self.operations.len()
    }

    /// Returns true if there are no operations.
    pub fn is_empty(&self) -> bool {
        self.operations.is_empty()
    }
}
