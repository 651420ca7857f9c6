//! A set of integers.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::describe::describe_without_names;
use super::{Mark, Model};

/// The size in bytes of a B-tree node. A node has space for 11 elements, and holds about 8.
const NODE_BYTES: usize = 112;

/// A set that is initially empty.
#[derive(Clone, Copy, Debug, Default)]
pub struct Set;

/// An operation on a set.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum SetOp {
    /// Adds an element.
    Add(i64),
    /// Removes an element.
    Remove(i64),
    /// Tests whether the set contains an element.
    Contains(i64),
    /// Reads all elements.
    Read,
}

/// The result of an operation on a set.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum SetRet {
    /// The acknowledgment of an add or a remove, whether or not it changed the set.
    Done,
    /// The result of a membership test.
    Is(bool),
    /// The elements that a read returned.
    Elements(BTreeSet<i64>),
}

/// An operation on a set together with its result, as [`Model::as_set`] returns it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetStep<'a> {
    /// An addition of this element.
    Add(i64),
    /// A removal of this element.
    Remove(i64),
    /// A membership test of this element, and its result.
    Contains(i64, bool),
    /// A read that returned these elements.
    Read(&'a BTreeSet<i64>),
}

impl Model for Set {
    type Op = SetOp;
    type Ret = SetRet;
    type State = BTreeSet<i64>;
    type Key = ();

    fn init(&self) -> BTreeSet<i64> {
        BTreeSet::new()
    }

    fn step(
        &self,
        state: &BTreeSet<i64>,
        op: &SetOp,
        ret: Option<&SetRet>,
    ) -> Option<BTreeSet<i64>> {
        let mut next = state.clone();
        let fits = match (op, ret) {
            (SetOp::Add(element), None | Some(SetRet::Done)) => {
                next.insert(*element);
                true
            }
            (SetOp::Remove(element), None | Some(SetRet::Done)) => {
                next.remove(element);
                true
            }
            (SetOp::Contains(element), Some(SetRet::Is(is_member))) => {
                state.contains(element) == *is_member
            }
            (SetOp::Read, Some(SetRet::Elements(seen))) => state == seen,
            (SetOp::Contains(_) | SetOp::Read, None) => true,
            _ => false,
        };
        fits.then_some(next)
    }

    fn key(&self, _: &SetOp) {}

    fn is_read(&self, op: &SetOp, _: Option<&SetRet>) -> bool {
        matches!(op, SetOp::Contains(_) | SetOp::Read)
    }

    fn as_set<'a>(&self, op: &'a SetOp, ret: Option<&'a SetRet>) -> Option<SetStep<'a>> {
        match (op, ret) {
            (SetOp::Add(element), None | Some(SetRet::Done)) => Some(SetStep::Add(*element)),
            (SetOp::Remove(element), None | Some(SetRet::Done)) => Some(SetStep::Remove(*element)),
            (SetOp::Contains(element), Some(SetRet::Is(is_member))) => {
                Some(SetStep::Contains(*element, *is_member))
            }
            (SetOp::Read, Some(SetRet::Elements(seen))) => Some(SetStep::Read(seen)),
            _ => None,
        }
    }

    fn marks(&self, op: &SetOp, ret: Option<&SetRet>, emit: &mut dyn FnMut(Mark)) {
        match (op, ret) {
            (SetOp::Add(element), _) => emit(Mark::Left(0, *element)),
            (SetOp::Contains(element), Some(SetRet::Is(true))) => emit(Mark::Seen(0, *element)),
            (SetOp::Read, Some(SetRet::Elements(seen))) => {
                seen.iter()
                    .for_each(|element| emit(Mark::Seen(0, *element)));
            }
            _ => {}
        }
    }

    fn state_bytes(&self, state: &BTreeSet<i64>) -> usize {
        state.len().div_ceil(8) * NODE_BYTES
    }

    /// If the set only grows, merges all states that are not a subset of any read, because none of
    /// them can ever match a read.
    fn fold(&self, state: BTreeSet<i64>, all: &[(&SetOp, Option<&SetRet>)]) -> BTreeSet<i64> {
        let mut ops = all.iter().map(|(op, _)| op);
        let only_grows = ops.all(|op| matches!(op, SetOp::Add(_) | SetOp::Read));
        let reads = || {
            all.iter().filter_map(|(_, ret)| match ret {
                Some(SetRet::Elements(seen)) => Some(seen),
                _ => None,
            })
        };
        if !only_grows || reads().any(|seen| state.is_subset(seen)) {
            return state;
        }
        let highest = reads().flatten().max().copied().unwrap_or_default();
        match highest.checked_add(1) {
            Some(beyond) => BTreeSet::from([beyond]),
            None => state,
        }
    }

    describe_without_names!();
}
