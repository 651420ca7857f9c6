//! Do all see writes in one order? A long fork is where two do not.
//!
//! ```text
//!   write x ├──┤                 T1 read x and not y: x came first
//!   write y ├──┤                 T2 read y and not x: y came first
//! ```
//!
//! After `jepsen.tests.long-fork`: each register is written once, and groups of them are read in
//! one transaction. What the reads of a group have seen then forms a chain, each all that the one
//! before has and perhaps more; any two that do not are a fork, which parallel snapshot isolation
//! allows and snapshot isolation does not. Linear, but for sorting.

use std::collections::BTreeMap;

use serde_json::Value;

use super::anomalies::FoundAnomalies;
use super::{Check, CompletedOperation, unknown};
use crate::history::{Event, EventKind, Process, Time};
use crate::indirect::SortIndirectly;
use crate::judge::reading::InputError;
use crate::transaction::{self, Elements, Step};
use crate::verdict::{Finding, Validity, counted};

/// Writes, each to a register of its own, and reads of groups.
#[derive(Default)]
pub(in crate::judge) struct LongFork {
    written: BTreeMap<String, (i64, Time)>,
    /// What was read that nobody had written by then, as far as the file goes.
    unwritten: Vec<UnwrittenRead>,
    groups: BTreeMap<Vec<String>, Vec<GroupRead>>,
    /// What a register holds before it is written; or by name.
    first: Value,
}

/// A register with a value that was not written when it was read.
struct UnwrittenRead {
    process: Process,
    event: u64,
    completed: Time,
    name: String,
    value: i64,
}

/// Which registers of a group somebody saw written.
#[derive(Clone, Debug)]
struct GroupRead {
    seen: Vec<bool>,
    process: Process,
    event: u64,
}

impl GroupRead {
    fn count(&self) -> usize {
        self.seen.iter().filter(|seen| **seen).count()
    }

    /// The first register that this one saw, and the other did not.
    fn more_than(&self, other: &GroupRead) -> Option<usize> {
        let mut pairs = self.seen.iter().zip(&other.seen);
        pairs.position(|(this, other)| *this && !other)
    }
}

impl LongFork {
    /// Takes note of what was read, where nobody has asked for it yet. Who did so at that very
    /// moment may follow in the file.
    fn see(&mut self, operation: &CompletedOperation<'_>, name: &str, seen: &Elements) {
        let Some(value) = seen.iter().next().filter(|_| self.is_written(name, seen)) else {
            return;
        };
        if self
            .written
            .get(name)
            .is_none_or(|(written, _)| *written != value)
        {
            self.unwritten.push(UnwrittenRead {
                process: operation.invocation.process,
                event: operation.began,
                completed: operation.completion.time,
                name: name.to_owned(),
                value,
            });
        }
    }

    /// True where that was written, and not there at first.
    fn is_written(&self, name: &str, seen: &Elements) -> bool {
        let first = match &self.first {
            Value::Object(named) => named.get(name).unwrap_or(&Value::Null),
            first => first,
        };
        let seen = seen.iter().next();
        seen.is_some() && seen != first.as_i64()
    }
}

impl Check for LongFork {
    fn invoke(&mut self, event: &Event) -> Result<(), InputError> {
        if event.f != "txn" {
            return Err(unknown(&event.f, "txn"));
        }
        for step in transaction::steps_in(&event.value, false)? {
            match step {
                Step::Write(name, value) => {
                    let earlier = self.written.insert(name.to_string(), (value, event.time));
                    if earlier.is_some() {
                        return Err(format!(
                            "{name} is written twice, and a long fork shows only where each is \
                             written once: see rw-register"
                        ));
                    }
                }
                Step::Append(..) => return Err("registers have no append".to_owned()),
                Step::Read(..) => {}
            }
        }
        Ok(())
    }

    fn complete(&mut self, operation: &CompletedOperation<'_>) -> Result<(), InputError> {
        if operation.completion.kind != EventKind::Ok {
            return Ok(());
        }
        let asked = transaction::steps_in(&operation.invocation.value, false)?;
        if transaction::is_bare_answer(&asked, &operation.completion.value) {
            return Ok(());
        }
        let mut seen = BTreeMap::new();
        for step in transaction::steps_in(&operation.completion.value, true)? {
            if let Step::Read(name, value) = step {
                let name = name.to_string();
                if let Some(value) = &value {
                    self.see(operation, &name, value);
                }
                let is_written = value.is_some_and(|value| self.is_written(&name, &value));
                seen.insert(name, is_written);
            }
        }
        if seen.len() > 1 {
            let (names, seen) = seen.into_iter().unzip();
            self.groups.entry(names).or_default().push(GroupRead {
                seen,
                process: operation.invocation.process,
                event: operation.began,
            });
        }
        Ok(())
    }

    fn begin_with(&mut self, value: &Value) -> Result<(), InputError> {
        self.first = value.clone();
        Ok(())
    }

    fn finding(self: Box<Self>) -> Finding {
        let mut found = FoundAnomalies::default();
        for read in self.unwritten {
            let (process, name, seen) = (read.process, read.name, read.value);
            // What nobody ever writes may have been there at first.
            let write = self.written.get(&name);
            if write.is_some_and(|(value, asked)| *value == seen && *asked > read.completed) {
                found.push("future-read", &[read.event], || {
                    format!("{process} read {seen} in {name}, which was written only later.")
                });
            }
        }
        let reads: usize = self.groups.values().map(Vec::len).sum();
        // How often each group was read of which somebody saw a part.
        let partly = self.groups.iter().filter_map(|(names, reads)| {
            let is_part = |read: &GroupRead| (1..names.len()).contains(&read.count());
            reads.iter().any(is_part).then_some(reads.len())
        });
        let partly = partly.max();
        for (names, mut reads) in self.groups {
            reads.sort_indirectly(GroupRead::count);
            for pair in reads.windows(2) {
                let [one, other] = pair else { continue };
                // Who saw as many or more saw all of it.
                let (Some(x), Some(y)) = (one.more_than(other), other.more_than(one)) else {
                    continue;
                };
                found.push("long-fork", &[one.event, other.event], || {
                    let (x, y) = (&names[x], &names[y]);
                    format!(
                        "{} saw {x} written and not {y}, and {} saw {y} and not {x}: they saw two \
                         writes in different orders.",
                        one.process, other.process
                    )
                });
            }
        }
        let otherwise = match (reads, partly) {
            (0, _) => (Validity::Unknown, "nothing was read".to_owned()),
            (_, Some(2..)) => {
                let summary = format!("{} saw writes in one order", counted(reads, "group read"));
                (Validity::Valid, summary)
            }
            (_, partly) => {
                let summary = match partly {
                    None => "no read saw one write of a group and missed another",
                    Some(_) => "a group of which a part was seen was read once: nothing to compare",
                };
                (Validity::Unknown, summary.to_owned())
            }
        };
        found.finding("long fork", otherwise)
    }
}
