//! Converts the log's compact representation of transactions and values into reportable facts.

use serde_json::Value;

use super::facts::{Contents, Difference, StepFacts, Transaction};
use super::log::{ObservedValue, OutcomeKind, TransactionLog};
use super::{Elements, Kind, Step};
use crate::anomaly::facts::Client;
use crate::finding::Names;
use crate::history::{EventKind, Time};

/// The length of the longest list that is reported in full. Of a longer list, only the last
/// `ELEMENTS_MAX / 2` elements are reported.
const ELEMENTS_MAX: usize = 8;
/// The maximum number of transactions whose steps are reported for one anomaly.
pub(super) const TRANSACTIONS_MAX: usize = 12;
/// The maximum number of steps that are reported for one transaction.
const STEPS_MAX: usize = 12;

/// Builds facts about the transactions in `log`, with values and client names restored by `names`.
#[derive(Clone, Copy)]
pub(super) struct Describer<'h> {
    pub(super) log: &'h TransactionLog,
    pub(super) names: Names<'h>,
}

impl Describer<'_> {
    pub(super) fn value(self, value: i64) -> Value {
        self.names.value(value)
    }

    /// Returns the process that executed the transaction at `index`.
    pub(super) fn process(self, index: u32) -> Client {
        Client::new(self.names, self.log.process(index))
    }

    /// Returns `time`, or `None` if the times in the log only encode an order.
    pub(super) fn time(self, time: Time) -> Option<Time> {
        self.log.has_clock.then_some(time)
    }

    pub(super) fn list(self, list: &Elements) -> Contents {
        let omitted = match list.len() {
            length if length > ELEMENTS_MAX => length - ELEMENTS_MAX / 2,
            _ => 0,
        };
        let elements = list.iter().skip(omitted).map(|value| self.value(value));
        Contents::List {
            omitted,
            elements: elements.collect(),
        }
    }

    /// Returns the first difference between the lists `read` and `other`, unless they are equal.
    pub(super) fn difference(self, read: &Elements, other: &Elements) -> Option<Difference> {
        let pairs = read.iter().zip(other.iter());
        let common = pairs.take_while(|(read, other)| read == other).count();
        let element = |list: &Elements| list.iter().nth(common).map(|value| self.value(value));
        (read != other).then(|| Difference {
            position: common + 1,
            read: element(read),
            other: element(other),
        })
    }

    pub(super) fn register(self, value: Option<i64>) -> Contents {
        Contents::Register {
            value: value.map_or(Value::Null, |value| self.value(value)),
        }
    }

    /// Returns the contents that a read observed in the object with the number `object`.
    pub(super) fn observed(self, object: u32, observed: ObservedValue) -> Contents {
        match observed {
            ObservedValue::List(version) => self.list(&self.log.versions(object).elements(version)),
            ObservedValue::Value(value) => self.register(value),
        }
    }

    pub(super) fn transaction(self, index: u32) -> Transaction {
        let steps = self.log.steps(index);
        Transaction {
            process: self.process(index),
            position: None,
            outcome: match self.log.outcome(index) {
                OutcomeKind::Ok => EventKind::Ok,
                OutcomeKind::Fail => EventKind::Fail,
                OutcomeKind::Info => EventKind::Info,
            },
            steps: steps
                .iter()
                .take(STEPS_MAX)
                .map(|step| self.step(step))
                .collect(),
            omitted_steps: steps.len().saturating_sub(STEPS_MAX),
        }
    }

    fn step(self, step: &Step) -> StepFacts {
        let key = step.name().to_value();
        match step {
            Step::Append(_, value) => StepFacts::Append {
                key,
                value: self.value(*value),
            },
            Step::Write(_, value) => StepFacts::Write {
                key,
                value: self.value(*value),
            },
            Step::Read(_, read) => {
                let read = read.as_ref().map(|read| match self.log.kind() {
                    Kind::ListAppend => self.list(read),
                    Kind::RwRegister => self.register(read.iter().next()),
                });
                StepFacts::Read { key, read }
            }
        }
    }
}
