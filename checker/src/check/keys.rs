//! Decides whether a value `[a b]` is a list, or a key and its value.
//!
//! ```text
//!   write [7 3] · read [7 nil]     keyed: a read has no argument, so 7 must be a key
//!   write [7 3] · read nil         not keyed: the read has no key, so [7 3] is a value
//! ```
//!
//! A single event is ambiguous, but the whole file usually is not, because Jepsen's `independent`
//! gives every operation a key. If the file is ambiguous too, `[a b]` is read as a key and its
//! value.

use std::borrow::Cow;

use rustc_hash::FxHashMap;
use serde_json::Value;

use super::model_name::ModelName;
use super::reading::name_of;
use crate::format::steps::is_keyed_steps;
use crate::history::{Event, EventKind, Process};

/// The evidence so far on whether a history's values contain keys.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct KeyDetection {
    /// True if some invocation certainly has a key.
    has_keyed: bool,
    /// True if some invocation certainly has no key.
    has_unkeyed: bool,
}

/// The functions that take no argument.
const NO_ARGUMENT: [&str; 11] = [
    "acquire",
    "committed",
    "read-log",
    "dequeue",
    "drain",
    "generate",
    "get",
    "pop",
    "read",
    "read-set",
    "release",
];

impl KeyDetection {
    /// Collects the evidence in `events` on whether values of the form `[a b]` contain a key.
    pub(super) fn of<'e>(events: impl Iterator<Item = &'e Event>) -> Self {
        let mut keys = KeyDetection::default();
        events.for_each(|event| keys.record(event));
        keys
    }

    /// Records whether `event`, which must not be a transaction, certainly has or lacks a key.
    pub(super) fn record(&mut self, event: &Event) {
        if event.kind != EventKind::Invoke {
            return;
        }
        let has_no_argument = NO_ARGUMENT.contains(&event.f.as_str());
        let pair = match event.value.as_array().map(Vec::as_slice) {
            // The key has its own field in this event, but may be part of the value in others.
            _ if event.key.is_some() => {
                self.has_keyed = true;
                return;
            }
            Some([_, second]) => second,
            Some([_]) if has_no_argument => {
                self.has_keyed = true;
                return;
            }
            _ => {
                self.has_unkeyed = true;
                return;
            }
        };
        match event.f.as_str() {
            _ if has_no_argument => self.has_keyed |= pair.is_null(),
            // Distinguish `[expected new]` from `[key [expected new]]`.
            "cas" => self.has_unkeyed |= !pair.is_array(),
            _ => {}
        }
    }

    /// Returns whether `[a b]` is a key and its value, or `None` if there is no evidence yet.
    pub(super) fn has_keys(self) -> Option<bool> {
        let is_known = self.has_keyed || self.has_unkeyed;
        is_known.then_some(self.has_keyed)
    }
}

/// Moves keys from values of the form `[key value]`, which Jepsen's `independent` writes, to
/// `Event::key`, where the models expect them.
#[derive(Debug)]
pub(super) struct ObjectKeys {
    /// True if `[a b]` is a key and its value.
    are_in_values: bool,
    /// The last key that each process invoked an operation on, and whether that is in flight. An
    /// entry outlives its operation, so that the next key can reuse its memory.
    last: FxHashMap<Process, (Value, bool)>,
}

/// The functions whose completion repeats the argument or is nil.
const WRITES: [&str; 9] = [
    "add",
    "append",
    "broadcast",
    "delete",
    "enqueue",
    "push",
    "put",
    "remove",
    "write",
];

impl ObjectKeys {
    pub(super) fn new(are_in_values: bool) -> Self {
        ObjectKeys {
            are_in_values,
            last: FxHashMap::default(),
        }
    }

    /// Returns the key of the operation that `process` has in flight.
    fn in_flight(&self, process: Process) -> Option<&Value> {
        let (key, is_in_flight) = self.last.get(&process)?;
        is_in_flight.then_some(key)
    }

