//! Episodes as the source of a plan's faults.

use super::{FaultKeys, FaultPolicy, FaultSource, Faults};
use crate::config::names;
use crate::plan::{Plan, PlanError};
use ordeal_checker::render::counted;
use ordeal_nemesis::internal::{Demand, Episode, FaultPlan, Theme, possible_faults};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// The plan keys that belong to episodes. A plan without episodes has none of them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Episodes {
    /// Whether the episodes repeat until `time` is up. Otherwise `time` is only a limit.
    pub(in crate::plan) fills_time: Option<bool>,
    /// Whether a limit on the whole run may cut the episodes short. It affects only their
    /// generation, and is not stored.
    #[serde(skip)]
    pub(in crate::plan) is_limited: bool,
    /// Whether the episodes are those of a default run, and so must include a failover of the data
    /// nodes. A part of them need not.
    pub(in crate::plan) must_fail_over: Option<bool>,
    /// The faults under which the target promises service, if it promises any.
    pub(crate) availability: Option<Demand>,
    /// The themes that have no episode, each with the reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) omitted_themes: BTreeMap<String, String>,
    /// The user's own themes.
    #[serde(default, rename = "theme", skip_serializing_if = "Vec::is_empty")]
    pub(in crate::plan) themes: Vec<Theme>,
    #[serde(default, rename = "episode", skip_serializing_if = "Vec::is_empty")]
    pub(in crate::plan) list: Vec<Episode>,
    /// The faults that `list` may inject.
    #[serde(skip)]
    pub(in crate::plan) possible: FaultPlan,
}

impl Episodes {
    pub(crate) fn fills_time(&self) -> bool {
        self.fills_time == Some(true)
    }

    /// Returns the names of the themes that the plan defines or has episodes of.
    pub(in crate::plan) fn names(&self) -> Vec<&str> {
        let defined = self.themes.iter().map(|theme| theme.name.as_str());
        let played = self.list.iter().map(|episode| episode.theme.as_str());
        defined.chain(played).collect()
    }
}

pub(super) fn count_rounds(episodes: &[Episode]) -> usize {
    episodes.iter().map(|episode| episode.rounds.len()).sum()
}

impl FaultSource for Episodes {
    fn policy(&self) -> FaultPolicy {
        FaultPolicy {
            is_timed: self.fills_time(),
            requires_data_failover: self.must_fail_over == Some(true),
            ..FaultPolicy::EPISODES
        }
    }

    fn possible(&self, _: &Plan) -> Cow<'_, FaultPlan> {
        Cow::Borrowed(&self.possible)
    }

    fn keys(&self) -> FaultKeys {
        FaultKeys {
            // If every round was removed, `fault = []` keeps a rerun from generating new ones.
            schedule: self.list.is_empty().then(FaultPlan::default),
            scenario: None,
            episodes: self.clone(),
        }
    }

    fn checked(&self, plan: &Plan) -> Result<Faults, PlanError> {
        let model = plan.model();
        for name in self.list.iter().flat_map(|episode| &episode.workloads) {
            names::workload(name)?;
        }
        let possible =
            possible_faults(&self.list, self.fills_time(), &model).map_err(PlanError::Invalid)?;
        if !plan.injection.unsurvivable
            && let Some(why) = possible.unsurvivable
        {
            return Err(PlanError::Invalid(format!(
                "{why}, or add --unsurvivable (in a plan: `unsurvivable = true`)"
            )));
        }
        Ok(Faults::Episodes(Episodes {
            possible: possible.faults,
            ..self.clone()
        }))
    }

    fn episodes(&self) -> &[Episode] {
        &self.list
    }

    fn omitted_themes(&self) -> BTreeMap<String, String> {
        self.omitted_themes.clone()
    }

    fn availability(&self) -> Option<Demand> {
        self.availability
    }

    fn header(&self, plan: &Plan) -> Vec<(&'static str, String)> {
        let rounds = counted(count_rounds(&self.list), "round");
        let episodes = counted(self.list.len(), "episode");
        let nemesis = &plan.injection.nemesis;
        vec![("nemesis", format!("{nemesis}: {rounds} in {episodes}"))]
    }

    fn describe_size(&self, _: &Plan) -> String {
        let is_repeated = self.list.len() > 1 && self.list.iter().all(|it| *it == self.list[0]);
        let distinct = if is_repeated {
            &self.list[..1]
        } else {
            &self.list[..]
        };

        let rounds = counted(count_rounds(distinct), "round");
        let steps = || distinct.iter().flat_map(Episode::steps);
        let faults = counted(steps().filter(|it| it.disturbs()).count(), "fault");
        let size = format!("{rounds}, {faults}, {}", counted(steps().count(), "step"));
        if is_repeated {
            format!("{size}, played {} times", self.list.len())
        } else {
            size
        }
    }
}
