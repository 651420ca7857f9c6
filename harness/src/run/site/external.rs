//! Attaches a run to an external cluster, and leaves that cluster healed however the run ends.

use crate::external::{
    Commands, ExternalNetwork, ExternalProcesses, Leases, Reservation, UndoLog, Warn,
};
use crate::output::console::print_error_line;
use crate::output::shell::quoted_path;
use crate::plan::{ExternalFaults, Plan};
use crate::run::cluster_view::ClusterView;
use crate::run::deployment::{Backends, Deployment, Fact, UndoRecorder};
use crate::run::error::RunError;
use crate::run::live::Live;
use crate::run::load_monitor::{CpuMeter, meter_of_this_process};
use crate::run::setting::{RunSetting, Site, Watchers};
use crate::target::ClientError;
use crate::target::system::{External, key_prefix};
use ordeal_nemesis::Node;
use ordeal_nemesis::disk::DiskError;
use ordeal_nemesis::network::Namespace;
use parking_lot::Mutex;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

/// The interval between attempts to reserve the nodes.
const RESERVE_INTERVAL: Duration = Duration::from_millis(200);

/// The hosts on which an external cluster already runs.
pub(crate) struct ExternalSite;

impl Site for ExternalSite {
    fn deploy(
        &self,
        plan: &Plan,
        setting: &RunSetting,
        Watchers { cluster, live, .. }: Watchers,
    ) -> Result<Box<dyn Deployment>, RunError> {
        Ok(Box::new(Attachment::start(plan, setting, cluster, live)?))
    }

    fn cpu_meter(&self) -> CpuMeter {
        // Without a pid namespace, most other processes are unrelated.
        meter_of_this_process()
    }
}

/// A run's use of an external cluster. Dropping it heals the remaining faults.
struct Attachment {
    network: Arc<ExternalNetwork>,
    processes: Arc<ExternalProcesses>,
    /// The active faults, which must be healed before the run ends.
    leases: Arc<Leases>,
    /// The names and values that describe the cluster in reports.
    facts: Vec<Fact>,
    /// The warnings about faults, for which their records have no field.
    warnings: Arc<Mutex<Vec<String>>>,
    /// The command that heals what this process cannot.
    heal_command: String,
    /// Keeps other runs from using the same nodes until it is dropped.
    _reservation: Reservation,
}

impl Attachment {
    /// Waits until no other run uses the nodes, and checks that the plan's faults are possible.
    fn start(
        plan: &Plan,
        setting: &RunSetting,
        cluster: Arc<ClusterView>,
        live: Arc<Live>,
    ) -> Result<Self, RunError> {
        let described = plan.cluster.system.as_ref().zip(plan.cluster.external());
        let (system, external) = described.expect("the plan describes an external cluster");
        let parts = &setting.parts;
        let directory = &setting.directory;
        let unfit = |message| RunError::Unfit(ClientError::new(message));

        let addresses = external.resolve().map_err(unfit)?;
        let programs = &parts.programs;
        let begun = programs.begin(directory.path(), &addresses, plan.cluster.nodes);
        begun.map_err(RunError::Unfit)?;
        for node in Node::first(plan.cluster.nodes) {
            // This creates the node's directory.
            directory.node(node)?;
        }

        let address = |ip: &Ipv4Addr| parts.driver.address(*ip);
        let nodes = Vec::from_iter(addresses.iter().map(address));
        let reservation = reserve(&nodes, setting, &live)?;

        let commands = Commands {
            driver: parts.driver.clone(),
            addresses: addresses.clone(),
            runtime: tokio::runtime::Handle::current(),
        };
        let faults = ExternalFaults::of(plan).expect("the plan describes an external cluster");
        let checked = commands.check(&faults.classes);
        checked.map_err(RunError::Declaration)?;

        // The undo log lets `ordeal heal` remove the faults of a run that was killed.
        let log = UndoLog::open(directory.path());
        let log = log.map_err(directory.error_context("create a log in", directory.path()))?;
        let prefix = key_prefix(directory.path());
        let heal_command = format!("ordeal heal {}", quoted_path(directory.path()));
        live.log("keys", format!("all start with {prefix}"));
        if plan.has_external_faults() {
            live.log("undo", format!("if this run is killed: {heal_command}"));
        }

        // Each distinct warning about a fault is logged once, and kept for the report.
        let warnings = Arc::<Mutex<Vec<String>>>::default();
        let collected = warnings.clone();
        let warn: Warn = Box::new(move |message| {
            let mut all = collected.lock();
            if !all.contains(&message) {
                live.log("warning", &message);
                all.push(message);
            }
        });

        let facts = facts(plan, external, &nodes, &prefix);
        let leases = Arc::new(Leases::new(commands, log, prefix, external.expiry(), warn));
        let has_responded = Box::new(move |node, since| cluster.has_responded_since(node, since));
        let timeout = system.command_timeout();
        let processes = ExternalProcesses::new(leases.clone(), timeout, has_responded);
        let namespace = Namespace::of_this_process().map_err(ClientError::new)?;
        Ok(Attachment {
            network: Arc::new(ExternalNetwork::new(leases.clone(), addresses, namespace)),
            processes: Arc::new(processes),
            leases,
            facts,
            warnings,
            heal_command,
            _reservation: reservation,
        })
    }
}

