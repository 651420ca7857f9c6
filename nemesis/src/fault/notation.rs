//! What the texts of all faults have in common: names of nodes, and what can be wrong.

use std::{collections::BTreeSet, str::FromStr};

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

/// At least one node, none twice.
pub(super) fn nodes(text: &str, form: &'static str) -> Result<Vec<Node>, NotationError> {
    distinct(text, form)
}

fn distinct<T>(text: &str, form: &'static str) -> Result<Vec<T>, NotationError>
where
    T: FromStr<Err = NameError> + PartialEq + ToString,
{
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

/// At least one endpoint, none twice.
pub(super) fn ends(text: &str, form: &'static str) -> Result<BTreeSet<Endpoint>, NotationError> {
    distinct(text, form).map(BTreeSet::from_iter)
}
