//! Deploys a cluster in namespaces on this machine.

use crate::plan::Plan;
use crate::run::backoff;
use crate::run::deployment::{Backends, Deployment, ExitHandler, Fact, addresses};
use crate::run::disks::DiskKind;
use crate::run::error::RunError;
use crate::run::guard::disk_full_error;
use crate::run::load_monitor::{CpuMeter, meter_of_all_processes};
use crate::run::setting::{RunSetting, Site, Watchers};
use crate::target::NodeSpec;
use nix::mount::{MsFlags, mount};
use ordeal_nemesis::Node;
use ordeal_nemesis::clock::{Clocks, VdsoClocks};
use ordeal_nemesis::disk::{DiskError, Disks};
use ordeal_nemesis::network::{Backend, Network};
use ordeal_nemesis::process::{NodeCommand, Processes, SpawnOptions, UnexpectedExit};
use ordeal_nemesis::sandbox::Sandbox;
use ordeal_workloads::seed;
use rand::Rng;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

/// The time that a node has to stop gracefully before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// The namespaces that contain this process, and the backends that were selected in them.
pub(crate) struct SandboxSite {
    pub(crate) sandbox: Sandbox,
    pub(crate) network: Backend,
    /// The disk backend, if the plan has disk faults or asks for a real file system.
    pub(crate) disks: Option<DiskKind>,
}

impl Site for SandboxSite {
    fn deploy(
        &self,
        plan: &Plan,
        setting: &RunSetting,
        watchers: Watchers,
    ) -> Result<Box<dyn Deployment>, RunError> {
        let sandbox = &self.sandbox;
        let network = self
            .network
            .create(sandbox, plan.processes(), plan.tcp_backoff)?;
        let network: Arc<dyn Network> = network.into();
        let addresses = addresses(&*network);
        prepare_files(plan, setting, &addresses)?;
        let commands = commands(plan, setting, &addresses)?;
        let clocks = clocks(plan);
        let create =
            |kind: DiskKind| kind.create(plan, sandbox, &setting.directory, clocks.clone());
        let (disks, prepare) = self.disks.map(create).transpose()?.unzip();
        let options = SpawnOptions {
            prepare: backoff::with_backoff_hook(plan, &network, prepare.flatten()),
            clocks: clocks.clone(),
        };
        let on_exit = self.watch_disk_space(setting, watchers.on_exit);
        let processes = Processes::with_options(&*network, commands, on_exit, &options);
        Ok(Box::new(Namespaces {
            facts: self.facts(plan, &*network),
            processes: Arc::new(processes),
            network,
            disks,
            clocks,
        }))
    }

    fn cpu_meter(&self) -> CpuMeter {
        meter_of_all_processes()
    }

    fn has_private_namespaces(&self) -> bool {
        true
    }
}

impl SandboxSite {
    /// Returns a handler that aborts the run if a node exited for lack of real disk space, and then
    /// calls `on_exit`.
    fn watch_disk_space(
        &self,
        setting: &RunSetting,
        on_exit: ExitHandler,
    ) -> impl Fn(UnexpectedExit) + Send + Sync + use<> {
        let (directory, disks) = (setting.directory.clone(), self.disks);
        move |death| {
            if let Some(full) = disk_full_error(&death, disks, &directory) {
                directory.alarm().raise(full);
            }
            on_exit(death);
        }
    }

    fn facts(&self, plan: &Plan, network: &dyn Network) -> Vec<Fact> {
        let backoff = if network.bounds_tcp_backoff() {
            let bound = backoff::bound_for(plan).as_secs();
            format!("at most {bound} s on every node")
        } else {
            "unbounded; the delay after each partition is measured".to_owned()
        };
        let disks = self
            .disks
            .map_or("real".to_owned(), |kind| kind.to_string());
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
}

/// One network namespace per node, and the processes in them.
struct Namespaces {
    processes: Arc<Processes>,
    network: Arc<dyn Network>,
    disks: Option<Arc<dyn Disks>>,
    clocks: Option<Arc<VdsoClocks>>,
    facts: Vec<Fact>,
}

impl Deployment for Namespaces {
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

/// Writes the target's files and the host names into the run directory.
fn prepare_files(
    plan: &Plan,
    setting: &RunSetting,
    addresses: &[Ipv4Addr],
) -> Result<(), RunError> {
    let programs = &setting.parts.programs;
    let prepared = programs.begin(setting.directory.path(), addresses, plan.nodes);
    prepared.map_err(RunError::Unfit)?;
    if plan.capabilities().needs_host_names {
        name_hosts(setting, addresses).map_err(RunError::Hosts)?;
    }
    Ok(())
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
