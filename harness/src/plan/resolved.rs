//! A plan as resolved for one machine: its faults are all available, and its backends are chosen.

use super::Plan;
use super::backends::BackendChoices;
use super::header::Header;
use std::fmt;

/// A plan that this machine can run.
#[derive(Clone, Debug)]
pub(crate) struct ResolvedPlan {
    /// The plan, without the generated faults that the machine does not support.
    pub(crate) plan: Plan,
    pub(crate) backends: BackendChoices,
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
        let ResolvedPlan { plan, backends } = self;
        Header { plan, backends }.fmt(f)
    }
}
