//! Decides whether a final value can result from the writes of its key.
//!
//! Replicas may order writes differently than real time or their clients did, so every order
//! counts. A compare-and-set that swapped is a plain write, since it compared with one replica.

use std::collections::{BTreeMap, BTreeSet};

use crate::budget::Budget;
use crate::history::{Operation, Time};
use crate::indirect::{SortIndirectly, map_of};
use crate::model::{AppendOp, AppendRet, AppendString, CasRegister, Counter, CounterOp};
use crate::model::{CounterRet, RegisterOp, RegisterRet, Set, SetOp, SetRet};
use crate::trace::KeyHistory;

/// The relation of a final value to the writes.
#[derive(Debug)]
pub(crate) enum Explanation {
    /// Some order of the writes produces the value.
    Found {
        /// The number of registers or elements whose value comes from a write that completed before
        /// a conflicting acknowledged write began.
        overwritten: usize,
    },
    /// The value lacks the effect of these acknowledged writes, by id.
    Lost(Vec<usize>),
    /// No order of the writes produces the value.
    Impossible,
    /// No subset of the indeterminate additions to a counter leads from `acknowledged` to the
    /// value.
    WrongSum {
        acknowledged: i128,
        indeterminate: usize,
    },
    /// The search exhausted its budget.
    Unknown,
}

const FOUND: Explanation = Explanation::Found { overwritten: 0 };

/// The writes of one register or element, relative to its final value.
#[derive(Default)]
struct Writes {
    /// The latest time at which a write of the final value may have taken effect.
    matching: Option<Time>,
    /// The invocation and the id of the last acknowledged write of another value.
    conflicting: Option<(Time, usize)>,
}

impl Writes {
    fn add<O, R>(&mut self, write: &Operation<O, R>, is_matching: bool) {
        if is_matching {
            self.matching = (self.matching).max(write.returned().or(Some(Time(u64::MAX))));
        } else if write.returned().is_some() {
            self.conflicting = Some((write.invoked(), write.id().0));
        }
    }
}

/// Explains independent registers. Each comes with whether its final value is the initial one.
fn independent(registers: impl IntoIterator<Item = (Writes, bool)>) -> Explanation {
    let (mut lost, mut overwritten) = (Vec::new(), 0);
    for (writes, is_initial) in registers {
        match (writes.matching, writes.conflicting) {
            (None, _) if !is_initial => return Explanation::Impossible,
            (None, Some((_, write))) => lost.push(write),
            (Some(until), Some((invoked, _))) => overwritten += usize::from(until < invoked),
            (_, None) => {}
        }
    }
    if lost.is_empty() {
        return Explanation::Found { overwritten };
    }
    lost.sort_unstable();
    Explanation::Lost(lost)
}

pub(super) fn register(key: &KeyHistory<CasRegister>, result: &RegisterRet) -> Explanation {
    let mut writes = Writes::default();
    for one in &key.operations {
        let written = match one.op() {
            _ if one.outcome().ok() == Some(&RegisterRet::Swapped(false)) => continue,
            RegisterOp::Read => continue,
            RegisterOp::Write(new) | RegisterOp::Cas { new, .. } => Some(*new),
            RegisterOp::WriteNil | RegisterOp::CasNil { .. } => None,
        };
        writes.add(one, *result == RegisterRet::Value(written));
    }
    independent([(writes, *result == RegisterRet::Value(key.initial))])
}

pub(super) fn set(key: &KeyHistory<Set>, result: &SetRet) -> Explanation {
    let SetRet::Elements(seen) = result else {
        return Explanation::Impossible;
    };
    let changed = seen.symmetric_difference(&key.initial);
    let mut elements = map_of(changed.map(|element| (*element, Writes::default())));
    for one in &key.operations {
        if let SetOp::Add(element) | SetOp::Remove(element) = one.op() {
            let is_matching = matches!(one.op(), SetOp::Add(_)) == seen.contains(element);
            elements.entry(*element).or_default().add(one, is_matching);
        }
    }
    let is_initial = |element| seen.contains(&element) == key.initial.contains(&element);
    independent((elements.into_iter()).map(|(element, writes)| (writes, is_initial(element))))
}

pub(super) fn counter(
    key: &KeyHistory<Counter>,
    result: &CounterRet,
    budget: &Budget,
) -> Explanation {
    let CounterRet::Value(value) = result else {
        return Explanation::Impossible;
    };
    let (mut acknowledged, mut amounts) = (i128::from(key.initial), Vec::new());
    for one in &key.operations {
        match (one.op(), one.returned()) {
            (CounterOp::Add(amount), Some(_)) => acknowledged += i128::from(*amount),
            (CounterOp::Add(amount), None) => amounts.push(i128::from(*amount)),
            (CounterOp::Read, _) => {}
        }
    }
    match is_subset_sum(i128::from(*value) - acknowledged, &mut amounts, budget) {
        Some(true) => FOUND,
        Some(false) => Explanation::WrongSum {
            acknowledged,
            indeterminate: amounts.len(),
        },
        None => Explanation::Unknown,
    }
}

