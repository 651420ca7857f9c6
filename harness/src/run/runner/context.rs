//! The state that all phases of a run share.

use crate::plan::Plan;
use crate::run::cluster_view::ClusterView;
use crate::run::deadline_clock::LoadAwareClock;
use crate::run::deployed_cluster::DeployedCluster;
use crate::run::live::Live;
use crate::run::recorder::HistoryRecorder;
use crate::run::setting::RunSetting;
use crate::run::worker::WorkerControl;
use ordeal_nemesis::Node;
use std::sync::Arc;

/// The plan of a run, its cluster, and the handles through which phases observe and report.
pub(super) struct RunContext<'a> {
    /// The plan. The warm-up adapts its request rate and timeouts, and an interactive session
    /// replaces it by one that repeats the user's steps.
    pub(super) plan: Plan,
    /// The resources that the caller provides, such as the target and the run directory.
    pub(super) setting: &'a RunSetting,
    /// The nodes' processes, and the backends that inject faults into them.
    pub(super) deployed: DeployedCluster,
    /// The latest status of every node.
    pub(super) cluster: Arc<ClusterView>,
    /// The log on the terminal.
    pub(super) live: Arc<Live>,
    /// The clock for every timeout that counts against the cluster.
    pub(super) deadline_clock: LoadAwareClock,
    /// The recorder of the clients' operations, which also counts them.
    pub(super) history: HistoryRecorder,
    /// The signals that pause, direct and stop the workers.
    pub(super) control: WorkerControl,
    /// Whether a node has crashed before the first fault.
    pub(super) has_early_crash: bool,
}

impl RunContext<'_> {
    /// Returns true if one of the initial nodes has exited on its own, and is still down.
    pub(super) fn has_dead_node(&self) -> bool {
        Node::first(self.plan.cluster.nodes).any(|node| self.deployed.nodes.has_died(node))
    }
}
