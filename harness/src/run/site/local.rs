//! Deploys a cluster on this machine.
//!
//! Normally each node gets its own network namespace. Without the privileges for that, the nodes
//! use the loopback interface. A *relay* in the harness then carries their traffic and injects the
//! network faults, and the run recognizes its processes by a *mark* that they inherit.

use crate::finding::facts::DeniedCalls;
use crate::output::console::print_error_line;
use crate::plan::Plan;
use crate::run::backoff;
use crate::run::deployment::{Backends, Deployment, Fact, addresses};
use crate::run::destruction::ReportedDisks;
use crate::run::disks::{DiskKind, seccomp_disks};
use crate::run::error::RunError;
use crate::run::event_files::EventFiles;
use crate::run::guard::disk_full_error;
use crate::run::load_monitor::{CpuMeter, meter_of};
use crate::run::reboot::machines;
use crate::run::setting::{RunSetting, Site, Watchers};
use crate::run::shared_memory::{SharedMemory, needed_entries};
use crate::store::{add_host_names, add_machine_name};
use crate::target::{ClientError, NODE_IP_VARIABLE, NodeSpec};
use ordeal_nemesis::Node;
use ordeal_nemesis::clock::{Clocks, VdsoClocks};
use ordeal_nemesis::disk::{DiskError, Disks};
use ordeal_nemesis::internal::{
    Denial, Localhost, Mark, Relay, create_routing_relay, route_localhost,
};
use ordeal_nemesis::network::{Backend, Network};
use ordeal_nemesis::process::internal::IrregularExit;
use ordeal_nemesis::process::{NodeCommand, Processes, SpawnOptions, UnexpectedExit};
use ordeal_nemesis::sandbox::Sandbox;
use ordeal_workloads::seed;
use rand::Rng;
use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

/// The time that a node has to stop gracefully before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// The sandbox that contains this process and the nodes.
pub(crate) enum Isolation {
    /// Namespaces, with the network backend that was selected in them.
    Namespaces(Sandbox, Backend),
    /// The mark of the run's processes.
    Unprivileged(Mark),
}

/// This machine, and the backends that were selected on it.
pub(crate) struct LocalSite {
    pub(crate) isolation: Isolation,
    /// The disk backend, if the plan's faults use one or it asks for a real file system.
    pub(crate) disks: Option<DiskKind>,
}

impl LocalSite {
    /// Returns the mark of the run's processes, if no pid namespace contains them.
    pub(crate) fn mark(&self) -> Option<Mark> {
        match &self.isolation {
            Isolation::Namespaces(..) => None,
            Isolation::Unprivileged(mark) => Some(*mark),
        }
    }

    fn create_network(
        &self,
        plan: &Plan,
        setting: &RunSetting,
        clocks: Option<Arc<VdsoClocks>>,
        localhost: Option<&Arc<Localhost>>,
    ) -> Result<CreatedNetwork, RunError> {
        let nodes = plan.processes();
        Ok(match &self.isolation {
            Isolation::Namespaces(sandbox, backend) => CreatedNetwork {
                network: backend
                    .create(sandbox, nodes, plan.backends.tcp_backoff)?
                    .into(),
                relay: None,
                disks: None,
            },
            Isolation::Unprivileged(mark) => {
                let disks = self.disks.map(|_| seccomp_disks(plan, &setting.directory));
                let disks = disks.transpose()?.map(Arc::new);
                let relay = create_routing_relay(*mark, nodes, disks.clone(), clocks, localhost)?;
                let relay = Arc::new(relay);
                CreatedNetwork {
                    network: relay.clone(),
                    relay: Some(relay),
                    disks: disks.map(|disks| disks as Arc<dyn Disks>),
                }
            }
        })
    }
}

/// The network of a run, before any node has started.
struct CreatedNetwork {
    network: Arc<dyn Network>,
    /// The same object as `network`, in a run without namespaces.
    relay: Option<Arc<Relay>>,
    /// The disk backend of a run without namespaces, which must exist before the relay does.
    disks: Option<Arc<dyn Disks>>,
}

/// Returns true if the process `pid` has the run's `mark`. A run without one has a pid namespace,
/// in which no other process is visible.
fn is_of_run(mark: Option<Mark>, pid: i32) -> bool {
    mark.is_none_or(|mark| mark.includes(pid))
}

