//! The cluster, together with the engine's records about it: the faults that steps have injected,
//! whether clients are being served, and how long elections take.
//!
//! Each record has its own type. This file has the actions that must update several of them. A
//! fault is *settled* once its effect has been confirmed, or it has finished without that.

use std::{collections::BTreeSet, time::Duration};

use super::{
    cluster::{Answers, Cluster},
    open_faults::{NewFault, OpenFaults},
    outcome::StepResult,
    poller::Poller,
    rejoining::takes_nodes_out,
    service::{ServiceMonitor, ServiceWait},
    settings::{EngineSettings, Limits},
    timing::Timing,
};
use crate::{fault::ClusterModel, node::Node, step::Workload};

/// A cluster, and the record of what steps have done to it.
pub(super) struct Testbed<'a> {
    pub(super) settings: &'a EngineSettings,
    pub(super) poller: Poller<'a>,
    pub(super) faults: OpenFaults,
    pub(super) timing: Timing,
    service: ServiceMonitor<'a>,
}

impl<'a> Testbed<'a> {
    pub(super) fn new(settings: &'a EngineSettings, cluster: &'a mut dyn Cluster) -> Self {
        Self {
            settings,
            poller: Poller::new(cluster, settings.policy.freshness),
            faults: OpenFaults::default(),
            timing: Timing::new(settings),
            service: ServiceMonitor::new(settings),
        }
    }

    pub(super) fn cluster(&self) -> &dyn Cluster {
        self.poller.cluster()
    }

    pub(super) fn cluster_mut(&mut self) -> &mut dyn Cluster {
        self.poller.cluster_mut()
    }

    pub(super) fn model(&self) -> &'a ClusterModel {
        &self.settings.model
    }

    pub(super) fn limits(&self) -> &'a Limits {
        &self.settings.limits
    }

    /// Pauses or resumes the clients.
    pub(super) fn set_workload(&mut self, change: Workload) {
        self.service.note_workload(change);
        self.cluster_mut().set_workload(change);
        self.poller.note_action();
    }

    /// Begins to inject a fault, and returns its id.
    pub(super) fn start_fault(&mut self, new: impl Into<NewFault>) -> u32 {
        let now_ns = self.cluster().now_ns();
        let request = self.faults.add(new.into(), now_ns);
        let id = request.id;

        self.poller.note_action();
        self.cluster_mut().inject(request);
        id
    }

    /// Waits until the fault `id` is settled, for at most `limit` of real time. The fault then
    /// counts as active, even if it is not confirmed.
    pub(super) fn await_confirmation(&mut self, id: u32, limit: Duration) -> StepResult {
        self.poller
            .for_at_most(limit, |cluster| cluster.is_settled(id))?;
        self.note_fault_change();
        Ok(())
    }

    /// Waits until the fault `id` is settled. Returns false if `limit` passes first on the clock
    /// for deadlines, which slows down while the machine is busy.
    pub(super) fn await_settled(&mut self, id: u32, limit: Duration) -> StepResult<bool> {
        self.poller
            .until_deadline(limit, |cluster| cluster.is_settled(id))
    }

    /// Heals the faults `ids` together. Halts the run if a fault could not be healed.
    pub(super) fn heal_faults(&mut self, ids: &[u32]) -> StepResult {
        if ids.is_empty() {
            return Ok(());
        }
        self.cluster_mut().heal(ids);
        self.await_finished(ids)?;
        self.note_fault_change();
        Ok(())
    }

    /// Waits until the faults `ids` have finished, and then removes all finished faults. This needs
    /// no deadline, because each fault has its own timeouts.
    pub(super) fn await_finished(&mut self, ids: &[u32]) -> StepResult {
        self.poller
            .until_deadline(Duration::MAX, |cluster| cluster.have_finished(ids))?;
        self.update_rejoining();
        self.faults.remove_finished(self.poller.cluster())
    }

    /// Records that a fault has just begun or ended, so that earlier responses no longer count as
    /// service under the current faults.
    pub(super) fn note_fault_change(&mut self) {
        self.cluster_mut().note_fault_change();
        self.service.note_fault_change(self.poller.cluster());
        self.update_rejoining();
    }

    fn update_rejoining(&mut self) {
        let cluster = self.poller.cluster_mut();
        self.service.rejoining.update(cluster, &self.faults);
    }

    /// Returns the nodes that have yet to rejoin, if it is worth waiting for them. That needs
    /// clients to notice it, and a cluster that can admit them.
    pub(super) fn nodes_about_to_rejoin(&mut self) -> BTreeSet<Node> {
        if !self.limits().do_nodes_rejoin || self.service.is_workload_held() {
            return BTreeSet::new();
        }

        let must_serve = self.must_serve();
        let cluster = self.cluster();
        let mut faults = self.faults.iter();
        let is_a_node_out = faults
            .any(|open| takes_nodes_out(&open.fault) && !cluster.fault(open.id).has_finished());
        if is_a_node_out && !must_serve {
            return BTreeSet::new();
        }
        self.service.rejoining.unhindered_nodes(cluster)
    }

    /// Waits until `nodes` have rejoined. Returns false if the recovery bound passes first.
    pub(super) fn await_rejoined(&mut self, nodes: &BTreeSet<Node>) -> StepResult<bool> {
        let bound = self.limits().recovery_bound;
        let rejoining = &mut self.service.rejoining;

        self.poller.cluster_mut().want_answers(Answers::Wanted);
        let is_in_time = self.poller.retry_until_deadline(bound, |cluster| {
            rejoining.update(cluster, &self.faults);
            rejoining.unhindered_nodes(cluster).is_disjoint(nodes)
        });
        self.poller.cluster_mut().want_answers(Answers::Unneeded);
        is_in_time
    }

    /// Returns true if the current faults leave enough connected nodes to answer writes.
    pub(super) fn must_serve(&mut self) -> bool {
        self.service
            .must_serve(self.poller.cluster_mut(), &self.faults)
    }

    /// Returns true if every node should serve.
    pub(super) fn is_undisturbed(&self) -> bool {
        self.service.is_undisturbed(&self.faults)
    }

    /// Waits until `is_done`, for as long as the system needs; see [`ServiceMonitor::wait`].
    pub(super) fn wait_for_system(
        &mut self,
        is_done: impl FnMut(&dyn Cluster) -> bool,
    ) -> StepResult<ServiceWait> {
        let give_up_time = self.timing.give_up_time();
        self.service
            .wait(&mut self.poller, &self.faults, give_up_time, is_done)
    }

    /// Waits for a write, if the cluster must serve and has not done so under the current faults.
    pub(super) fn await_required_service(&mut self) -> StepResult {
        if self.must_serve() {
            let before = self.service.successes_at_fault_change();
            self.wait_for_system(|cluster| cluster.total_successes() > before)?;
        }
        Ok(())
    }
}
