//! The notation for sets, queues and stacks.

use std::collections::{BTreeSet, VecDeque};

use super::nil_or;
use crate::finding::Names;
use crate::model::{Describe, FifoQueue, SequenceOp, SequenceRet, Set, SetOp, SetRet, Stack};

/// The maximum number of elements to show of a set.
const ELEMENTS_MAX: usize = 12;
/// The maximum number of elements to show of the difference between two sets.
const DIFFERENCE_MAX: usize = 3;

/// Formats the first few of `elements`: `1, 2, 3 and 5 more`.
fn first_few<'e>(mut elements: impl Iterator<Item = &'e i64>, names: Names<'_>) -> String {
    let first = elements.by_ref().take(DIFFERENCE_MAX);
    let first = Vec::from_iter(first.map(|element| names.display(*element))).join(", ");
    match elements.count() {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}

impl Describe for Set {
    fn invocation(&self, op: &SetOp, names: Names<'_>) -> String {
        match *op {
            SetOp::Add(element) => format!("add {}", names.display(element)),
            SetOp::Remove(element) => format!("remove {}", names.display(element)),
            SetOp::Contains(element) => format!("contains {}", names.display(element)),
            SetOp::Read => "read".to_owned(),
        }
    }

    fn completion(&self, op: &SetOp, ret: &SetRet, names: Names<'_>) -> String {
        let invocation = self.invocation(op, names);
        match ret {
            SetRet::Done => invocation,
            SetRet::Is(is_member) => format!("{invocation} → {is_member}"),
            SetRet::Elements(read) => format!("{invocation} → {}", self.state(read, names)),
        }
    }

    fn state(&self, state: &BTreeSet<i64>, names: Names<'_>) -> String {
        let first = state.iter().take(ELEMENTS_MAX);
        let first = Vec::from_iter(first.map(|element| names.display(*element))).join(" ");
        match state.len().saturating_sub(ELEMENTS_MAX) {
            0 => format!("{{{first}}}"),
            more => format!("{{{first} … and {more} more}}"),
        }
    }

    fn expected(
        &self,
        state: &BTreeSet<i64>,
        op: &SetOp,
        ret: Option<&SetRet>,
        names: Names<'_>,
    ) -> Option<String> {
        Some(match (op, ret) {
            (SetOp::Contains(element), _) => format!("return {}", state.contains(element)),
            // Show only the difference, because the state may lack irrelevant elements.
            (SetOp::Read, Some(SetRet::Elements(read))) if !state.is_subset(read) => {
                format!("also return {}", first_few(state.difference(read), names))
            }
            (SetOp::Read, Some(SetRet::Elements(read))) => {
                format!("not return {}", first_few(read.difference(state), names))
            }
            (SetOp::Read, _) => format!("return {}", self.state(state, names)),
            (SetOp::Add(_) | SetOp::Remove(_), _) => return None,
        })
    }
}

/// Implements [`Describe`] for a sequence. `$next` returns the element that would be removed next,
/// and `$end` names its position.
macro_rules! describe_sequence {
    ($model:ty, $put:literal, $take:literal, $next:path, $end:literal) => {
        impl Describe for $model {
            fn invocation(&self, op: &SequenceOp, names: Names<'_>) -> String {
                match *op {
                    SequenceOp::Put(value) => format!("{} {}", $put, names.display(value)),
                    SequenceOp::Take => $take.to_owned(),
                }
            }

            fn completion(&self, op: &SequenceOp, ret: &SequenceRet, names: Names<'_>) -> String {
                match (op, ret) {
                    (SequenceOp::Take, SequenceRet::Taken(value)) => {
                        format!("{} → {}", $take, nil_or(*value, names))
                    }
                    _ => self.invocation(op, names),
                }
            }

            fn state(&self, state: &VecDeque<i64>, names: Names<'_>) -> String {
                let values = state.iter().map(|value| names.display(*value));
                let values = Vec::from_iter(values).join(" ");
                match $next(state).filter(|_| state.len() > 1) {
                    Some(next) => format!("[{values}], with {} {}", names.display(*next), $end),
                    None => format!("[{values}]"),
                }
            }

            fn expected(
                &self,
                state: &VecDeque<i64>,
                op: &SequenceOp,
                _: Option<&SequenceRet>,
                names: Names<'_>,
            ) -> Option<String> {
                let next = $next(state).copied();
                (*op == SequenceOp::Take).then(|| format!("return {}", nil_or(next, names)))
            }
        }
    };
}

describe_sequence!(
    FifoQueue,
    "enqueue",
    "dequeue",
    VecDeque::front,
    "at the head"
);
describe_sequence!(Stack, "push", "pop", VecDeque::back, "on top");