impl Site for LocalSite {
    fn deploy(
        &self,
        plan: &Plan,
        setting: &RunSetting,
        watchers: Watchers,
    ) -> Result<Box<dyn Deployment>, RunError> {
        let nodes = plan.processes();
        let disk_kind = self.disks;
        let directory = setting.directory.clone();

        // Without clock faults, no code is injected into the nodes.
        let clocks = || Arc::new(VdsoClocks::new(Node::first(nodes)));
        let clocks = plan.sets_clocks().then(clocks);

        let localhost = shared_localhost(plan, setting);
        let CreatedNetwork {
            network,
            relay,
            mut disks,
        } = self.create_network(plan, setting, clocks.clone(), localhost.as_ref())?;

        let addresses = addresses(&*network);
        prepare_files(plan, setting, &addresses)?;
        if let Some(localhost) = &localhost {
            let port = |ip: &Ipv4Addr| setting.parts.driver.address(*ip).port();
            localhost.set_client_ports(&Vec::from_iter(addresses.iter().map(port)));
        }
        let event_files = EventFiles::create(plan, &directory, &watchers.cluster.protocol_traps)?;
        let mut commands = commands(plan, setting, &addresses)?;

        // In namespaces, nodes get their own mounts. Otherwise they share this machine's ports.
        let mut shared_memory = None;
        let mut prepare = None;
        if let Isolation::Namespaces(sandbox, _) = &self.isolation {
            shared_memory = own_shared_memory(plan, &commands);
            let create = |kind: DiskKind| kind.create(plan, sandbox, &directory, clocks.clone());
            let (created, intercepting) = disk_kind.map(create).transpose()?.unzip();
            disks = created;
            let (intercepting, clocks) = (intercepting.flatten(), clocks.clone());
            prepare = match &localhost {
                Some(shared) => Some(route_localhost(shared, &*network, intercepting, clocks)),
                None => intercepting.map(|disks| disks.into_hook(clocks)),
            };
        } else {
            for (command, ip) in commands.values_mut().zip(addresses) {
                check_port(setting.parts.driver.address(ip)).map_err(RunError::Unfit)?;
                let variable = (NODE_IP_VARIABLE.into(), ip.to_string().into());
                command.env.push(variable);
            }
        }
        let disks = disks.map(|disks| ReportedDisks::wrap(disks, directory.clone()));

        let machines = machines(plan, &commands);
        let prepare = backoff::with_backoff_hook(plan, &network, prepare);
        let options = SpawnOptions {
            prepare: Some(event_files.with_variable(prepare)),
            clocks: clocks.clone(),
        };

        // An exit because the real disk is full is not the target's failure, and aborts the run.
        let exit_relay = relay.clone();
        let on_exit = move |mut exit: UnexpectedExit| {
            mention_denials(&mut exit, exit_relay.as_deref());
            if let Some(full) = disk_full_error(&exit, disk_kind, &directory) {
                directory.alarm().raise(full);
            }
            (watchers.on_exit)(exit);
        };
        let processes = Processes::with_options(&*network, commands, on_exit, &options);
        let processes = processes.with_machines(machines);

        Ok(Box::new(LocalMachines {
            facts: facts(plan, &*network, disk_kind),
            processes: Arc::new(processes),
            network,
            relay,
            disks,
            clocks,
            event_files,
            _shared_memory: shared_memory,
        }))
    }

    fn cpu_meter(&self) -> CpuMeter {
        let mark = self.mark();
        meter_of(move |pid| is_of_run(mark, pid))
    }

    fn processes(&self) -> Vec<i32> {
        let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
        let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        pids.filter(|pid| is_of_run(self.mark(), *pid)).collect()
    }

    fn has_local_nodes(&self) -> bool {
        true
    }

    fn has_private_namespaces(&self) -> bool {
        self.mark().is_none()
    }
}

/// The network of the nodes, and their processes.
struct LocalMachines {
    processes: Arc<Processes>,
    network: Arc<dyn Network>,
    /// The same object as `network`, in a run without namespaces.
    relay: Option<Arc<Relay>>,
    disks: Option<Arc<dyn Disks>>,
    clocks: Option<Arc<VdsoClocks>>,
    facts: Vec<Fact>,
    event_files: EventFiles,
    /// The last field, so that it is dropped after the backends.
    _shared_memory: Option<SharedMemory>,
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

    fn denials(&self) -> Vec<Denial> {
        self.relay
            .as_deref()
            .map(Relay::denials)
            .unwrap_or_default()
    }

    fn irregular_exits(&self) -> Vec<IrregularExit> {
        self.processes.irregular_exits()
    }

