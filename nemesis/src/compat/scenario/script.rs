//! A scenario's steps in the stable API, which supports only clusters of identical nodes.
//!
//! The methods delegate to [`StepList`]. `current()` converts a value of the stable API to the type
//! that ordeal now uses internally, and `released()` converts in the other direction.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::step::Step;
use crate::{
    compat::Schedule,
    fault::ClusterModel,
    scenario::script::{ScriptError, StepList, StepPair},
    topology::Topology,
};

/// The ordered steps of a scenario.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Script {
    /// The steps. Events and errors number them from 1.
    pub steps: Vec<Step>,
}

impl Script {
    /// Converts the script to its internal counterpart.
    pub(super) fn current(&self) -> StepList {
        StepList::new(self.steps.iter().map(Step::current).collect())
    }

    /// Validates the script for a cluster of `count` nodes. Returns the faults that it may inject,
    /// with placeholder nodes for those that are known only at run time.
    ///
    /// # Errors
    ///
    /// Returns the error of the first invalid step.
    pub fn check(&self, count: u16) -> Result<Schedule, ScriptError> {
        let fault_plan = self.current().check_in(&uniform(count))?;
        Ok(fault_plan.released())
    }

    /// Returns two steps whose faults are so close in time that even a correct system could lose
    /// data. The first makes a node lose stored data, and the second may prevent other nodes from
    /// having a copy of that data. The [atlas](crate::planner::atlas) has the rules for which disks
    /// may be destroyed, and when.
    pub fn too_close(&self, count: u16) -> Option<StepPair> {
        self.current().too_close_in(&uniform(count))
    }

    /// Returns the step number and the maximum number of destroyed disks for each step that may
    /// destroy any. A node that steps list by its number, or by the name of one `let`, counts once.
    /// Other targets count each time, because their nodes are not known in advance.
    pub fn destroys(&self, count: u16) -> Vec<(usize, usize)> {
        self.current()
            .destroys_in(&uniform(count), Topology::DEFAULT_ROLE)
    }

    /// Returns the maximum total time of the script's `wait` and `expect` steps.
    pub fn longest(&self) -> Duration {
        // The argument is the length of an election, for times such as `3 elections`. Released
        // steps have only fixed times, so it is never used.
        self.current().longest(Duration::ZERO)
    }
}

/// Returns the model of a cluster of `count` identical nodes.
pub(super) fn uniform(count: u16) -> ClusterModel {
    ClusterModel::new(Topology::uniform(count))
}

#[cfg(test)]
impl Script {
    /// Parses steps in their one-line notation, separated by semicolons.
    pub(crate) fn of(lines: &str) -> Self {
        let parse = |line: &str| Step::released(line.parse().unwrap()).unwrap();
        Self {
            steps: lines.split(';').map(parse).collect(),
        }
    }
}
