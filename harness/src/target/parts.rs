//! The parts of a target that a run uses.
//!
//! ```text
//!   Topology       which nodes there are, and when they should serve      (`plan/cluster.rs`)
//!   NodePrograms   how each node starts; a `Deployment` provides the machines and fault backends
//!   Driver         how to talk to the nodes: operations, status, admin commands, custom faults
//! ```
//!
//! A `target.toml` implements both traits directly. [`InRust`] adapts the public [`Target`] trait.
//!
//! A role is a kind of node, and a group is a set of nodes that replicate together. A shard is a
//! part of the data with its own replicas and leader.

use super::{
    AdminFailure, BoxFuture, Client, ClientError, NodeProgram, NodeReport, NodeSpec, Probe, Target,
};
use ordeal_nemesis::backend::{AdminCommand, NodeStatus};
use ordeal_nemesis::internal::CustomStep;
use ordeal_nemesis::network::Namespace;
use ordeal_nemesis::{FaultClass, Node};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The time that a node of a target in Rust has to respond to an admin command.
const ADMIN_TIMEOUT: Duration = Duration::from_secs(1);

/// The programs that make up a target's nodes.
pub(crate) trait NodePrograms: Send + Sync {
    /// Prepares a run in `directory`. The first `members` of `addresses` are the initial nodes.
    fn begin(
        &self,
        directory: &Path,
        addresses: &[Ipv4Addr],
        members: u16,
    ) -> Result<(), ClientError>;

    /// Asks the programs for their version, before the run begins. Gives up after `limit`.
    fn installed_version(&self, _limit: Option<Duration>) -> Option<String> {
        None
    }

    /// Returns the command that starts `node` every time.
    fn command(&self, node: &NodeSpec<'_>) -> NodeProgram;

    /// Sets what the command of `node` does at its next start.
    fn configure(&self, _node: Node, _start: &Start) -> io::Result<()> {
        Ok(())
    }

    /// Erases the data of `node`, which is not running.
    fn erase(&self, _node: Node) -> io::Result<()> {
        Ok(())
    }

    /// Returns the command that runs `args` in the container of `node`.
    fn command_in(&self, _node: Node, _args: Vec<String>) -> Option<std::process::Command> {
        None
    }

    /// Returns the lifecycle of the role with the index `role`.
    fn lifecycle(&self, _role: usize) -> RoleLifecycle {
        RoleLifecycle::default()
    }
}

/// The circumstances in which a node starts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Start {
    /// Whether the node is the one that creates its group, instead of joining it.
    pub(crate) is_founder: bool,
    /// Whether the node and another one of its group have responded before, so the group exists.
    pub(crate) is_returning: bool,
    /// Whether the node runs its role's newer command.
    pub(crate) is_upgraded: bool,
    /// The members of its group at the time when it joined, unless it is an original member.
    pub(crate) joined: Option<BTreeSet<Node>>,
}

/// The steps that a role needs besides starting its nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RoleLifecycle {
    /// The names of the roles that must be bootstrapped first.
    pub(crate) after: Vec<String>,
    /// Whether each node starts for the first time only once the previous one is ready.
    pub(crate) starts_in_order: bool,
    /// Whether a node that is added starts only then, and without data.
    pub(crate) joins_empty: bool,
    /// Whether the output of [`Task::Recover`] selects the node that creates the group again.
    pub(crate) has_founder: bool,
}

/// The interface through which a run talks to a target's nodes. Its futures must be polled in the
/// network namespace from which the node is to be reached.
pub(crate) trait Driver: Send + Sync {
    /// Returns the address at which the node with the IP address `ip` serves requests.
    fn address(&self, ip: Ipv4Addr) -> SocketAddr;

    /// See [`Target::connect`].
    fn client(
        &self,
        node: SocketAddr,
        deadline: Duration,
    ) -> BoxFuture<'_, Result<Box<dyn Client>, ClientError>>;

    /// See [`Target::probe`].
    fn status(
        &self,
        node: SocketAddr,
        deadline: Duration,
    ) -> Result<Box<dyn StatusProbe>, ClientError>;

    /// Returns the key that declares `task` for `node`, or `None` if the target has no such task.
    fn declares(&self, _node: Node, _task: &Task) -> Option<String> {
        None
    }

