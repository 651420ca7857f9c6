//! For each model, the operations that give an object its first value, and which first value may
//! explain a violation: what was seen before anybody can have changed it.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::initial::{integer, integers};
use super::reading::InputError;
use crate::history::{Operation, Process, Time};
use crate::model::{
    AppendOp, AppendRet, CounterOp, CounterRet, LockOp, LockRet, RegisterOp, RegisterRet,
    RegistersOp, SemaphoreOp, SequenceOp, SequenceRet, SetOp, SetRet, VersionedOp, VersionedRet,
};

/// Operations that leave an object as it is at first, with their results.
type SetupFn<O, R> = fn(&Value) -> Result<Vec<(O, R)>, InputError>;

/// How objects of one kind begin.
pub(super) struct InitialRules<O, R> {
    /// What was done to one that begins with a value.
    pub(super) setup: SetupFn<O, R>,
    /// Values that may have been there at first, as these operations saw them.
    pub(super) candidates: fn(&[Operation<O, R>]) -> Vec<Value>,
}

/// So many values are tried.
const TRIED_MAX: usize = 12;

pub(super) const REGISTER: InitialRules<RegisterOp, RegisterRet> = InitialRules {
    setup: |value| {
        Ok(vec![(
            RegisterOp::Write(integer(value)?),
            RegisterRet::Written,
        )])
    },
    candidates: |all| {
        let is_change = |op: &RegisterOp| !matches!(op, RegisterOp::Read);
        let seen = early(all, is_change).filter_map(|(op, ret)| match (op, ret) {
            (_, RegisterRet::Value(seen)) => *seen,
            (
                RegisterOp::Cas { expect, .. } | RegisterOp::CasNil { expect },
                RegisterRet::Swapped(true),
            ) => *expect,
            _ => None,
        });
        distinct(seen)
    },
};

/// `[version value]`, as it was read, or as the first change found it. A value alone was
/// written once: version 1.
pub(super) const VERSIONED: InitialRules<VersionedOp, VersionedRet> = InitialRules {
    setup: |value| {
        let (version, value) = match value.as_array().map(Vec::as_slice) {
            Some([version, Value::Null]) => (integer(version)?, None),
            Some([version, value]) => (integer(version)?, Some(integer(value)?)),
            _ => (1, Some(integer(value)?)),
        };
        let ret = VersionedRet::Seen {
            version: Some(version),
            value,
        };
        Ok(vec![(VersionedOp::Write(value.unwrap_or_default()), ret)])
    },
    candidates: |all| {
        let is_change = |op: &VersionedOp| *op != VersionedOp::Read;
        let seen = early(all, is_change).filter_map(|(op, ret)| match (op, ret) {
            (_, VersionedRet::Seen { version, value }) => match version {
                Some(version) => Some(json!([version, value])),
                None => value.map(Value::from),
            },
            (VersionedOp::Cas { expect, .. }, VersionedRet::Changed { version }) => {
                let before = version.map(|version| version.saturating_sub(1));
                before.map_or(expect.map(Value::from), |before| {
                    Some(json!([before, expect]))
                })
            }
            (_, VersionedRet::Changed { version }) => {
                Some(json!([(*version)?.saturating_sub(1), null]))
            }
            (_, VersionedRet::Refused) => None,
        });
        distinct(seen)
    },
};

pub(super) const STRING: InitialRules<AppendOp, AppendRet> = InitialRules {
    setup: |value| {
        let text = match value {
            Value::String(text) => text.clone(),
            Value::Number(number) => number.to_string(),
            other => return Err(format!("begins with a string, not {other}")),
        };
        Ok(vec![(AppendOp::Put(text), AppendRet::Done)])
    },
    candidates: |all| {
        let texts = all.iter().filter_map(|one| match one.outcome().ok()? {
            AppendRet::Value(text) => Some((one.returned()?, text)),
            AppendRet::Done => None,
        });
        let Some((_, first)) = texts.min() else {
            return Vec::new();
        };
        // What was appended since stands at its end.
        let ends = first.char_indices().map(|(at, sign)| at + sign.len_utf8());
        let mut ends: Vec<usize> = ends.collect();
        ends.reverse();
        distinct(ends.into_iter().map(|end| &first[..end]))
    },
};

