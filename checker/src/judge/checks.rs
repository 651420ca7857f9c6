//! Histories that are judged without a search, each by a check for one kind of anomaly.

mod anomalies;
mod bank;
mod long_fork;
mod merge;
mod total_queue;
mod unique_ids;

use std::collections::btree_map::{BTreeMap, Entry};

use serde_json::Value;

use super::file_state::FileState;
use super::initial::Initial;
use super::lines::InvocationLines;
use super::reading::{ANOTHER_KEY, InputError, event_error};
use super::{CheckResult, EventError, EventSink};
use crate::budget::Budget;
use crate::history::{Event, EventKind, Process};
use crate::verdict::Finding;
use merge::merged;

pub(super) use bank::Bank;
pub(super) use long_fork::LongFork;
pub(super) use total_queue::TotalQueue;
pub(super) use unique_ids::UniqueIds;

/// The two events of an operation, each with its rank in the file, counted from one.
pub(super) struct CompletedOperation<'e> {
    invocation: &'e Event,
    began: u64,
    /// Where the file has none, one that says that nobody knows.
    completion: &'e Event,
    ended: u64,
}

/// One of those checks, fed by a file.
pub(super) trait Check: Send {
    /// Somebody asks for something.
    fn invoke(&mut self, event: &Event) -> Result<(), InputError>;
    /// Something is over, or its end is not known.
    fn complete(&mut self, operation: &CompletedOperation<'_>) -> Result<(), InputError>;
    /// What is there at first, where that is something.
    fn begin_with(&mut self, value: &Value) -> Result<(), InputError>;
    fn finding(self: Box<Self>) -> Finding;
}

/// What was read so far: a check for each object, by its key.
pub(super) struct CheckSink {
    begin: fn() -> Box<dyn Check>,
    checks: BTreeMap<String, Box<dyn Check>>,
    open: BTreeMap<Process, (Event, u64)>,
    lines: InvocationLines,
}

impl CheckSink {
    /// Of objects that begin so.
    pub(super) fn boxed(begin: fn() -> Box<dyn Check>) -> Box<dyn EventSink> {
        Box::new(CheckSink {
            begin,
            checks: BTreeMap::new(),
            open: BTreeMap::new(),
            lines: InvocationLines::default(),
        })
    }

    /// Shows an invocation to the check of its object, which begins where it is the first.
    fn invoke(&mut self, initial: &Initial, event: &Event) -> Result<(), InputError> {
        let check = match self.checks.entry(key_of(event)) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                let mut check = (self.begin)();
                if let Some(first) = initial.of(new.key()) {
                    check.begin_with(first)?;
                }
                new.insert(check)
            }
        };
        check.invoke(event)
    }

    /// Shows its check an operation: both events, each with its rank in the file.
    fn complete(
        &mut self,
        (invocation, began): (&Event, u64),
        (completion, ended): (&Event, u64),
    ) -> Result<(), InputError> {
        if completion.key.is_some() && completion.key != invocation.key {
            return Err(ANOTHER_KEY.to_owned());
        }
        let check = self.checks.get_mut(&key_of(invocation));
        let check = check.expect("it has seen the invocation");
        check.complete(&CompletedOperation {
            invocation,
            began,
            completion,
            ended,
        })
    }
}

impl EventSink for CheckSink {
    fn see(&mut self, file: &mut FileState, line: usize, event: &Event) -> Result<(), EventError> {
        match event.kind {
            EventKind::Invoke => file.clients.invoke(line, event)?,
            _ => file.clients.complete(line, event)?,
        }
        let at = file.source.read(line, event);
        self.lines.note(at);
        let told = if event.kind == EventKind::Invoke {
            self.open.insert(event.process, (event.clone(), at.event));
            self.invoke(&file.initial, event)
        } else if let Some((invocation, began)) = self.open.remove(&event.process) {
            self.complete((&invocation, began), (event, at.event))
        } else {
            Ok(())
        };
        told.map_err(|what| event_error(line, event, &what).into())
    }

