//! The compact form of a log history. Items refer to each other by their index in [`LogHistory`],
//! so that each message in a poll takes four bytes.

use std::ops::Range;

use serde_json::Value;

use crate::history::{EventKind, Process, Time};

/// An index into one of the lists of a [`LogHistory`].
pub(super) type Id = u32;

/// The operations on all logs.
#[derive(Default)]
pub(super) struct LogHistory {
    /// The name of each key. It is empty if the history has no keys.
    pub(super) keys: Vec<String>,
    /// The operations, in the order of their invocations.
    pub(super) operations: Vec<Operation>,
    pub(super) messages: Vec<Message>,
    pub(super) records: Vec<Record>,
    pub(super) batches: Vec<Batch>,
    /// The messages of all sends, in order.
    pub(super) sent: Vec<Id>,
    /// The records of all batches, in order.
    pub(super) polled: Vec<Id>,
    /// True if some client subscribed, so that the system may move keys between consumers.
    pub(super) has_subscriptions: bool,
}

/// An invocation and its outcome.
pub(super) struct Operation {
    pub(super) process: Process,
    pub(super) f: &'static str,
    /// The line and the `Event::index` of the invocation.
    pub(super) line: u64,
    pub(super) index: u64,
    pub(super) invoked: Moment,
    /// The completion, or [`Moment::NEVER`] unless it is `ok` or `fail`.
    pub(super) completed: Moment,
    pub(super) outcome: EventKind,
    /// True if the operation is in the final phase of a run.
    pub(super) is_final: bool,
    /// True if the operation succeeded, but the result of one of its polls was not recorded.
    pub(super) lacks_result: bool,
    pub(super) action: Action,
}

/// The content of an operation.
pub(super) enum Action {
    /// Sends and polls, as ranges of [`LogHistory::sent`] and [`LogHistory::batches`].
    Transfer {
        sent: Range<Id>,
        batches: Range<Id>,
        /// True for Jepsen's form, in which consumers poll until they have seen every message.
        has_steps: bool,
    },
    /// An `assign` or `subscribe`, which replaces the keys of a consumer.
    Assign {
        keys: Box<[Id]>,
    },
    Commit {
        key: Id,
        offset: i64,
    },
    /// A read of the committed offset.
    Committed {
        key: Id,
        offset: Option<i64>,
    },
    /// An operation that affects no log, such as `crash`.
    Other,
}

/// A message that was sent to a key or polled from it.
pub(super) struct Message {
    pub(super) key: Id,
    pub(super) value: Value,
    pub(super) sender: Option<Id>,
    /// The record with the offset that the send returned.
    pub(super) receipt: Option<Id>,
}

/// A message at an offset, as reported by a send or a poll.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Record {
    pub(super) message: Id,
    pub(super) offset: i64,
}

/// The records that one poll returned for one key.
pub(super) struct Batch {
    pub(super) key: Id,
    pub(super) start: Start,
    /// A range of [`LogHistory::polled`].
    pub(super) records: Range<Id>,
}

/// The point in a log at which a batch must start.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    /// After the previous batch that the same consumer received.
    Position,
    /// At the first message whose offset is at least this one.
    Offset(i64),
    /// At the first message. The batch must also reach the end of the log.
    Complete,
}

/// The time of an event, and its number in the order of reading.
#[derive(Clone, Copy)]
pub(super) struct Moment {
    pub(super) time: Time,
    pub(super) event: u64,
}

impl Moment {
    pub(super) const NEVER: Moment = Moment {
        time: Time(u64::MAX),
        event: u64::MAX,
    };
}

/// The source of the real-time order. One operation precedes another if its end is less than the
/// other's start.
#[derive(Clone, Copy)]
pub(super) enum Clock {
    Times,
    Positions,
    /// No operation precedes another.
    None,
}

impl Clock {
    pub(super) fn start(self, operation: &Operation) -> u64 {
        self.read(operation.invoked).unwrap_or(0)
    }

    pub(super) fn end(self, operation: &Operation) -> u64 {
        self.read(operation.completed).unwrap_or(u64::MAX)
    }

    fn read(self, moment: Moment) -> Option<u64> {
        match self {
            Clock::Times => Some(moment.time.0),
            Clock::Positions => Some(moment.event),
            Clock::None => None,
        }
    }
}

impl Operation {
    pub(super) fn is_ok(&self) -> bool {
        self.outcome == EventKind::Ok
    }

    pub(super) fn has_failed(&self) -> bool {
        self.outcome == EventKind::Fail
    }

    /// Returns true if the operation sends or polls in Jepsen's form.
    pub(super) fn has_steps(&self) -> bool {
        matches!(self.action, Action::Transfer { has_steps, .. } if has_steps)
    }
}

fn slice<'a, T>(all: &'a [T], range: &Range<Id>) -> &'a [T] {
    &all[range.start as usize..range.end as usize]
}

impl LogHistory {
    pub(super) fn operation(&self, id: Id) -> &Operation {
        &self.operations[id as usize]
    }

    /// Returns every operation with its id.
    pub(super) fn all(&self) -> impl Iterator<Item = (Id, &Operation)> {
        (0..).zip(&self.operations)
    }

    pub(super) fn message(&self, id: Id) -> &Message {
        &self.messages[id as usize]
    }

    pub(super) fn record(&self, id: Id) -> Record {
        self.records[id as usize]
    }

    /// Returns the messages that `operation` sent.
    pub(super) fn sent_by(&self, operation: &Operation) -> &[Id] {
        match &operation.action {
            Action::Transfer { sent, .. } => slice(&self.sent, sent),
            _ => &[],
        }
    }

    pub(super) fn batches_of(&self, operation: &Operation) -> &[Batch] {
        match &operation.action {
            Action::Transfer { batches, .. } => slice(&self.batches, batches),
            _ => &[],
        }
    }

    /// Returns the ids of the records in `batch`.
    pub(super) fn records_of(&self, batch: &Batch) -> &[Id] {
        slice(&self.polled, &batch.records)
    }

    /// Returns the ids of the records in all batches of `operation`.
    pub(super) fn polled_by(&self, operation: &Operation) -> &[Id] {
        match self.batches_of(operation) {
            [] => &[],
            [first, .., last] | [first @ last] => {
                slice(&self.polled, &(first.records.start..last.records.end))
            }
        }
    }
}