    /// Stops all nodes concurrently, killing any that do not stop gracefully. Then removes the
    /// mounts.
    fn stop(&self) -> Result<(), DiskError> {
        let processes = &self.processes;
        std::thread::scope(|scope| {
            for node in Node::first(self.network.nodes()) {
                // Stopping fails if the node has already exited, and that exit is recorded.
                scope.spawn(move || drop(processes.stop(node, STOP_TIMEOUT)));
            }
        });
        self.event_files.unmount();
        self.disks.iter().try_for_each(|disks| disks.unload())
    }
}

/// Returns the table of the nodes' ports, if their commands were written for one machine.
fn shared_localhost(plan: &Plan, setting: &RunSetting) -> Option<Arc<Localhost>> {
    if !plan.cluster.system.as_ref()?.has_literal_commands() {
        return None;
    }
    let error = setting.declaration_error.clone();
    Some(Localhost::new(move |conflict| {
        error.raise(format!(
            "{conflict}; give each node its own port in `commands`"
        ));
    }))
}

/// Adds the socket calls that the relay has refused to the message of `exit`, because they may be
/// its cause. A run that ends during startup has no verdict that could name them.
fn mention_denials(exit: &mut UnexpectedExit, relay: Option<&Relay>) {
    let denials = relay.map(Relay::denials).unwrap_or_default();
    if denials.is_empty() {
        return;
    }
    let denied = DeniedCalls { denials };
    exit.panic = Some(match exit.panic.take() {
        Some(panic) => format!("{panic}; earlier, {denied}"),
        None => denied.to_string(),
    });
}

/// Returns the entries that describe the backends in reports.
fn facts(plan: &Plan, network: &dyn Network, disks: Option<DiskKind>) -> Vec<Fact> {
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

/// Writes the target's files and the host names into the run directory.
fn prepare_files(
    plan: &Plan,
    setting: &RunSetting,
    addresses: &[Ipv4Addr],
) -> Result<(), RunError> {
    let programs = &setting.parts.programs;
    let prepared = programs.begin(setting.directory.path(), addresses, plan.cluster.nodes);
    prepared.map_err(RunError::Unfit)?;
    if plan.capabilities().needs_host_names {
        name_hosts(setting, addresses).map_err(RunError::Hosts)?;
    } else if setting.site.has_private_namespaces()
        && let Err(error) = add_machine_name(setting.directory.path())
    {
        // Few nodes use the name, so a machine that forbids the mount can still run the others.
        print_error_line(format!(
            "ordeal: warning: cannot add this machine's name to the nodes' /etc/hosts: {error}; \
             if they use that name, map it to 127.0.1.1 there"
        ));
    }
    Ok(())
}

/// Gives the run its own `/dev/shm`, or warns that it cannot.
fn own_shared_memory(plan: &Plan, commands: &BTreeMap<Node, NodeCommand>) -> Option<SharedMemory> {
    SharedMemory::mount(&needed_entries(plan, commands)).unwrap_or_else(|error| {
        print_error_line(format!(
            "ordeal: warning: cannot give the run its own /dev/shm: {error}; remove the files \
             that the nodes leave there"
        ));
        None
    })
}

/// Adds the nodes' names to `/etc/hosts`, within the sandbox's mount namespace only.
fn name_hosts(setting: &RunSetting, addresses: &[Ipv4Addr]) -> io::Result<()> {
    let numbered = (1..).zip(addresses);
    let lines = numbered.map(|(id, ip)| format!("{ip} {}\n", Node(id)));
    add_host_names(setting.directory.path(), &String::from_iter(lines))
}

/// Fails if another program listens on the port of `address` on all interfaces. It would receive
/// the clients' requests.
fn check_port(address: SocketAddr) -> Result<(), ClientError> {
    TcpListener::bind(address).map(drop).map_err(|error| {
        ClientError::new(format!(
            "cannot use port {}: {error}; without namespaces, the nodes share this machine's \
             ports, so choose another one, or stop the program that listens on all addresses",
            address.port()
        ))
    })
}

/// Returns the command that starts each node, including the spares.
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
            members: plan.cluster.nodes,
            cluster: &cluster,
            data_dir: &data_dir,
            seed: seed::derive(plan.seed, "node", u64::from(node.0)).next_u64(),
            defects: &plan.cluster.defects,
            binary: plan.cluster.node_binary.as_deref(),
            flags: &plan.cluster.node_flags,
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
