//! The cluster under test, with the rules by which its nodes start, join and exit.
//!
//! A [`Deployment`] supplies the machines and the fault backends. A *site* creates it: this
//! machine, an external cluster, or a simulation. Besides its initial nodes, a cluster can have
//! *spares*, which membership faults add to it.

mod administration;
mod nodes;
mod roster;

pub(super) use nodes::Nodes;

use super::cluster_view::ClusterView;
use super::deployment::{Backends, Deployment, ExitHandler, addresses};
use super::error::RunError;
use super::live::Live;
use super::setting::{RunSetting, Watchers};
use super::tasks::Tasks;
use crate::checks::{Circumstances, Symptom};
use crate::config::version;
use crate::evidence::{NodeExit, RequestedExit};
use crate::finding::axis::Axis;
use crate::finding::facts::{ActiveFaults, LiveViolation};
use crate::plan::Plan;
use crate::time::clock::{RunClock, nanos};
use administration::Administration;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::{Admin, FaultBackends};
use ordeal_nemesis::clock::Clocks;
use ordeal_nemesis::disk::Disks;
use ordeal_nemesis::internal::Denial;
use ordeal_nemesis::network::Network;
use ordeal_nemesis::process::{Lifecycle, State};
use parking_lot::Mutex;
use roster::{Roster, Standing};
use std::fs;
use std::net::SocketAddr;
use std::sync::Arc;

/// The unexpected node exits so far, shared with the threads that wait for the processes.
type Deaths = Arc<Mutex<Vec<NodeExit>>>;

/// A running cluster and the fault backends that act on it.
pub(super) struct DeployedCluster {
    pub(super) network: Arc<dyn Network>,
    pub(super) nodes: Arc<Nodes>,
    /// The nodes that are leaving or joining the cluster.
    roster: Arc<Roster>,
    /// The backend for disk faults, if the plan has any.
    pub(super) disks: Option<Arc<dyn Disks>>,
    /// The backend for clock faults, if the plan has any.
    pub(super) clocks: Option<Arc<dyn Clocks>>,
    /// The backend for admin commands, if the target supports any.
    admin: Option<Arc<dyn Admin>>,
    deaths: Deaths,
    /// The client address of each node, starting with n1.
    pub(super) client_addresses: Vec<SocketAddr>,
    deployment: Box<dyn Deployment>,
}

impl DeployedCluster {
    /// Obtains a deployment from the site, and starts the spares that run from the
    /// beginning. Unexpected exits are printed to `live` as they occur.
    pub(super) fn start(
        plan: &Plan,
        setting: &RunSetting,
        cluster: &Arc<ClusterView>,
        live: Arc<Live>,
    ) -> Result<Self, RunError> {
        let parts = &setting.parts;
        let deaths = Deaths::default();
        let roster = Arc::new(Roster::new(cluster.clone()));
        let watchers = Watchers {
            on_exit: exit_handler(
                plan,
                setting,
                live.clone(),
                deaths.clone(),
                roster.clone(),
                cluster,
            ),
            cluster: cluster.clone(),
            live,
        };
        let deployment = setting.site.deploy(plan, setting, watchers)?;

        let Backends {
            network,
            disks,
            clocks,
            ..
        } = deployment.backends();
        let capabilities = plan.capabilities();
        let tasks = Arc::new(Tasks {
            driver: parts.driver.clone(),
            network: network.clone(),
            cluster: cluster.clone(),
            error: setting.declaration_error.clone(),
            state: Mutex::default(),
            runtime: capabilities
                .has_client_programs
                .then(tokio::runtime::Handle::current),
        });

        let nodes = Arc::new(Nodes::new(
            &*deployment,
            tasks,
            plan.cluster.topology(),
            parts.programs.clone(),
        ));
        start_spares(plan, &nodes, &roster)?;

        // These are the kinds of admin command that the target supports with the plan's flags.
        let kinds = parts.target.orders(&plan.cluster.node_flags);
        let admin = (!kinds.is_empty()).then(|| Administration {
            nodes: nodes.clone(),
            roster: roster.clone(),
            kinds,
            is_polled: capabilities.needs_polls_for_admin,
            start_timeout: parts.target.times().serve,
            leaders: Mutex::default(),
        });

        Ok(DeployedCluster {
            client_addresses: addresses(&*network)
                .iter()
                .map(|ip| parts.driver.address(*ip))
                .collect(),
            admin: admin.map(|admin| Arc::new(admin) as Arc<dyn Admin>),
            network,
            nodes,
            roster,
            disks,
            clocks,
            deaths,
            deployment,
        })
    }

