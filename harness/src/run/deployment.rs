//! The cluster under test: its network, processes, disks and clocks.

mod administration;
mod external;
mod machines;
mod nodes;
mod roster;

pub(super) use nodes::Nodes;

use super::RunSetting;
use super::backoff;
use super::cluster_view::ClusterView;
use super::error::RunError;
use super::guard::disk_full_error;
use super::live::Live;
use super::tasks::Tasks;
use crate::evidence::NodeDeath;
use crate::facts::ActiveFaults;
use crate::plan::Plan;
use crate::target::NodeSpec;
use crate::target::system::Description;
use administration::Administration;
use external::Attachment;
use machines::{Hosts, Machines, addresses};
use nix::mount::{MsFlags, mount};
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::{Admin, FaultBackends};
use ordeal_nemesis::clock::{Clocks, VdsoClocks};
use ordeal_nemesis::disk::Disks;
use ordeal_nemesis::network::Network;
use ordeal_nemesis::process::{Lifecycle, NodeCommand, State, UnexpectedExit};
use ordeal_workloads::seed;
use parking_lot::Mutex;
use rand::Rng;
use roster::{Roster, Standing};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

/// The time that a node has to stop gracefully before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// The unexpected node exits so far, shared with the threads that wait for the processes.
type Deaths = Arc<Mutex<Vec<NodeDeath>>>;

/// A running cluster and the fault backends that act on it.
pub(super) struct Deployment {
    pub(super) network: Arc<dyn Network>,
    pub(super) nodes: Arc<Nodes>,
    roster: Arc<Roster>,
    /// The backend for disk faults, if the plan has any.
    pub(super) disks: Option<Arc<dyn Disks>>,
    /// The backend for clock faults, if the plan has any.
    pub(super) clocks: Option<Arc<VdsoClocks>>,
    /// The backend for admin commands, if the target supports any.
    admin: Option<Arc<dyn Admin>>,
    deaths: Deaths,
    /// The client address of each node, starting with n1.
    pub(super) client_addresses: Vec<SocketAddr>,
    hosts: Hosts,
}

impl Deployment {
    /// Creates the network and the fault backends, and starts the spares that run from the
    /// beginning. Unexpected exits are printed to `live` as they occur.
    pub(super) fn start(
        plan: &Plan,
        setting: &RunSetting,
        cluster: &Arc<ClusterView>,
        live: Arc<Live>,
    ) -> Result<Self, RunError> {
        let parts = &setting.parts;
        let (deaths, roster) = (Deaths::default(), Arc::new(Roster::new(cluster.clone())));
        let machines = match &setting.sandbox {
            Some(sandbox) => {
                let records = (deaths.clone(), roster.clone());
                let on_exit = exit_handler(plan, setting, live, records, cluster);
                Machines::in_sandbox(plan, setting, sandbox, on_exit)?
            }
            None => Machines::external(Attachment::start(plan, setting, cluster.clone(), live)?),
        };
        let network = machines.network;
        let (processes, leases): (Arc<dyn Lifecycle>, _) = match &machines.hosts {
            Hosts::Sandbox(processes) => (processes.clone(), None),
            Hosts::External(it) => (it.processes.clone(), Some(it.leases.clone())),
        };
        let tasks = Arc::new(Tasks {
            driver: parts.driver.clone(),
            network: network.clone(),
            cluster: cluster.clone(),
            error: setting.declaration_error.clone(),
            state: Mutex::default(),
            runtime: plan.system.is_some().then(tokio::runtime::Handle::current),
        });
        let nodes = Arc::new(Nodes::new(
            processes,
            leases,
            tasks,
            plan.topology(),
            parts.programs.clone(),
        ));
        start_spares(plan, &nodes, &roster)?;
        let kinds = parts.target.orders(&plan.node_flags);
        let admin = (!kinds.is_empty()).then(|| Administration {
            nodes: nodes.clone(),
            roster: roster.clone(),
            kinds,
            is_polled: plan.system.is_some(),
            start_timeout: parts.target.times().serve,
            leaders: Mutex::default(),
        });
        Ok(Deployment {
            client_addresses: addresses(&*network)
                .iter()
                .map(|ip| parts.driver.address(*ip))
                .collect(),
            admin: admin.map(|admin| Arc::new(admin) as Arc<dyn Admin>),
            network,
            nodes,
            roster,
            disks: machines.disks,
            clocks: machines.clocks,
            deaths,
            hosts: machines.hosts,
        })
    }

