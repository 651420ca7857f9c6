//! Pairs the invocations of a history with their completions, one event at a time.

use crate::check::{CheckResult, Checker, HistoryError};
use crate::operation::{InvalidEvent, Problem};
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::Finding;
use ordeal_checker::history::{Event, EventKind, Process, Time};
use std::collections::BTreeMap;

#[allow(deprecated, reason = "released paths")]
pub use crate::compat::aliases::Ending;

/// The state kept for the pending invocation of each process. All pairing in this crate uses it.
#[derive(Clone, Debug)]
pub(crate) struct Pending<T>(BTreeMap<Process, T>);

impl<T> Default for Pending<T> {
    fn default() -> Self {
        Pending(BTreeMap::new())
    }
}

impl<T> Pending<T> {
    /// Stores the state of a new invocation. Returns the state of the previous one if `process`
    /// never completed it.
    pub(crate) fn invoke(&mut self, process: Process, invocation: T) -> Option<T> {
        self.0.insert(process, invocation)
    }

    /// Removes and returns the state of the invocation that `event` completes.
    ///
    /// # Errors
    /// If the event's process has no pending invocation.
    pub(crate) fn complete(&mut self, event: &Event) -> Result<T, InvalidEvent> {
        let invocation = self.0.remove(&event.process);
        invocation.ok_or_else(|| InvalidEvent::new(event, Problem::NotInvoked))
    }

    /// Returns the state of the invocations that never completed.
    pub(crate) fn into_values(self) -> impl Iterator<Item = T> {
        self.0.into_values()
    }
}

/// An invocation and its completion.
#[derive(Clone, Debug, PartialEq)]
pub struct Operation {
    /// The event that records the request, the node that it was sent to, and the time.
    pub invocation: Event,
    /// The event that records the outcome, or `None` if the history has none.
    pub completion: Option<Event>,
}

/// The outcome of an operation, as its client observed it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OperationStatus {
    /// The operation took effect.
    Ok,
    /// The operation did not take effect and never will.
    Fail,
    /// The outcome is indeterminate, or the operation never completed.
    Info,
}

impl OperationStatus {
    /// All statuses, in sort order.
    pub const ALL: [OperationStatus; 3] = [
        OperationStatus::Ok,
        OperationStatus::Fail,
        OperationStatus::Info,
    ];

    /// Returns the name of the status in a history: `ok`, `fail` or `info`.
    pub fn as_str(self) -> &'static str {
        match self {
            OperationStatus::Ok => "ok",
            OperationStatus::Fail => "fail",
            OperationStatus::Info => "info",
        }
    }
}

/// Pairs each completion with its invocation, and holds the operations that are still pending.
///
/// Unlike the checker, it accepts malformed histories, so that a report can be produced for any
/// run. It ignores a completion that has no invocation.
#[derive(Debug, Default)]
pub struct Pairing {
    pending: Pending<Event>,
}

impl Pairing {
    /// Consumes the next event, and returns the operation that it completes or abandons, if any.
    pub fn observe(&mut self, event: Event) -> Option<Operation> {
        if event.kind == EventKind::Invoke {
            // A process that invokes again has abandoned its previous operation.
            let abandoned = self.pending.invoke(event.process, event);
            return abandoned.map(Operation::pending);
        }
        let invocation = self.pending.complete(&event).ok()?;
        Some(Operation {
            invocation,
            completion: Some(event),
        })
    }

    /// Returns the operations that never completed.
    pub fn into_pending(self) -> impl Iterator<Item = Operation> {
        self.pending.into_values().map(Operation::pending)
    }
}

impl Operation {
    fn pending(invocation: Event) -> Self {
        Operation {
            invocation,
            completion: None,
        }
    }

    /// Returns the completion if the operation succeeded.
    pub fn success(&self) -> Option<&Event> {
        let completion = self.completion.as_ref();
        completion.filter(|event| event.kind == EventKind::Ok)
    }

