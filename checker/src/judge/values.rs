//! Values that are no integers, as people write them to registers: text, decimals, lists, whole
//! maps.
//!
//! Models know integers. So each other value has a number of its own, out of a range that files do
//! not use, from where it is read to where it is told.

use std::borrow::Cow;

use rustc_hash::FxHashMap;
use serde_json::Value;

use super::model_name::{ModelName, Payload};
use crate::history::{Event, EventKind};

/// The first number that stands for something else, and how many there are.
const FIRST: i64 = i64::MIN;
const COUNT: i64 = 1 << 40;
/// How each of those begins, and how long it is.
const BEGINNING: &str = "-92233";
const LENGTH: usize = 20;

/// The values of a file that have such a number.
#[derive(Debug, Default)]
pub(super) struct Values {
    /// By their JSON.
    numbers: FxHashMap<String, i64>,
    all: Vec<Value>,
    /// Some transaction wrote a list to a register.
    has_lists: bool,
}

/// True for what models know: nil and integers; or a list of those, if each of it is a value.
fn is_known(value: &Value, is_each: bool) -> bool {
    match value {
        Value::Null => true,
        Value::Array(items) => is_each && items.iter().all(|item| is_known(item, false)),
        _ => value.as_i64().is_some_and(|number| number >= FIRST + COUNT),
    }
}

/// Whether each of a list is a value in that event, and not the list; nothing where an answer says
/// only what came of it.
fn has_many(model: ModelName, event: &Event) -> Option<bool> {
    let says_whether = event.kind == EventKind::Ok && event.value.is_boolean();
    match (model, event.f.as_str()) {
        (ModelName::Set, "contains") if event.kind == EventKind::Ok => None,
        (_, "cas") if says_whether => None,
        (ModelName::Set, "read" | "read-set") | (_, "cas") => Some(true),
        _ => Some(false),
    }
}

/// The list that a step of a transaction writes.
fn is_written_list(step: &Value) -> bool {
    step.get(0).is_some_and(|f| f == "w") && step.get(2).is_some_and(Value::is_array)
}

impl Values {
    /// Gives an event, whose key stands beside its value, a number for each value that is none.
    pub(super) fn number(&mut self, model: ModelName, event: &mut Cow<'_, Event>) {
        if model.has_steps() {
            return self.number_steps(model, event);
        }
        if model == ModelName::VersionedRegister {
            return self.number_versioned(event);
        }
        if model.payload() == Payload::Any
            && let Some(is_each) = has_many(model, event)
            && !is_known(&event.value, is_each)
        {
            self.replace(&mut event.to_mut().value, is_each);
        }
    }

    /// The same for what an object, or one of several registers, holds at first.
    pub(super) fn number_initial(&mut self, model: ModelName, value: &mut Value) {
        match model {
            ModelName::Register
            | ModelName::Registers
            | ModelName::RwRegister
            | ModelName::LongFork => self.replace_one(value),
            ModelName::VersionedRegister => match value.as_array_mut().map(Vec::as_mut_slice) {
                Some([version, held]) if version.is_i64() => self.replace_one(held),
                _ => self.replace_one(value),
            },
            ModelName::Set | ModelName::Queue | ModelName::Stack | ModelName::ListAppend
                if value.is_array() =>
            {
                self.replace_each(value);
            }
            _ => {}
        }
    }

    /// `[version value]`, and of a cas `[version [expected new]]`, which an answer may repeat.
    fn number_versioned(&mut self, event: &mut Cow<'_, Event>) {
        let is_each = event.f == "cas";
        let is_number = |value: &Value| is_known(value, is_each) || is_each && value.is_boolean();
        if event.value.get(1).is_none_or(is_number) {
            return;
        }
        let event = event.to_mut();
        if let Some(value) = event.value.get_mut(1) {
            self.replace(value, is_each);
        }
    }

