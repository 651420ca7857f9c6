//! Decides when the recovery after the last heal is over.

use super::Runner;
use crate::finding::facts::StalledGroup;
use crate::run::cluster_view::ClusterView;
use crate::run::deadline_clock::LoadAwareClock;
use crate::run::deployed_cluster::Nodes;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::Observer as _;
use ordeal_nemesis::internal::{Deadline, DeadlineClock, Topology, Waiter};
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The interval between checks of the probes and the nodes' status.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The watcher of a cluster whose nodes are being probed.
pub(super) struct RecoveryWatch {
    clock: LoadAwareClock,
    is_out_of_time: Box<dyn Fn() -> bool + Send>,
    cluster: Arc<ClusterView>,
    nodes: Arc<Nodes>,
    topology: Topology,
    /// The groups whose status has yet to show a recovery. A probe reaches only one of them.
    pending_groups: Vec<String>,
    /// Whether the probes' writes prove that the only group has a leader.
    is_leader_probed: bool,
}

impl RecoveryWatch {
    pub(super) fn new(runner: &Runner<'_>) -> Self {
        let topology = runner.plan.topology();
        let is_leader_probed = topology.roles.len() <= 1 && runner.plan.capabilities().has_history;

        // A client that finds the leader by itself may serve a probe without its own node.
        let has_status =
            |group: &str| runner.cluster.reports_leader() && topology.reports_leader(group);
        let mut groups = topology.groups();
        groups.retain(|group| !is_leader_probed || has_status(group));
        let pending_groups = groups.into_iter().map(str::to_owned).collect();

        RecoveryWatch {
            clock: runner.load_monitor.clock.clone(),
            is_out_of_time: Box::new(runner.setting.is_out_of_time()),
            cluster: runner.cluster.clone(),
            nodes: runner.deployed.nodes.clone(),
            topology,
            pending_groups,
            is_leader_probed,
        }
    }

    /// Blocks until `probing` has ended and no more groups can recover, or until `deadline`. Then
    /// ends `probing`.
    pub(super) fn wait(mut self, deadline: Deadline, probing: &CancellationToken) -> Unrecovered {
        deadline.wait(&mut self, |watch| {
            probing.is_cancelled() && watch.are_groups_settled()
        });
        probing.cancel();
        Unrecovered {
            groups: self.stalled_groups(),
            is_leader_probed: self.is_leader_probed,
        }
    }

    fn are_groups_settled(&mut self) -> bool {
        let stalls = self.stalled_groups();
        self.pending_groups = stalls.iter().map(|stall| stall.group.clone()).collect();
        let has_died = |node: &Node| self.nodes.has_died(*node);
        let is_permanent = |stall: &StalledGroup| stall.silent.iter().any(has_died);
        stalls.iter().all(is_permanent) || self.cluster.is_dead()
    }

    /// Returns the pending groups that have a silent node, or that should have a leader and do not.
    fn stalled_groups(&self) -> Vec<StalledGroup> {
        let leads = |node: &Node| self.cluster.view(*node).is_some_and(|view| view.leads);
        let stall_of = |group: &String| {
            let mut members = self.topology.members(Some(group));
            let must_lead = !self.is_leader_probed && self.topology.reports_leader(group);
            let lacks_leader = must_lead && !members.iter().any(leads);
            members.retain(|node| self.cluster.view(*node).is_none());
            (lacks_leader || !members.is_empty()).then(|| StalledGroup {
                group: group.clone(),
                silent: members,
                lacks_leader,
                is_unserved: false,
            })
        };
        self.pending_groups.iter().filter_map(stall_of).collect()
    }
}

impl Waiter for RecoveryWatch {
    fn clock(&self) -> &dyn DeadlineClock {
        &self.clock
    }

    fn pause(&mut self) -> bool {
        std::thread::sleep(POLL_INTERVAL);
        !(self.is_out_of_time)()
    }
}

/// The groups whose status showed no recovery when the watch ended.
pub(super) struct Unrecovered {
    groups: Vec<StalledGroup>,
    is_leader_probed: bool,
}

impl Unrecovered {
    /// Returns what the status shows beyond the probes, given when they were `served`.
    pub(super) fn beyond_probes(mut self, served: &[Option<Time>]) -> Vec<StalledGroup> {
        if self.is_leader_probed && served.contains(&None) {
            self.groups.clear();
        }
        self.groups
    }
}
