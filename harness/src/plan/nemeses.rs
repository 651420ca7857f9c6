//! The nemesis of a plan: one name, or a comma-separated list.

use super::PlanError;
use crate::names;
use ordeal_nemesis::planner::Nemesis;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// One or more distinct nemeses. `none` and the combined nemeses occur only alone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(crate) struct Nemeses(Vec<Nemesis>);

/// The reason why a name cannot be in a list of nemeses.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ListProblem {
    #[error("it has an empty name; remove the extra comma")]
    EmptyName,
    #[error("{0} is listed twice; remove one")]
    Repeated(Nemesis),
    #[error("{0} cannot be combined with another nemesis; use it alone, or list kinds of faults")]
    NotAlone(Nemesis),
    #[error("the run is too short for a fault of {0}; raise --time, or shorten the list")]
    NoTime(Nemesis),
}

impl Nemeses {
    pub(super) fn members(&self) -> &[Nemesis] {
        &self.0
    }

    /// Returns true for `mixed`, `swarm` and `flip-flop`, which choose their own fault classes.
    pub(crate) fn is_combined(&self) -> bool {
        self.0.iter().any(|member| member.is_combined())
    }
}

impl From<Nemesis> for Nemeses {
    fn from(nemesis: Nemesis) -> Self {
        Nemeses(vec![nemesis])
    }
}

impl PartialEq<Nemesis> for Nemeses {
    fn eq(&self, other: &Nemesis) -> bool {
        self.0 == [*other]
    }
}

impl FromStr for Nemeses {
    type Err = PlanError;

    fn from_str(text: &str) -> Result<Self, PlanError> {
        let invalid = |problem| PlanError::NemesisList {
            list: text.to_owned(),
            problem,
        };
        let (is_list, mut members) = (text.contains(','), Vec::new());
        for name in text.split(',').map(str::trim) {
            if is_list && name.is_empty() {
                return Err(invalid(ListProblem::EmptyName));
            }
            let member = names::nemesis(name)?;
            if is_list && (member == Nemesis::None || member.is_combined()) {
                return Err(invalid(ListProblem::NotAlone(member)));
            }
            if members.contains(&member) {
                return Err(invalid(ListProblem::Repeated(member)));
            }
            members.push(member);
        }
        Ok(Nemeses(members))
    }
}

impl fmt::Display for Nemeses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.0.iter().map(|member| member.name()).collect();
        f.write_str(&names.join(","))
    }
}

impl TryFrom<String> for Nemeses {
    type Error = PlanError;

    fn try_from(text: String) -> Result<Self, PlanError> {
        text.parse()
    }
}

impl From<Nemeses> for String {
    fn from(nemeses: Nemeses) -> Self {
        nemeses.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::timing::tests::plan;
    use ordeal_nemesis::FaultClass;

    #[test]
    fn every_member_of_a_list_occurs_first() {
        for seed in 0..20 {
            let plan = plan(&format!("seed = {seed}; nemesis = 'kill, partition,clock'")).unwrap();
            assert_eq!(plan.nemesis_name(), "kill,partition,clock");
            let first = plan.schedule.faults[..3].iter();
            let mut classes: Vec<_> = first.map(|planned| planned.fault.class()).collect();
            classes.sort();
            assert_eq!(
                classes,
                [FaultClass::Kill, FaultClass::Partition, FaultClass::Clock]
            );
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
            let error = list.parse::<Nemeses>().unwrap_err();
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