    /// Returns names and values that describe the machine, the target and the fault backends in
    /// reports.
    pub(super) fn facts(&self, plan: &Plan, setting: &RunSetting) -> Vec<(String, String)> {
        let target = &setting.parts.target;
        let kernel = fs::read_to_string("/proc/sys/kernel/osrelease");
        let kernel = kernel.map_or("unknown".to_owned(), |text| text.trim().to_owned());
        let backoff = if self.network.bounds_tcp_backoff() {
            format!(
                "at most {} s on every node",
                backoff::bound_for(plan).as_secs()
            )
        } else {
            "unbounded; the delay after each partition is measured".to_owned()
        };
        let disks = setting
            .disks
            .map_or("real".to_owned(), |kind| kind.to_string());
        let clocks = match self.clocks {
            Some(_) => "simulated in the vDSO of each process",
            None => "real",
        };
        let flags = &plan.node_flags;
        let mut all = vec![
            ("ordeal", Some(env!("CARGO_PKG_VERSION").to_owned())),
            ("kernel", Some(kernel)),
            ("version", target.version()),
            ("roles", plan.describe_roles()),
            ("node flags", (!flags.is_empty()).then(|| flags.join(" "))),
        ];
        match &self.hosts {
            Hosts::Sandbox(_) => all.extend([
                ("network", Some(self.network.mechanism())),
                ("TCP back-off", Some(backoff)),
                ("processes", Some("signals, sent through pidfds".to_owned())),
                ("disks", Some(disks)),
                ("clocks", Some(clocks.to_owned())),
            ]),
            Hosts::External(attachment) => all.extend(attachment.facts.clone()),
        }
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
            clocks: self.clocks.clone().map(|clocks| clocks as Arc<dyn Clocks>),
            admin: self.admin.clone(),
        }
    }

    /// Returns a report entry if the backends did not do exactly what the faults' records say, as
    /// when the network drops packets that no fault was meant to drop.
    pub(super) fn irregularity(&self) -> Option<(String, String)> {
        if let Hosts::External(attachment) = &self.hosts {
            return attachment.warnings();
        }
        let lost = self.network.lost_unasked().filter(|lost| *lost > 0)?;
        let value = format!("{lost} packets dropped because the machine was overloaded");
        Some(("unplanned packet loss".to_owned(), value))
    }

    /// Returns the unexpected node exits so far.
    pub(super) fn deaths(&self) -> Vec<NodeDeath> {
        self.deaths.lock().clone()
    }

    /// Returns the faults that the backends currently report as active.
    pub(super) fn active_faults(&self) -> ActiveFaults {
        let nodes_with = |predicate: fn(&State) -> bool| {
            let nodes = Node::first(self.network.nodes());
            nodes
                .filter(|node| self.roster.get(*node).is_none())
                .filter(|node| predicate(&self.nodes.state(*node)))
                .collect()
        };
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
            down: nodes_with(|state| matches!(state, State::Absent | State::Ended { .. })),
        }
    }

    /// Stops all nodes concurrently, killing any that do not stop gracefully. Then removes the
    /// simulated disks and leaves their contents in the nodes' data directories. An external
    /// cluster keeps running.
    pub(super) fn stop(&self) -> Result<(), RunError> {
        let Hosts::Sandbox(processes) = &self.hosts else {
            return Ok(());
        };
        std::thread::scope(|scope| {
            for node in Node::first(self.network.nodes()) {
                // Stopping fails if the node has already exited, and that exit is recorded.
                scope.spawn(move || drop(processes.stop(node, STOP_TIMEOUT)));
            }
        });
        if let Some(disks) = &self.disks {
            disks.unload()?;
        }
        Ok(())
    }
}