    fn begin_with(&mut self, initial: &Initial) -> Result<(), InputError> {
        for value in initial.values() {
            (self.begin)().begin_with(value)?;
        }
        Ok(())
    }

    fn unused_keys(&self, initial: &Initial) -> Vec<String> {
        initial.unused_keys(self.checks.keys())
    }

    fn finish(mut self: Box<Self>, file: &mut FileState, _: &Budget) -> CheckResult {
        for (invocation, began) in std::mem::take(&mut self.open).into_values() {
            let unknown = Event {
                kind: EventKind::Info,
                value: Value::Null,
                ..invocation.clone()
            };
            let told = self.complete((&invocation, began), (&unknown, began));
            told.expect("what has no answer has no wrong one");
        }
        let checks = std::mem::take(&mut self.checks).into_iter();
        let mut findings: Vec<(String, Finding)> =
            checks.map(|(key, check)| (key, check.finding())).collect();
        let rank = |event: u64| usize::try_from(event - 1).expect("events were counted");
        for (key, finding) in &mut findings {
            for anomaly in self.lines.locate(&mut finding.anomalies, rank) {
                anomaly.message += &file.source.refer(anomaly);
                anomaly.key = (!key.is_empty()).then(|| key.clone());
            }
        }
        let finding = merged(findings).unwrap_or_else(|| (self.begin)().finding());
        CheckResult {
            events: file.source.events(),
            finding: finding.into(),
            explanation: None,
        }
    }
}

/// The key as JSON, or nothing.
fn key_of(event: &Event) -> String {
    event.key.as_ref().map_or(String::new(), Value::to_string)
}

fn unknown(f: &str, known: &str) -> InputError {
    format!("expected {known}, found {f}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::{Format, events};
    use crate::judge::{CheckOptions, Checker, ModelName};
    use crate::verdict::Validity;

    /// One client does those, and then the last with a right value or with a wrong one.
    fn assert_finds(model: ModelName, before: &[&str], [right, wrong]: [&str; 2], kind: &str) {
        let [right, wrong] = [right, wrong].map(|last| {
            let all = before.iter().chain([&last]);
            let file: String = all
                .map(|op| format!("0 :invoke {op}\n0 :ok {op}\n"))
                .collect();
            let mut judge = Checker::new(model, &CheckOptions::default()).unwrap();
            for line in events(std::io::Cursor::new(file), Format::Console) {
                let (line, event) = line.unwrap();
                judge.record(line, &event).unwrap();
            }
            judge.finish(&Budget::default()).finding
        });
        assert_eq!(right.validity, Validity::Valid, "{model}");
        assert_eq!(wrong.validity, Validity::Invalid, "{model}");
        assert_eq!(wrong.anomalies[0].kind, kind);
    }

    #[test]
    fn each_check_finds_its_anomaly() {
        let reads = [":read {1 5, 2 15}", ":read {1 5, 2 10}"];
        assert_finds(
            ModelName::Bank,
            &[":read {1 10, 2 10}"],
            reads,
            "wrong-total",
        );
        let before = [":txn [[:r 1 1] [:r 2 nil]]"];
        let reads = [":txn [[:r 1 1] [:r 2 1]]", ":txn [[:r 1 nil] [:r 2 1]]"];
        assert_finds(ModelName::LongFork, &before, reads, "long-fork");
        let before = [":enqueue 1", ":enqueue 2", ":enqueue 3", ":enqueue 4"];
        let drains = [":drain [4 3 2 1]", ":drain [4 3 2]"];
        assert_finds(ModelName::TotalQueue, &before, drains, "lost-element");
        let ids = [":generate 2", ":generate 1"];
        assert_finds(ModelName::UniqueIds, &[":generate 1"], ids, "duplicate-id");
    }
}
