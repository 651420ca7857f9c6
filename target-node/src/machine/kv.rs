//! The key-value store, with a version and modification indexes for each key.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::command::{Command, Expect, Outcome};
use super::digest::{self, Sum};
use crate::raft::Index;

/// The maximum size of a list, as JSON. A list is sent between nodes in one piece, and the request
/// size limit does not bound its growth.
const LIST_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The maximum number of previous values kept per key.
const PAST_MAX: usize = 1000;

/// The reason that an operation cannot be applied to a key's current value.
///
/// Do not reword these errors: their text is part of the session hash (see [`Outcome`]).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OperationError {
    /// The value has the wrong type, or the result would overflow.
    Invalid(&'static str),
    /// The list would exceed [`LIST_BYTES_MAX`].
    TooLarge,
}

impl OperationError {
    /// Converts the error to an outcome. `prefix` identifies the operation within a transaction.
    pub(super) fn outcome(self, prefix: &str) -> Outcome {
        match self {
            Self::Invalid(reason) => Outcome::refused(format!("{prefix}{reason}")),
            Self::TooLarge => Outcome::TooLarge {
                reason: format!("{prefix}a list has at most {LIST_BYTES_MAX} bytes, as JSON"),
            },
        }
    }
}

/// A key's value and metadata.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Versioned {
    pub(crate) value: Value,
    /// The log index at which the key was most recently created.
    pub(crate) create_index: Index,
    /// The log index of the last change.
    pub(crate) mod_index: Index,
    /// The number of changes since the key was created, including the creation.
    pub(crate) version: u64,
    /// All previous values. Empty if any was not an integer or there were more than [`PAST_MAX`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    past: Vec<i64>,
    /// The hash of `value`: see [`digest`].
    #[serde(skip)]
    digest: u64,
    /// The size of `value` as JSON if it is a list, and 0 otherwise.
    #[serde(skip)]
    list_bytes: usize,
}

fn list_bytes(value: &Value) -> usize {
    match value {
        Value::Array(_) => value.to_string().len(),
        _ => 0,
    }
}

impl Expect {
    fn is_met_by(&self, found: Option<&Versioned>) -> bool {
        match self {
            Self::Absent => found.is_none(),
            Self::Value(value) => found.is_some_and(|found| found.value == *value),
            Self::Version(version) => found.map_or(0, |found| found.version) == *version,
        }
    }
}

impl Versioned {
    /// Returns every value of the key since its creation, ending with the current one, or `None` if
    /// the history was not kept.
    pub(crate) fn changes(&self) -> Option<Vec<Value>> {
        let past = self.past.iter().copied().map(Value::from);
        self.has_past()
            .then(|| past.chain([self.value.clone()]).collect())
    }

    fn has_past(&self) -> bool {
        self.past.len() as u64 + 1 == self.version
    }

    /// Returns the `past` of the key's next value.
    fn next_past(&self) -> Vec<i64> {
        let is_kept = self.has_past() && self.past.len() < PAST_MAX;
        match self.value.as_i64().filter(|_| is_kept) {
            Some(value) => [&self.past[..], &[value]].concat(),
            None => Vec::new(),
        }
    }

    fn hash(&self, key: &str) -> u64 {
        let numbers = [self.digest, self.create_index, self.mod_index, self.version];
        digest::chain_numbers(digest::chain(0, key.as_bytes()), numbers)
    }
}

/// Evaluates `command` against a single key, for leaderless replicas, which have no shared log.
///
/// `current` is the key's value and version. Returns the change and the outcome. The change is
/// `None` if the key is unchanged, and `Some(None)` if it was deleted.
pub(crate) fn apply_to_register(
    key: &str,
    current: Option<(Value, u64)>,
    command: Command,
) -> (Option<Option<Value>>, Outcome) {
    let version = current.as_ref().map_or(0, |&(_, version)| version);
    let current = current.map(|(value, version)| Versioned {
        digest: digest::value(&value),
        list_bytes: list_bytes(&value),
        value,
        create_index: version,
        mod_index: version,
        version,
        past: Vec::new(),
    });
    let keys = current.map(|current| (key.to_owned(), current)).into_iter();
    let mut kv = Kv::from_keys(keys.collect());
    let before = kv.get(key).map(|found| found.mod_index);
    let outcome = kv.apply(version + 1, command);
    let after = kv.get(key);
    let is_changed = after.map(|found| found.mod_index) != before;
    let change = is_changed.then(|| after.map(|found| found.value.clone()));
    (change, outcome)
}

