//! Describes the system under test to the code that plans episodes, and decides whether it meets
//! the requirements of a theme (the template of an episode).

use super::{
    leaderless::NO_LEADER,
    theme::{Requirement, Theme},
};
use crate::fault::{ClusterModel, FaultSpec};

/// The system for which episodes are generated.
pub struct Subject<'a> {
    /// Its roles and declared faults.
    pub model: &'a ClusterModel,
    /// The names of the groups of nodes on which a fault can have an effect.
    pub groups: Vec<&'a str>,
    /// The workloads among which an episode may choose.
    pub workloads: Vec<&'a str>,
    /// The settings that vary with the seed, such as the cluster size. There is one row of values
    /// for each of [`seeds_of_cycle`](super::rotation::seeds_of_cycle), so that a theme can prefer
    /// combinations that earlier seeds have not tested.
    pub settings: Vec<Vec<String>>,
    /// Whether anything replaces a leader that fails.
    pub has_failover: bool,
    /// Whether its nodes detect damaged files.
    pub detects_corruption: bool,
    /// Whether a node may exit when it is removed from the members.
    pub may_exit_when_removed: bool,
    /// Returns the reason why a fault is impossible in a group, if it is.
    pub obstacle: &'a dyn Fn(&FaultSpec, &str) -> Option<String>,
}

impl Subject<'_> {
    /// Fails with the reason if `group` does not meet `requirement`.
    pub(super) fn require(&self, requirement: Requirement, group: &str) -> Result<(), String> {
        match self.unmet_reason(requirement, group) {
            Some(reason) => Err(reason.to_owned()),
            None => Ok(()),
        }
    }

    /// Returns true if the run is undecided unless a round of `theme` on `group` has its effect. A
    /// theme that needs an election is optional unless the group serves without its leader, because
    /// only then must an election happen.
    pub(super) fn must_count(&self, theme: &Theme, group: &str) -> bool {
        theme.required && (self.fails_over(group) || !theme.needs_election())
    }

    fn unmet_reason(&self, requirement: Requirement, group: &str) -> Option<&'static str> {
        let topology = &self.model.topology;
        let may_elect = self.has_failover && topology.may_elect(group);
        match requirement {
            Requirement::Failover if !self.fails_over(group) => {
                Some(self.no_failover_reason(group))
            }
            Requirement::Election if !topology.has_leader => Some(NO_LEADER),
            Requirement::Election if !self.fails_over(group) && !may_elect => {
                Some(self.no_failover_reason(group))
            }
            Requirement::NoLeader if topology.has_leader => {
                Some("the target does not set `has_leader = false`")
            }
            Requirement::DataOperations if !self.model.has_data_operations() => {
                Some("no custom fault has a `kind`")
            }
            Requirement::DetectsCorruption if !self.detects_corruption => {
                Some("the target does not declare `detects_corruption`")
            }
            _ => None,
        }
    }

    /// Returns true if `group` serves without its leader.
    fn fails_over(&self, group: &str) -> bool {
        self.has_failover && self.model.topology.tolerates_a_failure(group)
    }

    fn no_failover_reason(&self, group: &str) -> &'static str {
        let topology = &self.model.topology;
        if !topology.has_leader {
            "the cluster cannot serve without one of its nodes"
        } else if self.has_failover && topology.size(group) < 3 {
            "with fewer than three nodes, the cluster cannot serve without its leader"
        } else {
            "the cluster cannot serve without its leader"
        }
    }
}
