//! The three possible results of a check.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The result of a check. Results are ordered from best to worst, so `max` merges them.
///
/// There is no conversion to `bool`, so that `Unknown` cannot be mistaken for a pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Validity {
    /// The check showed that the property holds.
    Valid,
    /// The check exhausted its budget, or the history has too little evidence to decide.
    Unknown,
    /// The check found a violation.
    Invalid,
}

impl Validity {
    /// Returns the worst result in `all`, or `Valid` if `all` is empty.
    pub fn worst(all: impl IntoIterator<Item = Validity>) -> Validity {
        all.into_iter().max().unwrap_or(Validity::Valid)
    }
}

impl fmt::Display for Validity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Validity::Valid => "valid",
            Validity::Unknown => "unknown",
            Validity::Invalid => "invalid",
        })
    }
}