    fn number_steps(&mut self, model: ModelName, event: &mut Cow<'_, Event>) {
        let steps = event.value.as_array().map_or(&[][..], Vec::as_slice);
        self.has_lists |= model != ModelName::ListAppend && steps.iter().any(is_written_list);
        let is_number = |step: &Value| {
            let value = step.get(2);
            value.is_none_or(|value| is_known(value, self.is_each(model, step)))
        };
        if steps.iter().all(is_number) {
            return;
        }
        let event = event.to_mut();
        for step in event.value.as_array_mut().into_iter().flatten() {
            let is_each = self.is_each(model, step);
            if let Some(value) = step.get_mut(2) {
                self.replace(value, is_each);
            }
        }
    }

    /// True where a step of a transaction read a list, each element of which is a value. What is
    /// read of a register may stand in a list, too, where no list was written.
    fn is_each(&self, model: ModelName, step: &Value) -> bool {
        let is_read = step.get(0).is_some_and(|f| f == "r");
        let count = step.get(2).and_then(Value::as_array).map_or(0, Vec::len);
        is_read && (model == ModelName::ListAppend || count < 2 && !self.has_lists)
    }

    fn replace(&mut self, value: &mut Value, is_each: bool) {
        if is_each {
            self.replace_each(value);
        } else {
            self.replace_one(value);
        }
    }

    /// The value, or all of a list.
    fn replace_each(&mut self, value: &mut Value) {
        match value {
            Value::Array(items) => items.iter_mut().for_each(|item| self.replace_one(item)),
            value => self.replace_one(value),
        }
    }

    fn replace_one(&mut self, value: &mut Value) {
        if is_known(value, false) {
            return;
        }
        let text = value.to_string();
        let next = FIRST + i64::try_from(self.all.len()).expect("there are fewer than 2^40");
        let number = *self.numbers.entry(text).or_insert(next);
        let value = std::mem::replace(value, Value::from(number));
        if number == next {
            self.all.push(value);
        }
    }

    /// Returns the interned values, in the order of their integers.
    pub(super) fn interned(&self) -> &[Value] {
        &self.all
    }

    /// What that number stands for.
    fn of(&self, number: i64) -> Option<Value> {
        let at = usize::try_from(number.checked_sub(FIRST)?).ok()?;
        self.all.get(at).cloned()
    }

    /// The value with all that its numbers stand for.
    pub(super) fn restored(&self, value: Value) -> Value {
        match value {
            Value::Array(items) => items.into_iter().map(|item| self.restored(item)).collect(),
            value => match value.as_i64().and_then(|number| self.of(number)) {
                Some(other) => other,
                None => value,
            },
        }
    }

    /// The words with what their numbers stand for, as JSON has it.
    pub(super) fn restored_text(&self, words: String) -> String {
        if !words.contains(BEGINNING) {
            return words;
        }
        let mut told = String::with_capacity(words.len());
        let mut left = words.as_str();
        while let Some(at) = left.find(BEGINNING) {
            told.push_str(&left[..at]);
            left = &left[at..];
            let number = left.get(..LENGTH).and_then(|number| number.parse().ok());
            match number.and_then(|number| self.of(number)) {
                Some(value) => {
                    told.push_str(&value.to_string());
                    left = &left[LENGTH..];
                }
                None => {
                    told.push_str(BEGINNING);
                    left = &left[BEGINNING.len()..];
                }
            }
        }
        told + left
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn what_is_no_number_has_one_and_is_told_as_it_was() {
        let mut values = Values::default();
        let mut list = json!(["a", 1, null, {"b": [2.5]}, "a", i64::MIN, true]);
        let before = list.clone();
        values.replace_each(&mut list);
        let numbers: Vec<Option<i64>> =
            list.as_array().unwrap().iter().map(Value::as_i64).collect();
        assert_eq!(numbers[1..3], [Some(1), None]);
        assert_eq!(numbers[0], numbers[4]);
        assert_eq!(values.restored(list.clone()), before);
        let words = format!("write {} → {}, -92233 {}", list[0], list[3], i64::MAX);
        let told = format!("write \"a\" → {{\"b\":[2.5]}}, -92233 {}", i64::MAX);
        assert_eq!(values.restored_text(words), told);
    }
}
