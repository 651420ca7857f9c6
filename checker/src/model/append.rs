//! A string with get, put and append. With one string per key, this is porcupine's key-value model.

use serde::{Deserialize, Serialize};

use super::describe::describe_without_names;
use super::{Folding, Model};

/// A string that is initially empty.
#[derive(Clone, Copy, Debug, Default)]
pub struct AppendString;

/// An operation on a string.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum AppendOp {
    /// Reads the string.
    Get,
    /// Replaces the string.
    Put(String),
    /// Appends a suffix to the string.
    Append(String),
}

/// The result of an operation on a string.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum AppendRet {
    /// The string that a get returned.
    Value(String),
    /// The acknowledgment of a put or an append.
    Done,
}

impl Model for AppendString {
    type Op = AppendOp;
    type Ret = AppendRet;
    type State = String;
    type Key = ();

    fn init(&self) -> String {
        String::new()
    }

    fn step(&self, state: &String, op: &AppendOp, ret: Option<&AppendRet>) -> Option<String> {
        match (op, ret) {
            (AppendOp::Get, None) => Some(state.clone()),
            (AppendOp::Get, Some(AppendRet::Value(seen))) => (seen == state).then(|| state.clone()),
            (AppendOp::Put(new), None | Some(AppendRet::Done)) => Some(new.clone()),
            (AppendOp::Append(suffix), None | Some(AppendRet::Done)) => {
                Some(format!("{state}{suffix}"))
            }
            _ => None,
        }
    }

    fn key(&self, _: &AppendOp) {}

    fn is_read(&self, op: &AppendOp, _: Option<&AppendRet>) -> bool {
        match op {
            AppendOp::Get => true,
            AppendOp::Append(suffix) => suffix.is_empty(),
            AppendOp::Put(_) => false,
        }
    }

    fn state_bytes(&self, state: &String) -> usize {
        state.capacity()
    }

    fn fold(&self, state: String, all: &[(&AppendOp, Option<&AppendRet>)]) -> String {
        match self.folding(&mut all.iter().copied()) {
            Some(fold) => fold(state),
            None => state,
        }
    }

    /// Merges all states that are not a prefix of any string that was read. Appending cannot make
    /// such a state match a read.
    fn folding<'a>(
        &'a self,
        all: &mut dyn Iterator<Item = (&'a AppendOp, Option<&'a AppendRet>)>,
    ) -> Option<Folding<'a, String>> {
        let values = all.filter_map(|(_, ret)| match ret {
            Some(AppendRet::Value(value)) => Some(value.as_str()),
            _ => None,
        });
        let mut values: Vec<&str> = values.collect();
        let longest = values.iter().max_by_key(|value| value.len());
        let other = longest.map_or_else(String::new, |longest| format!("{longest}…"));
        values.sort_unstable();
        values.dedup();
        Some(Box::new(move |state| {
            // In sorted order, the strings that start with `state` come directly after it.
            let after = values.partition_point(|value| *value < state.as_str());
            let candidate = values.get(after);
            if candidate.is_some_and(|value| value.starts_with(&state)) {
                state
            } else {
                other.clone()
            }
        }))
    }

    describe_without_names!();
}
