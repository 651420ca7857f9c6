//! Compares the requirements of a theme with the group that its episode is for.

use super::Writer;
use super::leaderless::NO_LEADER;
use crate::episode::theme::{Requirement, Theme};

impl Writer<'_> {
    fn has_failover(&self) -> bool {
        let topology = &self.subject.model.topology;
        self.subject.has_failover && topology.tolerates_a_failure(self.group)
    }

    /// Fails with the reason if the group does not meet `requirement`.
    pub(super) fn require(&self, requirement: Requirement) -> Result<(), String> {
        let subject = self.subject;
        let topology = &subject.model.topology;
        let no_failover = if !topology.has_leader {
            "the cluster cannot serve without one of its nodes"
        } else if subject.has_failover && topology.size(self.group) < 3 {
            "with fewer than three nodes, the cluster cannot serve without its leader"
        } else {
            "the cluster cannot serve without its leader"
        };
        let may_elect = subject.has_failover && topology.may_elect(self.group);
        let (is_met, reason) = match requirement {
            Requirement::Failover => (self.has_failover(), no_failover),
            Requirement::NoLeader => (
                !topology.has_leader,
                "the target does not set `has_leader = false`",
            ),
            Requirement::Election if !topology.has_leader => (false, NO_LEADER),
            Requirement::Election => (self.has_failover() || may_elect, no_failover),
            Requirement::DataOperations => (
                subject.model.has_data_operations(),
                "no custom fault has a `kind`",
            ),
            Requirement::DetectsCorruption => (
                subject.detects_corruption,
                "the target does not declare `detects_corruption`",
            ),
        };
        is_met.then_some(()).ok_or_else(|| reason.to_owned())
    }

    /// Returns true if the run needs a round of `theme` that counts. Only a group that serves
    /// without its leader has promised an election.
    pub(super) fn must_count(&self, theme: &Theme) -> bool {
        theme.required && (self.has_failover() || !theme.needs_election())
    }
}
