//! The values of objects before the first operation.
//!
//! The search sees an initial value as operations that completed before all others. For example, a
//! register that starts at 0 begins with a write of 0. Algorithms and explanations therefore need
//! no special case.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use serde::{Serialize, Serializer};
use serde_json::{Map, Value};

use super::model_name::{InitialMap, ModelName};
use super::reading::InputError;
use super::values::Values;
use crate::format::edn;
use crate::history::Process;
use crate::transaction::{Elements, InitialContents, Kind};

/// The initial values of the objects in a history, parsed from JSON or EDN.
///
/// A map gives a value for each key, and any other value applies to all keys. To give an object
/// without a key a map as its value, put that map under the key `""`.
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
    /// The value, or `None` if unspecified. Keys that a map omits have the model's default.
    value: Option<Value>,
    /// True if a map describes the parts of one object, instead of one object per key.
    is_single_object: bool,
}

/// An error from parsing an [`Initial`] that is neither valid JSON nor valid EDN.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid initial value {text:?}: {why}; expected a value such as 0, nil, \"text\" or [1 2], \
     or a map from keys to values such as {{x 0, y 1}}"
)]
pub struct ParseInitialError {
    text: String,
    why: String,
}

impl FromStr for Initial {
    type Err = ParseInitialError;

    /// Parses `text` as JSON, or else as EDN.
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
    /// Returns true if no initial value was specified.
    pub fn is_unspecified(&self) -> bool {
        self.value.is_none()
    }

    /// Serializes the value as it was specified, or as null.
    pub(super) fn serialize_value<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.value.serialize(serializer)
    }

    /// Returns a copy for `model`, with non-integer values interned in `values`.
    pub(super) fn for_model(&self, model: ModelName, values: &mut Values) -> Initial {
        let mut initial = Initial {
            value: self.value.clone(),
            is_single_object: model.initial_map() == InitialMap::Parts,
        };
        let is_map = initial.value.as_ref().is_some_and(Value::is_object);
        if is_map || model != ModelName::Registers {
            initial.change_each(|value| values.intern_initial(model, value));
        }
        initial
    }

    /// Returns a copy whose value is `value`.
    pub(super) fn with(&self, value: Value) -> Initial {
        Initial {
            value: Some(value),
            is_single_object: self.is_single_object,
        }
    }

    /// Returns a copy with the given value for each key. `is_all` is true if `values` covers every
    /// key of the history, so that equal values can be merged into one value for all keys.
    pub(super) fn with_keys(&self, values: BTreeMap<String, Value>, is_all: bool) -> Initial {
        let mut each = values.values();
        let first = each.next().cloned().unwrap_or_default();
        // A map that applied to all keys would be misread as a map by key.
        let is_plain = self.is_single_object || !first.is_object();
        if is_all && is_plain && each.all(|value| *value == first) {
            return self.with(first);
        }
        let named = values.into_iter().map(|(key, value)| {
            let unquoted = serde_json::from_str::<String>(&key);
            (unquoted.unwrap_or(key), value)
        });
        let mut object = Map::new();
        object.extend(named);
        self.with(Value::Object(object))
    }

    /// Returns the values by key, if they were specified that way.
    fn by_key(&self) -> Option<&Map<String, Value>> {
        self.value
            .as_ref()?
            .as_object()
            .filter(|_| !self.is_single_object)
    }

    /// Returns the initial value of `key`, or `None` for the model's default. `key` is in display
    /// form, in which a string that looks like a number is quoted.
    pub(super) fn get(&self, key: &str) -> Option<&Value> {
        let value = match self.by_key() {
            Some(map) => map.get(key).or_else(|| {
                let unquoted: String = serde_json::from_str(key).ok()?;
                map.get(&unquoted)
            }),
            None => self.value.as_ref(),
        };
        value.filter(is_non_default)
    }

    /// Returns all initial values other than the model's default.
    pub(super) fn values(&self) -> impl Iterator<Item = &Value> {
        let all = match self.by_key() {
            Some(map) => Vec::from_iter(map.values()),
            None => Vec::from_iter(&self.value),
        };
        all.into_iter().filter(is_non_default)
    }

    /// Applies `change` to the value, or to each value of a map.
    fn change_each(&mut self, change: impl FnMut(&mut Value)) {
        match &mut self.value {
            Some(Value::Object(map)) => map.values_mut().for_each(change),
            value => value.iter_mut().for_each(change),
        }
    }

    /// Replaces the name of each initial lock holder with its process number. A name that is not in
    /// `names` is parsed as a number, or else added to `names`.
    pub(super) fn resolve_holders(&mut self, names: &mut Vec<String>) {
        let mut number = |holder: &mut Value| {
            let Value::String(name) = holder else {
                return;
            };
            let index = names.iter().position(|known| known == name);
            let number = match (index, name.parse()) {
                (None, Ok(number)) => number,
                (index, _) => {
                    let index = index.unwrap_or_else(|| {
                        names.push(name.clone());
                        names.len() - 1
                    });
                    Process::NAMED + index as u64
                }
            };
            *holder = Value::from(number);
        };
        self.change_each(|value| match value {
            Value::Array(parts) => parts.first_mut().into_iter().for_each(&mut number),
            holder => number(holder),
        });
    }

    /// Converts the values to the initial contents of transactional lists or registers. Objects
    /// that a map omits remain unspecified.
    pub(super) fn initial_contents(&self, kind: Kind) -> Result<InitialContents, InputError> {
        let mut contents = InitialContents::default();
        match &self.value {
            None => {}
            Some(Value::Object(map)) => {
                for (name, value) in map {
                    contents
                        .named
                        .insert(name.clone(), elements_of(kind, value)?);
                }
            }
            Some(value) => contents.others = Some(elements_of(kind, value)?),
        }
        Ok(contents)
    }

    /// Returns the keys that have an initial value but are not in `known`.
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

/// Formats the value as an argument of `--initial`.
impl fmt::Display for Initial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.value {
            None | Some(Value::Null) => f.write_str("nil"),
            Some(value) => value.fmt(f),
        }
    }
}

/// Returns false for nil and for an empty map, which both select the model's default.
fn is_non_default(value: &&Value) -> bool {
    !value.is_null() && !value.as_object().is_some_and(Map::is_empty)
}

/// Parses an initial value that must be an integer.
///
/// Errors in this module omit the value, because it may be interned. The caller shows the original.
pub(super) fn integer(value: &Value) -> Result<i64, InputError> {
    let integer = value.as_i64();
    integer.ok_or_else(|| "expected an integer or nil".to_owned())
}

/// Converts the initial value of a transactional list or register to its elements.
fn elements_of(kind: Kind, value: &Value) -> Result<Elements, InputError> {
    match (kind, value) {
        (_, Value::Null) => Ok(Elements::default()),
        (Kind::RwRegister, value) => Ok(Elements::from_iter([integer(value)?])),
        (Kind::ListAppend, value) => {
            let elements = integers(value)?;
            let distinct: BTreeSet<&i64> = elements.iter().collect();
            if distinct.len() == elements.len() {
                Ok(elements.into_iter().collect())
            } else {
                Err("the elements of a list must be distinct".to_owned())
            }
        }
    }
}

/// Parses an initial value that must be a list of integers.
pub(super) fn integers(value: &Value) -> Result<Vec<i64>, InputError> {
    let list = value.as_array();
    let list = list.ok_or("expected a list such as [1 2]")?;
    list.iter().map(integer).collect()
}
