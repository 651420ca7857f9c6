//! Waits at the pace of the system, and detects outages.
//!
//! A cluster *must serve* if the active faults leave it enough connected nodes to answer writes. A
//! *silence* is a time in which it must serve and does not. A silence that reaches the target's
//! time limit, the *recovery bound*, is an *outage*. A wait without a silence gives up after the
//! time of a few elections.

use std::{collections::BTreeSet, time::Duration};

use super::{
    cluster::Cluster,
    demand::{ActiveFault, is_harmless, must_serve, total_delay},
    open_faults::OpenFaults,
    outcome::{Break, Halt, Outage, StepResult},
    poller::Poller,
    rejoining::Rejoining,
    settings::EngineSettings,
};
use crate::{node::Node, step::Workload};

/// The end of a wait that had no outage.
pub(super) enum ServiceWait {
    /// The condition holds.
    Done {
        /// The longest time for which the cluster had to serve, and did not.
        longest_silence: Duration,
    },
    /// The condition did not become true in a typical time.
    GaveUp,
}

/// The engine's knowledge of the service that clients get under the current faults.
pub(super) struct ServiceMonitor<'a> {
    settings: &'a EngineSettings,
    is_workload_held: bool,
    pub(super) rejoining: Rejoining<'a>,
    /// The number of successful operations at the time when the faults last changed.
    successes_at_fault_change: u64,
    /// Whether a wait has ended without service since then.
    has_given_up: bool,
}

impl<'a> ServiceMonitor<'a> {
    pub(super) fn new(settings: &'a EngineSettings) -> Self {
        Self {
            settings,
            is_workload_held: false,
            rejoining: Rejoining::new(settings),
            successes_at_fault_change: 0,
            has_given_up: false,
        }
    }

    pub(super) fn note_workload(&mut self, change: Workload) {
        self.is_workload_held = change == Workload::Hold;
    }

    pub(super) fn is_workload_held(&self) -> bool {
        self.is_workload_held
    }

    /// Records that a fault has just begun or ended.
    pub(super) fn note_fault_change(&mut self, cluster: &dyn Cluster) {
        self.has_given_up = false;
        self.successes_at_fault_change = cluster.total_successes();
    }

    pub(super) fn successes_at_fault_change(&self) -> u64 {
        self.successes_at_fault_change
    }

    /// Returns true if every node should serve: the workload is running, and no fault is harmful.
    pub(super) fn is_undisturbed(&self, faults: &OpenFaults) -> bool {
        let delay_max = self.settings.limits.delay_max;
        !self.is_workload_held
            && total_delay(faults.iter().map(|open| &open.fault)) <= delay_max
            && faults
                .iter()
                .all(|open| is_harmless(&open.fault, delay_max))
    }

    /// Returns true if the cluster must answer writes under the current `faults`.
    pub(super) fn must_serve(&mut self, cluster: &mut dyn Cluster, faults: &OpenFaults) -> bool {
        self.rejoining.update(cluster, faults);
        self.must_serve_without(self.rejoining.nodes(), cluster, faults)
    }

    /// Returns true if the cluster lacks nodes only until a fault heals automatically, or until
    /// they have rejoined.
    fn may_serve_soon(&self, cluster: &dyn Cluster, faults: &OpenFaults) -> bool {
        let is_rejoining = !self.rejoining.nodes().is_empty();
        faults.has_active_timed_fault(cluster)
            || (is_rejoining && self.must_serve_without(BTreeSet::new(), cluster, faults))
    }

    /// Returns true if the cluster must answer writes under the current `faults`, even if the
    /// nodes `down` are missing too.
    fn must_serve_without(
        &self,
        mut down: BTreeSet<Node>,
        cluster: &dyn Cluster,
        faults: &OpenFaults,
    ) -> bool {
        if self.is_workload_held {
            return false;
        }
        let limits = &self.settings.limits;
        down.extend(nodes_without_process(cluster));
        let active = active_faults(cluster, faults);

        // The topology describes the quorums of the original members. While a proposed membership
        // change is being undone, the members differ, so it is unknown whether the cluster
        // tolerates another fault.
        let is_undoing = faults.iter().any(|open| open.is_being_undone);
        let is_harmful = |active: &ActiveFault<'_>| !is_harmless(active.fault, limits.delay_max);
        if is_undoing && active.iter().any(is_harmful) {
            return false;
        }

        let topology = self.settings.topology_of(cluster.shard());
        must_serve(&topology, limits, &active, down)
    }

