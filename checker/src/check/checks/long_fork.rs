//! Checks for long forks: two reads that observe two writes in opposite orders.
//!
//! ```text
//!   write x ├──┤                 T1 read x and not y: x came first
//!   write y ├──┤                 T2 read y and not x: y came first
//! ```
//!
//! This follows `jepsen.tests.long-fork`. Each register is written once, and each read transaction
//! reads a group of registers. Under snapshot isolation, the sets of writes that the reads of one
//! group observe are totally ordered by inclusion. Two incomparable reads are a long fork, which
//! parallel snapshot isolation allows and snapshot isolation does not. The check is linear except
//! for sorting.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;
use serde_json::Value;

use super::anomalies::FoundAnomalies;
use super::{Check, CompletedOperation, ObjectResult, unknown_function};
use crate::anomaly::facts::{Client, ObjectSummary, Violation};
use crate::check::reading::InputError;
use crate::finding::Counts;
use crate::history::{Event, EventKind, Process, Time};
use crate::indirect::SortIndirectly;
use crate::transaction::{self, Elements, Step};

/// The writes and group reads of a history so far.
#[derive(Default)]
pub(in crate::check) struct LongFork {
    /// For each register, the value of its write and the time of that write's invocation.
    written: FxHashMap<String, (i64, Time)>,
    /// The reads of values whose write had not yet appeared in the file.
    unwritten: Vec<UnwrittenRead>,
    groups: BTreeMap<Vec<String>, Vec<GroupRead>>,
    /// The initial value of every register, or a map from register names to initial values.
    initial: Value,
}

/// A read of a value whose write had not yet appeared in the file.
struct UnwrittenRead {
    process: Process,
    event: u64,
    completed: Time,
    name: String,
    value: i64,
}

/// A read of a group of registers. `seen` is true for each register whose write it observed.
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

    /// Returns the index of the first register whose write this read observed and `other` did not.
    fn first_extra_write(&self, other: &GroupRead) -> Option<usize> {
        let mut pairs = self.seen.iter().zip(&other.seen);
        pairs.position(|(this, other)| *this && !other)
    }
}

impl LongFork {
    /// Records a read whose value has not been written yet. It is checked at the end, because a
    /// write that was invoked at the same instant may appear later in the file.
    fn record_read(&mut self, operation: &CompletedOperation<'_>, name: &str, seen: &Elements) {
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

    /// Returns true if `seen` is a written value, rather than nil or the initial value of `name`.
    fn is_written(&self, name: &str, seen: &Elements) -> bool {
        let initial = match &self.initial {
            Value::Object(named) => named.get(name).unwrap_or(&Value::Null),
            initial => initial,
        };
        let seen = seen.iter().next();
        seen.is_some() && seen != initial.as_i64()
    }
}

impl Check for LongFork {
    fn invoke(&mut self, event: &Event) -> Result<(), InputError> {
        if event.f != "txn" {
            return Err(unknown_function(&event.f, "txn"));
        }
        for step in transaction::parse_steps(&event.value, false)? {
            match step {
                Step::Write(name, value) => {
                    let earlier = self.written.insert(name.to_string(), (value, event.time));
                    if earlier.is_some() {
                        return Err(format!(
                            "key {name} is written twice, but the long-fork model requires one \
                             write per key; use the model rw-register"
                        ));
                    }
                }
                Step::Append(..) => {
                    return Err("expected a read (r) or a write (w), found an append".to_owned());
                }
                Step::Read(..) => {}
            }
        }
        Ok(())
    }

    fn complete(&mut self, operation: &CompletedOperation<'_>) -> Result<(), InputError> {
        if operation.completion.kind != EventKind::Ok {
            return Ok(());
        }
        let invoked = transaction::parse_steps(&operation.invocation.value, false)?;
        if transaction::is_bare_completion(&invoked, &operation.completion.value) {
            return Ok(());
        }
        let mut seen = BTreeMap::new();
        for step in transaction::parse_steps(&operation.completion.value, true)? {
            if let Step::Read(name, value) = step {
                let name = name.to_string();
                if let Some(value) = &value {
                    self.record_read(operation, &name, value);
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

    fn set_initial(&mut self, value: &Value) -> Result<(), InputError> {
        self.initial = value.clone();
        Ok(())
    }

    fn finish(self: Box<Self>) -> ObjectResult {
        let mut found = FoundAnomalies::default();
        for read in self.unwritten {
            let (process, name, seen) = (read.process, read.name, read.value);
            // A value that is never written may be the initial value.
            let write = self.written.get(&name);
            if write.is_some_and(|(value, invoked)| *value == seen && *invoked > read.completed) {
                found.push("future-read", &[read.event], move |file| {
                    Violation::FutureRead {
                        process: Client::new(file.names(), process),
                        key: name,
                        value: file.names().value(seen),
                    }
                });
            }
        }
        let reads: usize = self.groups.values().map(Vec::len).sum();
        // A fork can only be detected in a group that was read at least twice, and at least once
        // while it was partially written.
        let partial_group_reads = self.groups.iter().filter_map(|(names, reads)| {
            let is_partial = |read: &GroupRead| (1..names.len()).contains(&read.count());
            reads.iter().any(is_partial).then_some(reads.len())
        });
        let partial_group_reads = partial_group_reads.max();
        for (names, mut reads) in self.groups {
            reads.sort_indirectly(GroupRead::count);
            for pair in reads.windows(2) {
                let [one, other] = pair else { continue };
                // `other` observed at least as many writes as `one`, so it must include them all.
                let (Some(x), Some(y)) =
                    (one.first_extra_write(other), other.first_extra_write(one))
                else {
                    continue;
                };
                let processes = [one.process, other.process];
                let keys = [names[x].clone(), names[y].clone()];
                found.push("long-fork", &[one.event, other.event], move |file| {
                    Violation::LongFork {
                        processes: processes.map(|process| Client::new(file.names(), process)),
                        keys,
                    }
                });
            }
        }
        ObjectResult {
            check: "long fork",
            property: "absence of long forks",
            validity: found.validity(partial_group_reads >= Some(2)),
            summary: ObjectSummary::LongFork {
                reads,
                has_partial_read: partial_group_reads.is_some(),
            },
            counts: Counts::default(),
            found,
        }
    }
}
