//! Decides from the status polls whether each replication group has recovered.
//!
//! The recovery phase also *probes* nodes with a write and a read, but that cannot show the state
//! of every group: some roles serve no clients, and a client that finds the leader by itself can
//! succeed although its own node does not work. A group that has not recovered is *stalled*, and a
//! node that does not respond to polls is *silent*.

use crate::finding::facts::StalledGroup;
use crate::run::cluster_view::ClusterView;
use crate::run::deadline_clock::LoadAwareClock;
use crate::run::deployed_cluster::Nodes;
use crate::run::runner::context::RunContext;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::Observer as _;
use ordeal_nemesis::internal::{Deadline, DeadlineClock, Topology, Waiter};
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The interval between checks of the probes and the nodes' status.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The groups whose recovery is awaited. A group has recovered once all its members respond, and
/// one of them leads if the group reports a leader.
pub(super) struct GroupWatch {
    clock: LoadAwareClock,
    is_out_of_time: Box<dyn Fn() -> bool + Send>,
    cluster: Arc<ClusterView>,
    nodes: Arc<Nodes>,
    topology: Topology,
    /// The groups that have not been seen to recover.
    pending_groups: Vec<String>,
    /// Whether the cluster has one role and is probed, so that a served write proves a leader.
    is_leader_probed: bool,
}

impl GroupWatch {
    pub(super) fn new(run: &RunContext<'_>) -> Self {
        let topology = run.plan.cluster.topology();
        let is_leader_probed = topology.roles.len() <= 1 && run.plan.capabilities().has_history;

        // If the probes already cover the only group, watch it only if it reports a leader. Its
        // clients may then follow that leader, and so hide a node that does not work.
        let mut groups = topology.groups();
        if is_leader_probed {
            groups.retain(|group| run.cluster.reports_leader() && topology.reports_leader(group));
        }
        let pending_groups = groups.into_iter().map(str::to_owned).collect();

        GroupWatch {
            clock: run.deadline_clock.clone(),
            is_out_of_time: Box::new(run.setting.is_out_of_time()),
            cluster: run.cluster.clone(),
            nodes: run.deployed.nodes.clone(),
            topology,
            pending_groups,
            is_leader_probed,
        }
    }

    /// Blocks until `probes_ended` is cancelled and no further group can recover, or until
    /// `deadline` or the run's time limit.
    pub(super) fn wait(&mut self, deadline: Deadline, probes_ended: &CancellationToken) {
        deadline.wait(self, |watch| {
            if !probes_ended.is_cancelled() {
                return false;
            }

            // A group that has recovered once is not examined again.
            let stalls = watch.stalled_groups();
            watch.pending_groups = stalls.iter().map(|stall| stall.group.clone()).collect();

            stalls.iter().all(|stall| watch.is_permanent(stall)) || watch.cluster.is_dead()
        });
    }

    /// Returns the groups that have not recovered by now.
    pub(super) fn finish(self) -> Unrecovered {
        Unrecovered {
            groups: self.stalled_groups(),
            is_leader_probed: self.is_leader_probed,
        }
    }

    /// Returns true if waiting cannot end `stall`, because one of its silent nodes has exited.
    fn is_permanent(&self, stall: &StalledGroup) -> bool {
        stall.silent.iter().any(|node| self.nodes.has_died(*node))
    }

    fn stalled_groups(&self) -> Vec<StalledGroup> {
        let pending = self.pending_groups.iter();
        pending.filter_map(|group| self.find_stall(group)).collect()
    }

    /// Describes `group` if it has a silent node, or if it should have a leader and has none.
    fn find_stall(&self, group: &str) -> Option<StalledGroup> {
        let members = self.topology.members(Some(group));

        let leads = |node: &Node| self.cluster.view(*node).is_some_and(|view| view.leads);
        let needs_leader = !self.is_leader_probed && self.topology.reports_leader(group);
        let lacks_leader = needs_leader && !members.iter().any(leads);

        let mut silent = members;
        silent.retain(|node| self.cluster.view(*node).is_none());

        (lacks_leader || !silent.is_empty()).then(|| StalledGroup {
            group: group.to_owned(),
            silent,
            lacks_leader,
            is_unserved: false,
        })
    }
}

impl Waiter for GroupWatch {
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
    /// Returns the groups, unless a failed probe already reports the stall of the only group.
    /// `served` has the time at which each node served its probe.
    pub(super) fn beyond_probes(self, served: &[Option<Time>]) -> Vec<StalledGroup> {
        if self.is_leader_probed && served.contains(&None) {
            Vec::new()
        } else {
            self.groups
        }
    }
}
