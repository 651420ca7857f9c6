//! Themes: the templates from which episodes are generated.

use std::{num::NonZeroU8, ops::RangeInclusive};

use serde::{Deserialize, Serialize};

use super::round::Traffic;
use crate::step::is_name;

const ROUNDS: RangeInclusive<usize> = 1..=1000;
/// The most steps of an episode, and the number after which a plan gets no further episodes.
pub(super) const STEPS_MAX: usize = 10_000;

/// A situation that is worth repeating. `docs/episodes.md` documents the keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Theme {
    /// The name that selects it in `--nemesis`.
    pub name: String,
    /// A one-line description.
    pub summary: String,
    #[serde(default)]
    pub(super) requires: Vec<Requirement>,
    #[serde(default)]
    pub(super) required: bool,
    #[serde(default)]
    pub(super) workloads: Vec<String>,
    #[serde(default)]
    pub(super) traffic: Traffic,
    pub(super) rounds: usize,
    #[serde(default)]
    pub(super) setup: Vec<Item>,
    pub(super) steps: Vec<Item>,
}

/// A property of the target that cannot be derived from a theme's faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Requirement {
    /// The other nodes take over from a leader.
    Failover,
    /// The nodes detect damaged files.
    DetectsCorruption,
}

/// A step, or a choice of steps.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    untagged,
    deny_unknown_fields,
    expecting = "expected a step, a list of steps, { any = [...] }, { first = [...] } or \
                 { repeat = 1 to 255, steps = [...] }"
)]
pub(super) enum Item {
    Line(String),
    All(Vec<Item>),
    /// One of the alternatives that the target supports. Each has its turn before any repeats.
    Any {
        any: Vec<Item>,
    },
    /// The first alternative that the target supports.
    First {
        first: Vec<Item>,
    },
    Repeat {
        repeat: NonZeroU8,
        steps: Vec<Item>,
    },
    /// Another spelling of `Repeat`, for lines only.
    Times {
        times: NonZeroU8,
        repeat: Vec<String>,
    },
}

impl Item {
    /// Returns the largest number of steps that the item can yield.
    fn size(&self) -> usize {
        match self {
            Self::Line(_) => 1,
            Self::Times { times, repeat } => usize::from(times.get()) * repeat.len(),
            Self::Repeat { repeat, steps } => {
                total_size(steps).max(1).saturating_mul(repeat.get().into())
            }
            Self::All(items) => total_size(items),
            Self::Any { any: items } | Self::First { first: items } => {
                items.iter().map(Self::size).max().unwrap_or(0)
            }
        }
    }

    /// Returns the lines of all alternatives.
    fn lines(&self) -> Vec<&str> {
        match self {
            Self::Line(line) => vec![line],
            Self::Times { repeat, .. } => repeat.iter().map(String::as_str).collect(),
            Self::All(items)
            | Self::Repeat { steps: items, .. }
            | Self::Any { any: items }
            | Self::First { first: items } => items.iter().flat_map(Self::lines).collect(),
        }
    }
}

/// Returns the largest number of steps that all of `items` can yield.
fn total_size(items: &[Item]) -> usize {
    items.iter().map(Item::size).fold(0, usize::saturating_add)
}

impl Theme {
    pub(super) fn lines(&self) -> impl Iterator<Item = &str> {
        self.setup.iter().chain(&self.steps).flat_map(Item::lines)
    }

    /// Returns the names of the workloads that suit the theme.
    pub fn workloads(&self) -> &[String] {
        &self.workloads
    }

    pub(super) fn check_keys(&self) -> Result<(), String> {
        if !is_name(&self.name) {
            return Err("the name must consist of lowercase letters, digits and `-`".to_owned());
        }
        if !ROUNDS.contains(&self.rounds) {
            let least = ROUNDS.start();
            let most = ROUNDS.end();
            let rounds = self.rounds;
            return Err(format!("`rounds` must be {least} to {most}, got {rounds}"));
        }
        let in_rounds = total_size(&self.steps).saturating_mul(self.rounds);
        let steps = total_size(&self.setup).saturating_add(in_rounds);
        if steps > STEPS_MAX {
            return Err(format!(
                "an episode may have {STEPS_MAX} steps, got {steps}; reduce `rounds` or `repeat`"
            ));
        }
        let mut lines = self.steps.iter().flat_map(Item::lines);
        if !lines.any(|line| line.starts_with("inject ") || line.starts_with("admin ")) {
            return Err("`steps` needs an `inject` or `admin` step".to_owned());
        }
        Ok(())
    }
}
