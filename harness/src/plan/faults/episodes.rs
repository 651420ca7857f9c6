//! The episodes of a plan, with their settings. An episode plays several rounds of one theme, which
//! is a dangerous situation such as repeated changes of the leader.

use crate::config::names;
use crate::plan::error::PlanError;
use ordeal_nemesis::internal::{ClusterModel, Demand, Episode, FaultPlan, Theme, possible_faults};
use serde::{Deserialize, Serialize};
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
    /// Whether the run can pass only if the data nodes have changed their leader. It is set for the
    /// episodes of a default run, and cleared in a plan that keeps only some of them.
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

    /// Validates the episodes after they were read, generated or edited, and fills in `possible`.
    ///
    /// # Errors
    /// If a step is invalid in `model`, or if a correct cluster might not survive the faults and
    /// `allows_unsurvivable` is false.
    pub(in crate::plan) fn checked(
        mut self,
        model: &ClusterModel,
        allows_unsurvivable: bool,
    ) -> Result<Self, PlanError> {
        for name in self.list.iter().flat_map(|episode| &episode.workloads) {
            names::workload(name)?;
        }

        let possible =
            possible_faults(&self.list, self.fills_time(), model).map_err(PlanError::Invalid)?;
        if !allows_unsurvivable && let Some(why) = possible.unsurvivable {
            return Err(PlanError::Invalid(format!(
                "{why}, or add --unsurvivable (in a plan: `unsurvivable = true`)"
            )));
        }
        self.possible = possible.faults;
        Ok(self)
    }
}
