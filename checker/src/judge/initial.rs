//! What objects hold before the first operation.
//!
//! A first value is told to the search as operations that were over before all others: a register
//! that begins with 0 is one to which 0 was written. So every algorithm knows it, and so does an
//! explanation.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use serde_json::{Map, Value};

use super::model_name::{InitialMap, ModelName};
use super::reading::InputError;
use super::values::Values;
use crate::format::edn;
use crate::history::Process;
use crate::transaction::{Elements, InitialContents, Kind};

/// The first value of an object, or of each object under a key. A map says it by key; where a value
/// is a map itself, that of an object without a key stands under `""`.
///
/// ```
/// use ordeal_checker::check::Initial;
///
/// let all: Initial = "0".parse()?;
/// let some: Initial = "{x 0, y nil}".parse()?; // or {"x": 0, "y": null}
/// assert_ne!(all, some);
/// assert!("{x".parse::<Initial>().is_err());
/// # Ok::<(), ordeal_checker::check::ParseInitialError>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Initial {
    /// Nothing where nobody said. Objects that a map does not name begin as their model does.
    value: Option<Value>,
    /// A map is the value of the one object that there is, and not of several by their keys.
    is_whole: bool,
}

/// A text that is no value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{text:?} is not a first value: write a value (0, nil, \"text\", [1 2]), or a map from keys to \
     values ({{x 0, y 1}}): {why}"
)]
pub struct ParseInitialError {
    text: String,
    why: String,
}

impl FromStr for Initial {
    type Err = ParseInitialError;

    /// Reads JSON or EDN.
    fn from_str(text: &str) -> Result<Self, ParseInitialError> {
        let value = match serde_json::from_str(text) {
            Ok(value) => value,
            Err(_) => edn::parse_all(text).map_err(|why| ParseInitialError {
                text: text.to_owned(),
                why,
            })?,
        };
        Ok(Initial::default().with(value))
    }
}

impl Initial {
    /// True where nobody said what objects hold at first.
    pub fn is_unsaid(&self) -> bool {
        self.value.is_none()
    }

    /// The same as that model takes it: with a number for each value that is none.
    pub(super) fn for_model(&self, model: ModelName, values: &mut Values) -> Initial {
        let mut initial = Initial {
            value: self.value.clone(),
            is_whole: model.initial_map() == InitialMap::Parts,
        };
        let is_map = initial.value.as_ref().is_some_and(Value::is_object);
        if is_map || model != ModelName::Registers {
            initial.change_each(|value| values.number_initial(model, value));
        }
        initial
    }

    /// Another value for the same model.
    pub(super) fn with(&self, value: Value) -> Initial {
        Initial {
            value: Some(value),
            is_whole: self.is_whole,
        }
    }

    /// The same of a value for each of these keys; `is_all` where there are no others.
    pub(super) fn with_keys(&self, values: BTreeMap<String, Value>, is_all: bool) -> Initial {
        let mut each = values.values();
        let first = each.next().cloned().unwrap_or_default();
        // Any other map would be read as one by key.
        let is_plain = self.is_whole || !first.is_object();
        if is_all && is_plain && each.all(|value| *value == first) {
            return self.with(first);
        }
        let named = values.into_iter().map(|(key, value)| {
            let word = serde_json::from_str::<String>(&key);
            (word.unwrap_or(key), value)
        });
        self.with(Value::Object(named.collect()))
    }

    /// The values by key, where they are given so.
    fn by_key(&self) -> Option<&Map<String, Value>> {
        self.value.as_ref()?.as_object().filter(|_| !self.is_whole)
    }

    /// What the object under that key holds, where that is something. The key is told as a judge
    /// tells it: a word that could be taken for a number is in quotes.
    pub(super) fn of(&self, key: &str) -> Option<&Value> {
        let value = match self.by_key() {
            Some(map) => map.get(key).or_else(|| {
                let word: String = serde_json::from_str(key).ok()?;
                map.get(&word)
            }),
            None => self.value.as_ref(),
        };
        value.filter(is_something)
    }

