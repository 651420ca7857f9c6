//! Seeded defects: optional bugs, many of them taken from real systems, for testing ordeal itself.
//!
//! Each defect is implemented at the point in the code at which the bug would occur, guarded by
//! [`Defects::carries`]. Without the cargo feature `defects`, that guard is a constant `false` and
//! the compiler removes the buggy code.

mod catalogue;

use std::fmt;
use std::str::FromStr;

use thiserror::Error;

pub use catalogue::SeededDefect;

/// The first seven seeded defects, as an exhaustive enum. [`SeededDefect`] lists all defects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Defect {
    /// Equivalent to [`SeededDefect::ReadLeaderLocal`].
    ReadLeaderLocal,
    /// Equivalent to [`SeededDefect::AckOnAppend`].
    AckOnAppend,
    /// Equivalent to [`SeededDefect::CommitPriorTerm`].
    CommitPriorTerm,
    /// Equivalent to [`SeededDefect::ConfchangeNoNoop`].
    ConfchangeNoNoop,
    /// Equivalent to [`SeededDefect::ConfCampaignUnapplied`].
    ConfCampaignUnapplied,
    /// Equivalent to [`SeededDefect::NoLogCheckInVote`].
    NoLogCheckInVote,
    /// Equivalent to [`SeededDefect::NoStaleTermNudge`].
    NoStaleTermNudge,
}

impl Defect {
    /// All variants, in declaration order.
    pub const ALL: &[Self] = &[
        Self::ReadLeaderLocal,
        Self::AckOnAppend,
        Self::CommitPriorTerm,
        Self::ConfchangeNoNoop,
        Self::ConfCampaignUnapplied,
        Self::NoLogCheckInVote,
        Self::NoStaleTermNudge,
    ];

    const fn seeded(self) -> SeededDefect {
        SeededDefect::ALL[self as usize]
    }

    /// Returns the defect's name, as used on the command line, in the node's status and in reports.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.seeded().name()
    }

    /// Returns a one-line description of the bug.
    #[must_use]
    pub const fn summary(self) -> &'static str {
        self.seeded().summary()
    }
}

impl From<Defect> for SeededDefect {
    fn from(defect: Defect) -> Self {
        defect.seeded()
    }
}

impl fmt::Display for SeededDefect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Display for Defect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Defect {
    /// The defects that need a rare interleaving or a particular node configuration. Data-driven
    /// tests, the simulation or a scenario detect them, but runs with random faults are not
    /// expected to.
    pub const SCRIPTED: &[Self] = &[
        Self::CommitPriorTerm,
        Self::ConfchangeNoNoop,
        Self::ConfCampaignUnapplied,
        Self::NoStaleTermNudge,
    ];
}

/// The error returned when parsing a string that is not the name of a defect.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("unknown defect {name:?}; expected one of: {}", names())]
pub struct UnknownDefect {
    name: String,
}

fn names() -> String {
    SeededDefect::ALL
        .iter()
        .map(|defect| defect.name())
        .collect::<Vec<_>>()
        .join(", ")
}

impl FromStr for SeededDefect {
    type Err = UnknownDefect;

    fn from_str(name: &str) -> Result<Self, UnknownDefect> {
        let mut all = Self::ALL.iter().copied();
        let found = all.find(|defect| defect.name() == name);
        found.ok_or_else(|| UnknownDefect {
            name: name.to_owned(),
        })
    }
}

impl FromStr for Defect {
    type Err = UnknownDefect;

    fn from_str(name: &str) -> Result<Self, UnknownDefect> {
        let found = Self::ALL
            .iter()
            .copied()
            .find(|defect| defect.name() == name);
        found.ok_or_else(|| UnknownDefect {
            name: name.to_owned(),
        })
    }
}

/// A set of enabled defects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Defects(u128);

impl Defects {
    /// The empty set, which gives a correct node.
    pub const NONE: Self = Self(0);

    /// Whether this build includes the seeded defects (cargo feature `defects`).
    pub const COMPILED_IN: bool = cfg!(feature = "defects");

    /// Returns true if `defect` is enabled. [`Defects::carries`] accepts any [`SeededDefect`].
    #[must_use]
    pub const fn has(self, defect: Defect) -> bool {
        self.carries(defect.seeded())
    }

    /// Returns true if `defect` is enabled. Always false without the cargo feature `defects`.
    #[must_use]
    pub const fn carries(self, defect: SeededDefect) -> bool {
        Self::COMPILED_IN && self.0 & (1 << defect as u32) != 0
    }

    /// Returns true if no defect is enabled.
    #[must_use]
    pub const fn is_empty(self) -> bool {
        !Self::COMPILED_IN || self.0 == 0
    }

    /// Returns all enabled defects.
    pub fn seeded(self) -> impl Iterator<Item = SeededDefect> {
        let all = SeededDefect::ALL.iter().copied();
        all.filter(move |&defect| self.carries(defect))
    }

    /// Returns the enabled defects that the seven-variant [`Defect`] enum can represent.
    pub fn iter(self) -> impl Iterator<Item = Defect> {
        Defect::ALL
            .iter()
            .copied()
            .filter(move |&defect| self.has(defect))
    }
}

impl FromIterator<SeededDefect> for Defects {
    fn from_iter<I: IntoIterator<Item = SeededDefect>>(defects: I) -> Self {
        let defects = defects.into_iter();
        Self(defects.fold(0, |set, defect| set | 1 << defect as u32))
    }
}

impl FromIterator<Defect> for Defects {
    fn from_iter<I: IntoIterator<Item = Defect>>(defects: I) -> Self {
        defects.into_iter().map(Defect::seeded).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defect_names_round_trip() {
        for &defect in SeededDefect::ALL {
            assert_eq!(defect.name().parse(), Ok(defect));
        }
        for &defect in Defect::ALL {
            assert_eq!(defect.name().parse(), Ok(defect));
            assert_eq!(format!("{defect:?}"), format!("{:?}", defect.seeded()));
        }
        assert!(
            SeededDefect::ALL.len() <= 128,
            "`Defects` has only 128 bits"
        );
    }

    #[test]
    fn unknown_defect_error_lists_valid_names() {
        let message = "read_any_loca"
            .parse::<SeededDefect>()
            .unwrap_err()
            .to_string();
        assert!(
            message.contains("read_any_loca") && message.contains("ack_on_append"),
            "{message}"
        );
    }

    #[test]
    fn set_contains_only_inserted_defects() {
        let set: Defects = [Defect::AckOnAppend].into_iter().collect();
        assert_eq!(set.has(Defect::AckOnAppend), Defects::COMPILED_IN);
        assert!(!set.has(Defect::ReadLeaderLocal));
        assert!(Defects::NONE.is_empty());
    }
}