    /// Performs a declared `task`. Returns the last line of its output.
    fn perform<'a>(
        &'a self,
        _recipient: &'a Recipient,
        _task: &'a Task,
    ) -> BoxFuture<'a, Result<String, TaskError>> {
        Box::pin(async { Err(TaskError::Refused("the target has no tasks".to_owned())) })
    }

    /// Queries the membership and the log of the node at `ip`. Returns `None` if the status polls
    /// provide them instead.
    fn replication(&self, _ip: Ipv4Addr) -> BoxFuture<'_, Option<Result<NodeStatus, String>>> {
        Box::pin(async { None })
    }
}

/// The node for which a task is performed.
pub(crate) struct Recipient {
    pub(crate) node: Node,
    pub(crate) ip: Ipv4Addr,
    /// The shard on which the run currently acts, if the target has shards.
    pub(crate) shard: Option<String>,
}

/// Something other than an operation that a target does for one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Task {
    /// Test whether the node is ready.
    Ready,
    /// Run the bootstrap command of the node's role that has this index.
    BootstrapRole(usize),
    /// Run the cluster's bootstrap command that has this index.
    BootstrapCluster(usize),
    /// Prepare the node to start after its whole group was down.
    Recover,
    Admin(AdminCommand),
    /// Run one step of the custom fault with this name.
    Custom(String, CustomStep),
    /// Run one command of a kill, pause or partition in an external cluster.
    External(ExternalStep),
}

impl Task {
    /// Returns true if the task tests whether a fault has had its effect.
    pub(crate) fn is_confirmation(&self) -> bool {
        match self {
            Task::External(step) => step.action == ExternalAction::Confirm,
            task => matches!(task, Task::Custom(_, CustomStep::Confirm)),
        }
    }
}

/// One command of a fault in an external cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ExternalStep {
    pub(crate) class: FaultClass,
    pub(crate) action: ExternalAction,
    /// The name that identifies the fault on its node.
    pub(crate) name: String,
    /// For a partition, the nodes whose packets the node drops.
    pub(crate) sources: Vec<Node>,
}

/// The purpose of an [`ExternalStep`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExternalAction {
    /// Tests before the run that the fault is possible.
    Check,
    Inject,
    Confirm,
    /// Keeps the fault from expiring.
    Renew,
    Heal,
}

impl ExternalAction {
    pub(crate) const ALL: [Self; 5] = {
        use ExternalAction::*;
        [Check, Inject, Confirm, Renew, Heal]
    };

    /// Returns the command's key.
    pub(crate) fn name(self) -> &'static str {
        ["check", "inject", "confirm", "renew", "heal"][self as usize]
    }
}

/// The reason why a task did not succeed, with a message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TaskError {
    /// The system cannot do it at the moment, and nothing changed.
    #[error("{0}")]
    Refused(String),
    /// The system's response was missing or inconclusive.
    #[error("{0}")]
    Unclear(String),
    /// The command or client itself failed or timed out, so its declaration may be wrong.
    #[error("{0}")]
    Broken(String),
}

/// The status that a node reports. It extends the released [`NodeReport`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Status {
    pub(crate) report: NodeReport,
    /// The voters, if the node reports them.
    pub(crate) members: Option<BTreeSet<Node>>,
    pub(crate) learners: BTreeSet<Node>,
    pub(crate) is_changing_members: bool,
    /// A summary of the state at the index `report.applied`.
    pub(crate) digest: Option<String>,
    /// The lowest index in the log, or 0 if it is unknown.
    pub(crate) first_index: u64,
    /// The last index in the latest snapshot, or 0 if it is unknown.
    pub(crate) snapshot_index: u64,
    /// The node's replica of each shard, by name, if its role has shards.
    pub(crate) shards: Option<BTreeMap<String, Replica>>,
}

/// One node's view of a shard to which it belongs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Replica {
    pub(crate) leads: bool,
    /// The shard's term, or 0 if it has none.
    pub(crate) term: u64,
    pub(crate) applied: Option<u64>,
    pub(crate) members: Option<BTreeSet<Node>>,
    /// Whether the node could take over from the leader.
    pub(crate) can_lead: bool,
}

impl Status {
    /// Replaces the node's leadership, term, indexes and members by those of its replica of
    /// `shard`, so that the rest of the run can treat that shard as the whole cluster.
    pub(crate) fn narrow_to(&mut self, shard: &str) {
        let Some(shards) = &self.shards else { return };
        let replica = shards.get(shard).cloned().unwrap_or_default();

        self.report.leads = replica.leads;
        self.report.term = replica.term;
        self.report.applied = replica.applied;
        self.report.last = replica.applied.unwrap_or(0);
        self.members = replica.members;
    }
}

