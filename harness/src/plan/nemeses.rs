//! The nemesis of a plan: one name, or a comma-separated list.

use super::PlanError;
use super::draft::{Draft, read};
use super::error::ListProblem;
use super::themes::THEMES;
use crate::config::names::{self, UnknownName};
use crate::target::system::{Description, built_in};
use ordeal_nemesis::internal::{ClusterModel, Topology};
use ordeal_nemesis::planner::Nemesis;
use ordeal_nemesis::planner::internal::declared_names;
use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;

/// The cluster size that is assumed for looking up names, if the target gives none.
const FALLBACK_NODES: u16 = 5;

/// One or more distinct nemeses. `none` and the combined nemeses occur only alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Nemeses {
    /// The built-in nemeses. If there are only declared ones, this is `none`.
    members: Vec<Nemesis>,
    /// The names of the target's own faults, of the sweeps and of themes, and `upgrade`.
    declared: BTreeSet<String>,
}

impl Nemeses {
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
        known.extend(
            themes
                .iter()
                .filter(|name| THEMES.iter().all(|(built_in, _)| built_in != *name)),
        );
        for name in text
            .split(',')
            .map(str::trim)
            .filter(|name| !name.is_empty())
        {
            names::exact("nemesis", name, known.iter().copied())?;
        }
        Nemeses::parse_any(text)
    }

    /// Parses a list of nemeses, and takes every unknown name for a declared fault.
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
}

/// What is known before validation about the faults that a target declares.
enum Declarations {
    Described(Box<Description>),
    /// The target has no description, and so declares none.
    Absent,
    Unreadable,
}

impl Declarations {
    fn of_target(name: &str) -> Self {
        let described = |system| Self::Described(Box::new(system));
        if names::is_path(name) {
            Description::read(name.as_ref()).map_or(Self::Unreadable, described)
        } else {
            built_in(name).map_or(Self::Absent, described)
        }
    }

    fn of_plan(file: Draft) -> Self {
        match file.system {
            Some(system) if system.check_roles(None).is_ok() => Self::Described(Box::new(system)),
            Some(_) => Self::Unreadable,
            None => Self::of_target(&file.target.unwrap_or_default()),
        }
    }

    /// Returns the model of a cluster of the default size.
    fn model(&self) -> ClusterModel {
        let Self::Described(system) = self else {
            return ClusterModel::new(Topology::uniform(FALLBACK_NODES));
        };
        system.model(u16::try_from(system.default_nodes()).unwrap_or(FALLBACK_NODES))
    }
}

impl Draft {
    /// Expands abbreviated names in the `--nemesis` flag. Further names may be declared by the
    /// target of this draft, or else by that of the file `plan`. If a file cannot be read, an
    /// unknown name is left for validation to report.
    pub(crate) fn complete_nemesis(&mut self, plan: Option<&Path>) -> Result<(), UnknownName> {
        let has_file = |list: &str| list.split(',').map(str::trim).any(names::is_path);
        let Some(list) = self.nemesis.as_mut().filter(|list| !has_file(list)) else {
            return Ok(());
        };
        // Only a regular file is read here, because a pipe could not be read again later.
        let file = || read(plan.filter(|path| path.is_file())?).ok();
        let target = match (&self.target, plan) {
            (Some(name), _) => Declarations::of_target(name),
            (None, Some(_)) => file().map_or(Declarations::Unreadable, Declarations::of_plan),
            (None, None) => Declarations::Absent,
        };
        let model = target.model();
        let is_readable = !matches!(target, Declarations::Unreadable);
        let known = Nemeses::names(&model);
        let has_themes = || file().is_some_and(|file| file.theme.is_some());
        match names::expand_nemeses(list, &known) {
            Ok(expanded) => *list = expanded,
            // A plan file may define themes.
            Err(unknown) if is_readable && !has_themes() => return Err(unknown),
            Err(_) => {}
        }
        Ok(())
    }
}

impl fmt::Display for Nemeses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Beside declared names, `none` is only a placeholder.
        let members = self
            .members
            .iter()
            .filter(|member| **member != Nemesis::None || self.declared.is_empty());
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

/// Returns the first path in `list`, if that is a list of several nemeses.
pub(super) fn theme_file_in(list: &str) -> Option<&str> {
    // The name of a single file may contain a comma.
    if !list.contains(',') || Path::new(list).exists() {
        return None;
    }
    list.split(',')
        .map(str::trim)
        .find(|name| names::is_path(name))
}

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

    #[test]
    fn theme_file_is_rejected_anywhere_in_a_list() {
        for list in ["mine.toml,blackout", "blackout, mine.toml"] {
            let mut draft = crate::tests::draft(&format!("nemesis = '{list}'"));
            draft.complete_nemesis(None).unwrap();
            let Err(PlanError::NemesisList { problem, .. }) = draft.read_files() else {
                panic!("{list} was not rejected as a list");
            };
            assert_eq!(problem, ListProblem::ThemeFile("mine.toml".into()));
        }
    }
}