/// Writes the target's files and the host names into the run directory.
fn prepare_files(
    plan: &Plan,
    setting: &RunSetting,
    addresses: &[Ipv4Addr],
) -> Result<(), RunError> {
    let programs = &setting.parts.programs;
    let prepared = programs.begin(setting.directory.path(), addresses, plan.nodes);
    prepared.map_err(RunError::Unfit)?;
    if plan.system.as_ref().is_some_and(Description::has_own_hosts) {
        name_hosts(setting, addresses).map_err(RunError::Hosts)?;
    }
    Ok(())
}

/// Starts the spares, except for those that start when they are added to the cluster.
fn start_spares(plan: &Plan, nodes: &Nodes, roster: &Roster) -> Result<(), RunError> {
    for spare in Node::first(plan.processes()).skip(plan.nodes.into()) {
        if nodes.lifecycle(spare).joins_empty {
            roster.set(spare, Some(Standing::Outside));
        } else {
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
    (deaths, roster): (Deaths, Arc<Roster>),
    cluster: &Arc<ClusterView>,
) -> impl Fn(UnexpectedExit) + Send + Sync + use<> {
    let (clock, directory, disks) = (setting.clock, setting.directory.clone(), setting.disks);
    let violation = plan.stop_on_violation.then(|| setting.violation.clone());
    let (cluster, topology) = (cluster.clone(), plan.topology());
    move |death| {
        if let Some(full) = disk_full_error(&death, disks, &directory) {
            directory.alarm().raise(full);
        }
        if roster.get(death.node).is_none() {
            live.print_death(&death);
            let (time, node) = (clock.now(), death.node);
            deaths.lock().push(NodeDeath { time, death });
            if cluster.record_exit(node, &topology)
                && let Some(violation) = &violation
            {
                drop(violation.set(format!("{node} crashed")));
            }
        }
    }
}

/// Adds the nodes' names to `/etc/hosts`, within the sandbox's mount namespace only.
fn name_hosts(setting: &RunSetting, addresses: &[Ipv4Addr]) -> io::Result<()> {
    let (hosts, path) = ("/etc/hosts", setting.directory.file("hosts"));
    let lines = (1..)
        .zip(addresses)
        .map(|(id, ip)| format!("{ip} {}\n", Node(id)));
    fs::write(
        &path,
        [lines.collect::<String>().into_bytes(), fs::read(hosts)?].concat(),
    )?;
    let none = None::<&str>;
    Ok(mount(Some(&path), hosts, none, MsFlags::MS_BIND, none)?)
}

/// Creates the clock fault backend, if the plan has clock faults. Otherwise, no code is injected
/// into the nodes.
fn clocks(plan: &Plan) -> Option<Arc<VdsoClocks>> {
    plan.sets_clocks()
        .then(|| Arc::new(VdsoClocks::new(Node::first(plan.processes()))))
}

fn commands(
    plan: &Plan,
    setting: &RunSetting,
    addresses: &[Ipv4Addr],
) -> Result<BTreeMap<Node, NodeCommand>, RunError> {
    let cluster = setting.directory.name();
    let mut commands = BTreeMap::new();
    for node in Node::first(plan.processes()) {
        let directory = setting.directory.node(node)?;
        let data_dir = directory.join("data");
        let program = setting.parts.programs.command(&NodeSpec {
            id: node.0,
            addresses,
            members: plan.nodes,
            cluster: &cluster,
            data_dir: &data_dir,
            seed: seed::derive(plan.seed, "node", u64::from(node.0)).next_u64(),
            defects: &plan.defects,
            binary: plan.node_binary.as_deref(),
            flags: &plan.node_flags,
        });
        let command = NodeCommand {
            program: program.program,
            args: program.args.into_iter().map(Into::into).collect(),
            env: Vec::new(),
            cwd: directory,
            log: setting.directory.node_log(node),
        };
        commands.insert(node, command);
    }
    Ok(commands)
}
