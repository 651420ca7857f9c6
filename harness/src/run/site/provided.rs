//! Runs a plan on nodes that the caller provides, such as the simulated cluster of the tests.
//!
//! The provider replaces the target's programs and clients. The target's description, its
//! `target.toml`, still supplies the roles, the timeouts, the log patterns and the names of its
//! commands.

use crate::evidence::CpuTime;
use crate::plan::Plan;
use crate::run::deployment::{Deployment, ExitHandler};
use crate::run::error::RunError;
use crate::run::load_monitor::CpuMeter;
use crate::run::setting::{RunSetting, Site, Watchers};
use crate::target::parts::{
    Driver, NodePrograms, Parts, Recipient, RoleLifecycle, StatusProbe, Task, TaskError,
};
use crate::target::{BoxFuture, Client, ClientError, NodeProgram, NodeSpec, Target};
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::NodeStatus;
use ordeal_nemesis::network::address;
use ordeal_workloads::workload::Workload;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// A source of nodes and fault backends that replaces this machine's.
pub trait Provider: Send + Sync {
    /// Returns the target through which clients reach the nodes.
    fn target(&self) -> Arc<dyn Target>;

    /// Creates the machines of one run.
    fn deploy(&self, request: DeploymentRequest) -> Box<dyn Deployment>;

    /// Performs the command that a description declares under `key`, and returns its output.
    ///
    /// # Errors
    /// If the command fails.
    fn perform(&self, node: Node, key: &str) -> Result<String, String>;

    /// Returns the time that threads spent on a CPU and waiting for one in the last second.
    fn cpu_time(&self) -> (Duration, Duration);
}

/// The cluster that a run asks a [`Provider`] for.
#[non_exhaustive]
pub struct DeploymentRequest {
    /// The members of each replication group.
    pub groups: Vec<Vec<Node>>,
    /// The log file of each node, starting with n1 and including spares.
    pub logs: Vec<PathBuf>,
    /// The plan's seed.
    pub seed: u64,
    /// The plan's seeded defects.
    pub defects: Vec<String>,
    /// The workload, whose reference model defines the result of each request.
    pub workload: Arc<dyn Workload>,
    /// The recipient of unexpected exits.
    pub on_exit: ExitHandler,
    /// A function that interrupts the run as the signal with this number would.
    pub interrupt: Box<dyn Fn(u8) + Send + Sync>,
}

/// The site of a [`Provider`].
pub(crate) struct ProvidedSite(pub(crate) Arc<dyn Provider>);

impl ProvidedSite {
    /// Returns the `planned` parts with their programs replaced by the provider.
    pub(crate) fn replace_programs(&self, planned: Parts) -> Parts {
        let parts = Arc::new(ProvidedParts {
            provided: self.0.target().into(),
            provider: self.0.clone(),
            planned: planned.clone(),
        });
        Parts {
            programs: parts.clone(),
            driver: parts,
            ..planned
        }
    }
}

impl Site for ProvidedSite {
    fn deploy(
        &self,
        plan: &Plan,
        setting: &RunSetting,
        watchers: Watchers,
    ) -> Result<Box<dyn Deployment>, RunError> {
        let topology = plan.cluster.topology();
        let interrupt = setting.interrupt.clone();
        let groups = topology.groups().into_iter();

        let addresses = Vec::from_iter(Node::first(plan.processes()).map(address));
        let programs = &setting.parts.programs;
        let begun = programs.begin(setting.directory.path(), &addresses, plan.cluster.nodes);
        begun.map_err(RunError::Unfit)?;

        let mut logs = Vec::new();
        for node in Node::first(plan.processes()) {
            // This creates the node's data directory.
            setting.directory.node_data(node)?;
            setting.directory.create_protocol_events(node)?;
            logs.push(setting.directory.node_log(node));
        }

        Ok(self.0.deploy(DeploymentRequest {
            groups: groups.map(|group| topology.members(Some(group))).collect(),
            logs,
            seed: plan.seed,
            defects: plan.cluster.defects.clone(),
            workload: setting.workload.clone(),
            on_exit: watchers.on_exit,
            interrupt: Box::new(move |signal| {
                interrupt.request(signal);
            }),
        }))
    }

    fn cpu_meter(&self) -> CpuMeter {
        let provider = self.0.clone();
        Box::new(move || {
            let (ran, waited) = provider.cpu_time();
            CpuTime { ran, waited }
        })
    }
}

/// A target whose declarations come from `planned`, and whose nodes and clients from `provided`.
struct ProvidedParts {
    planned: Parts,
    provided: Parts,
    provider: Arc<dyn Provider>,
}

impl NodePrograms for ProvidedParts {
    fn begin(&self, path: &Path, addresses: &[Ipv4Addr], members: u16) -> Result<(), ClientError> {
        self.planned.programs.begin(path, addresses, members)
    }

    fn command(&self, node: &NodeSpec<'_>) -> NodeProgram {
        self.provided.programs.command(node)
    }

    fn lifecycle(&self, role: usize) -> RoleLifecycle {
        self.planned.programs.lifecycle(role)
    }
}

impl Driver for ProvidedParts {
    fn address(&self, ip: Ipv4Addr) -> SocketAddr {
        self.provided.driver.address(ip)
    }

    fn client(
        &self,
        node: SocketAddr,
        deadline: Duration,
    ) -> BoxFuture<'_, Result<Box<dyn Client>, ClientError>> {
        self.provided.driver.client(node, deadline)
    }

    fn status(
        &self,
        node: SocketAddr,
        deadline: Duration,
    ) -> Result<Box<dyn StatusProbe>, ClientError> {
        self.provided.driver.status(node, deadline)
    }

    fn declares(&self, node: Node, task: &Task) -> Option<String> {
        self.planned.driver.declares(node, task)
    }

    fn perform<'a>(
        &'a self,
        recipient: &'a Recipient,
        task: &'a Task,
    ) -> BoxFuture<'a, Result<String, TaskError>> {
        if matches!(task, Task::Admin(_)) {
            return self.provided.driver.perform(recipient, task);
        }
        let node = recipient.node;
        let key = self.declares(node, task).unwrap_or_default();
        Box::pin(async move { self.provider.perform(node, &key).map_err(TaskError::Broken) })
    }

    fn replication(&self, ip: Ipv4Addr) -> BoxFuture<'_, Option<Result<NodeStatus, String>>> {
        self.provided.driver.replication(ip)
    }
}