    /// Returns `event` with its key outside of its value. If that takes a copy, it is in `spare`,
    /// whose memory is reused.
    #[inline]
    pub(super) fn lift<'e>(
        &self,
        model: ModelName,
        event: &'e Event,
        spare: &'e mut Event,
    ) -> &'e Event {
        let parts = event.value.as_array().and_then(|all| all.split_first());
        let Some((key, rest)) = parts.filter(|_| self.has_key_in_value(model, event)) else {
            return event;
        };
        (spare.index, spare.process) = (event.index, event.process);
        (spare.kind, spare.time) = (event.kind, event.time);
        (spare.term, spare.log_index) = (event.term, event.log_index);
        spare.f.clone_from(&event.f);
        spare.node.clone_from(&event.node);
        spare.error.clone_from(&event.error);
        spare.phase.clone_from(&event.phase);
        overwrite(spare.key.get_or_insert_default(), key);
        match rest {
            [] => spare.value = Value::Null,
            [value] => overwrite(&mut spare.value, value),
            values => spare.value = values.into(),
        }
        spare
    }

    fn has_key_in_value(&self, model: ModelName, event: &Event) -> bool {
        if !self.are_in_values || event.key.is_some() {
            return false;
        }
        if model.has_steps() {
            return is_keyed_steps(&event.value) || self.has_no_steps(event);
        }
        let Some(key) = key_in_value(model, event) else {
            return false;
        };
        let is_versioned = model == ModelName::VersionedRegister;
        match (event.kind, self.in_flight(event.process)) {
            (EventKind::Invoke, _) => true,
            (_, Some(invoked)) if invoked == key => true,
            // The first element is either a different key, which is rejected later, or part of a
            // list.
            (EventKind::Ok, Some(_)) => !is_versioned && !key.is_array(),
            (EventKind::Ok, None) => !is_versioned && WRITES.contains(&event.f.as_str()),
            _ => false,
        }
    }

    /// Returns true for `[key []]`, and for `[key nil]` if it completes a transaction on that key.
    fn has_no_steps(&self, event: &Event) -> bool {
        match event.value.as_array().map(Vec::as_slice) {
            Some([_, Value::Array(steps)]) => steps.is_empty(),
            Some([key, Value::Null]) => self.in_flight(event.process) == Some(key),
            _ => false,
        }
    }

    /// Prefixes the object names in a keyed transaction with its key, so that different keys share
    /// no objects. For example, `x` under the key `1` becomes `1/x`.
    pub(super) fn qualify_names(&self, event: &mut Cow<'_, Event>) {
        let invoked = || self.in_flight(event.process);
        let Some(key) = event.key.as_ref().or_else(invoked).map(name_of) else {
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

    /// Remembers the key of an invocation until its process completes the operation. Call this
    /// after [`Self::lift`] has set `event.key` and the sink has accepted the event.
    pub(super) fn track(&mut self, event: &Event) {
        match &event.key {
            Some(key) if event.kind == EventKind::Invoke => {
                let (last, is_in_flight) = self.last.entry(event.process).or_default();
                overwrite(last, key);
                *is_in_flight = true;
            }
            _ => {
                if let Some((_, is_in_flight)) = self.last.get_mut(&event.process) {
                    *is_in_flight = false;
                }
            }
        }
    }
}

/// Copies `source` to `target`, reusing its memory, which [`Value::clone_from`] does not.
#[inline(always)]
fn overwrite(target: &mut Value, source: &Value) {
    match (target, source) {
        (Value::Number(target), Value::Number(source)) => target.clone_from(source),
        (Value::String(target), Value::String(source)) => target.clone_from(source),
        (Value::Array(target), Value::Array(source)) => target.clone_from(source),
        (target, Value::Null) => *target = Value::Null,
        (target, Value::Number(source)) => *target = Value::Number(source.clone()),
        (target, source) => *target = source.clone(),
    }
}

/// Returns the part of the event's value that could be a key.
fn key_in_value(model: ModelName, event: &Event) -> Option<&Value> {
    let (f, is_completion) = (event.f.as_str(), event.kind != EventKind::Invoke);
    let (key, value) = match event.value.as_array()?.as_slice() {
        [key] if !is_completion && NO_ARGUMENT.contains(&f) => return Some(key),
        [key, value] => (key, value),
        // Some clients flatten `[key [expected new]]`.
        [key, _, _] if model == ModelName::Register && f == "cas" => return Some(key),
        _ => return None,
    };
    let is_boolean_result = is_completion && value.is_boolean();
    let is_key = match (model, f) {
        // An unkeyed value is `[version value]`, or `[version [expected new]]` for a cas.
        (ModelName::VersionedRegister, _) => {
            let pair = value.as_array().filter(|pair| pair.len() == 2);
            let is_versioned_pair = pair.is_some_and(|pair| {
                f != "cas" || pair[1].is_array() || is_completion && pair[1].is_boolean()
            });
            !key.is_null() && (is_versioned_pair || value.is_null()) || is_boolean_result
        }
        (_, "cas") => value.is_array() || is_boolean_result,
        // The result of a read or a drain may itself be a list of two elements.
        (ModelName::Set, "read" | "read-set") | (_, "drain") if is_completion => {
            value.is_array() || value.is_null()
        }
        _ => true,
    };
    is_key.then_some(key)
}

/// Returns the value of `event` without its key. `has_keys` is true if `[a b]` is a key and its
/// value.
pub(super) fn under_key(event: &Event, has_keys: bool) -> &Value {
    match event.value.as_array().map(Vec::as_slice) {
        Some([_, value]) if has_keys && event.key.is_none() => value,
        _ => &event.value,
    }
}
