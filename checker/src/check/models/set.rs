//! Parses operations on sets.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{FileModel, ParseError, Setup, distinct};
use crate::check::initial;
use crate::check::level::Level;
use crate::check::reading::{InputError, integer, list_or_nil};
use crate::history::{Event, Operation};
use crate::model::{Set, SetOp, SetRet};
use crate::trace::{KeyHistory, Object};

impl FileModel for Set {
    const OBJECT: Option<fn(KeyHistory<Self>) -> Object> = Some(Object::Set);

    fn op(event: &Event) -> Result<SetOp, ParseError> {
        let value = &event.value;
        Ok(match event.f.as_str() {
            "add" | "broadcast" => SetOp::Add(integer(value)?),
            "remove" => SetOp::Remove(integer(value)?),
            "contains" => SetOp::Contains(integer(value)?),
            "read" | "read-set" => SetOp::Read,
            _ => {
                return Err(ParseError::unknown_function(
                    "add, remove, contains and read",
                ));
            }
        })
    }

    fn ret(op: &SetOp, event: &Event) -> Result<SetRet, ParseError> {
        Ok(match op {
            SetOp::Add(_) | SetOp::Remove(_) => SetRet::Done,
            SetOp::Contains(_) => SetRet::Is(
                event
                    .value
                    .as_bool()
                    .ok_or(ParseError::Expected("true or false"))?,
            ),
            SetOp::Read => {
                let list =
                    list_or_nil(&event.value).or(Err(ParseError::Expected("a list or a set")))?;
                let elements = list.iter().map(integer);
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
        let preexisting: Vec<i64> = seen.into_iter().filter(|element| !added(element)).collect();
        distinct(std::iter::once(preexisting).filter(|some| !some.is_empty()))
    }

    /// Selects eventual consistency for Maelstrom's broadcast workload, which promises no more.
    fn default_level(event: &Event) -> Option<Level> {
        (event.f == "broadcast").then_some(Level::Eventual)
    }

    /// Returns true for a read that returned nil. An empty set is written `#{}` or `[]`. Nil means
    /// that the client read nothing, which is also how Jepsen's `checker/set` treats it.
    fn lacks_result(event: &Event) -> bool {
        is_read(event) && event.value.is_null()
    }

    fn duplicate_elements(event: &Event) -> Vec<i64> {
        let list = event.value.as_array().filter(|_| is_read(event));
        let mut elements = Vec::from_iter(list.into_iter().flatten().filter_map(Value::as_i64));
        elements.sort_unstable();
        let runs = elements.chunk_by(|a, b| a == b).filter(|run| run.len() > 1);
        runs.map(|run| run[0]).collect()
    }
}

fn is_read(event: &Event) -> bool {
    ["read", "read-set"].contains(&event.f.as_str())
}
