//! A plan as resolved for one machine: its faults are all available, and its backends are chosen.

use super::draft::read_text;
use super::{Plan, PlanError};
use crate::config::toml_file;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::path::Path;

/// A plan that this machine can run.
#[derive(Clone, Debug)]
pub(crate) struct ResolvedPlan {
    /// The plan, without the generated faults that the machine does not support.
    pub(crate) plan: Plan,
    pub(crate) backends: BackendChoices,
}

/// The fault backends that a machine provides for a plan, each with the reason for the choice.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct BackendChoices {
    #[serde(rename = "network_used")]
    pub(crate) network: Option<String>,
    /// `None` if the plan needs no disk backend.
    #[serde(rename = "disk_used")]
    pub(crate) disk: Option<String>,
}

impl BackendChoices {
    /// Reads the choices that a run recorded in its `plan.toml`.
    ///
    /// # Errors
    /// If the file is unreadable or malformed.
    pub(crate) fn stored(path: &Path) -> Result<Self, PlanError> {
        toml_file::parse(&read_text(path)?).map_err(|reason| PlanError::Malformed {
            path: path.to_owned(),
            reason,
        })
    }
}

impl ResolvedPlan {
    /// Returns the contents of the run's `plan.toml`: the plan, with the backend choices inserted
    /// before its `network` key. They are ignored when the file is read as a plan.
    pub(crate) fn to_toml(&self) -> String {
        let choices = toml::to_string(&self.backends).expect("two strings serialize to TOML");
        self.plan
            .to_toml()
            .replacen("\nnetwork = ", &format!("\n{choices}network = "), 1)
    }
}

impl fmt::Display for ResolvedPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.plan.write_header(&self.backends, f)
    }
}
