//! The nemesis of a plan, which selects its kinds of faults: one name, or a comma-separated list.

use super::error::{ListProblem, PlanError};
use super::themes::THEMES;
use crate::config::names;
use ordeal_nemesis::internal::ClusterModel;
use ordeal_nemesis::planner::Nemesis;
use ordeal_nemesis::planner::internal::{declared_names, is_sweep};
use std::collections::BTreeSet;
use std::fmt;

/// One or more distinct nemeses. `none` and the combined nemeses (`mixed`, `swarm` and `flip-flop`)
/// occur only alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Nemeses {
    /// The names that are variants of [`Nemesis`]. If the list has no such name, this holds `none`.
    members: Vec<Nemesis>,
    /// All other names: the target's own faults, themes, `upgrade`, and sweeps such as
    /// `crash-points`.
    declared: BTreeSet<String>,
}

impl Nemeses {
    /// Returns the names of the built-in nemeses and themes, and the names that `model` declares.
    pub(crate) fn names(model: &ClusterModel) -> Vec<&str> {
        let mut names: Vec<&str> = names::nemeses().collect();
        names.extend(declared_names(model));
        names.extend(THEMES.iter().map(|(name, _)| *name));
        names
    }

    /// Parses a list of nemeses, in which the faults that `model` declares and `themes` may occur.
    pub(super) fn parse(
        text: &str,
        model: &ClusterModel,
        themes: &[&str],
    ) -> Result<Self, PlanError> {
        let mut known = Nemeses::names(model);
        let is_built_in = |theme: &str| THEMES.iter().any(|(name, _)| *name == theme);
        known.extend(themes.iter().filter(|theme| !is_built_in(theme)));

        for name in text.split(',').map(str::trim) {
            if !name.is_empty() {
                names::exact("nemesis", name, known.iter().copied())?;
            }
        }
        Nemeses::parse_any(text)
    }

    /// Parses a list of nemeses, and treats every unknown name as a declared fault.
    fn parse_any(text: &str) -> Result<Self, PlanError> {
        let invalid = |problem| PlanError::NemesisList {
            list: text.to_owned(),
            problem,
        };
        let is_list = text.contains(',');

        let mut members = Vec::new();
        let mut declared = BTreeSet::new();
        for name in text.split(',').map(str::trim) {
            if is_list && name.is_empty() {
                return Err(invalid(ListProblem::EmptyName));
            }
            let Ok(member) = name.parse::<Nemesis>() else {
                declared.insert(name.to_owned());
                continue;
            };
            if is_list && (member == Nemesis::None || member.is_combined()) {
                return Err(invalid(ListProblem::NotAlone(member)));
            }
            if members.contains(&member) {
                return Err(invalid(ListProblem::Repeated(member)));
            }
            members.push(member);
        }

        if members.is_empty() {
            members.push(Nemesis::None);
        }
        Ok(Nemeses { members, declared })
    }

    pub(crate) fn members(&self) -> &[Nemesis] {
        &self.members
    }

    pub(crate) fn declared(&self) -> &BTreeSet<String> {
        &self.declared
    }

    /// Returns true for `mixed`, `swarm` and `flip-flop`, which choose their own fault classes.
    pub(crate) fn is_combined(&self) -> bool {
        self.members.iter().any(|member| member.is_combined())
    }

    /// Returns true if one of the nemeses is a sweep, which tests many cases in quick succession,
    /// as `crash-points` does.
    pub(crate) fn is_sweep(&self) -> bool {
        self.declared.iter().any(|name| is_sweep(name))
    }
}

impl From<Nemesis> for Nemeses {
    fn from(nemesis: Nemesis) -> Self {
        Nemeses {
            members: vec![nemesis],
            declared: BTreeSet::new(),
        }
    }
}

impl PartialEq<Nemesis> for Nemeses {
    fn eq(&self, other: &Nemesis) -> bool {
        self.members == [*other] && self.declared.is_empty()
    }
}

impl fmt::Display for Nemeses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // If there are declared names, `none` is only a placeholder.
        let is_shown = |member: &&Nemesis| **member != Nemesis::None || self.declared.is_empty();
        let members = self.members.iter().filter(is_shown);
        let mut names: Vec<&str> = members.map(|member| member.name()).collect();
        names.extend(self.declared.iter().map(String::as_str));
        f.write_str(&names.join(","))
    }
}

impl std::str::FromStr for Nemeses {
    type Err = PlanError;

    fn from_str(text: &str) -> Result<Self, PlanError> {
        Nemeses::parse_any(text)
    }
}

crate::config::notation::stored_as_text!(Nemeses);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::plan;
    use ordeal_nemesis::internal::FaultKind::{Clock, Kill, Partition};

    #[test]
    fn every_member_of_a_list_occurs_first() {
        for seed in 0..20 {
            let plan = plan(&format!("seed = {seed}; nemesis = 'kill, partition,clock'")).unwrap();
            assert_eq!(plan.nemesis_name(), "kill,partition,clock");
            let first = plan.faults.scheduled()[..3].iter();
            let mut classes: Vec<_> = first.map(|planned| planned.fault.class()).collect();
            classes.sort();
            assert_eq!(classes, [Kill, Partition, Clock]);
        }
    }

    #[test]
    fn senseless_lists_are_rejected() {
        let cases = [
            ("kill,", ListProblem::EmptyName),
            ("kill,kill", ListProblem::Repeated(Nemesis::Kill)),
            ("kill,none", ListProblem::NotAlone(Nemesis::None)),
            ("mixed,kill", ListProblem::NotAlone(Nemesis::Mixed)),
        ];
        let mut messages = Vec::new();
        for (list, expected) in cases {
            let error = Nemeses::parse_any(list).unwrap_err();
            assert!(
                matches!(&error, PlanError::NemesisList { problem, .. } if *problem == expected)
            );
            messages.push(error.to_string());
        }
        for text in [
            "nemesis = 'kill,pause,clock'; time = '2500ms'",
            "nemesis = 'kill,ring'; nodes = 3",
            "nemesis = 'fsync-error,power-loss'; nodes = 2",
        ] {
            messages.push(plan(text).unwrap_err().to_string());
        }
        insta::assert_snapshot!(messages.join("\n"));
    }
}
