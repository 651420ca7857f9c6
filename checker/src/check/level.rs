//! The consistency levels that a history can be checked for.
//!
//! ```text
//!   linearizable ─┬─▶ sequential ─▶ causal ─┬─▶ read-your-writes
//!                 └─▶ eventual              ├─▶ monotonic-reads
//!                                           ├─▶ monotonic-writes
//!                                           └─▶ writes-follow-reads
//! ```

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::model_name::{Method, ModelName};
use crate::transaction;

/// A consistency model or isolation level to check a history for.
///
/// It is parsed from, displayed as and serialized as its name in [`Level::ALL`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Level {
    /// An isolation level, for transactional models.
    Isolation(transaction::Level),
    /// Linearizability: the operations have a valid order that respects real time.
    Linearizable,
    /// Sequential consistency: the operations have a valid order that respects the order of each
    /// client.
    Sequential,
    /// Causal consistency: a read reflects every write that precedes it through the order of each
    /// process and the writes that reads observed. A transactional model is checked for
    /// [`transaction::Level::StrongSessionCausal`].
    Causal,
    /// A read reflects the earlier writes of its process.
    ReadYourWrites,
    /// A read reflects the writes that earlier reads of its process observed.
    MonotonicReads,
    /// A read that observes a write also reflects the earlier writes of the writing process.
    MonotonicWrites,
    /// A read that observes a write also reflects the writes that the writing process had read.
    WritesFollowReads,
    /// Eventual consistency: the final reads agree and reflect every acknowledged write. Other
    /// reads are unconstrained.
    Eventual,
}

/// The levels for objects. No level implies an earlier one.
const OBJECT: [(&str, Level); 8] = [
    ("linearizable", Level::Linearizable),
    ("sequential", Level::Sequential),
    ("causal", Level::Causal),
    ("read-your-writes", Level::ReadYourWrites),
    ("monotonic-reads", Level::MonotonicReads),
    ("monotonic-writes", Level::MonotonicWrites),
    ("writes-follow-reads", Level::WritesFollowReads),
    ("eventual", Level::Eventual),
];

const ISOLATION: &[(&str, transaction::Level)] = transaction::Level::NAMED;

impl Level {
    /// All levels with their command-line names: first those for objects, then the isolation
    /// levels, each from strongest to weakest.
    pub const ALL: &'static [(&'static str, Level)] = &{
        let mut all = [OBJECT[0]; OBJECT.len() + ISOLATION.len()];
        let mut at = 0;
        while at < all.len() {
            all[at] = if at < OBJECT.len() {
                OBJECT[at]
            } else {
                let (name, level) = ISOLATION[all.len() - 1 - at];
                (name, Level::Isolation(level))
            };
            at += 1;
        }
        all
    };

    /// Returns true if `model` can be checked at this level.
    pub fn fits(self, model: ModelName) -> bool {
        use ModelName::{Counter, Kv, Register, Set};
        let strict = Level::Isolation(transaction::Level::StrictSerializable);
        match (model.method(), self) {
            (Method::Dependencies, Level::Isolation(_) | Level::Causal) => true,
            (Method::Search, Level::Linearizable | Level::Sequential) => true,
            (_, Level::Isolation(_)) => model == ModelName::Registers && self == strict,
            (_, Level::Eventual) => matches!(model, Register | Set | Counter | Kv),
            _ => matches!(model, Register | Set),
        }
    }

    /// Returns true if every history that satisfies this level also satisfies `other`.
    ///
    /// This is a partial order. Levels for objects and isolation levels do not imply each other.
    pub fn implies(self, other: Level) -> bool {
        match (self, other) {
            (Level::Isolation(level), Level::Isolation(other)) => level.implies(other),
            (Level::Isolation(_), _) | (_, Level::Isolation(_)) => false,
            (Level::Linearizable, _) => true,
            (Level::Sequential, _) => other == self || Level::Causal.implies(other),
            (Level::Causal, Level::Linearizable | Level::Sequential | Level::Eventual) => false,
            (Level::Causal, _) => true,
            _ => self == other,
        }
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = Level::ALL.iter().find(|(_, level)| level == self);
        f.pad(name.map_or("?", |(name, _)| name))
    }
}

/// The error for a name that is not in [`Level::ALL`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "unknown level `{name}`; use one of: {}",
    Vec::from_iter(Level::ALL.iter().map(|(name, _)| *name)).join(", ")
)]
#[non_exhaustive]
pub struct UnknownLevel {
    /// The name that was given.
    pub name: String,
}

impl FromStr for Level {
    type Err = UnknownLevel;

    fn from_str(name: &str) -> Result<Level, UnknownLevel> {
        let found = Level::ALL.iter().find(|(known, _)| *known == name);
        found.map(|(_, level)| *level).ok_or_else(|| UnknownLevel {
            name: name.to_owned(),
        })
    }
}

impl Serialize for Level {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Level {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Level, D::Error> {
        let name = String::deserialize(deserializer)?;
        name.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip() {
        for (name, level) in Level::ALL {
            assert_eq!(name.parse(), Ok(*level));
            let json = serde_json::to_value(level).unwrap();
            assert_eq!(json, *name);
            assert_eq!(serde_json::from_value::<Level>(json).unwrap(), *level);
        }
        let error = "casual".parse::<Level>().unwrap_err().to_string();
        assert!(error.starts_with("unknown level `casual`; use one of: linearizable, "));
    }

    #[test]
    fn implication_is_reflexive_and_transitive() {
        let levels = || Level::ALL.iter().map(|(_, level)| *level);
        for a in levels() {
            assert!(a.implies(a));
            for b in levels().filter(|b| a.implies(*b)) {
                assert!(levels().all(|c| !b.implies(c) || a.implies(c)), "{a} {b}");
            }
        }
        assert!(Level::Sequential.implies(Level::MonotonicReads));
        assert!(!Level::Sequential.implies(Level::Eventual));
        assert!(!Level::ReadYourWrites.implies(Level::MonotonicReads));
    }
}
