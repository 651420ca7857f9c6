//! The cluster under inspection, as the tests see it.

use super::requests::{Marker, WORKERS};
use crate::plan::Plan;
use crate::run::cluster_view::ClusterView;
use crate::run::deadline_clock::LoadAwareClock;
use crate::run::deployed_cluster::DeployedCluster;
use crate::run::setting::RunSetting;
use crate::target::Times;
use ordeal_nemesis::Node;
use ordeal_workloads::WorkloadName;
use ordeal_workloads::workload::Workload;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The timeout of a request to a cluster without faults, unless the target sets a longer one.
const TIMEOUT_MIN: Duration = Duration::from_secs(5);
/// The pause between two attempts.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// The first number from which a write derives its key and value. The startup and the test of
/// broken connections use lower ones.
const FIRST_NUMBER: u64 = 50_000;

/// A cluster that has acknowledged its first write.
pub(super) struct Subject<'a> {
    pub(super) plan: &'a Plan,
    pub(super) setting: &'a RunSetting,
    pub(super) deployed: &'a DeployedCluster,
    clock: &'a LoadAwareClock,
    /// The workload whose requests show that the cluster works.
    pub(super) workload: Box<dyn Workload>,
    /// The number of writes that have taken a number.
    writes: AtomicU64,
}

impl<'a> Subject<'a> {
    pub(super) fn new(
        plan: &'a Plan,
        setting: &'a RunSetting,
        deployed: &'a DeployedCluster,
        clock: &'a LoadAwareClock,
    ) -> Self {
        // Prefer a workload whose writes can be read back, and among those the simplest.
        let build = |name: WorkloadName| name.build_with(WORKERS, plan.request_settings());
        let rank = |name: &WorkloadName| {
            let has_marker = Marker::of(&*build(*name), FIRST_NUMBER).is_some();
            (!has_marker, *name != WorkloadName::REGISTER)
        };
        let name = setting.parts.target.serves().into_iter().min_by_key(rank);

        Subject {
            plan,
            setting,
            deployed,
            clock,
            workload: name.map_or_else(|| plan.load(), build),
            writes: AtomicU64::default(),
        }
    }

    /// Returns the initial nodes.
    pub(super) fn nodes(&self) -> Vec<Node> {
        Node::first(self.plan.cluster.nodes).collect()
    }

    /// Returns the nodes to which clients send requests.
    pub(super) fn serving_nodes(&self) -> Vec<Node> {
        Node::first(self.plan.cluster.topology().serving_count()).collect()
    }

    pub(super) fn address(&self, node: Node) -> SocketAddr {
        self.deployed.client_addresses[usize::from(node.0) - 1]
    }

    pub(super) fn view(&self) -> &ClusterView {
        &self.deployed.nodes.tasks.cluster
    }

    /// Returns the node that reports that it leads the default group.
    pub(super) fn leader(&self) -> Option<Node> {
        let (index, _term) = self.view().leader()?;
        let leader = self.nodes().get(index).copied();
        leader.filter(|_| self.view().reports_leader())
    }

    /// Returns the node that leads, by its own report or because no other node can.
    pub(super) fn primary(&self) -> Option<Node> {
        let topology = self.plan.cluster.topology();
        let only_node = (topology.count() == 1).then_some(Node(1));
        self.leader().or(topology.primary).or(only_node)
    }

    pub(super) fn times(&self) -> Times {
        self.setting.parts.target.times()
    }

    /// Returns the timeout of a request. A busy machine extends it.
    pub(super) fn timeout(&self) -> Duration {
        self.clock
            .stretch(TIMEOUT_MIN.max(self.plan.clients.op_timeout.0))
    }

    /// Returns a number that makes a write unique.
    pub(super) fn next_number(&self) -> u64 {
        FIRST_NUMBER + self.writes.fetch_add(1, Relaxed)
    }

    /// Pauses before another attempt and returns true, unless `limit` has passed since `start`. A
    /// busy machine extends the limit.
    pub(super) async fn may_retry(&self, start: Instant, limit: Duration) -> bool {
        if self.clock.is_overdue(start, limit) {
            return false;
        }
        // A node that restarts without its peers may exit, and expect to be started again.
        let nodes = &*self.deployed.nodes;
        self.view().revival.restart_waiting(nodes, &|_, _| {});

        // The pause grows with the wait, so that a long one does not flood the nodes' logs.
        sleep((start.elapsed() / 10).clamp(RETRY_PAUSE, 10 * RETRY_PAUSE)).await;
        true
    }
}
