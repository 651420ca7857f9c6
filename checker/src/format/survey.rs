//! Records the unknown fields at the start of a file, one of which may be a misnamed known field.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher;

use rustc_hash::FxBuildHasher;
use serde_json::Value;

use crate::history::EventKind;

/// The number of events that are surveyed if none of them has an unknown field.
const EVENTS_MIN: usize = 64;
/// The maximum number of events that are surveyed.
const EVENTS_MAX: usize = 2_000;
/// The maximum number of distinct unknown fields that are recorded.
const FIELDS_MAX: usize = 32;

/// The unknown fields of the first client events of a file.
#[derive(Debug, Default)]
pub(crate) struct FieldSurvey {
    events: usize,
    pub(crate) invocations: usize,
    /// True if some event has the field `value`, even if it is nil.
    pub(crate) has_value_field: bool,
    pub(crate) unknown: BTreeMap<String, UnknownField>,
}

/// The numbers and strings that an unknown field has in invocations.
#[derive(Debug, Default)]
pub(crate) struct UnknownField {
    /// The number of invocations in which the field is neither nil nor a boolean.
    pub(crate) invocations: usize,
    /// The hashes of those values.
    pub(crate) distinct: BTreeSet<u64>,
}

impl FieldSurvey {
    /// Returns true if the next event is still part of the survey.
    pub(crate) fn is_open(&self) -> bool {
        self.events < EVENTS_MIN || !self.unknown.is_empty() && self.events < EVENTS_MAX
    }

    /// Records an event of the type `kind` with its `unknown` fields.
    pub(super) fn record(
        &mut self,
        kind: EventKind,
        has_value_field: bool,
        unknown: Vec<(String, Value)>,
    ) {
        let is_invocation = kind == EventKind::Invoke;
        self.events += 1;
        self.invocations += usize::from(is_invocation);
        self.has_value_field |= has_value_field;
        for (name, value) in unknown {
            if self.unknown.len() == FIELDS_MAX && !self.unknown.contains_key(&name) {
                continue;
            }
            let field = self.unknown.entry(name).or_default();
            if is_invocation && !value.is_null() && !value.is_boolean() {
                field.invocations += 1;
                field
                    .distinct
                    .insert(FxBuildHasher.hash_one(value.to_string()));
            }
        }
    }
}
