//! The consistency levels that a history can be checked for.

use std::fmt;

use super::model_name::{Method, ModelName};
use crate::transaction;

/// A consistency model or isolation level to check a history for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Level {
    /// An isolation level, for transactional models.
    Isolation(transaction::Level),
    /// Linearizability: the operations have a valid order that respects real time.
    Linearizable,
    /// Sequential consistency: the operations have a valid order that respects the order of each
    /// client.
    Sequential,
}

impl Level {
    /// All levels with their command-line names: first those for objects, then the isolation
    /// levels, each from strongest to weakest.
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

    /// Returns true if `model` can be checked at this level.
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