    /// Returns names and values that describe the machine, the target and the fault backends in
    /// reports.
    pub(super) fn facts(&self, plan: &Plan, setting: &RunSetting) -> Vec<(String, String)> {
        let target = &setting.parts.target;
        let kernel = fs::read_to_string("/proc/sys/kernel/osrelease");
        let kernel = kernel.map_or("unknown".to_owned(), |text| text.trim().to_owned());
        let flags = &plan.cluster.node_flags;

        let mut all = vec![
            ("ordeal", Some(version::NUMBER.to_owned())),
            ("ordeal commit", version::commit().map(str::to_owned)),
            ("kernel", Some(kernel)),
            ("version", target.version()),
            ("roles", plan.cluster.describe_roles()),
            ("node names", plan.node_names().legend()),
            ("node flags", (!flags.is_empty()).then(|| flags.join(" "))),
        ];
        all.extend(self.deployment.facts());
        let substitute = plan.describe_substitute_leader(target.tells_leader());
        all.push(("leader", substitute));

        let known = |(name, value): (&str, Option<String>)| Some((name.to_owned(), value?));
        all.into_iter().filter_map(known).collect()
    }

    /// Returns the fault backends.
    pub(super) fn fault_backends(&self) -> FaultBackends {
        FaultBackends {
            processes: Some(self.nodes.clone()),
            network: Some(self.network.clone()),
            disks: self.disks.clone(),
            clocks: self.clocks.clone(),
            admin: self.admin.clone(),
        }
    }

    /// See [`Deployment::irregularity`].
    pub(super) fn irregularity(&self) -> Option<(String, String)> {
        self.deployment.irregularity()
    }

    /// See [`Deployment::denials`].
    pub(super) fn denials(&self) -> Vec<Denial> {
        self.deployment.denials()
    }

    /// Returns the requested exits so far that were irregular, with their times on `clock`.
    pub(super) fn requested_exits(&self, clock: RunClock) -> Vec<RequestedExit> {
        let exits = self.deployment.irregular_exits().into_iter();
        Vec::from_iter(exits.map(|exit| RequestedExit {
            time: Time(clock.now().0.saturating_sub(nanos(exit.at.elapsed()))),
            node: exit.node,
            irregularity: exit.irregularity,
            detail: exit.detail,
        }))
    }

    /// Returns the unexpected node exits so far.
    pub(super) fn deaths(&self) -> Vec<NodeExit> {
        self.deaths.lock().clone()
    }

    /// Returns the faults that the backends currently report as active.
    pub(super) fn active_faults(&self) -> ActiveFaults {
        let nodes_with = |predicate: fn(&State) -> bool| {
            let nodes = Node::first(self.network.nodes());
            nodes
                .filter(|node| self.roster.is_member(*node))
                .filter(|node| predicate(&self.nodes.state(*node)))
                .collect()
        };

        let mut down: Vec<Node> =
            nodes_with(|state| matches!(state, State::Absent | State::Ended { .. }));
        down.retain(|node| !self.nodes.is_unused_spare(*node));

        ActiveFaults {
            partitions: self.network.cuts().len(),
            packet_faults: self.network.shapings().len(),
            disk_faults: self
                .disks
                .as_ref()
                .map_or(0, |disks| disks.ailments().len()),
            skewed: self
                .clocks
                .as_ref()
                .map_or(Vec::new(), |clocks| clocks.wrong()),
            paused: nodes_with(|state| matches!(state, State::Paused { .. })),
            down,
        }
    }

    /// See [`Deployment::stop`].
    pub(super) fn stop(&self) -> Result<(), RunError> {
        Ok(self.deployment.stop()?)
    }
}

/// Starts the spares that run from the beginning. Two kinds start only when they are added: those
/// that join without data, and those in a plan with episodes, in which they would mostly be idle.
fn start_spares(plan: &Plan, nodes: &Nodes, roster: &Roster) -> Result<(), RunError> {
    for spare in Node::first(plan.processes()).skip(plan.cluster.nodes.into()) {
        if nodes.lifecycle(spare).joins_empty {
            roster.set(spare, Some(Standing::Outside));
        } else if !plan.faults.has_automatic_classes() {
            nodes.start(spare)?;
        }
    }
    Ok(())
}

/// Returns the function that records a node's unexpected exit.
fn exit_handler(
    plan: &Plan,
    setting: &RunSetting,
    live: Arc<Live>,
    deaths: Deaths,
    roster: Arc<Roster>,
    cluster: &Arc<ClusterView>,
) -> ExitHandler {
    let clock = setting.clock;
    let violation = plan
        .phases
        .stop_on_violation
        .then(|| setting.violation.clone());
    let cluster = cluster.clone();
    let topology = plan.cluster.topology();

    Box::new(move |death| {
        let node = death.node;
        let exit = NodeExit {
            time: clock.now(),
            transition: roster.transition(node),
            has_requested_restart: cluster.revival.is_requested(node),
            process: death,
        };
        deaths.lock().push(exit.clone());

        // Some exits are excused even without a fault. A member that requested a restart gets it
        // here, and a node that is joining or leaving gets it from the administration.
        if Circumstances::during_run(&[]).excuses(Symptom::Exit(&exit)) {
            if exit.has_requested_restart && roster.is_member(node) {
                cluster.revival.grant_request(node);
            }
            return;
        }

        let is_crash = cluster.record_exit(&exit, &topology);
        live.print_death(&exit.process, is_crash);
        let is_new = is_crash && !cluster.revival.is_known(&exit.process);
        if is_new && let Some(violation) = &violation {
            // Only the first violation is kept.
            let _ = violation.set(LiveViolation::on(Axis::Progress, format!("{node} crashed")));
        }
    })
}
