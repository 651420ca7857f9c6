//! What the texts of all faults have in common: names of nodes, numbers, and what can be wrong.

use std::{collections::BTreeSet, ops::RangeInclusive, str::FromStr};

use crate::{
    node::{Endpoint, NameError, Node},
    shaping::ShapingTextError,
};

/// What is wrong with a fault's text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum NotationError {
    /// Its first word is none of these.
    #[error("`{0}` is no fault: use {list}", list = listed(.1))]
    Kind(String, &'static [&'static str]),
    #[error("write it as `{0}`")]
    Form(&'static str),
    #[error("{0} is named twice")]
    Twice(String),
    #[error(transparent)]
    Name(#[from] NameError),
    #[error(transparent)]
    Shaping(#[from] ShapingTextError),
}

/// `a, b or c`.
fn listed(words: &[&str]) -> String {
    match words {
        [all @ .., last] => format!("{} or {last}", all.join(", ")),
        [] => String::new(),
    }
}

/// A node or an endpoint.
pub(super) trait Name: FromStr<Err = NameError> + Ord + ToString {}

impl Name for Node {}
impl Name for Endpoint {}

/// At least one name, none twice, in the order in which they stand.
pub(super) fn names<T: Name>(text: &str, form: &'static str) -> Result<Vec<T>, NotationError> {
    let mut list = Vec::new();
    for word in text.split_whitespace() {
        let name: T = word.parse()?;
        if list.contains(&name) {
            return Err(NotationError::Twice(name.to_string()));
        }
        list.push(name);
    }
    if list.is_empty() {
        Err(NotationError::Form(form))
    } else {
        Ok(list)
    }
}

/// The same where the order does not matter.
pub(super) fn name_set<T: Name>(
    text: &str,
    form: &'static str,
) -> Result<BTreeSet<T>, NotationError> {
    names(text, form).map(BTreeSet::from_iter)
}

/// Exactly one node.
pub(super) fn one_node(text: &str, form: &'static str) -> Result<Node, NotationError> {
    match names(text, form)?.as_slice() {
        [node] => Ok(*node),
        _ => Err(NotationError::Form(form)),
    }
}

/// The names on either side of `between`; none stands on both.
pub(super) fn sides<T: Name>(
    text: &str,
    between: &str,
    form: &'static str,
) -> Result<[BTreeSet<T>; 2], NotationError> {
    let (left, right) = text.split_once(between).ok_or(NotationError::Form(form))?;
    let (left, right) = (name_set(left, form)?, name_set(right, form)?);
    disjoint(&left, &right)?;
    Ok([left, right])
}

/// Refuses a name that is in both.
pub(super) fn disjoint<T: Name>(
    one: &BTreeSet<T>,
    other: &BTreeSet<T>,
) -> Result<(), NotationError> {
    match one.intersection(other).next() {
        Some(name) => Err(NotationError::Twice(name.to_string())),
        None => Ok(()),
    }
}

/// A number within `range` that is followed by `unit`: `20ms`.
pub(super) fn number<T: FromStr + PartialOrd>(
    text: &str,
    unit: &str,
    range: RangeInclusive<T>,
) -> Option<T> {
    let number = text.strip_suffix(unit)?.parse().ok()?;
    range.contains(&number).then_some(number)
}
