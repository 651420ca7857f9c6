//! Ordering constraints that prune the search, derived from real time and from the values read.
//!
//! Every value is written once, and the steps of a transaction access distinct keys. A read
//! therefore reveals which writes precede it and which do not, and for a list also their order.

use super::Candidate;
use ordeal_workloads::Request;
use serde_json::Value;
use std::collections::BTreeSet;

/// The constraints that every valid order satisfies. A set of operations is a bitmask of their
/// indices.
pub(super) struct Constraints {
    /// The operations that must precede each operation.
    before: Vec<u128>,
    /// The operations that must take effect.
    needed: u128,
    reads: Vec<ReadRegister>,
}

/// A register read and the write that it observed. None of the `others` may come between them.
struct ReadRegister {
    reader: usize,
    writer: usize,
    others: u128,
}

/// An object and a value that was written to it or read from it. The object name is empty for a
/// request with its own key, because each key is searched separately.
type Access = (String, Value);

/// Returns the read steps of a transaction if `is_read`, and otherwise its write steps.
fn steps(value: &Value, is_read: bool) -> Vec<Access> {
    let steps = value.as_array().into_iter().flatten();
    let steps = steps.filter(|step| (step[0] == "r") == is_read);
    steps
        .map(|step| (step[1].to_string(), step[2].clone()))
        .collect()
}

fn writes(candidate: &Candidate) -> Vec<Access> {
    let Request { f, key, value, .. } = &candidate.request;
    let put = |element: &Value| vec![(String::new(), element.clone())];
    match (*f, key) {
        ("txn", _) => steps(value, false),
        ("add", None) | ("add-once" | "write", _) => put(value),
        ("cas", _) if candidate.result != Some(Value::Bool(false)) => put(&value[1]),
        _ => Vec::new(),
    }
}

fn reads(candidate: &Candidate) -> Vec<Access> {
    let seen = |value: &Value| vec![(String::new(), value.clone())];
    match (candidate.request.f, &candidate.result) {
        ("txn", Some(result)) => steps(result, true),
        ("read" | "read-set" | "watch", Some(result)) => seen(result),
        ("cas", Some(Value::Bool(true))) => seen(&candidate.request.value[0]),
        _ => Vec::new(),
    }
}

/// Returns the elements that a read returned, in order.
fn elements(seen: &Value) -> &[Value] {
    match seen {
        Value::Null => &[],
        Value::Array(all) => all,
        one => std::slice::from_ref(one),
    }
}

/// Removes indeterminate transactions whose writes were never observed, and indeterminate id
/// requests. It is safe to assume that they had no effect.
pub(super) fn leave_out_unseen(candidates: &mut Vec<Candidate>) {
    let reads = candidates.iter().flat_map(reads);
    let seen = reads.flat_map(|(object, seen)| {
        let elements = elements(&seen).iter();
        let seen = elements.map(|element| (object.clone(), element.to_string()));
        seen.collect::<Vec<_>>()
    });
    let seen: BTreeSet<(String, String)> = seen.collect();
    candidates.retain(|candidate| {
        let mut writes = writes(candidate).into_iter();
        candidate.returned.is_some()
            || !matches!(candidate.request.f, "txn" | "generate")
            || writes.any(|(object, element)| seen.contains(&(object, element.to_string())))
    });
}

impl Constraints {
    pub(super) fn of(candidates: &[Candidate]) -> Self {
        assert!(
            candidates.len() <= 128,
            "a bitmask holds at most 128 operations"
        );
        let mask = |predicate: &dyn Fn(&Candidate) -> bool| {
            let indices = candidates.iter().enumerate();
            let mask = indices.filter(|(_, candidate)| predicate(candidate));
            mask.fold(0, |all, (index, _)| all | 1 << index)
        };
        let earlier = candidates.iter().map(|later| {
            let is_earlier = |at: u64| at < later.invoked;
            mask(&|candidate| candidate.returned.is_some_and(is_earlier))
        });
        let mut constraints = Constraints {
            before: earlier.collect(),
            needed: mask(&|candidate| candidate.returned.is_some()),
            reads: Vec::new(),
        };
        let writes: Vec<Vec<Access>> = candidates.iter().map(writes).collect();
        for (reader, candidate) in candidates.iter().enumerate() {
            for (object, seen) in reads(candidate) {
                let writers = writes.iter().enumerate();
                let writers = writers.filter(|(writer, _)| *writer != reader);
                let elements_of = writers.flat_map(|(writer, writes)| {
                    let own = writes.iter().filter(|(own, _)| *own == object);
                    own.map(move |(_, element)| (writer, element))
                });
                let elements_of: Vec<(usize, &Value)> = elements_of.collect();
                constraints.read(reader, &seen, &elements_of);
            }
        }
        constraints.complete();
        constraints
    }

    /// Adds the constraints implied by `reader` observing `seen` in an object that received the
    /// writes `written`.
    fn read(&mut self, reader: usize, seen: &Value, written: &[(usize, &Value)]) {
        let writer_of = |element: &Value| written.iter().find(|(_, own)| *own == element);
        let writers = elements(seen).iter().filter_map(writer_of);
        let writers: Vec<usize> = writers.map(|(writer, _)| *writer).collect();
        let others = written.iter().map(|(writer, _)| *writer);
        let others: Vec<usize> = others.filter(|other| !writers.contains(other)).collect();
        for (index, writer) in writers.iter().enumerate() {
            let next = writers.get(index + 1).copied().unwrap_or(reader);
            self.before[next] |= 1 << writer;
        }
        match writers[..] {
            [writer] if !seen.is_array() => self.reads.push(ReadRegister {
                reader,
                writer,
                others: others.iter().fold(0, |all, other| all | 1 << other),
            }),
            _ => {
                let later = others.into_iter();
                later.for_each(|other| self.before[other] |= 1 << reader);
            }
        }
    }

    /// Adds implied constraints until a fixed point is reached.
    fn complete(&mut self) {
        loop {
            let known = self.before.clone();
            for index in 0..known.len() {
                let own = self.before[index];
                let later = self.before.iter_mut();
                let later = later.filter(|before| **before & (1 << index) != 0);
                later.for_each(|before| *before |= own);
            }
            for ReadRegister {
                reader,
                writer,
                others,
            } in &self.reads
            {
                for other in (0..known.len()).filter(|other| others & (1 << other) != 0) {
                    if self.before[*reader] & (1 << other) != 0 {
                        self.before[*writer] |= 1 << other;
                    }
                    if self.before[other] & (1 << writer) != 0 {
                        self.before[other] |= 1 << reader;
                    }
                }
            }
            if self.before == known {
                break;
            }
        }
        let indices = 0..self.before.len();
        let needed = indices.filter(|index| self.needed & (1 << index) != 0);
        self.needed = needed.fold(self.needed, |all, index| all | self.before[index]);
    }

    /// Returns true if `done` contains every operation that must take effect.
    pub(super) fn are_met_by(&self, done: u128) -> bool {
        self.needed & !done == 0
    }

    /// Returns true if the operation `index` may directly follow the operations in `done`.
    pub(super) fn allow(&self, index: usize, done: u128) -> bool {
        let is_between = |read: &ReadRegister| {
            let is_written = done & (1 << read.writer) != 0;
            is_written && done & (1 << read.reader) == 0 && read.others & (1 << index) != 0
        };
        let is_next = done & (1 << index) == 0 && self.before[index] & !done == 0;
        is_next && !self.reads.iter().any(is_between)
    }
}