impl Deployment for Attachment {
    fn backends(&self) -> Backends {
        Backends {
            processes: self.processes.clone(),
            network: self.network.clone(),
            disks: None,
            clocks: None,
        }
    }

    fn facts(&self) -> Vec<Fact> {
        self.facts.clone()
    }

    fn controls_starts(&self) -> bool {
        false
    }

    fn undo_recorder(&self) -> Option<UndoRecorder> {
        let leases = self.leases.clone();
        Some(Arc::new(move |step, run| leases.log_custom(step, run)))
    }

    /// Leaves the cluster running.
    fn stop(&self) -> Result<(), DiskError> {
        Ok(())
    }

    fn irregularity(&self) -> Option<(String, String)> {
        let warnings = self.warnings.lock();
        (!warnings.is_empty()).then(|| ("fault warnings".to_owned(), warnings.join(". ")))
    }
}

impl Drop for Attachment {
    fn drop(&mut self) {
        let failures = self.leases.close();
        for failure in &failures {
            print_error_line(format_args!("ordeal: {failure}"));
        }
        if !failures.is_empty() {
            let command = &self.heal_command;
            print_error_line(format_args!("ordeal: to try again, run: {command}"));
        }
    }
}

/// Blocks until no other run uses `nodes`, and reserves them.
fn reserve(
    nodes: &[SocketAddr],
    setting: &RunSetting,
    live: &Live,
) -> Result<Reservation, RunError> {
    let failed = |error| ClientError::new(format!("cannot reserve the external nodes: {error}"));
    let mut has_waited = false;
    while !setting.interrupt.is_requested() {
        if let Some(reservation) = Reservation::try_new(nodes).map_err(failed)? {
            return Ok(reservation);
        }
        if !has_waited {
            has_waited = true;
            live.log("waiting", "another run is using these nodes");
        }
        std::thread::sleep(RESERVE_INTERVAL);
    }
    Err(RunError::InterruptedEarly)
}

fn facts(plan: &Plan, external: &External, addresses: &[SocketAddr], prefix: &str) -> Vec<Fact> {
    let nodes = (1..).zip(addresses.iter().zip(&external.nodes));
    let nodes = nodes.map(|(id, (at, node))| format!("n{id} {at} ({})", node.host()));
    let unknown = || "none by ordeal; those of other tools are not recorded".to_owned();
    vec![
        ("external nodes", Some(Vec::from_iter(nodes).join(", "))),
        ("key prefix", Some(prefix.to_owned())),
        ("faults", (!plan.has_external_faults()).then(unknown)),
        (
            "fault expiry",
            ExternalFaults::of(plan).and_then(|faults| faults.describe_expiry()),
        ),
    ]
}
