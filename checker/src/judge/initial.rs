//! What objects hold before the first operation.
//!
//! A first value is told to the search as operations that were over before all others: a register
//! that begins with 0 is one to which 0 was written. So every algorithm knows it, and so does an
//! explanation.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use serde_json::{Map, Value};

use super::model_name::ModelName;
use super::reading::InputError;
use super::values::Values;
use crate::format::edn;
use crate::history::Process;
use crate::transaction::{Elements, InitialContents, Kind};

/// The first value of an object, or of each object under a key. A map says it by key; where a value
/// is a map itself, that of an object without a key stands under `""`.
///
/// ```
/// use ordeal_checker::judge::Initial;
///
/// let all: Initial = "0".parse()?;
/// let some: Initial = "{x 0, y nil}".parse()?; // or {"x": 0, "y": null}
/// assert_ne!(all, some);
/// assert!("{x".parse::<Initial>().is_err());
/// # Ok::<(), ordeal_checker::judge::NoValue>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Initial(InitialSpec);

#[derive(Clone, Debug, Default, PartialEq)]
enum InitialSpec {
    /// Nobody said.
    #[default]
    Unspecified,
    Every(Value),
    /// By key; all others begin as their model does.
    ByKey(Map<String, Value>),
}

/// A text that is no value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{text:?} is not a first value: write a value (0, nil, \"text\", [1 2]), or a map from keys to \
     values ({{x 0, y 1}}): {why}"
)]
pub struct NoValue {
    text: String,
    why: String,
}

impl FromStr for Initial {
    type Err = NoValue;

    /// Reads JSON or EDN.
    fn from_str(text: &str) -> Result<Self, NoValue> {
        let value = match serde_json::from_str(text) {
            Ok(value) => value,
            Err(_) => edn::parse_all(text).map_err(|why| NoValue {
                text: text.to_owned(),
                why,
            })?,
        };
        Ok(Initial(match value {
            Value::Object(map) => InitialSpec::ByKey(map),
            value => InitialSpec::Every(value),
        }))
    }
}

impl Initial {
    /// True where nobody said what objects hold at first.
    pub fn is_unsaid(&self) -> bool {
        self.0 == InitialSpec::Unspecified
    }

    /// Of the object under that key, which is told as a judge tells it: a word that could be taken
    /// for a number is in quotes.
    pub(super) fn of(&self, key: &str) -> Option<&Value> {
        match &self.0 {
            InitialSpec::Unspecified => None,
            InitialSpec::Every(value) => Some(value),
            InitialSpec::ByKey(map) => map.get(key).or_else(|| {
                let word: String = serde_json::from_str(key).ok()?;
                map.get(&word)
            }),
        }
    }

    /// What the object under that key holds, where that is something; `is_whole` where a map is the
    /// value of one object.
    pub(super) fn of_object(&self, key: &str, is_whole: bool) -> Option<Value> {
        let value = match is_whole {
            true => self.whole(),
            false => self.of(key).cloned(),
        };
        let is_nothing = |value: &Value| match value {
            Value::Object(map) => map.is_empty(),
            value => value.is_null(),
        };
        value.filter(|value| !is_nothing(value))
    }

    /// Each value, as if every object began with it.
    pub(super) fn each_alone(&self, is_whole: bool) -> Vec<Initial> {
        match &self.0 {
            InitialSpec::ByKey(map) if !is_whole && !map.is_empty() => {
                let values = map.values().cloned();
                values
                    .map(|value| Initial(InitialSpec::Every(value)))
                    .collect()
            }
            _ => vec![self.clone()],
        }
    }

