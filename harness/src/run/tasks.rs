//! Runs *tasks*: the commands and requests that a target declares for a node, such as a readiness
//! test, an admin command or a step of a custom fault. Also decides whether a failure shows an
//! error in that declaration. A task's *key* is its name in `target.toml`.
//!
//! An injected fault can make a correct command fail. A command therefore counts as wrong only if
//! it failed while its node was serving and no other fault was active.

use super::cluster_view::ClusterView;
use super::error::DeclarationError;
use super::namespace::spawn_inside;
use crate::target::parts::{Driver, Recipient, Task, TaskError};
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::NodeStatus;
use ordeal_nemesis::injector::FaultPhase;
use ordeal_nemesis::internal::{CustomStep, FaultUpdate};
use ordeal_nemesis::network::Network;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;
use tokio::runtime::Handle;

/// The runner of tasks. Each task runs in its node's network namespace, so that partitions do not
/// block it.
pub(super) struct Tasks {
    pub(super) driver: Arc<dyn Driver>,
    pub(super) network: Arc<dyn Network>,
    pub(super) cluster: Arc<ClusterView>,
    pub(super) error: DeclarationError,
    pub(super) state: Mutex<TaskState>,
    /// The runtime that keeps a described target's client programs running between tasks. Other
    /// targets open sockets themselves, so each of their tasks needs a runtime in the namespace.
    pub(super) runtime: Option<Handle>,
}

/// The active faults, and the results of the tasks so far.
#[derive(Default)]
pub(super) struct TaskState {
    /// The ids of the active faults.
    active: BTreeSet<u32>,
    /// The number of faults that have started.
    started: u64,
    /// The keys of the tasks that have succeeded.
    succeeded: BTreeSet<String>,
    /// The last failure that no fault explains, by key.
    suspects: BTreeMap<String, String>,
    /// The last failure of each node's `ready` command.
    unready: BTreeMap<Node, String>,
}

impl Tasks {
    /// Tracks which faults are active.
    pub(super) fn observe(&self, update: &FaultUpdate) {
        let mut state = self.state.lock();
        match update.what {
            FaultPhase::Injecting => {
                let is_new = state.active.insert(update.fault);
                if is_new {
                    state.started += 1;
                }
            }
            FaultPhase::Installed | FaultPhase::Healing => {}
            _ => {
                state.active.remove(&update.fault);
            }
        }
    }

    /// Returns true if the target declares `task` for `node`.
    pub(super) fn has(&self, node: Node, task: &Task) -> bool {
        self.driver.declares(node, task).is_some()
    }

    /// Performs `task` for `node`, and blocks until it ends. Returns `None` if the target does not
    /// declare it. The message of a broken task starts with its key.
    pub(super) fn run(&self, node: Node, task: &Task) -> Option<Result<String, TaskError>> {
        let key = self.driver.declares(node, task)?;
        let faults_before = self.fault_count_if_undisturbed(node);

        match self.perform(node, task.clone()) {
            Ok(output) => {
                let mut state = self.state.lock();
                state.succeeded.insert(key);
                if matches!(task, Task::Ready) {
                    state.unready.remove(&node);
                }
                Some(Ok(output))
            }
            Err(TaskError::Broken(reason)) => {
                let message = format!("{key} failed for {node}: {reason}");
                self.record_failure(node, task, key, message.clone(), faults_before);
                Some(Err(TaskError::Broken(message)))
            }
            Err(error) => Some(Err(error)),
        }
    }

    fn perform(&self, node: Node, task: Task) -> Result<String, TaskError> {
        let driver = self.driver.clone();
        let recipient = Recipient {
            node,
            ip: self.network.address(node),
            shard: self.cluster.shards.focus(),
        };
        let result = self.inside(node, async move || driver.perform(&recipient, &task).await);
        result.unwrap_or_else(|reason| Err(TaskError::Unclear(reason)))
    }

    /// Records that `task`, which is declared under `key`, was broken. `faults_before` is the
    /// result of [`Self::fault_count_if_undisturbed`] from before the task.
    fn record_failure(
        &self,
        node: Node,
        task: &Task,
        key: String,
        message: String,
        faults_before: Option<u64>,
    ) {
        // No fault explains the failure if the node was undisturbed before and after the task, and
        // none began in between. That takes a new poll, because the command may have stopped its
        // node, as a failpoint does.
        let is_unexplained = || {
            faults_before.is_some()
                && self.cluster.await_poll(node, Instant::now())
                && self.fault_count_if_undisturbed(node) == faults_before
        };

        match task {
            Task::Ready => {
                self.state.lock().unready.insert(node, message);
            }
            // The callers of these tasks report the failure.
            Task::BootstrapRole(_)
            | Task::BootstrapCluster(_)
            | Task::Recover
            | Task::External(_) => {}
            _ if !is_unexplained() => {}
            // A custom fault must always be able to start and to heal.
            Task::Custom(_, CustomStep::Inject | CustomStep::Heal) => self.error.raise(message),
            // Other tasks may fail at times. `conclude` reports those that never succeed.
            Task::Custom(..) | Task::Admin(_) => {
                self.state.lock().suspects.insert(key, message);
            }
        }
    }

    /// Returns the number of faults so far if `node` is undisturbed: it is serving, and no fault is
    /// active except the one to which a task may belong.
    fn fault_count_if_undisturbed(&self, node: Node) -> Option<u64> {
        let state = self.state.lock();
        (state.active.len() <= 1 && self.cluster.view(node).is_some()).then_some(state.started)
    }

    /// Returns the failure of the `ready` command of `node`, if its last attempt failed.
    pub(super) fn unready(&self, node: Node) -> Option<String> {
        self.state.lock().unready.get(&node).cloned()
    }

    /// Raises an error for a task that never succeeded, and had a failure that no fault explains.
    pub(super) fn conclude(&self) {
        let state = self.state.lock();
        let mut suspects = state.suspects.iter();
        if let Some((_, message)) = suspects.find(|(key, _)| !state.succeeded.contains(*key)) {
            self.error
                .raise(format!("{message}; it never succeeded in this run"));
        }
    }

    /// See [`Driver::replication`].
    pub(super) fn replication(&self, node: Node) -> Option<Result<NodeStatus, String>> {
        let driver = self.driver.clone();
        let ip = self.network.address(node);
        let status = self.inside(node, async move || driver.replication(ip).await);
        status.unwrap_or_else(|reason| Some(Err(reason)))
    }

    /// Runs `work` on a thread in the network namespace of `node`, and waits for its result.
    fn inside<T: Send + 'static>(
        &self,
        node: Node,
        work: impl AsyncFnOnce() -> T + Send + 'static,
    ) -> Result<T, String> {
        let namespace = self.network.namespace(node);
        let thread = match self.runtime.clone() {
            Some(runtime) => namespace.spawn("task", move || runtime.block_on(work())),
            None => spawn_inside(namespace, "task", work),
        };
        let thread = thread.map_err(|error| format!("cannot start a thread: {error}"))?;
        thread.join().map_err(|_| "the thread panicked".to_owned())
    }
}