pub(super) const SET: InitialRules<SetOp, SetRet> = InitialRules {
    setup: |value| {
        let elements = integers(value)?.into_iter();
        Ok(elements
            .map(|one| (SetOp::Add(one), SetRet::Done))
            .collect())
    },
    candidates: |all| {
        let known = |one: &Operation<SetOp, SetRet>| match (one.op(), one.outcome().ok()) {
            (_, Some(SetRet::Elements(seen))) => seen.clone(),
            (SetOp::Contains(element), Some(SetRet::Is(true))) => BTreeSet::from([*element]),
            _ => BTreeSet::new(),
        };
        let added = |element: &i64| all.iter().any(|one| *one.op() == SetOp::Add(*element));
        let seen: BTreeSet<i64> = all.iter().flat_map(known).collect();
        let foreign: Vec<i64> = seen.into_iter().filter(|element| !added(element)).collect();
        distinct(std::iter::once(foreign).filter(|some| !some.is_empty()))
    },
};

pub(super) const QUEUE: InitialRules<SequenceOp, SequenceRet> = InitialRules {
    setup: |value| {
        let values = integers(value)?.into_iter();
        let put = values.map(|one| (SequenceOp::Put(one), SequenceRet::Done));
        Ok(put.collect())
    },
    candidates: |all| taken(all, false),
};

pub(super) const STACK: InitialRules<SequenceOp, SequenceRet> = InitialRules {
    setup: QUEUE.setup,
    candidates: |all| taken(all, true),
};

pub(super) const COUNTER: InitialRules<CounterOp, CounterRet> = InitialRules {
    setup: |value| Ok(vec![(CounterOp::Add(integer(value)?), CounterRet::Added)]),
    candidates: |all| {
        let sum = |asked: Time| {
            let adds = all.iter().filter_map(|one| match one.op() {
                CounterOp::Add(by) => (one.returned()? < asked).then_some(*by),
                CounterOp::Read => None,
            });
            adds.fold(0, i64::wrapping_add)
        };
        let reads = all.iter().filter_map(|one| match one.outcome().ok()? {
            CounterRet::Value(seen) => Some(seen.wrapping_sub(sum(one.invoked()))),
            CounterRet::Added => None,
        });
        distinct(reads.take(TRIED_MAX).filter(|first| *first != 0))
    },
};

pub(super) const SEMAPHORE: InitialRules<SemaphoreOp, ()> = InitialRules {
    setup: |value| match value {
        Value::Bool(false) => Ok(Vec::new()),
        Value::Bool(true) | Value::Number(_) | Value::String(_) => {
            Ok(vec![(SemaphoreOp::Acquire, ())])
        }
        other => Err(format!(
            "begins as free (nil) or as held (true, or who holds it), not as {other}"
        )),
    },
    candidates: |all| {
        let is_released = early(all, |_| true).any(|(op, ())| *op == SemaphoreOp::Release);
        is_released
            .then_some(Value::Bool(true))
            .into_iter()
            .collect()
    },
};

pub(super) const MUTEX: InitialRules<LockOp, LockRet> = InitialRules {
    setup: |value| {
        let holder = holder(value, "the client that holds it (3, \"alice\")")?;
        Ok(vec![(LockOp::Acquire(holder), LockRet::Done(None))])
    },
    candidates: |all| {
        let released = early(all, |_| true).filter_map(|(op, _)| match op {
            LockOp::Release(holder) => Some(*holder),
            LockOp::Acquire(_) => None,
        });
        distinct(released)
    },
};