    /// Returns true if the operation definitely did not take effect.
    pub fn has_failed(&self) -> bool {
        self.status() == OperationStatus::Fail
    }

    /// Returns true if the operation belongs to the final phase, after the cluster recovered.
    pub fn is_final(&self) -> bool {
        self.phase() == Some("final")
    }

    /// Returns the outcome as the client observed it.
    pub fn status(&self) -> OperationStatus {
        match self.completion.as_ref().map(|event| event.kind) {
            Some(EventKind::Ok) => OperationStatus::Ok,
            Some(EventKind::Fail) => OperationStatus::Fail,
            Some(EventKind::Info | EventKind::Invoke) | None => OperationStatus::Info,
        }
    }

    /// Returns the process that invoked the operation.
    pub fn process(&self) -> Process {
        self.invocation.process
    }

    /// Returns the time of the invocation.
    pub fn invoked(&self) -> Time {
        self.invocation.time
    }

    /// Returns the time of the completion, if there is one. It is never earlier than the
    /// invocation.
    pub fn completed(&self) -> Option<Time> {
        let completion = self.completion.as_ref();
        completion.map(|event| event.time.max(self.invoked()))
    }

    /// Returns the latency in nanoseconds, or `None` if the operation never completed.
    pub fn latency(&self) -> Option<u64> {
        Some(self.completed()?.0 - self.invoked().0)
    }

    /// Returns the name of the phase, or `None` for the main phase.
    pub fn phase(&self) -> Option<&str> {
        self.invocation.phase.as_deref()
    }

    /// Returns the node that responded, or else the node that the request was sent to.
    pub fn node(&self) -> Option<&str> {
        let completion = self.completion.as_ref();
        let responder = completion.and_then(|event| event.node.as_deref());
        responder.or(self.invocation.node.as_deref())
    }

    /// Returns the term in which the operation completed, if the target reports terms.
    pub fn term(&self) -> Option<u64> {
        self.completion.as_ref()?.term
    }
}

/// A checker that consumes paired operations instead of events.
pub(crate) trait OperationChecker: Send + 'static {
    /// Records an operation that has completed or never will.
    fn record(&mut self, operation: &Operation);

    /// Returns the result for all recorded operations.
    fn finding(self) -> Finding;
}

/// Passes each operation to `checker` when it completes, and the pending ones at the end.
struct Paired<J> {
    pairing: Pairing,
    checker: J,
}

/// Adapts `checker` to consume events.
pub(crate) fn paired(checker: impl OperationChecker) -> Box<dyn Checker> {
    let pairing = Pairing::default();
    Box::new(Paired { pairing, checker })
}

impl<J: OperationChecker> Checker for Paired<J> {
    fn observe(&mut self, _: usize, event: &Event) -> Result<(), HistoryError> {
        if let Some(operation) = self.pairing.observe(event.clone()) {
            self.checker.record(&operation);
        }
        Ok(())
    }

    fn finish(mut self: Box<Self>, _: &Budget) -> CheckResult {
        for operation in self.pairing.into_pending() {
            self.checker.record(&operation);
        }
        self.checker.finding().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::script;

    #[test]
    fn every_invocation_yields_exactly_one_operation() {
        // A stray completion, then operations that complete, are abandoned, and never complete.
        let events = script("1 read; 1 read; 2 read; 2 read ?; 3 read");
        let mut pairing = Pairing::default();
        let observed = [1, 2, 4, 3, 6, 7, 8].map(|at| pairing.observe(events[at].clone()));
        let found = observed.into_iter().flatten().chain(pairing.into_pending());
        let pairs = found.map(|it| (it.invocation.index, it.completion.map(|end| end.index)));
        let pairs = Vec::from_iter(pairs);
        assert_eq!(pairs, [(2, Some(3)), (4, None), (6, Some(7)), (8, None)]);
    }
}