/// All keys, with their combined hash.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Kv {
    keys: BTreeMap<String, Versioned>,
    hash: Sum,
}

impl Kv {
    /// Builds a store from the keys of a snapshot, recomputing hashes and list sizes.
    pub(super) fn from_keys(mut keys: BTreeMap<String, Versioned>) -> Self {
        let mut hash = Sum::default();
        for (key, found) in &mut keys {
            found.digest = digest::value(&found.value);
            found.list_bytes = list_bytes(&found.value);
            hash += found.hash(key);
        }
        Self { keys, hash }
    }

    pub(super) fn keys(&self) -> &BTreeMap<String, Versioned> {
        &self.keys
    }

    /// Returns the hash of all keys, values, versions and indexes.
    pub(super) fn hash(&self) -> u64 {
        self.hash.0
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Versioned> {
        self.keys.get(key)
    }

    /// Applies the command of the log entry at `index`.
    pub(super) fn apply(&mut self, index: Index, command: Command) -> Outcome {
        match command {
            Command::Put { key, value, prev } => {
                let old = self.set(index, &key, value);
                Outcome::Put {
                    version: old.as_ref().map_or(0, |old| old.version) + 1,
                    prev: old.filter(|_| prev).map(|old| old.value),
                }
            }
            Command::Delete { key, prev } => {
                let old = self.replace(&key, None);
                Outcome::Delete {
                    deleted: old.is_some(),
                    prev: old.filter(|_| prev).map(|old| old.value),
                }
            }
            Command::Cas { key, expect, value } => {
                let found = self.keys.get(&key);
                let succeeded = expect.is_met_by(found);
                let current = found.map(|found| found.value.clone());
                if succeeded {
                    self.set(index, &key, value);
                }
                Outcome::Cas { succeeded, current }
            }
            Command::Append { key, element, list } => match self.append(index, &key, element) {
                Ok(length) => Outcome::Append {
                    length,
                    list: list.then(|| self.keys[&key].value.clone()),
                },
                Err(error) => error.outcome(""),
            },
            Command::Add { key, delta } => match self.add(index, &key, delta) {
                Ok(value) => Outcome::Add { value },
                Err(error) => error.outcome(""),
            },
            Command::Transaction {
                guards,
                then,
                otherwise,
            } => self.transact(index, &guards, then, otherwise),
            Command::OpenSession { .. }
            | Command::KeepSession { .. }
            | Command::CloseSession { .. }
            | Command::ExpireSessions => {
                unreachable!("`Machine` routes session commands to `Sessions`")
            }
        }
    }

    /// Replaces or removes the record for `key` without updating its metadata. Returns the old one.
    pub(super) fn replace(&mut self, key: &str, new: Option<Versioned>) -> Option<Versioned> {
        if let Some(new) = &new {
            self.hash += new.hash(key);
        }
        let old = match new {
            Some(new) => self.keys.insert(key.to_owned(), new),
            None => self.keys.remove(key),
        };
        if let Some(old) = &old {
            self.hash -= old.hash(key);
        }
        old
    }

    pub(super) fn set(&mut self, index: Index, key: &str, value: Value) -> Option<Versioned> {
        let found = self.keys.get(key);
        let new = Versioned {
            digest: digest::value(&value),
            list_bytes: list_bytes(&value),
            value,
            create_index: found.map_or(index, |found| found.create_index),
            mod_index: index,
            version: found.map_or(0, |found| found.version) + 1,
            past: found.map_or(Vec::new(), Versioned::next_past),
        };
        self.replace(key, Some(new))
    }

    /// Appends `element` to the list at `key` and returns the new length.
    pub(super) fn append(
        &mut self,
        index: Index,
        key: &str,
        element: Value,
    ) -> Result<u64, OperationError> {
        let Some(found) = self.keys.get_mut(key) else {
            self.set(index, key, Value::Array(vec![element]));
            return Ok(1);
        };
        let before = found.hash(key);
        let Value::Array(list) = &mut found.value else {
            return Err(OperationError::Invalid("the key does not hold a list"));
        };
        let comma = usize::from(!list.is_empty());
        let list_bytes = found.list_bytes + comma + element.to_string().len();
        if list_bytes > LIST_BYTES_MAX {
            return Err(OperationError::TooLarge);
        }
        found.list_bytes = list_bytes;
        found.digest = digest::element(found.digest, &element);
        list.push(element);
        let length = list.len() as u64;
        found.mod_index = index;
        found.version += 1;
        self.hash -= before;
        self.hash += found.hash(key);
        Ok(length)
    }

    /// Adds `delta` to the integer at `key` and returns the sum. An absent key counts as 0.
    pub(super) fn add(
        &mut self,
        index: Index,
        key: &str,
        delta: i64,
    ) -> Result<i64, OperationError> {
        let number = match self.keys.get(key) {
            None => 0,
            Some(found) => found.value.as_i64().ok_or(OperationError::Invalid(
                "the key does not hold a whole number of 64 bits",
            ))?,
        };
        let sum = number
            .checked_add(delta)
            .ok_or(OperationError::Invalid("the sum is no number of 64 bits"))?;
        self.set(index, key, sum.into());
        Ok(sum)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn put(key: &str, value: Value) -> Command {
        Command::Put {
            key: key.to_owned(),
            value,
            prev: false,
        }
    }

    fn cas(key: &str, expect: Expect, value: Value) -> Command {
        Command::Cas {
            key: key.to_owned(),
            expect,
            value,
        }
    }

    fn delete(key: &str) -> Command {
        Command::Delete {
            key: key.to_owned(),
            prev: true,
        }
    }

    fn append(key: &str, element: Value, list: bool) -> Command {
        let key = key.to_owned();
        Command::Append { key, element, list }
    }

    #[test]
    fn commands_update_the_key_unless_they_fail() {
        let cas = |expect| cas("x", expect, json!(1));
        let add = |delta| Command::Add {
            key: "x".to_owned(),
            delta,
        };
        let push = |list| append("x", json!("a"), list);
        let stored = |version| Outcome::Put {
            version,
            prev: None,
        };
        let compared = |succeeded, current| Outcome::Cas { succeeded, current };
        let deleted = |deleted, prev| Outcome::Delete { deleted, prev };
        let appended = |length, list| Outcome::Append { length, list };
        let refused = || Outcome::refused("");
        let (one, twice) = (|| Some(json!(1)), || Some(json!(["a", "a"])));
        // Each command's outcome, and then the key's `version`, `create_index` and `mod_index`.
        let steps = [
            (cas(Expect::Absent), compared(true, None), (1, 1, 1)),
            (
                cas(Expect::Value(9.into())),
                compared(false, one()),
                (1, 1, 1),
            ),
            (cas(Expect::Absent), compared(false, one()), (1, 1, 1)),
            (cas(Expect::Version(2)), compared(false, one()), (1, 1, 1)),
            (cas(Expect::Version(1)), compared(true, one()), (2, 1, 5)),
            (push(false), refused(), (2, 1, 5)),
            (delete("x"), deleted(true, one()), (0, 0, 0)),
            (delete("x"), deleted(false, None), (0, 0, 0)),
            (push(false), appended(1, None), (1, 9, 9)),
            (push(true), appended(2, twice()), (2, 9, 10)),
            (delete("x"), deleted(true, twice()), (0, 0, 0)),
            (add(5), Outcome::Add { value: 5 }, (1, 12, 12)),
            (add(-7), Outcome::Add { value: -2 }, (2, 12, 13)),
            (put("x", json!(i64::MAX)), stored(3), (3, 12, 14)),
            (add(1), refused(), (3, 12, 14)),
            (put("x", json!("1")), stored(4), (4, 12, 16)),
            (add(1), refused(), (4, 12, 16)),
        ];
        let mut kv = Kv::default();
        for (index, (command, expected, metadata)) in (1..).zip(steps) {
            let before = kv.clone();
            match kv.apply(index, command) {
                Outcome::Refused { .. } => assert_eq!((expected, &kv), (refused(), &before)),
                outcome => assert_eq!(outcome, expected, "index {index}"),
            }
            match kv.get("x") {
                Some(it) => assert_eq!((it.version, it.create_index, it.mod_index), metadata),
                None => assert_eq!((metadata, &kv), ((0, 0, 0), &Kv::default())),
            }
        }
    }

    #[test]
    fn keeps_integer_history_since_key_creation() {
        let mut kv = Kv::default();
        let changes = |kv: &Kv| kv.get("x").unwrap().changes();
        kv.apply(1, put("x", json!(9)));
        kv.apply(2, delete("x"));
        kv.apply(3, put("x", json!(1)));
        kv.apply(4, cas("x", Expect::Value(json!(1)), json!(2)));
        kv.apply(5, cas("x", Expect::Value(json!(1)), json!(3)));
        assert_eq!(changes(&kv), Some(vec![json!(1), json!(2)]));
        // The history is kept only while it is short and all previous values are integers.
        let mut full = kv.clone();
        (6..1005).for_each(|index| drop(full.apply(index, put("x", json!(index)))));
        assert_eq!(changes(&full).unwrap().len(), PAST_MAX + 1);
        full.apply(1005, put("x", json!(0)));
        assert_eq!(changes(&full), None);
        kv.apply(6, put("x", json!("text")));
        assert_eq!(changes(&kv).unwrap().last(), Some(&json!("text")));
        kv.apply(7, put("x", json!(4)));
        assert_eq!(changes(&kv), None);
    }

    #[test]
    fn append_enforces_the_list_size_limit() {
        let mut kv = Kv::default();
        let append = |bytes: usize| append("l", json!("x".repeat(bytes)), false);
        for index in 1..=15 {
            let appended = kv.apply(index, append(1024 * 1024));
            assert!(matches!(appended, Outcome::Append { .. }), "{appended:?}");
        }
        let before = kv.clone();
        let refused = kv.apply(16, append(1024 * 1024));
        assert!(matches!(refused, Outcome::TooLarge { .. }), "{refused:?}");
        assert_eq!(kv, before);
        // Fill the remaining space. An element also needs two quotation marks and a comma.
        let left = LIST_BYTES_MAX - before.get("l").unwrap().value.to_string().len();
        let refused = kv.apply(17, append(left - 2));
        assert!(matches!(refused, Outcome::TooLarge { .. }), "{refused:?}");
        let fits = kv.apply(18, append(left - 3));
        assert!(matches!(fits, Outcome::Append { length: 16, .. }));
        assert_eq!(kv, Kv::from_keys(kv.keys().clone()));
    }

    #[test]
    fn incremental_hash_equals_recomputed_hash() {
        let mut kv = Kv::default();
        for index in 1..50 {
            let key = format!("k{}", index % 5);
            match index % 4 {
                0 => kv.apply(index, put(&key, json!([index]))),
                1 => kv.apply(index, delete(&key)),
                _ => kv.apply(index, append(&key, json!(index), false)),
            };
            let rebuilt = Kv::from_keys(kv.keys().clone());
            assert_eq!(kv, rebuilt, "after {index}");
        }
        for key in 0..5 {
            kv.apply(99, delete(&format!("k{key}")));
        }
        assert_eq!(kv.hash(), 0);
    }
}
