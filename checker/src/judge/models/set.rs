//! Sets.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{FileModel, Setup, distinct};
use crate::history::{Event, Operation};
use crate::judge::initial;
use crate::judge::reading::{InputError, integer, list_or_nil};
use crate::model::{Set, SetOp, SetRet};

/// So many elements are named that a read returned twice.
const TWICE_MAX: usize = 3;

impl FileModel for Set {
    fn op(event: &Event) -> Result<SetOp, InputError> {
        let value = &event.value;
        Ok(match event.f.as_str() {
            "add" => SetOp::Add(integer(value)?),
            "remove" => SetOp::Remove(integer(value)?),
            "contains" => SetOp::Contains(integer(value)?),
            "read" | "read-set" => SetOp::Read,
            other => return Err(format!("a set has no {other}")),
        })
    }

    fn ret(op: &SetOp, event: &Event) -> Result<SetRet, InputError> {
        Ok(match op {
            SetOp::Add(_) | SetOp::Remove(_) => SetRet::Done,
            SetOp::Contains(_) => {
                SetRet::Is(event.value.as_bool().ok_or("expected true or false")?)
            }
            SetOp::Read => {
                let elements = list_or_nil(&event.value)?.iter().map(integer);
                SetRet::Elements(elements.collect::<Result<_, InputError>>()?)
            }
        })
    }

    fn setup(value: &Value) -> Result<Setup<Self>, InputError> {
        let adds = initial::integers(value)?.into_iter().map(SetOp::Add);
        Ok(adds.map(|add| (add, SetRet::Done)).collect())
    }

    fn candidates(all: &[Operation<SetOp, SetRet>]) -> Vec<Value> {
        let known = |one: &Operation<SetOp, SetRet>| match (one.op(), one.outcome().ok()) {
            (_, Some(SetRet::Elements(seen))) => seen.clone(),
            (SetOp::Contains(element), Some(SetRet::Is(true))) => BTreeSet::from([*element]),
            _ => BTreeSet::new(),
        };
        let added = |element: &i64| all.iter().any(|one| *one.op() == SetOp::Add(*element));
        let seen: BTreeSet<i64> = all.iter().flat_map(known).collect();
        let foreign: Vec<i64> = seen.into_iter().filter(|element| !added(element)).collect();
        distinct(std::iter::once(foreign).filter(|some| !some.is_empty()))
    }

    /// A list without a key that answers a question about one has nothing under it: nothing of that
    /// set was seen.
    fn ret_without_key(op: &SetOp, event: &Event) -> Result<SetRet, InputError> {
        Ok(match Self::ret(op, event)? {
            SetRet::Elements(_) => SetRet::Elements(BTreeSet::new()),
            other => other,
        })
    }

    /// True for a read of a whole set that came back with nil. An empty set is written `#{}` or
    /// `[]`; nil is what a client has that read nothing at all, and Jepsen's `checker/set` takes it
    /// for that.
    fn lacks_result(event: &Event) -> bool {
        is_whole_read(event) && event.value.is_null()
    }

    /// What a read returned more than once.
    fn flaw(event: &Event) -> Option<String> {
        let list = event.value.as_array().filter(|_| is_whole_read(event))?;
        let mut elements: Vec<i64> = list.iter().filter_map(Value::as_i64).collect();
        elements.sort_unstable();
        let again = elements.chunk_by(|a, b| a == b).filter(|run| run.len() > 1);
        let again: Vec<String> = again.map(|run| run[0].to_string()).collect();
        let more = match again.len().saturating_sub(TWICE_MAX) {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        let named = again.iter().take(TWICE_MAX).cloned().collect::<Vec<_>>();
        (!again.is_empty()).then(|| format!("returned {}{more} more than once", named.join(", ")))
    }
}

fn is_whole_read(event: &Event) -> bool {
    ["read", "read-set"].contains(&event.f.as_str())
}
