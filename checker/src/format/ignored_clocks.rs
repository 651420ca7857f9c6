//! Compares the order of events that have no `time` with the unknown fields that look like one.
//!
//! This covers the whole file: if its lines are grouped by client, the first contradiction comes
//! only after all events of the first client.

use std::collections::BTreeMap;

use serde_json::Value;

use super::field_name::{TIME_WORDS, has_word, words_of};
use super::possible_clock::{Place, PossibleClock};
use super::timestamp::Timestamp;

/// Words in the name of a field that may rise like a clock, but is not the time of its event.
const OTHER_WORDS: &str = "attempt attempts bytes count deadline delay duration expires expiry id \
    idx index lamport latency lease lsn offset rev revision rtt seq size term timeout ttl version \
    zxid";
/// Words in the name of a field that has the time of an invocation.
const START_WORDS: &str = "before begin call invoke invoked req request send sent start started";
/// Words in the name of a field that has the time of a completion.
const END_WORDS: &str = "after complete completed done end ended finish finished receive received \
    recv reply resp response return returned";
/// The maximum number of distinct field names that are considered.
const FIELDS_MAX: usize = 64;

/// The meaning of the name of a field that may be a time.
#[derive(Debug)]
struct TimeField {
    /// The part of the name that pairs such as `start_ns` and `end_ns` share.
    stem: String,
    has_time_word: bool,
    is_start: bool,
    is_end: bool,
}

impl TimeField {
    fn named(name: &str) -> Option<Self> {
        let mut words = words_of(name);
        words.retain(|word| !has_word(word, START_WORDS) && !has_word(word, END_WORDS));
        (!has_word(name, OTHER_WORDS)).then(|| TimeField {
            stem: words.join("_"),
            has_time_word: has_word(name, TIME_WORDS),
            is_start: has_word(name, START_WORDS),
            is_end: has_word(name, END_WORDS),
        })
    }
}

/// Returns the field itself, or else the fields inside its map, with names such as `meta.time`.
fn leaves<'v>(name: &str, value: &'v Value) -> Vec<(String, &'v Value)> {
    match value {
        Value::Object(map) if Timestamp::of(value).is_none() => map
            .iter()
            .take(FIELDS_MAX)
            .flat_map(|(inner, value)| leaves(&format!("{name}.{inner}"), value))
            .collect(),
        _ => vec![(name.to_owned(), value)],
    }
}

/// The clocks in the unknown fields of a file.
#[derive(Debug, Default)]
pub(super) struct IgnoredClocks {
    fields: BTreeMap<String, Option<TimeField>>,
    /// The candidates, by the name of a field or the stem of a pair.
    clocks: BTreeMap<String, PossibleClock>,
    /// The field and the value with which each candidate first contradicted the order of events.
    inversions: BTreeMap<String, (String, Value)>,
}

impl IgnoredClocks {
    /// Returns true if the unknown fields of further events are needed.
    pub(super) fn is_open(&self) -> bool {
        let mut clocks = self.clocks.values();
        clocks.any(|clock| clock.is_likely || clock.is_clock())
    }

    /// Returns the name and the value of a time that contradicts the order of the events.
    pub(super) fn contradiction(&self) -> Option<(String, Value)> {
        let mut inversions = self.inversions.iter();
        let (_, found) = inversions.find(|(key, _)| self.clocks[*key].is_clock())?;
        Some(found.clone())
    }

    /// Records the `unknown` fields of the event at `place`.
    pub(super) fn record(&mut self, place: Place, unknown: &[(String, Value)]) {
        let unknown = Vec::from_iter(unknown.iter().flat_map(|(name, value)| leaves(name, value)));
        for &(ref name, value) in &unknown {
            let Some(time) = Timestamp::of(value) else {
                continue;
            };
            if self.fields.len() < FIELDS_MAX && !self.fields.contains_key(name) {
                self.fields.insert(name.clone(), TimeField::named(name));
            }
            let Some(Some(field)) = self.fields.get(name) else {
                continue;
            };
            let fits_event = if place.is_invocation {
                field.is_start
            } else {
                field.is_end
            };
            let is_paired = fits_event && unknown.iter().all(|(other, _)| *other != field.stem);
            for key in std::iter::once(name).chain(is_paired.then_some(&field.stem)) {
                let clock = self.clocks.entry(key.clone()).or_default();
                clock.is_likely |= field.has_time_word || time.is_absolute();
                if clock.record(place, time.clone()) && !self.inversions.contains_key(key) {
                    self.inversions
                        .insert(key.clone(), (name.clone(), value.clone()));
                }
            }
        }
        if !place.is_invocation {
            for clock in self.clocks.values_mut() {
                clock.complete(place);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Process;
    use serde_json::json;

    #[test]
    fn nested_time_can_contradict_the_lines() {
        let contradiction = |times: [u64; 4]| {
            let mut clocks = IgnoredClocks::default();
            for (position, seconds) in (0..).zip(times) {
                let place = Place {
                    process: Process(position / 2),
                    position,
                    is_invocation: position % 2 == 0,
                };
                let meta = json!({ "host": "a", "at": { "secs": seconds, "nanos": 0 } });
                clocks.record(place, &[("meta".into(), meta)]);
            }
            clocks.contradiction().map(|(name, _)| name)
        };
        assert_eq!(contradiction([1, 2, 5, 6]), None);
        assert_eq!(contradiction([5, 6, 1, 2]).unwrap(), "meta.at");
    }
}
