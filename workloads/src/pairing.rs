//! Invocations and completions, put together as they come.

use crate::check::{CheckResult, Checker, HistoryError};
use crate::operation::InvalidEvent;
use ordeal_checker::budget::Budget;
use ordeal_checker::history::{Event, EventKind, Process, Time};
use ordeal_checker::verdict::Finding;
use std::collections::BTreeMap;

/// What is kept of each process's pending invocation: here, and nowhere else in this crate, a
/// completion finds its invocation.
#[derive(Clone, Debug)]
pub(crate) struct Pending<T>(BTreeMap<Process, T>);

impl<T> Default for Pending<T> {
    fn default() -> Self {
        Pending(BTreeMap::new())
    }
}

impl<T> Pending<T> {
    /// Keeps this of an invocation; returns what was kept of the one before, if that is pending.
    pub(crate) fn invoke(&mut self, process: Process, invocation: T) -> Option<T> {
        self.0.insert(process, invocation)
    }

    /// What was kept of the invocation that this event completes.
    ///
    /// # Errors
    /// If its process has asked for nothing.
    pub(crate) fn complete(&mut self, event: &Event) -> Result<T, InvalidEvent> {
        let invocation = self.0.remove(&event.process);
        invocation.ok_or_else(|| InvalidEvent::new(event, "completes what was never invoked"))
    }

    /// What was kept of those that were never completed.
    pub(crate) fn into_values(self) -> impl Iterator<Item = T> {
        self.0.into_values()
    }
}

/// One operation of a client.
#[derive(Clone, Debug, PartialEq)]
pub struct Operation {
    /// What was asked, of which node, and when.
    pub invocation: Event,
    /// What its client heard; nothing where it was still waiting at the end.
    pub completion: Option<Event>,
}

/// How an operation ended, as far as its client knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ending {
    /// It happened.
    Ok,
    /// It did not happen, and never will.
    Fail,
    /// Nobody knows; also where it was never completed.
    Info,
}

impl Ending {
    /// All of them, in their order.
    pub const ALL: [Ending; 3] = [Ending::Ok, Ending::Fail, Ending::Info];

    /// As a history writes it.
    pub fn word(self) -> &'static str {
        match self {
            Ending::Ok => "ok",
            Ending::Fail => "fail",
            Ending::Info => "info",
        }
    }
}

/// Pairs each completion with its invocation; holds the operations that are pending.
///
/// Unlike a checker's history this takes whatever is there: a report must come out of the worst
/// run. A completion without an invocation is left out.
#[derive(Debug, Default)]
pub struct Pairing {
    pending: Pending<Event>,
}

impl Pairing {
    /// Takes the next event, and gives the operation that is over with it.
    pub fn see(&mut self, event: Event) -> Option<Operation> {
        if event.kind == EventKind::Invoke {
            // Whoever asks again will never hear of what it asked before.
            let given_up = self.pending.invoke(event.process, event);
            return given_up.map(Operation::pending);
        }
        let invocation = self.pending.complete(&event).ok()?;
        Some(Operation {
            invocation,
            completion: Some(event),
        })
    }

    /// The operations that were never completed.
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

    /// The completion, where it says that the operation happened.
    pub fn success(&self) -> Option<&Event> {
        let completion = self.completion.as_ref();
        completion.filter(|event| event.kind == EventKind::Ok)
    }

    /// True where it certainly did not happen.
    pub fn has_failed(&self) -> bool {
        self.ending() == Ending::Fail
    }

    /// True for what ends a run: it was asked once the cluster had recovered.
    pub fn is_final(&self) -> bool {
        self.phase() == Some("final")
    }

    /// How it ended, as far as its client knows.
    pub fn ending(&self) -> Ending {
        match self.completion.as_ref().map(|event| event.kind) {
            Some(EventKind::Ok) => Ending::Ok,
            Some(EventKind::Fail) => Ending::Fail,
            Some(EventKind::Info | EventKind::Invoke) | None => Ending::Info,
        }
    }

    /// Who asked.
    pub fn process(&self) -> Process {
        self.invocation.process
    }

    /// When it was asked.
    pub fn invoked(&self) -> Time {
        self.invocation.time
    }

    /// When its client stopped waiting, if ever; never before it was asked.
    pub fn completed(&self) -> Option<Time> {
        let completion = self.completion.as_ref();
        completion.map(|event| event.time.max(self.invoked()))
    }

    /// How many nanoseconds its client waited, if it did not wait for ever.
    pub fn latency(&self) -> Option<u64> {
        Some(self.completed()?.0 - self.invoked().0)
    }

    /// Outside the main phase, the name of the phase.
    pub fn phase(&self) -> Option<&str> {
        self.invocation.phase.as_deref()
    }

    /// Who answered, or was asked.
    pub fn node(&self) -> Option<&str> {
        let completion = self.completion.as_ref();
        let answered = completion.and_then(|event| event.node.as_deref());
        answered.or(self.invocation.node.as_deref())
    }

    /// In which term it happened, where the target says that.
    pub fn term(&self) -> Option<u64> {
        self.completion.as_ref()?.term
    }
}

/// A judge of whole operations.
pub(crate) trait OperationChecker: Send + 'static {
    /// Takes note of an operation that is over, or never will be.
    fn record(&mut self, operation: &Operation);

    fn finding(self) -> Finding;
}

/// Shows a judge each operation when it completes, and the pending ones at the end.
struct Paired<J> {
    pairing: Pairing,
    judge: J,
}

/// That judge of operations as a judge of events.
pub(crate) fn paired(judge: impl OperationChecker) -> Box<dyn Checker> {
    let pairing = Pairing::default();
    Box::new(Paired { pairing, judge })
}

impl<J: OperationChecker> Checker for Paired<J> {
    fn observe(&mut self, _: usize, event: &Event) -> Result<(), HistoryError> {
        if let Some(operation) = self.pairing.see(event.clone()) {
            self.judge.record(&operation);
        }
        Ok(())
    }

    fn finish(mut self: Box<Self>, _: &Budget) -> CheckResult {
        for operation in self.pairing.into_pending() {
            self.judge.record(&operation);
        }
        ordeal_checker::finding::Finding::from(self.judge.finding()).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    fn event(index: u64, process: u64, kind: EventKind) -> Event {
        Event {
            index,
            process: Process(process),
            kind,
            f: "read".into(),
            key: None,
            value: Value::Null,
            time: Time(index),
            node: None,
            term: None,
            log_index: None,
            error: None,
            phase: None,
        }
    }

    #[test]
    fn every_invocation_is_one_operation_whatever_else_is_there() {
        use EventKind::{Info, Invoke, Ok};
        let events = [
            event(0, 1, Ok), // stray
            event(1, 1, Invoke),
            event(2, 2, Invoke),
            event(3, 1, Ok),
            event(4, 2, Invoke), // without an answer to the first
            event(5, 2, Info),
            event(6, 3, Invoke), // never answered
        ];
        let mut pairing = Pairing::default();
        let mut found: Vec<Operation> = Vec::new();
        for event in events {
            found.extend(pairing.see(event));
        }
        found.extend(pairing.into_pending());
        let index = |event: &Event| event.index;
        let pairs = found.iter().map(|operation| {
            (
                index(&operation.invocation),
                operation.completion.as_ref().map(index),
            )
        });
        let pairs: Vec<_> = pairs.collect();
        assert_eq!(pairs, [(1, Some(3)), (2, None), (4, Some(5)), (6, None)]);
    }
}
