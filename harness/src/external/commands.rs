//! Runs the fault commands of an external cluster.
//!
//! The target declares one command for each class of faults and each action, such as `inject` or
//! `heal`. An [`Undo`] identifies one fault on one node.

use super::undo::Undo;
use crate::target::parts::{Driver, ExternalAction, ExternalStep, Recipient, Task, TaskError};
use ordeal_nemesis::{FaultClass, Node};
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::thread;
use tokio::runtime::Handle;

/// The runner of fault commands. Its methods block, and may be called on any thread.
pub(crate) struct Commands {
    pub(crate) driver: Arc<dyn Driver>,
    /// The address of each node, starting with n1.
    pub(crate) addresses: Vec<Ipv4Addr>,
    pub(crate) runtime: Handle,
}

impl Commands {
    /// Runs the `check` command of each of `classes` for every node.
    ///
    /// # Errors
    /// The first failure, with the key of its command.
    pub(crate) fn check(&self, classes: &BTreeSet<FaultClass>) -> Result<(), String> {
        let check = |node: &Node| {
            for &class in classes {
                let task = Task::External(ExternalStep {
                    class,
                    action: ExternalAction::Check,
                    name: String::new(),
                    sources: Vec::new(),
                });
                if let Some(key) = self.driver.declares(*node, &task) {
                    let checked = self.perform(*node, &task);
                    checked.map_err(|error| format!("{key} failed for {node}: {error}"))?;
                }
            }
            Ok(())
        };
        let nodes = Vec::from_iter((1..).zip(&self.addresses).map(|(id, _)| Node(id)));
        concurrently(&nodes, check).into_iter().collect()
    }

    /// Runs the `heal` command of `undo`. Returns the last line of its output.
    pub(crate) fn heal(&self, undo: &Undo) -> Result<String, TaskError> {
        self.run(undo, ExternalAction::Heal)
    }

    /// Runs the command for `action` on the fault `undo`. Returns the last line of its output.
    pub(super) fn run(&self, undo: &Undo, action: ExternalAction) -> Result<String, TaskError> {
        self.perform(undo.node, &undo.task(action))
    }

    /// Returns true if the target declares a command for `action` on the fault `undo`.
    pub(super) fn has(&self, undo: &Undo, action: ExternalAction) -> bool {
        let key = self.driver.declares(undo.node, &undo.task(action));
        key.is_some()
    }

    fn perform(&self, node: Node, task: &Task) -> Result<String, TaskError> {
        let ip = self.addresses[usize::from(node.0) - 1];
        let recipient = Recipient {
            node,
            ip,
            shard: None,
        };
        // The caller may be a thread of the async runtime, on which `block_on` panics, so use
        // another.
        let perform = || self.runtime.block_on(self.driver.perform(&recipient, task));
        thread::scope(|scope| scope.spawn(perform).join()).expect("a task does not panic")
    }
}

/// Applies `work` to each of `items` on a thread of its own, and returns the results in order.
pub(crate) fn concurrently<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    thread::scope(|scope| {
        let threads = Vec::from_iter(items.iter().map(|item| scope.spawn(|| work(item))));
        let results = threads.into_iter().map(thread::ScopedJoinHandle::join);
        results
            .map(|result| result.expect("work does not panic"))
            .collect()
    })
}

/// Returns the words of `output` as numbers, or `None` if one of them is not a number.
pub(super) fn numbers<T: std::str::FromStr>(output: &str) -> Option<Vec<T>> {
    output
        .split_whitespace()
        .map(|word| word.parse().ok())
        .collect()
}
