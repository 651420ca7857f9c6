//! Is `[a b]` a value, or a key and the value under it?
//!
//! ```text
//!   write [7 3] · read [7 nil]     keys: a question with nothing to say names what it is about
//!   write [7 3] · read nil         values: what one of them does without is no key
//! ```
//!
//! One event does not tell, and the others of its file do: Jepsen's `independent` gives a key to
//! each of them. Where nothing tells, `[a b]` is taken for a key with a value.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::Value;

use super::model_name::ModelName;
use super::reading::name_of;
use crate::format::steps::are_under_key;
use crate::history::{Event, EventKind, Process};

/// What the questions of a history say of that, so far.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct KeyDetection {
    /// Somebody asks what is under a key.
    is_asked: bool,
    /// Somebody names none.
    is_missing: bool,
}

/// Operations that are asked without a value.
const BARE: [&str; 9] = [
    "acquire", "dequeue", "drain", "generate", "get", "pop", "read", "read-set", "release",
];

impl KeyDetection {
    /// Of these events.
    pub(super) fn of<'e>(events: impl Iterator<Item = &'e Event>) -> Self {
        let mut keys = KeyDetection::default();
        events.for_each(|event| keys.see(event));
        keys
    }

    /// Takes note of an event that is no transaction.
    pub(super) fn see(&mut self, event: &Event) {
        if event.kind != EventKind::Invoke {
            return;
        }
        let is_bare = BARE.contains(&event.f.as_str());
        let pair = match event.value.as_array().map(Vec::as_slice) {
            // It stands in a field of its own, and may do without in other events.
            _ if event.key.is_some() => {
                self.is_asked = true;
                return;
            }
            Some([_, second]) => second,
            Some([_]) if is_bare => {
                self.is_asked = true;
                return;
            }
            _ => {
                self.is_missing = true;
                return;
            }
        };
        match event.f.as_str() {
            _ if is_bare => self.is_asked |= pair.is_null(),
            // `[expected new]`, or `[key [expected new]]`.
            "cas" => self.is_missing |= !pair.is_array(),
            _ => {}
        }
    }

    /// True where `[a b]` has a key; nothing where that is still open.
    pub(super) fn are_there(self) -> Option<bool> {
        let is_known = self.is_asked || self.is_missing;
        is_known.then_some(self.is_asked)
    }
}

/// Where operations name what they are on: beside their values, or in `[key value]`, as with
/// Jepsen's `independent`. Models only know the former.
#[derive(Debug)]
pub(super) struct ObjectKeys {
    /// `[a b]` is a key and a value.
    are_in_values: bool,
    /// What each process asks about, until it has an answer.
    in_flight: BTreeMap<Process, Value>,
}

/// Operations whose answer is what was asked, or nothing.
const CHANGES: [&str; 7] = ["add", "append", "enqueue", "push", "put", "remove", "write"];

impl ObjectKeys {
    pub(super) fn new(are_in_values: bool) -> Self {
        ObjectKeys {
            are_in_values,
            in_flight: BTreeMap::new(),
        }
    }

    /// Puts the key of an event beside its value.
    pub(super) fn lift(&self, model: ModelName, event: &mut Cow<'_, Event>) {
        if !self.has_key_in_value(model, event) {
            return;
        }
        let event = event.to_mut();
        if let Value::Array(pair) = event.value.take() {
            let mut pair = pair.into_iter();
            event.key = pair.next();
            event.value = pair.next().unwrap_or_default();
        }
    }

    fn has_key_in_value(&self, model: ModelName, event: &Event) -> bool {
        if !self.are_in_values || event.key.is_some() {
            return false;
        }
        if model.has_steps() {
            return are_under_key(&event.value) || self.has_no_steps(event);
        }
        let Some(key) = key_in_value(model, event) else {
            return false;
        };
        let is_versioned = model == ModelName::VersionedRegister;
        match (event.kind, self.in_flight.get(&event.process)) {
            (EventKind::Invoke, _) => true,
            (_, Some(asked)) if asked == key => true,
            // Another key than was asked for, which is refused; or a list.
            (EventKind::Ok, Some(_)) => !is_versioned && !key.is_array(),
            (EventKind::Ok, None) => !is_versioned && CHANGES.contains(&event.f.as_str()),
            _ => false,
        }
    }

    /// True for `[key []]`, and for `[key nil]`, which answers a transaction under that key.
    fn has_no_steps(&self, event: &Event) -> bool {
        match event.value.as_array().map(Vec::as_slice) {
            Some([_, Value::Array(steps)]) => steps.is_empty(),
            Some([key, Value::Null]) => self.in_flight.get(&event.process) == Some(key),
            _ => false,
        }
    }

    /// A transaction under a key is on objects of that key: `x` under `1` is `1/x`, and no other
    /// key has it.
    pub(super) fn qualify_names(&self, event: &mut Cow<'_, Event>) {
        let asked = || self.in_flight.get(&event.process);
        let Some(key) = event.key.as_ref().or_else(asked).map(name_of) else {
            return;
        };
        let key = key.replace('\\', r"\\").replace('/', r"\/");
        let event = event.to_mut();
        for step in event.value.as_array_mut().into_iter().flatten() {
            if let Some(name) = step.get_mut(1) {
                *name = Value::from(format!("{key}/{}", name_of(name)));
            }
        }
    }

    /// Takes note of an event that was lifted, and is part of the history.
    pub(super) fn follow(&mut self, event: &Event) {
        match &event.key {
            Some(key) if event.kind == EventKind::Invoke => {
                self.in_flight.insert(event.process, key.clone());
            }
            _ => {
                self.in_flight.remove(&event.process);
            }
        }
    }
}

/// What may be a key in the value of an event.
fn key_in_value(model: ModelName, event: &Event) -> Option<&Value> {
    let (f, is_answer) = (event.f.as_str(), event.kind != EventKind::Invoke);
    let (key, value) = match event.value.as_array()?.as_slice() {
        [key] if !is_answer && BARE.contains(&f) => return Some(key),
        [key, value] => (key, value),
        _ => return None,
    };
    let says_whether = is_answer && value.is_boolean();
    let is_key = match (model, f) {
        // `[version value]`, and of a cas `[version [expected new]]`.
        (ModelName::VersionedRegister, _) => {
            let told = value.as_array().filter(|pair| pair.len() == 2);
            let is_told = told.is_some_and(|pair| {
                f != "cas" || pair[1].is_array() || is_answer && pair[1].is_boolean()
            });
            !key.is_null() && (is_told || value.is_null()) || says_whether
        }
        (_, "cas") => value.is_array() || says_whether,
        // What is in there may be two elements.
        (ModelName::Set, "read" | "read-set") | (_, "drain") if is_answer => {
            value.is_array() || value.is_null()
        }
        _ => true,
    };
    is_key.then_some(key)
}

/// The value of `[key value]`, where there is a key and it stands there.
pub(super) fn under_key(event: &Event, has_keys: bool) -> &Value {
    match event.value.as_array().map(Vec::as_slice) {
        Some([_, value]) if has_keys && event.key.is_none() => value,
        _ => &event.value,
    }
}