    /// All that some object begins with.
    pub(super) fn values(&self) -> impl Iterator<Item = &Value> {
        let all = match self.by_key() {
            Some(map) => Vec::from_iter(map.values()),
            None => Vec::from_iter(&self.value),
        };
        all.into_iter().filter(is_something)
    }

    /// Changes the value, or each of a map.
    fn change_each(&mut self, change: impl FnMut(&mut Value)) {
        match &mut self.value {
            Some(Value::Object(map)) => map.values_mut().for_each(change),
            value => value.iter_mut().for_each(change),
        }
    }

    /// Whoever holds a lock has a number in the place of a name: that of the client with that name,
    /// or the next, with which it is one more.
    pub(super) fn number_clients(&mut self, names: &mut Vec<String>) {
        let mut number = |holder: &mut Value| {
            let Value::String(name) = holder else {
                return;
            };
            let rank = names.iter().position(|known| known == name);
            let number = match (rank, name.parse()) {
                (None, Ok(number)) => number,
                (rank, _) => {
                    let rank = rank.unwrap_or_else(|| {
                        names.push(name.clone());
                        names.len() - 1
                    });
                    Process::NAMED + rank as u64
                }
            };
            *holder = Value::from(number);
        };
        self.change_each(|value| match value {
            Value::Array(parts) => parts.first_mut().into_iter().for_each(&mut number),
            holder => number(holder),
        });
    }

    /// What lists or registers of transactions hold. Of those that are not named nothing is said.
    pub(super) fn initial_contents(&self, kind: Kind) -> Result<InitialContents, InputError> {
        let mut contents = InitialContents::default();
        match &self.value {
            None => {}
            Some(Value::Object(map)) => {
                for (name, value) in map {
                    contents.named.insert(name.clone(), held(kind, value)?);
                }
            }
            Some(value) => contents.others = Some(held(kind, value)?),
        }
        Ok(contents)
    }

    /// The keys that are named, and are none of these.
    pub(super) fn unused_keys<'k>(&self, known: impl Iterator<Item = &'k String>) -> Vec<String> {
        let Some(map) = self.by_key() else {
            return Vec::new();
        };
        let mut names = BTreeSet::new();
        for key in known {
            names.insert(key.clone());
            names.extend(serde_json::from_str::<String>(key));
        }
        let unused = map.keys().filter(|name| !names.contains(*name));
        unused.cloned().collect()
    }
}

/// As a command line takes it.
impl fmt::Display for Initial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.value {
            None | Some(Value::Null) => f.write_str("nil"),
            Some(value) => value.fmt(f),
        }
    }
}

/// False for nil and for an empty map, with which an object begins as its model does.
fn is_something(value: &&Value) -> bool {
    !value.is_null() && !value.as_object().is_some_and(Map::is_empty)
}

pub(super) fn integer(value: &Value) -> Result<i64, InputError> {
    let integer = value.as_i64();
    integer.ok_or_else(|| format!("begins with an integer or nil, not {value}"))
}

/// What a list or a register of transactions holds that begins with that value.
fn held(kind: Kind, value: &Value) -> Result<Elements, InputError> {
    match (kind, value) {
        (_, Value::Null) => Ok(Elements::default()),
        (Kind::RwRegister, value) => Ok(Elements::from_iter([integer(value)?])),
        (Kind::ListAppend, value) => {
            let elements = integers(value)?;
            let different: BTreeSet<&i64> = elements.iter().collect();
            if different.len() == elements.len() {
                Ok(elements.into_iter().collect())
            } else {
                Err(format!("begins with different elements, not {value}"))
            }
        }
    }
}

/// Each of these, one after the other.
pub(super) fn integers(value: &Value) -> Result<Vec<i64>, InputError> {
    let list = value.as_array();
    let list = list.ok_or_else(|| format!("begins with a list ([1 2]), not {value}"))?;
    list.iter().map(integer).collect()
}
