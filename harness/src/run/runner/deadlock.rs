//! Shortens the end of a run whose cluster has already had its time to recover.
//!
//! The last heals, the probe and the final reads share one recovery bound while the cluster is
//! silent. The probe ends before that bound only if an outage has decided the verdict, and its
//! failure then counts for nothing.

use super::Runner;
use crate::run::error::RunError;
use crate::run::injection::Injection;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::{Deadline, DeadlineClock as _, Halt, PacedRun};
use std::pin::pin;
use std::time::Duration;
use tokio::time::sleep;

/// The interval between checks for a successful operation during the last heals.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Runner<'_> {
    /// Heals all faults. If the cluster deadlocks, gives up the heals that need its help, and also
    /// returns the time from which its silence counts.
    pub(super) async fn heal_all(
        &self,
        injection: Injection,
    ) -> Result<(PacedRun, Option<Time>), RunError> {
        // An external cluster outlives the run, and without workers every cluster is silent.
        let may_give_up = self.plan.external().is_none() && !self.control.stop.is_cancelled();
        let mut healed = pin!(injection.heal());
        let silent_since = tokio::select! {
            biased;
            run = &mut healed => return Ok((run?, None)),
            since = self.await_deadlock(), if may_give_up => since,
        };
        self.cluster.abandoned.cancel();
        Ok((healed.await?, Some(silent_since)))
    }

    /// Waits until the cluster has been silent for the recovery bound since all faults were asked
    /// to heal, and returns the time from which that counts.
    async fn await_deadlock(&self) -> Time {
        let mut since = self.setting.clock.now();
        let last_episode = self.episodes.lock().last().cloned();
        match last_episode.map(|last| (last.halt, last.outage)) {
            Some((Some(Halt::Unrecovered), _)) if self.is_silent() => return since,
            // The episode began to heal all faults at the end of its outage.
            Some((Some(Halt::Unhealed), Some(outage))) => {
                since = Time(outage.end_ns).max(self.control.traffic.last_served());
            }
            _ => {}
        }
        let counters = &self.context.recorder.counters;
        let [mut ok_before, ..] = counters.read();
        loop {
            sleep(POLL_INTERVAL).await;
            let [ok, ..] = counters.read();
            if ok > ok_before {
                ok_before = ok;
                since = self.setting.clock.now();
            } else if self.has_bound_passed(since) && self.is_silent() {
                return since;
            }
        }
    }

    /// Returns the deadline of a recovery probe that begins at `start`.
    pub(super) fn probe_deadline(&self, start: Time) -> Deadline {
        let bound = self.plan.phases.recovery_bound.0;
        let granted = if self.halt() == Some(Halt::Abandoned) {
            // The final reads of a cluster that returns promptly may still show a loss.
            self.plan.election_timeout().min(bound)
        } else if self.is_deadlocked() {
            bound
        } else {
            return Deadline::new(start.0, bound);
        };
        let last_heal = self.record.phases.last_heal;
        let used = self.load_monitor.clock.worked_since(last_heal.0);
        let write_and_read = 2 * self.plan.clients.op_timeout.0;
        Deadline::new(last_heal.0, granted.max(used + write_and_read))
    }

    /// Returns true if an outage has ended the run, and the nodes have not had their bound.
    pub(super) fn is_abandoned_early(&self) -> bool {
        self.halt() == Some(Halt::Abandoned) && !self.has_bound_passed(self.record.phases.last_heal)
    }

    /// Returns, for each probed node, the time without a success after which its final reads are
    /// given up. A node that failed the probe does not get the bound again.
    pub(super) fn final_silence_limits(&self) -> Vec<Duration> {
        let limit = |index: usize| match self.record.served.get(index) {
            Some(None) => self.plan.clients.op_timeout.0,
            _ => self.plan.phases.recovery_bound.0,
        };
        (0..self.probers.len()).map(limit).collect()
    }

    /// Returns the reason why the recorded episodes ended early, if they did.
    pub(super) fn halt(&self) -> Option<Halt> {
        self.record.last_halt()
    }

    fn is_deadlocked(&self) -> bool {
        let has_had_its_time =
            self.halt() == Some(Halt::Unrecovered) || self.cluster.abandoned.is_cancelled();
        has_had_its_time && self.is_silent()
    }

    /// Returns true if no worker's write has succeeded for the recovery bound, although no node has
    /// crashed. A crash ends an episode without any wait.
    fn is_silent(&self) -> bool {
        let has_died = |node| self.deployed.nodes.has_died(node);
        self.plan.capabilities().has_history
            && self.has_bound_passed(self.control.traffic.last_served())
            && !Node::first(self.plan.cluster.nodes).any(has_died)
    }

    fn has_bound_passed(&self, start: Time) -> bool {
        let deadline = Deadline::new(start.0, self.plan.phases.recovery_bound.0);
        deadline.has_passed(&self.load_monitor.clock)
    }
}
