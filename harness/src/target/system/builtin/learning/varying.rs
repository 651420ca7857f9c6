//! Lets the words of learned rules vary that are constant only for now: the name of the leader, and
//! those of the day and the month.

use super::super::matcher::Condition;
use super::super::operation::Operation;
use super::super::response::{Response, Selector, compile};
use regex_lite::{Captures, Regex};
use serde_json::Value;
use std::collections::BTreeSet;

const CALENDAR: [&str; 19] = [
    "Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun", "Jan", "Feb", "Mar", "Apr", "May", "Jun",
    "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
];

/// Returns the runs of letters in `text`.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let pieces = text.split(|c: char| !c.is_ascii_alphabetic());
    pieces.filter(|word| !word.is_empty())
}

/// Returns true if `response` has room for a name next to the word that reports the outcome.
pub(super) fn may_name(response: &Response) -> bool {
    let mut words = words(&response.body);
    match response.json {
        Some(_) => words.nth(2).is_some(),
        None => words.nth(1).is_some(),
    }
}

/// Returns the words of `one` in whose place `other` has different ones, if they are otherwise the
/// same response.
pub(super) fn differing_words(one: &Response, other: &Response) -> BTreeSet<String> {
    let [ours, theirs] = [one, other].map(|response| Vec::from_iter(words(&response.body)));
    let pairs = ours.iter().zip(&theirs);
    let differing = Vec::from_iter(pairs.filter(|(ours, theirs)| ours != theirs));

    let is_alike = one.status == other.status && ours.len() == theirs.len();
    let is_flag = |word: &str| ["true", "false"].contains(&word);
    if !is_alike || 2 * differing.len() > ours.len() || differing.iter().any(|it| is_flag(it.0)) {
        return BTreeSet::new();
    }
    differing
        .iter()
        .map(|(ours, _)| (**ours).to_owned())
        .collect()
}

/// Makes `rules` accept any word instead of one of `names`, or of a word of a date.
pub(super) fn loosen(rules: &mut Operation, names: &BTreeSet<String>) {
    let varies = |word: &str| names.contains(word) || CALENDAR.contains(&word);
    // A letter after a backslash is a class, such as `\d`, and not part of a word.
    let word = Regex::new(r"\\.|[A-Za-z]+").expect("the expression is valid");
    let loosen = |pattern: &mut Regex| {
        let replace = |found: &Captures<'_>| match &found[0] {
            word if varies(word) => r"\w+".to_owned(),
            word => word.to_owned(),
        };
        if let Ok(loosened) = compile(&word.replace_all(pattern.as_str(), replace)) {
            *pattern = loosened;
        }
    };

    if let Some(Selector::Pattern(pattern)) = &mut rules.value {
        loosen(pattern);
    }
    let matchers = [&mut rules.ok, &mut rules.absent].into_iter().flatten();
    for matcher in matchers.flat_map(|matchers| &mut matchers.0) {
        for condition in &mut matcher.0 {
            // A field that has such a word is no longer constant, but keeps its form.
            if let Condition::Field(_, Value::String(text)) = condition
                && words(text).any(varies)
                && let Ok(pattern) = compile(&super::shape::shape(text))
            {
                *condition = Condition::Body(pattern);
            }
            if let Condition::Body(pattern) = condition {
                loosen(pattern);
            }
        }
        // A table has only one `body`.
        let mut bodies = 0;
        matcher.0.retain(|condition| {
            bodies += usize::from(matches!(condition, Condition::Body(_)));
            bodies <= 1 || !matches!(condition, Condition::Body(_))
        });
    }
}