impl From<NodeReport> for Status {
    fn from(report: NodeReport) -> Self {
        Status {
            report,
            ..Status::default()
        }
    }
}

/// A client that polls the status of one node.
pub(crate) trait StatusProbe: Send {
    /// Returns the node's status, or `None` if it does not respond.
    ///
    /// # Errors
    /// If the status is malformed.
    fn poll(&mut self) -> BoxFuture<'_, Result<Option<Status>, String>>;

    /// Returns the reason why the latest poll got no status, if that is known.
    fn failure(&self) -> Option<String> {
        None
    }

    /// Receives the network namespace of a node on this machine, in which its ports can be seen.
    fn set_namespace(&mut self, _namespace: Namespace) {}

    /// See [`Probe::promote`].
    fn promote_primary(&mut self) -> BoxFuture<'_, Result<u64, String>>;
}

impl StatusProbe for Box<dyn Probe> {
    fn poll(&mut self) -> BoxFuture<'_, Result<Option<Status>, String>> {
        Box::pin(async move { Ok(self.look().await.map(Status::from)) })
    }

    fn promote_primary(&mut self) -> BoxFuture<'_, Result<u64, String>> {
        self.promote()
    }
}

/// A target and its parts.
#[derive(Clone)]
pub(crate) struct Parts {
    /// The target's name, capabilities and timeouts.
    pub(crate) target: Arc<dyn Target>,
    pub(crate) programs: Arc<dyn NodePrograms>,
    pub(crate) driver: Arc<dyn Driver>,
}

impl From<Arc<dyn Target>> for Parts {
    fn from(target: Arc<dyn Target>) -> Self {
        let parts = Arc::new(InRust(target.clone()));
        Parts {
            target,
            programs: parts.clone(),
            driver: parts,
        }
    }
}

/// A target that is implemented in Rust. It has one role.
struct InRust(Arc<dyn Target>);

impl NodePrograms for InRust {
    fn begin(&self, directory: &Path, addresses: &[Ipv4Addr], _: u16) -> Result<(), ClientError> {
        self.0.begin(directory, addresses)
    }

    fn command(&self, node: &NodeSpec<'_>) -> NodeProgram {
        self.0.command(node)
    }
}

impl InRust {
    fn admin(&self, ip: Ipv4Addr) -> Result<Box<dyn super::AdminClient>, String> {
        let admin = self.0.administrator(ip, ADMIN_TIMEOUT);
        let admin = admin.map_err(|error| error.to_string())?;
        admin.ok_or_else(|| "the target does not support admin commands".to_owned())
    }
}

impl Driver for InRust {
    fn address(&self, ip: Ipv4Addr) -> SocketAddr {
        self.0.client_address(ip)
    }

    fn client(
        &self,
        node: SocketAddr,
        deadline: Duration,
    ) -> BoxFuture<'_, Result<Box<dyn Client>, ClientError>> {
        self.0.connect(node, deadline)
    }

    fn status(
        &self,
        node: SocketAddr,
        deadline: Duration,
    ) -> Result<Box<dyn StatusProbe>, ClientError> {
        Ok(Box::new(self.0.probe(node, deadline)?))
    }

    fn declares(&self, _: Node, task: &Task) -> Option<String> {
        matches!(task, Task::Admin(_)).then(|| "Target::administrator".to_owned())
    }

    fn perform<'a>(
        &'a self,
        recipient: &'a Recipient,
        task: &'a Task,
    ) -> BoxFuture<'a, Result<String, TaskError>> {
        Box::pin(async move {
            let Task::Admin(command) = task else {
                return Err(TaskError::Refused("the target has no such task".to_owned()));
            };
            let mut admin = self.admin(recipient.ip).map_err(TaskError::Refused)?;
            let result = admin.order(command).await;
            match result {
                Ok(()) => Ok(String::new()),
                Err(AdminFailure::Refused(reason)) => Err(TaskError::Refused(reason)),
                Err(AdminFailure::Unclear(reason)) => Err(TaskError::Unclear(reason)),
            }
        })
    }

    fn replication(&self, ip: Ipv4Addr) -> BoxFuture<'_, Option<Result<NodeStatus, String>>> {
        Box::pin(async move { Some(async { self.admin(ip)?.standing().await }.await) })
    }
}