/// Returns whether some of `amounts` add up to `target`, or `None` if the budget runs out.
fn is_subset_sum(target: i128, amounts: &mut [i128], budget: &Budget) -> Option<bool> {
    // Bundles of 1, 2, 4, … equal amounts can form every multiple that those amounts can.
    amounts.sort_indirectly(|amount| (amount.abs(), *amount));
    let mut bundles = Vec::new();
    for equal in amounts.chunk_by(|a, b| a == b) {
        let (mut left, mut size) = (equal.len() as i128, 1);
        while left > 0 {
            bundles.push(equal[0] * size.min(left));
            (left, size) = (left - size, 2 * size);
        }
    }
    let mut lowest: i128 = bundles.iter().map(|bundle| *bundle.min(&0)).sum();
    let mut highest: i128 = bundles.iter().map(|bundle| *bundle.max(&0)).sum();
    let (mut missing, mut states) = (vec![target], 0);
    while let Some(bundle) = bundles.pop().filter(|_| !missing.contains(&0)) {
        (lowest, highest) = (lowest - bundle.min(0), highest - bundle.max(0));
        missing.extend(Vec::from_iter(missing.iter().map(|rest| rest - bundle)));
        missing.retain(|rest| (lowest..=highest).contains(rest));
        missing.sort();
        missing.dedup();
        states += missing.len() as u64;
        if states > budget.states_max || 8 * size_of_val(&missing[..]) as u64 > budget.bytes_max {
            return None;
        }
    }
    Some(missing.contains(&0))
}

/// Explains a string: the last put, followed by any appends, or else the initial value, followed by
/// all acknowledged appends and any others.
pub(super) fn text(
    key: &KeyHistory<AppendString>,
    result: &AppendRet,
    budget: &Budget,
) -> Explanation {
    let AppendRet::Value(text) = result else {
        return Explanation::Impossible;
    };
    let (mut puts, mut has_put) = (BTreeSet::new(), false);
    let mut appends: BTreeMap<&[u8], (usize, usize)> = BTreeMap::new();
    for one in &key.operations {
        match one.op() {
            AppendOp::Put(new) => {
                puts.insert(new);
                has_put |= one.returned().is_some();
            }
            AppendOp::Append(suffix) if !suffix.is_empty() => {
                let (acknowledged, all) = appends.entry(suffix.as_bytes()).or_default();
                *acknowledged += usize::from(one.returned().is_some());
                *all += 1;
            }
            AppendOp::Append(_) | AppendOp::Get => {}
        }
    }
    let initial = (!has_put).then_some((&key.initial, true));
    let mut states = budget.states_max;
    for (start, needs_all) in puts.into_iter().map(|put| (put, false)).chain(initial) {
        let Some(rest) = text.strip_prefix(start.as_str()) else {
            continue;
        };
        match is_concatenation(rest.as_bytes(), &appends, needs_all, &mut states) {
            Some(true) => return FOUND,
            Some(false) => {}
            None => return Explanation::Unknown,
        }
    }
    Explanation::Impossible
}

/// Returns whether `text` is a concatenation of `parts`, or `None` if that takes more than
/// `states`. Each part has a minimum count, which applies if `needs_all` is true, and a maximum
/// count.
fn is_concatenation(
    text: &[u8],
    parts: &BTreeMap<&[u8], (usize, usize)>,
    needs_all: bool,
    states: &mut u64,
) -> Option<bool> {
    let lengths = Vec::from_iter(BTreeSet::from_iter(parts.keys().map(|part| part.len())));
    let mut used: BTreeMap<&[u8], usize> = BTreeMap::new();
    // The index into `lengths` of each part so far, and the next index to try.
    let (mut path, mut next, mut end) = (Vec::new(), 0, 0);
    loop {
        *states = states.checked_sub(1)?;
        if end == text.len() && next == 0 {
            let mut parts = parts.iter();
            if !needs_all || parts.all(|(part, (min, _))| used.get(part).unwrap_or(&0) >= min) {
                return Some(true);
            }
        }
        let Some(part) = lengths.get(next).and_then(|len| text.get(end..end + len)) else {
            let Some(last) = path.pop() else {
                return Some(false);
            };
            (next, end) = (last + 1, end - lengths[last]);
            *used.entry(&text[end..end + lengths[last]]).or_default() -= 1;
            continue;
        };
        match parts.get(part) {
            Some((_, max)) if used.get(part).unwrap_or(&0) < max => {
                *used.entry(part).or_default() += 1;
                path.push(next);
                (next, end) = (0, end + part.len());
            }
            _ => next += 1,
        }
    }
}
