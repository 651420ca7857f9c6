//! The wait that follows the system. It gives up after a few elections, unless the cluster owes
//! service and gives none. Then it holds the faults until the bound, and records an outage.

use std::time::Duration;

use super::{
    Engine,
    demand::{ActiveFault, is_harmless, must_serve},
    outcome::{Break, Flow, Halt, Outage},
};
use crate::node::Node;

impl Engine<'_> {
    /// Returns the number of successes on all nodes so far.
    fn answered(&self) -> u64 {
        let observed = self.observe_without_status();
        observed.nodes.iter().map(|node| node.ok).sum()
    }

    /// Notes that a fault has just begun or ended.
    pub(super) fn mark(&mut self) {
        self.has_given_up = false;
        self.cluster.mark();
        self.answered_at_mark = self.answered();
    }

    /// Waits for a write, if the cluster owes service and has given none under the current faults.
    pub(super) fn await_owed_service(&mut self) -> Flow {
        if self.owes_service() {
            self.await_service(|engine| engine.answered() > engine.answered_at_mark)?;
        }
        Ok(())
    }

    /// Waits until `is_done`, and returns the longest time for which the cluster owed service and
    /// gave none. Returns `None` if the wait gives up.
    pub(super) fn await_service(
        &mut self,
        mut is_done: impl FnMut(&mut Self) -> bool,
    ) -> Flow<Option<Duration>> {
        let start_ns = self.now_ns();
        let answered_before = self.answered();
        let mut silent_since_ns = start_ns;
        let mut longest_silence = Duration::ZERO;
        while !is_done(self) {
            let has_served = self.answered() > answered_before;
            if has_served || !self.owes_service() {
                if self.should_give_up(start_ns, has_served) {
                    self.has_given_up = !has_served;
                    return Ok(None);
                }
                silent_since_ns = self.now_ns();
            } else if self.is_outage(silent_since_ns) {
                return Err(Break::Outage(Outage {
                    start_ns: silent_since_ns,
                    end_ns: self.now_ns(),
                    faults: self.open_ids(|open| !self.cluster.fault(open.id).has_finished()),
                }));
            }
            longest_silence = longest_silence.max(self.cluster.elapsed_since(silent_since_ns));
            let is_silent = self.is_overdue(silent_since_ns, self.limits.election);
            match self.tick() {
                Err(_) if is_silent => return Err(Break::Halt(Halt::Silent)),
                result => result?,
            }
        }
        Ok(Some(longest_silence))
    }

    /// Returns true if the cluster has been silent for the bound. A busy machine extends that only
    /// if it would accuse the target. Otherwise a few outages would use up the time of the run.
    fn is_outage(&self, silent_since_ns: u64) -> bool {
        if self.limits.is_service_promised {
            self.is_overdue(silent_since_ns, self.limits.bound)
        } else {
            self.cluster.elapsed_since(silent_since_ns) >= self.limits.bound
        }
    }

    /// Returns true if a wait that began at `start_ns`, and to which no service is owed, has lasted
    /// long enough.
    fn should_give_up(&self, start_ns: u64, has_served: bool) -> bool {
        if self.is_overdue(start_ns, self.limits.election) {
            return true;
        }
        let may_serve_soon = !has_served && self.has_self_ending_fault();
        if may_serve_soon {
            return false;
        }
        // If nothing has changed since the last wait gave up, more time would not help.
        self.has_given_up || self.cluster.elapsed_since(start_ns) >= self.patience()
    }

    /// Returns true if an active fault will end by itself, such as a crash whose node is starting.
    pub(super) fn has_self_ending_fault(&self) -> bool {
        self.open.iter().filter(|open| open.is_timed).any(|open| {
            let status = self.cluster.fault(open.id);
            status.is_confirmed && !status.has_finished()
        })
    }

    /// Returns true if the cluster must answer writes under the current faults.
    pub(super) fn owes_service(&self) -> bool {
        if self.is_workload_held {
            return false;
        }
        let states = (1..).map(Node).zip(self.observe_without_status().nodes);
        let down = states
            .filter(|(_, state)| !state.runs)
            .map(|(node, _)| node);
        let mut active = Vec::new();
        for open in &self.open {
            let status = self.cluster.fault(open.id);
            if status.healed != Some(true) && !open.is_being_undone {
                active.push(ActiveFault {
                    fault: &open.fault,
                    nodes: status.nodes,
                    edges: status.edges,
                });
            }
        }
        // The quorums are those of the original members, so they say nothing about further faults.
        let is_harmful =
            |active: &ActiveFault<'_>| !is_harmless(active.fault, self.limits.delay_max);
        if self.open.iter().any(|open| open.is_being_undone) && active.iter().any(is_harmful) {
            return false;
        }
        must_serve(&self.topology(), self.limits, &active, down.collect())
    }
}
