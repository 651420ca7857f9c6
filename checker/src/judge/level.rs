//! How strict a history is judged.

use std::fmt;

use super::model_name::{Method, ModelName};
use crate::transaction;

/// What must hold of a history, where that is not the strictest that there is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Level {
    /// An isolation level, of transactions.
    Isolation(transaction::Level),
    /// Of objects: one order that time allows, in which each operation gives what it gave.
    Linearizable,
    /// Of objects: one order in which each client did one thing after another.
    Sequential,
}

impl Level {
    /// All, with the names that a command line takes: those of objects first, and of each kind the
    /// strictest.
    pub const ALL: &'static [(&'static str, Level)] = &{
        const ISOLATION: [(&str, transaction::Level); 7] = transaction::Level::ALL;
        let mut all = [("linearizable", Level::Linearizable); 2 + ISOLATION.len()];
        all[1] = ("sequential", Level::Sequential);
        let mut at = 0;
        while at < ISOLATION.len() {
            let (name, level) = ISOLATION[at];
            all[all.len() - 1 - at] = (name, Level::Isolation(level));
            at += 1;
        }
        all
    };

    /// True where histories of that model are judged at it.
    pub fn fits(self, model: ModelName) -> bool {
        let strict = Level::Isolation(transaction::Level::StrictSerializable);
        match (model.method(), self) {
            (Method::Dependencies, Level::Isolation(_)) => true,
            (Method::Search, Level::Linearizable | Level::Sequential) => true,
            _ => model == ModelName::Registers && self == strict,
        }
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = Level::ALL.iter().find(|(_, level)| level == self);
        f.pad(name.map_or("?", |(name, _)| name))
    }
}

/// The names of the levels at which it is judged.
pub(super) fn levels_of(model: ModelName) -> String {
    let names = Level::ALL.iter().filter(|(_, level)| level.fits(model));
    let names: Vec<&str> = names.map(|(name, _)| *name).collect();
    if names.is_empty() {
        "it has no levels, so leave --level out".to_owned()
    } else {
        format!("say {}", names.join(", "))
    }
}
