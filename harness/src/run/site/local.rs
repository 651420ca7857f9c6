//! The parts of a deployment on this machine that do not depend on namespaces.

use crate::plan::Plan;
use crate::run::backoff;
use crate::run::deployment::{Backends, Deployment, ExitHandler, Fact};
use crate::run::disks::DiskKind;
use crate::run::error::RunError;
use crate::run::guard::disk_full_error;
use crate::run::setting::RunSetting;
use crate::target::NodeSpec;
use ordeal_nemesis::Node;
use ordeal_nemesis::clock::{Clocks, VdsoClocks};
use ordeal_nemesis::disk::{DiskError, Disks};
use ordeal_nemesis::network::Network;
use ordeal_nemesis::process::{NodeCommand, Processes, UnexpectedExit};
use ordeal_workloads::seed;
use rand::Rng;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

/// The time that a node has to stop gracefully before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// The network of the nodes, and their processes.
pub(super) struct LocalMachines {
    pub(super) processes: Arc<Processes>,
    pub(super) network: Arc<dyn Network>,
    pub(super) disks: Option<Arc<dyn Disks>>,
    pub(super) clocks: Option<Arc<VdsoClocks>>,
    pub(super) facts: Vec<Fact>,
}

impl Deployment for LocalMachines {
    fn backends(&self) -> Backends {
        Backends {
            processes: self.processes.clone(),
            network: self.network.clone(),
            disks: self.disks.clone(),
            clocks: self.clocks.clone().map(|clocks| clocks as Arc<dyn Clocks>),
        }
    }

    fn facts(&self) -> Vec<Fact> {
        self.facts.clone()
    }

    fn irregularity(&self) -> Option<(String, String)> {
        let lost = self.network.lost_unasked().filter(|lost| *lost > 0)?;
        let value = format!("{lost} packets dropped because the machine was overloaded");
        Some(("unplanned packet loss".to_owned(), value))
    }

    /// Stops all nodes concurrently, killing any that do not stop gracefully. Then removes the
    /// simulated disks.
    fn stop(&self) -> Result<(), DiskError> {
        let processes = &self.processes;
        std::thread::scope(|scope| {
            for node in Node::first(self.network.nodes()) {
                // Stopping fails if the node has already exited, and that exit is recorded.
                scope.spawn(move || drop(processes.stop(node, STOP_TIMEOUT)));
            }
        });
        self.disks.iter().try_for_each(|disks| disks.unload())
    }
}

/// Returns a handler that aborts the run if a node exited for lack of real disk space, and then
/// calls `on_exit`.
pub(super) fn watch_disk_space(
    setting: &RunSetting,
    disks: Option<DiskKind>,
    on_exit: ExitHandler,
) -> impl Fn(UnexpectedExit) + Send + Sync + use<> {
    let directory = setting.directory.clone();
    move |death| {
        if let Some(full) = disk_full_error(&death, disks, &directory) {
            directory.alarm().raise(full);
        }
        on_exit(death);
    }
}

/// Returns the entries that describe the backends in reports.
pub(super) fn facts(plan: &Plan, network: &dyn Network, disks: Option<DiskKind>) -> Vec<Fact> {
    let backoff = if network.bounds_tcp_backoff() {
        let bound = backoff::bound_for(plan).as_secs();
        format!("at most {bound} s on every node")
    } else {
        "unbounded; the delay after each partition is measured".to_owned()
    };
    let disks = disks.map_or("real".to_owned(), |kind| kind.to_string());
    let clocks = if plan.sets_clocks() {
        "simulated in the vDSO of each process"
    } else {
        "real"
    };
    vec![
        ("network", Some(network.mechanism())),
        ("TCP back-off", Some(backoff)),
        ("processes", Some("signals, sent through pidfds".to_owned())),
        ("disks", Some(disks)),
        ("clocks", Some(clocks.to_owned())),
    ]
}

/// Creates the clock fault backend, if the plan has clock faults. Otherwise, no code is injected
/// into the nodes.
pub(super) fn clocks(plan: &Plan) -> Option<Arc<VdsoClocks>> {
    plan.sets_clocks()
        .then(|| Arc::new(VdsoClocks::new(Node::first(plan.processes()))))
}

pub(super) fn commands(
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