    /// The same, with a number for each value that is none, where objects of that model have such.
    pub(super) fn numbered(&self, model: ModelName, values: &Values) -> Initial {
        let replace = |value: &mut Value| match model {
            ModelName::Register | ModelName::RwRegister | ModelName::LongFork => {
                values.replace_one(value);
            }
            ModelName::VersionedRegister => match value.as_array_mut().map(Vec::as_mut_slice) {
                Some([version, held]) if version.is_i64() => values.replace_one(held),
                _ => values.replace_one(value),
            },
            ModelName::Set | ModelName::Queue | ModelName::Stack | ModelName::ListAppend
                if value.is_array() =>
            {
                values.replace_each(value);
            }
            _ => {}
        };
        let mut initial = self.clone();
        match &mut initial.0 {
            InitialSpec::Unspecified => {}
            InitialSpec::Every(value) => replace(value),
            InitialSpec::ByKey(map) if model == ModelName::Registers => {
                map.values_mut().for_each(|value| values.replace_one(value));
            }
            InitialSpec::ByKey(map) => map.values_mut().for_each(replace),
        }
        initial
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
        let mut replace = |value: &mut Value| match value {
            Value::Array(parts) => parts.first_mut().into_iter().for_each(&mut number),
            holder => number(holder),
        };
        match &mut self.0 {
            InitialSpec::Unspecified => {}
            InitialSpec::Every(value) => replace(value),
            InitialSpec::ByKey(map) => map.values_mut().for_each(replace),
        }
    }

    /// What lists or registers of transactions hold. Of those that are not named nothing is said.
    pub(super) fn initial_contents(&self, kind: Kind) -> Result<InitialContents, InputError> {
        let mut initial_contents = InitialContents::default();
        match &self.0 {
            InitialSpec::Unspecified => {}
            InitialSpec::Every(value) => initial_contents.others = Some(held(kind, value)?),
            InitialSpec::ByKey(map) => {
                for (name, value) in map {
                    initial_contents
                        .named
                        .insert(name.clone(), held(kind, value)?);
                }
            }
        }
        Ok(initial_contents)
    }

    /// All of it, for an object that has parts with names.
    fn whole(&self) -> Option<Value> {
        match &self.0 {
            InitialSpec::Unspecified => None,
            InitialSpec::Every(value) => Some(value.clone()),
            InitialSpec::ByKey(map) => Some(Value::Object(map.clone())),
        }
    }

    /// The keys that are named, and are none of these.
    pub(super) fn unused_keys<'k>(&self, known: impl Iterator<Item = &'k str>) -> Vec<&str> {
        let InitialSpec::ByKey(map) = &self.0 else {
            return Vec::new();
        };
        let mut names = BTreeSet::new();
        for key in known {
            names.insert(key.to_owned());
            names.extend(serde_json::from_str::<String>(key));
        }
        let named = map.keys().map(String::as_str);
        named.filter(|name| !names.contains(*name)).collect()
    }

    /// What these objects begin with, by key; `is_all` where there are no others, and `is_whole`
    /// where a map is the value of one object.
    pub(super) fn by_key(values: BTreeMap<String, Value>, is_all: bool, is_whole: bool) -> Initial {
        let mut each = values.values();
        let first = each.next().cloned().unwrap_or_default();
        // Any other map would be read as one by key.
        let is_plain = is_whole || !first.is_object();
        if is_all && is_plain && each.all(|value| *value == first) {
            return Initial(InitialSpec::Every(first));
        }
        let named = values.into_iter().map(|(key, value)| {
            let word = serde_json::from_str::<String>(&key);
            (word.unwrap_or(key), value)
        });
        Initial(InitialSpec::ByKey(named.collect()))
    }

    /// Every object begins with it.
    pub(super) fn each(value: Value) -> Initial {
        Initial(InitialSpec::Every(value))
    }
}

/// As a command line takes it.
impl fmt::Display for Initial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            InitialSpec::Unspecified => f.write_str("nil"),
            InitialSpec::Every(Value::Null) => f.write_str("nil"),
            InitialSpec::Every(value) => value.fmt(f),
            InitialSpec::ByKey(map) => Value::Object(map.clone()).fmt(f),
        }
    }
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
            match different.len() == elements.len() {
                true => Ok(elements.into_iter().collect()),
                false => Err(format!("begins with different elements, not {value}")),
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
