//! Parses `--level`, which also accepts the names in Elle's `elle.consistency-model`.
//!
//! A *level* is a consistency model or an isolation level. Elle is Jepsen's checker for
//! transactions.

use crate::config::names::{self, UnknownName};
use clap::builder::{PossibleValue, TypedValueParser};
use ordeal_checker::check::Level;
use ordeal_checker::transaction;
use ordeal_workloads::WorkloadName;
use serde::{Deserialize, Serialize};
use std::ffi::OsStr;
use std::fmt;

/// Elle's other names for the levels that ordeal checks: each level, and its synonyms.
const ELLE_SYNONYMS: [(&str, &str); 10] = [
    ("read-uncommitted", "PL-1"),
    ("read-committed", "PL-2"),
    ("snapshot-isolation", "PL-SI"),
    ("repeatable-read", "PL-2.99"),
    ("serializable", "conflict-serializable PL-3"),
    ("strong-session-read-uncommitted", "strong-session-PL-1"),
    ("strong-session-read-committed", "strong-session-PL-2"),
    ("strong-read-uncommitted", "strong-PL-1"),
    ("strong-read-committed", "strong-PL-2"),
    ("strict-serializable", "strong-serializable PL-SS"),
];

/// The models of Elle that ordeal does not check. Each pair has the weakest of ordeal's levels that
/// implies some such models, and their names, separated by spaces.
const ELLE_UNCHECKED: [(&str, &str); 5] = [
    ("read-atomic", "monotonic-atomic-view"),
    (
        "snapshot-isolation",
        "consistent-view cursor-stability forward-consistent-view monotonic-snapshot-read \
         monotonic-view parallel-snapshot-isolation prefix update-atomic ROLA PL-2+ PL-2L PL-CS \
         PL-FCV PL-MSR",
    ),
    (
        "serializable",
        "update-serializable view-serializable PL-3U",
    ),
    ("strict-serializable", "session-serializable 1SR"),
    ("sequential", "PRAM"),
];

/// The value of `--level`: a comma-separated list of levels, each of which may name its workload,
/// as in `sequential,append=read-committed`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct RequestedLevels(pub(crate) Vec<(Option<WorkloadName>, Level)>);

/// The reason why a level is not accepted.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LevelError {
    #[error(transparent)]
    Unknown(#[from] UnknownName),
    #[error(
        "ordeal does not check Elle's {name}; use {stronger}, which is stronger: a history that \
         satisfies it also satisfies {name}, but one that violates it may not violate {name}"
    )]
    Unchecked {
        name: String,
        stronger: &'static str,
    },
}

/// Translates one of Elle's names, with or without its colon. Other names are returned unchanged.
fn translate(text: &str) -> Result<&str, LevelError> {
    let name = text.strip_prefix(':').unwrap_or(text);
    let level_in = |table: &[(&'static str, &str)]| {
        let has_name = |names: &str| {
            let mut names = names.split_whitespace();
            names.any(|known| known.eq_ignore_ascii_case(name))
        };
        let (level, _) = table.iter().find(|(_, names)| has_name(names))?;
        Some(*level)
    };

    if let Some(stronger) = level_in(&ELLE_UNCHECKED) {
        let name = name.to_owned();
        return Err(LevelError::Unchecked { name, stronger });
    }
    Ok(level_in(&ELLE_SYNONYMS).unwrap_or(name))
}

fn level_names() -> impl Iterator<Item = &'static str> {
    Level::ALL.iter().map(|(name, _)| *name)
}

/// Returns the level whose name starts with `prefix`. A prefix that was unique among the levels of
/// a released version keeps its meaning.
fn expand(prefix: &str) -> Result<&'static str, UnknownName> {
    names::meant("level", prefix, level_names()).or_else(|error| {
        let isolation = transaction::Level::ALL.map(|(name, _)| name);
        // The prefix is unknown or ambiguous today. Try the shorter lists of names that earlier
        // versions had, oldest first: `causal-cerone` is the most recent addition.
        let oldest_names = ["linearizable", "sequential"].into_iter().chain(isolation);
        let later_names = level_names().filter(|name| *name != "causal-cerone");
        let meant = names::meant("level", prefix, oldest_names);
        meant
            .or_else(|_| names::meant("level", prefix, later_names))
            .or(Err(error))
    })
}

impl RequestedLevels {
    /// Parses `text`. `find` returns the full name of a level.
    fn parse(
        text: &str,
        find: impl Fn(&str) -> Result<&'static str, UnknownName>,
    ) -> Result<Self, LevelError> {
        let entry = |entry: &str| {
            let (workload, level) = match entry.split_once('=') {
                Some((workload, level)) => (Some(names::workload(workload.trim())?), level),
                None => (None, entry),
            };
            let name = find(translate(level.trim())?)?;
            Ok((workload, name.parse().expect("the name is known")))
        };
        let entries: Result<_, _> = text.split(',').map(entry).collect();
        entries.map(RequestedLevels)
    }

    /// Returns the level, if there is only one and it names no workload.
    pub(crate) fn single(&self) -> Option<Level> {
        match self.0[..] {
            [(None, level)] => Some(level),
            _ => None,
        }
    }
}

impl TryFrom<String> for RequestedLevels {
    type Error = LevelError;

    fn try_from(text: String) -> Result<Self, LevelError> {
        RequestedLevels::parse(&text, |name| names::exact("level", name, level_names()))
    }
}

impl From<RequestedLevels> for String {
    fn from(levels: RequestedLevels) -> String {
        levels.to_string()
    }
}

impl fmt::Display for RequestedLevels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entries = self.0.iter().map(|entry| match entry {
            (Some(workload), level) => format!("{workload}={level}"),
            (None, level) => level.to_string(),
        });
        f.pad(&Vec::from_iter(entries).join(","))
    }
}

/// The parser of `--level`, which accepts unique prefixes.
#[derive(Clone)]
pub(crate) struct LevelParser;

impl TypedValueParser for LevelParser {
    type Value = RequestedLevels;

    fn parse_ref(
        &self,
        command: &clap::Command,
        arg: Option<&clap::Arg>,
        value: &OsStr,
    ) -> Result<RequestedLevels, clap::Error> {
        let parse = |text: &str| RequestedLevels::parse(text, expand);
        parse.parse_ref(command, arg, value)
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        Some(Box::new(level_names().map(PossibleValue::new)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<String, LevelError> {
        RequestedLevels::parse(text, expand).map(String::from)
    }

    #[test]
    fn synonyms_and_prefixes_select_a_level() {
        for (name, level) in [
            ("strong-serializable", "strict-serializable"),
            (":PL-2.99", "repeatable-read"),
            ("pl-si", "snapshot-isolation"),
            (":serializable", "serializable"),
            ("strong", "strong-session-serializable"),
            ("caus", "causal"),
            ("strong-sn", "strong-snapshot-isolation"),
            ("seq, append = PL-2", "sequential,append=read-committed"),
        ] {
            assert_eq!(parse(name).as_deref(), Ok(level));
        }
        for (level, _) in ELLE_SYNONYMS.into_iter().chain(ELLE_UNCHECKED) {
            assert_eq!(parse(level).as_deref(), Ok(level));
        }
    }

    #[test]
    fn files_cannot_use_prefixes() {
        assert!(RequestedLevels::try_from("seq".to_owned()).is_err());
    }

    #[test]
    fn invalid_levels_are_rejected_with_alternatives() {
        let errors = ["PL-2+", "monotonic", "apend=serializable", "serializable,"];
        let errors = errors.map(|text| parse(text).unwrap_err().to_string());
        insta::assert_snapshot!(errors.join("\n"));
    }
}
