//! Themes: the templates from which episodes are generated.

use std::{num::NonZeroU8, ops::RangeInclusive};

use rand::{RngExt, rngs::ChaCha8Rng};
use serde::{Deserialize, Serialize};

use super::step::{EARLIER, Traffic};
use crate::{scenario::is_name, topology::Topology};

const ROUNDS: RangeInclusive<usize> = 1..=1000;
/// The most steps of an episode, and the number after which a plan gets no further episodes.
pub(super) const STEPS_MAX: usize = 10_000;
/// The placeholders that select among the nodes of a group.
pub(super) const CHOSEN: &str = "leader follower followers one minority majority all";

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
                 { times = 1 to 255, repeat = [...] }"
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
        times: NonZeroU8,
        repeat: Vec<String>,
    },
}

impl Item {
    /// Returns the most steps that the item can yield.
    fn size(&self) -> usize {
        match self {
            Self::Line(_) => 1,
            Self::Repeat { times, repeat } => usize::from(times.get()) * repeat.len(),
            Self::All(items) => items.iter().map(Self::size).sum(),
            Self::Any { any: items } | Self::First { first: items } => {
                items.iter().map(Self::size).max().unwrap_or(0)
            }
        }
    }

    /// Returns the lines of all alternatives.
    fn lines(&self) -> Vec<&str> {
        match self {
            Self::Line(line) => vec![line],
            Self::Repeat { repeat, .. } => repeat.iter().map(String::as_str).collect(),
            Self::All(items) | Self::Any { any: items } | Self::First { first: items } => {
                items.iter().flat_map(Self::lines).collect()
            }
        }
    }
}

impl Theme {
    pub(super) fn lines(&self) -> impl Iterator<Item = &str> {
        self.setup.iter().chain(&self.steps).flat_map(Item::lines)
    }

    /// Returns the names of the workloads that suit the theme.
    pub fn workloads(&self) -> &[String] {
        &self.workloads
    }

    /// Checks that every name in the steps is defined. An alternative with a misspelled one would
    /// otherwise be skipped as unsupported.
    ///
    /// # Errors
    ///
    /// Fails with the first unknown name.
    pub fn check_names(&self, topology: &Topology) -> Result<(), String> {
        let words = |line| {
            str::split(line, |it: char| {
                !it.is_alphanumeric() && !"$-_".contains(it)
            })
        };
        let after = |keywords: [&'static str; 2], line| {
            let pairs = words(line).zip(words(line).skip(1));
            pairs.filter_map(move |(word, next)| keywords.contains(&word).then_some(next))
        };
        let roles = topology
            .roles
            .iter()
            .flat_map(|it| [it.name.as_str(), &it.group]);
        let known = [CHOSEN, "rest spare spares expendable", EARLIER]
            .into_iter()
            .flat_map(words);
        let defined = self.lines().flat_map(|line| after(["let", "as"], line));
        let known = Vec::from_iter(
            known
                .chain(roles)
                .chain(defined)
                .map(|it| it.trim_start_matches('$')),
        );
        self.lines().try_for_each(|line| {
            let nodes = words(line).filter_map(|word| word.strip_prefix('$'));
            let mut used = nodes.chain(after(["heal", "await"], line));
            used.find(|it| !it.is_empty() && !known.contains(it))
                .map_or(Ok(()), |name| {
                    Err(format!(
                        "invalid step `{line}`: no `let` or `as` defines `{name}`"
                    ))
                })
        })
    }

    pub(super) fn check_keys(&self) -> Result<(), String> {
        if !is_name(&self.name) {
            return Err("the name must consist of lowercase letters, digits and `-`".to_owned());
        }
        if !ROUNDS.contains(&self.rounds) {
            let (least, most, rounds) = (ROUNDS.start(), ROUNDS.end(), self.rounds);
            return Err(format!("`rounds` must be {least} to {most}, got {rounds}"));
        }
        let size = |items: &[Item]| items.iter().map(Item::size).sum::<usize>();
        let steps = size(&self.setup) + self.rounds * size(&self.steps);
        if steps > STEPS_MAX {
            return Err(format!(
                "an episode may have {STEPS_MAX} steps, got {steps}; reduce `rounds` or `times`"
            ));
        }
        let mut lines = self.steps.iter().flat_map(Item::lines);
        if !lines.any(|line| line.starts_with("inject ") || line.starts_with("admin ")) {
            return Err("`steps` needs an `inject` or `admin` step".to_owned());
        }
        Ok(())
    }
}

/// Replaces each `{a|b}` in `line` by one of its alternatives, and each `{1..8}` by a number.
pub(super) fn choose(line: &str, rng: &mut ChaCha8Rng) -> Result<String, String> {
    let (mut chosen, mut rest) = (String::new(), line);
    while let Some((before, after)) = rest.split_once('{') {
        let unclosed = || format!("invalid step `{line}`: a `{{` has no `}}`");
        let (choice, after) = after.split_once('}').ok_or_else(unclosed)?;
        chosen += before;
        match choice
            .split_once("..")
            .map(|(low, high)| (low.parse(), high.parse()))
        {
            Some((Ok::<u32, _>(low), Ok(high))) if low <= high => {
                chosen += &rng.random_range(low..=high).to_string();
            }
            Some(_) => {
                return Err(format!(
                    "invalid step `{line}`: expected a range like {{1..8}}"
                ));
            }
            None => {
                let options = Vec::from_iter(choice.split('|'));
                chosen += options[rng.random_range(0..options.len())];
            }
        }
        rest = after;
    }
    Ok(chosen + rest)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng;

    use super::*;

    #[test]
    fn choices_reach_every_value() {
        let rng = &mut ChaCha8Rng::seed_from_u64(1);
        let lines = BTreeSet::from_iter((0..99).map(|_| choose("a{1..2}{|: b} | c", rng).unwrap()));
        assert_eq!(
            Vec::from_iter(lines),
            ["a1 | c", "a1: b | c", "a2 | c", "a2: b | c"]
        );
        for line in ["wait {1..", "wait {2..1}ms", "wait {a..b}"] {
            assert!(choose(line, rng).unwrap_err().contains(line));
        }
    }
}
