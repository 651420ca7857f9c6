//! Parsers and errors shared by the notation of all faults.

use std::{collections::BTreeSet, ops::RangeInclusive, str::FromStr, time::Duration};

use crate::{
    crash_point::DiskOperation,
    event_kind::EventKind,
    node::{Endpoint, NameError, Node},
    shaping::ShapingTextError,
    text::{duration_in, expected_one_of, listed},
};

/// The reason that a fault's notation is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NotationError {
    /// The first word is not one of the listed keywords.
    #[error("unknown fault type `{0}`; {advice}", advice = expected_one_of(.0, .1))]
    Kind(String, &'static [&'static str]),
    /// The text has none of the fault's forms. The field holds usage examples. The message adds
    /// the outermost backticks, so a list of examples contains only the inner ones.
    #[error("expected a form like `{0}`")]
    Form(&'static str),
    #[error(
        "expected a trigger like `after rename snap/*.tmp`, `before fsync wal/* #3`, `at \
         new-point`, `after send`, `after reply with unsynced`, `at event KIND`, `on new-leader`, \
         `on role NAME`, `on event NAME` or `on log TEXT`; paths are relative, the disk operations \
         are {}, and the kinds of protocol events are {}",
        listed(&DiskOperation::ALL.map(DiskOperation::name)),
        listed(&EventKind::ALL.map(EventKind::name))
    )]
    Trigger,
    /// The fault cannot be combined with its trigger, selector or aim, as the text explains.
    #[error("{0}")]
    Combination(&'static str),
    #[error("{0} is listed twice")]
    Repeated(String),
    #[error(transparent)]
    Name(#[from] NameError),
    #[error(transparent)]
    Shaping(#[from] ShapingTextError),
}

/// A type that can appear in a list of names: a node or an endpoint.
pub(super) trait Name: FromStr<Err = NameError> + Ord + ToString {}

impl Name for Node {}
impl Name for Endpoint {}

/// Parses a nonempty list of distinct names, preserving their order. `form` is the usage example
/// for the error.
pub(super) fn names<T: Name>(text: &str, form: &'static str) -> Result<Vec<T>, NotationError> {
    let mut list = Vec::new();
    for word in text.split_whitespace() {
        let name: T = word.parse()?;
        if list.contains(&name) {
            return Err(NotationError::Repeated(name.to_string()));
        }
        list.push(name);
    }
    if list.is_empty() {
        Err(NotationError::Form(form))
    } else {
        Ok(list)
    }
}

/// Parses a nonempty set of distinct names.
pub(super) fn name_set<T: Name>(
    text: &str,
    form: &'static str,
) -> Result<BTreeSet<T>, NotationError> {
    names(text, form).map(BTreeSet::from_iter)
}

/// Parses exactly one node name.
pub(super) fn one_node(text: &str, form: &'static str) -> Result<Node, NotationError> {
    match names(text, form)?.as_slice() {
        [node] => Ok(*node),
        _ => Err(NotationError::Form(form)),
    }
}

/// Parses two disjoint sets of names that are separated by `separator`.
pub(super) fn sides<T: Name>(
    text: &str,
    separator: &str,
    form: &'static str,
) -> Result<[BTreeSet<T>; 2], NotationError> {
    let (left, right) = text
        .split_once(separator)
        .ok_or(NotationError::Form(form))?;
    let left = name_set(left, form)?;
    let right = name_set(right, form)?;
    disjoint(&left, &right)?;
    Ok([left, right])
}

/// Returns an error if the two sets share a name.
pub(super) fn disjoint<T: Name>(
    one: &BTreeSet<T>,
    other: &BTreeSet<T>,
) -> Result<(), NotationError> {
    match one.intersection(other).next() {
        Some(name) => Err(NotationError::Repeated(name.to_string())),
        None => Ok(()),
    }
}

/// Parses a number followed by `unit`, such as `20kb`. Returns `None` if it is outside `range`.
pub(super) fn number<T: FromStr + PartialOrd>(
    text: &str,
    unit: &str,
    range: RangeInclusive<T>,
) -> Option<T> {
    let number = text.strip_suffix(unit)?.parse().ok()?;
    range.contains(&number).then_some(number)
}

/// Parses a duration such as `1.5s` into milliseconds. Returns `None` if it is outside `range`.
pub(super) fn milliseconds<T: TryFrom<u128> + PartialOrd>(
    text: &str,
    range: RangeInclusive<T>,
) -> Option<T> {
    let unsigned = text.strip_prefix('+').unwrap_or(text);
    let ms = duration_in(unsigned, Duration::from_millis(1))?;
    range.contains(&ms).then_some(ms)
}
