//! Counts the outcomes of a history by function, and finds its most frequent errors.

use crate::finding::facts::{FrequentError, Outcomes};
use crate::output::printable;
use ordeal_checker::history::{Event, EventKind};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The number of errors that are kept.
const ERRORS_MAX: usize = 10;
/// The number of distinct messages after which new ones are distinguished only by their code.
const MESSAGES_MAX: usize = 1_000;
/// The number of characters that are kept of a message.
const MESSAGE_CHARS_MAX: usize = 200;

/// The counts so far.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    outcomes: Outcomes,
    /// The index of each error in `outcomes.errors`.
    known: BTreeMap<ErrorKey, usize>,
}

/// The properties that two errors must share to be counted together.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ErrorKey {
    function: String,
    is_definite: bool,
    code: String,
    /// The message without its digits.
    pattern: String,
}

impl Tally {
    /// Counts `event` if it is a completion.
    pub(crate) fn count(&mut self, event: &Event) {
        let counts = &mut self.outcomes.by_operation;
        let count = counts.entry(event.f.clone()).or_default();
        match event.kind {
            EventKind::Invoke => return,
            EventKind::Ok => count.ok += 1,
            EventKind::Fail => count.fail += 1,
            EventKind::Info => count.info += 1,
        }

        let Some(error) = &event.error else { return };
        let message = printable::excerpt(&error.message, MESSAGE_CHARS_MAX);
        let mut key = ErrorKey {
            function: event.f.clone(),
            is_definite: event.kind == EventKind::Fail,
            code: error.code.clone(),
            pattern: message.replace(|c: char| c.is_ascii_digit(), ""),
        };
        if self.known.len() >= MESSAGES_MAX && !self.known.contains_key(&key) {
            // Drop the pattern, so that the error is counted under its code alone.
            key.pattern.clear();
        }

        let errors = &mut self.outcomes.errors;
        let index = *self.known.entry(key).or_insert(errors.len());
        match errors.get_mut(index) {
            Some(known) => known.count += 1,
            None => errors.push(FrequentError {
                f: event.f.clone(),
                outcome: event.kind,
                code: error.code.clone(),
                message: message.into_owned(),
                count: 1,
            }),
        }
    }

    pub(crate) fn finish(mut self) -> Outcomes {
        self.outcomes
            .errors
            .sort_by_key(|error| Reverse(error.count));
        self.outcomes.errors.truncate(ERRORS_MAX);
        self.outcomes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{from_value, json};

    #[test]
    fn messages_that_differ_in_numbers_are_one_error() {
        let mut tally = Tally::default();
        for (kind, message) in [
            ("info", "timeout"),
            ("fail", "row 7 is locked"),
            ("fail", "row 21 is locked"),
            ("invoke", "not counted"),
        ] {
            let event = json!({
                "index": 0, "process": 0, "type": kind, "f": "write", "time": 0,
                "error": { "code": "E", "message": message },
            });
            tally.count(&from_value(event).unwrap());
        }
        let outcomes = tally.finish();
        let counts = json!({ "write": { "ok": 0, "fail": 2, "info": 1 } });
        assert_eq!(json!(outcomes.by_operation), counts);
        let errors = outcomes
            .errors
            .iter()
            .map(|error| (&*error.message, error.count));
        let expected = [("row 7 is locked", 2), ("timeout", 1)];
        assert_eq!(Vec::from_iter(errors), expected);
    }
}
