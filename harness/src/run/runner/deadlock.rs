//! Shortens the end of a run whose cluster has already had its time to recover, and serves nobody.
//!
//! No wait ends before the recovery bound has passed since the last heal. The phases only stop
//! granting that bound again, one after the other.

use super::Runner;
use crate::checks::unexcused_outage;
use crate::finding::anomaly_kind::AnomalyKind;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::{Deadline, DeadlineClock as _, Halt};
use std::time::Duration;

impl Runner<'_> {
    /// Stops the attempts to restore the members if an outage is already a violation, and has
    /// outlasted the heal. Call this when the episodes have ended.
    pub(super) fn abandon_if_deadlocked(&self) {
        let has_lasting_outage = self.episodes.lock().last().is_some_and(|last| {
            unexcused_outage(last).is_some()
                && matches!(last.halt, Some(Halt::Unhealed | Halt::Unrecovered))
        });
        let mut known = self.setting.known.iter();
        let is_known = known.any(|entry| entry.kind == AnomalyKind::Outage);
        let is_violation = self.plan.faults.availability().is_some() && !is_known;
        if has_lasting_outage && is_violation && self.is_silent() {
            self.cluster.abandoned.cancel();
        }
    }

    /// Returns the deadline of a recovery probe that begins at `start`.
    pub(super) fn probe_deadline(&self, start: Time) -> Deadline {
        let bound = self.plan.phases.recovery_bound.0;
        if !self.is_deadlocked() {
            return Deadline::new(start.0, bound);
        }
        let last_heal = self.record.phases.last_heal;
        let used = self.load_monitor.clock.worked_since(last_heal.0);
        let write_and_read = 2 * self.plan.clients.op_timeout.0;
        Deadline::new(last_heal.0, bound.max(used + write_and_read))
    }

    /// Returns the time without a success after which a node's final reads are given up.
    pub(super) fn final_silence_max(&self) -> Duration {
        if self.is_deadlocked() && self.record.served.iter().all(Option::is_none) {
            self.plan.clients.op_timeout.0
        } else {
            self.plan.phases.recovery_bound.0
        }
    }

    fn is_deadlocked(&self) -> bool {
        let halt = self.record.episodes.last().and_then(|last| last.halt);
        let has_had_its_time =
            halt == Some(Halt::Unrecovered) || self.cluster.abandoned.is_cancelled();
        has_had_its_time && self.is_silent()
    }

    /// Returns true if no worker's write has succeeded for the recovery bound, although no node has
    /// crashed. A crash ends an episode without any wait.
    fn is_silent(&self) -> bool {
        let last_served = self.control.traffic.last_served();
        let deadline = Deadline::new(last_served.0, self.plan.phases.recovery_bound.0);
        let has_died = |node| self.deployed.nodes.has_died(node);
        self.plan.capabilities().has_history
            && deadline.has_passed(&self.load_monitor.clock)
            && !Node::first(self.plan.cluster.nodes).any(has_died)
    }
}
