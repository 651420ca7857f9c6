//! Finds the acknowledged writes that are like a lost one, but survived.
//!
//! Two writes are alike if they have the same function and the same *class*, which is their
//! workload within a mix. A power loss drops only the latest writes, so a survivor between a lost
//! write and a power loss shows that the power loss is not to blame.

use crate::checks::diagnosis::Diagnosis;
use crate::timeline::Interval;
use ordeal_checker::history::Event;
use ordeal_workloads::pairing::Operation;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The state of the search.
pub(super) struct Survivors {
    /// The invocations of the lost writes.
    lost: BTreeSet<u64>,
    /// The writes of each class and function.
    alike: BTreeMap<(&'static str, String), Writes>,
    /// The results of the final reads, with their keys.
    final_values: BTreeSet<String>,
}

#[derive(Default)]
struct Writes {
    /// Whether a check has found one of these writes to be lost.
    has_loss: bool,
    /// The writes that no check has found to be lost.
    others: Vec<Write>,
}

struct Write {
    interval: Interval,
    /// The key and the new value, if the write replaces the whole value of a key.
    replacement: Option<String>,
}

impl Survivors {
    pub(super) fn of(diagnoses: &[Diagnosis<'_>]) -> Self {
        let losses = diagnoses.iter().filter(|it| it.kind.is_loss());
        Survivors {
            lost: losses.flat_map(|loss| loss.writes.clone()).collect(),
            alike: BTreeMap::new(),
            final_values: BTreeSet::new(),
        }
    }

    /// Records `operation`, which has a `class` if it is a write.
    pub(super) fn observe(&mut self, operation: &Operation, class: Option<&'static str>) {
        let invocation = &operation.invocation;
        if self.lost.is_empty() {
            return;
        }
        let Some(completion) = operation.success() else {
            return;
        };
        if operation.is_final() {
            (self.final_values).insert(keyed_value(invocation, &completion.value));
        }

        // A declined compare-and-set has written nothing.
        let Some(class) = class.filter(|_| completion.value != false) else {
            return;
        };
        let writes = self.alike.entry((class, invocation.f.clone())).or_default();
        if self.lost.contains(&invocation.index) {
            writes.has_loss = true;
        } else {
            writes.others.push(Write {
                interval: Interval::new(invocation.time, completion.time),
                replacement: replacement(invocation),
            });
        }
    }

    /// Returns the period of each survivor, in order of invocation.
    pub(super) fn finish(self) -> Vec<Interval> {
        let alike = self.alike.into_values().filter(|writes| writes.has_loss);

        // The checks cannot tell whether a write was lost before another one replaced it. So a
        // write that replaces a whole value is a certain survivor only if a final read returned
        // that value.
        let is_visible = |value: &String| self.final_values.contains(value);
        let survivors = (alike.flat_map(|writes| writes.others))
            .filter(|write| write.replacement.as_ref().is_none_or(is_visible));

        let mut intervals = Vec::from_iter(survivors.map(|write| write.interval));
        intervals.sort_by_key(|interval| (interval.start, interval.end));
        intervals
    }
}

/// Returns the key and the new value, if `invocation` replaces the whole value of a key.
fn replacement(invocation: &Event) -> Option<String> {
    let value = match invocation.f.as_str() {
        "write" => &invocation.value,
        "cas" => &invocation.value[1],
        "delete" => &Value::Null,
        _ => return None,
    };
    Some(keyed_value(invocation, value))
}

/// Returns a text that identifies `value` at the key of `invocation`.
fn keyed_value(invocation: &Event, value: &Value) -> String {
    json!([invocation.key, value]).to_string()
}