    /// Waits until `is_done`. If the cluster serves or need not serve, gives up after
    /// `give_up_time`. Fails with an outage if it must serve and does not.
    pub(super) fn wait(
        &mut self,
        poller: &mut Poller<'_>,
        faults: &OpenFaults,
        give_up_time: Duration,
        mut is_done: impl FnMut(&dyn Cluster) -> bool,
    ) -> StepResult<ServiceWait> {
        let election_timeout = self.settings.limits.election_timeout;
        let start_ns = poller.cluster().now_ns();
        let successes_before = poller.cluster().total_successes();
        let mut silent_since_ns = start_ns;
        let mut longest_silence = Duration::ZERO;

        while !is_done(poller.cluster()) {
            let has_served = poller.cluster().total_successes() > successes_before;
            let is_silent = !has_served && self.must_serve(poller.cluster_mut(), faults);
            let cluster = poller.cluster();
            // If the cluster serves or need not serve, the only question is when to give up.
            if !is_silent {
                let may_serve_soon = !has_served && self.may_serve_soon(cluster, faults);
                if self.should_give_up(cluster, start_ns, give_up_time, may_serve_soon) {
                    self.has_given_up = !has_served;
                    return Ok(ServiceWait::GaveUp);
                }
                silent_since_ns = cluster.now_ns();
            } else if self.is_outage(cluster, silent_since_ns) {
                return Err(Break::Outage(Outage {
                    start_ns: silent_since_ns,
                    end_ns: cluster.now_ns(),
                    faults: faults.ids(|open| !cluster.fault(open.id).has_finished()),
                }));
            }
            longest_silence = longest_silence.max(cluster.elapsed_since(silent_since_ns));

            // If the run ends during a long silence, that might have become an outage.
            let is_long_silence = cluster.is_overdue(silent_since_ns, election_timeout);
            match poller.tick() {
                Err(_) if is_long_silence => return Err(Break::Halt(Halt::Silent)),
                result => result?,
            }
        }
        Ok(ServiceWait::Done { longest_silence })
    }

    /// Returns true if a wait that began at `start_ns`, and cannot be an outage, should end.
    /// A cluster that `may_serve_soon` is worth waiting for, up to the election timeout.
    fn should_give_up(
        &self,
        cluster: &dyn Cluster,
        start_ns: u64,
        give_up_time: Duration,
        may_serve_soon: bool,
    ) -> bool {
        if cluster.is_overdue(start_ns, self.settings.limits.election_timeout) {
            return true;
        }
        if may_serve_soon {
            return false;
        }
        // If nothing has changed since the last wait gave up, more time would not help.
        self.has_given_up || cluster.elapsed_since(start_ns) >= give_up_time
    }

    /// Returns true if the cluster has been silent for the recovery bound.
    fn is_outage(&self, cluster: &dyn Cluster, silent_since_ns: u64) -> bool {
        let limits = &self.settings.limits;
        // If an outage is a violation, it must not be due to a busy machine, so the bound is
        // measured on the clock for deadlines, which slows down under load. Otherwise it is real
        // time, because a few extended waits would use up the time of the run.
        if limits.is_service_promised {
            cluster.is_overdue(silent_since_ns, limits.recovery_bound)
        } else {
            cluster.elapsed_since(silent_since_ns) >= limits.recovery_bound
        }
    }
}

fn nodes_without_process(cluster: &dyn Cluster) -> BTreeSet<Node> {
    let states = (1..).map(Node).zip(cluster.observe_without_status().nodes);
    let down = states.filter(|(_, state)| !state.runs);
    down.map(|(node, _)| node).collect()
}

/// Returns the open faults that are neither healed nor being undone.
fn active_faults<'f>(cluster: &dyn Cluster, faults: &'f OpenFaults) -> Vec<ActiveFault<'f>> {
    let mut active = Vec::new();
    for open in faults.iter() {
        let status = cluster.fault(open.id);
        if !status.is_healed() && !open.is_being_undone {
            active.push(ActiveFault {
                fault: &open.fault,
                nodes: status.nodes,
                edges: status.edges,
            });
        }
    }
    active
}