pub(super) const FENCED: InitialRules<LockOp, LockRet> = InitialRules {
    setup: |value| {
        let words = "[client token] of who holds it";
        let pair = match value.as_array().map(Vec::as_slice) {
            Some([client, token]) => (holder(client, words)?, token.as_i64()),
            _ => (0, None),
        };
        let (client, Some(token)) = pair else {
            return Err(format!("begins with {words}, or nil, not {value}"));
        };
        Ok(vec![(LockOp::Acquire(client), LockRet::Done(Some(token)))])
    },
    candidates: |all| {
        let tokens = all.iter().filter_map(|one| match one.outcome().ok()? {
            LockRet::Done(token) => *token,
        });
        let token = tokens.min().map_or(0, |least| least.saturating_sub(1));
        let held = (MUTEX.candidates)(all).into_iter();
        held.map(|holder| json!([holder, token])).collect()
    },
};

pub(super) const REGISTERS: InitialRules<Vec<RegistersOp>, Vec<Option<i64>>> = InitialRules {
    setup: |value| {
        let wrong = || {
            format!("begin with a map from their numbers to integers ({{1 0, 2 0}}), not {value}")
        };
        let map = value.as_object().ok_or_else(wrong)?;
        let write = |(name, value): (&String, &Value)| {
            Some(RegistersOp::Write(name.parse().ok()?, value.as_i64()?))
        };
        let writes: Option<Vec<_>> = map.iter().map(write).collect();
        Ok(vec![(writes.ok_or_else(wrong)?, Vec::new())])
    },
    candidates: |all| {
        let mut written = BTreeSet::new();
        for op in all.iter().flat_map(Operation::op) {
            if let RegistersOp::Write(name, value) = op {
                written.insert((*name, *value));
            }
        }
        let mut firsts = BTreeMap::new();
        for one in all {
            let reads = one.op().iter().filter_map(|op| match op {
                RegistersOp::Read(name) => Some(*name),
                RegistersOp::Write(..) => None,
            });
            for (name, seen) in reads.zip(one.outcome().ok().into_iter().flatten()) {
                let seen = seen.filter(|seen| !written.contains(&(name, *seen)));
                if let Some(seen) = seen {
                    firsts.entry(name.to_string()).or_insert(seen);
                }
            }
        }
        match firsts.is_empty() {
            true => Vec::new(),
            false => vec![json!(firsts)],
        }
    },
};

/// What was taken and never put, in the order in which it must have been there.
fn taken(all: &[Operation<SequenceOp, SequenceRet>], is_reversed: bool) -> Vec<Value> {
    let put = |value: i64| all.iter().any(|one| *one.op() == SequenceOp::Put(value));
    let foreign = all.iter().filter_map(|one| match one.outcome().ok()? {
        SequenceRet::Taken(Some(value)) if !put(*value) => Some((one.returned()?, *value)),
        _ => None,
    });
    let mut foreign: Vec<(Time, i64)> = foreign.collect();
    foreign.sort_unstable();
    if is_reversed {
        foreign.reverse();
    }
    let values: Vec<i64> = foreign.into_iter().map(|(_, value)| value).collect();
    distinct(std::iter::once(values).filter(|values| !values.is_empty()))
}

/// What is known of operations that began before any change was over.
fn early<O, R>(
    all: &[Operation<O, R>],
    is_change: fn(&O) -> bool,
) -> impl Iterator<Item = (&O, &R)> {
    let changes = all.iter().filter(move |one| is_change(one.op()));
    let over = changes.filter_map(Operation::returned).min();
    let early = all.iter();
    let early = early.take_while(move |one| over.is_none_or(|over| one.invoked() <= over));
    early.filter_map(|one| Some((one.op(), one.outcome().ok()?)))
}

/// Each once, and not too many.
fn distinct<V: Into<Value>>(values: impl Iterator<Item = V>) -> Vec<Value> {
    let mut all: Vec<Value> = Vec::new();
    for value in values.map(Into::into) {
        if !all.contains(&value) {
            all.push(value);
        }
        if all.len() == TRIED_MAX {
            break;
        }
    }
    all
}

fn holder(value: &Value, words: &str) -> Result<u64, InputError> {
    // A name has its number once all clients are known.
    let client = value.as_u64().or(value.as_str().map(|_| Process::NAMED));
    client.ok_or_else(|| format!("begins with {words}, or nil, not {value}"))
}
