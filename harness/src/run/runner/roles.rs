//! Starts a cluster's roles in their order.

use super::Runner;
use crate::run::error::RunError;
use crate::target::parts::Task;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::process::{Lifecycle as _, State};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

/// The interval between checks of the nodes' status.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The delay before a failed bootstrap command is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(500);

impl Runner<'_> {
    /// Starts each role once the roles in its `after` are bootstrapped, and then bootstraps the
    /// cluster. The startup timeout runs from `start`.
    pub(super) async fn start_roles(&self, start: Time) -> Result<(), RunError> {
        let topology = self.plan.topology();
        let nodes = &self.deployed.nodes;
        let roles = topology.roles.iter().map(|role| {
            let members = topology.members(Some(&role.name));
            let members = members
                .into_iter()
                .filter(|node| topology.role_of(*node) == role);
            (role.name.clone(), members.collect::<Vec<Node>>())
        });
        let mut waiting: Vec<(String, Vec<Node>)> = roles.collect();
        let predecessors = |members: &[Node]| nodes.lifecycle(members[0]).after;
        let awaited: BTreeSet<String> = waiting
            .iter()
            .flat_map(|(_, members)| predecessors(members))
            .collect();
        let mut started = Vec::new();
        let mut bootstrapped = BTreeSet::new();
        loop {
            let can_start = |(_, members): &mut (_, Vec<Node>)| {
                predecessors(members)
                    .iter()
                    .all(|role| bootstrapped.contains(role))
            };
            for (name, members) in waiting.extract_if(.., can_start) {
                self.start_members(&members)?;
                started.push((name, members));
            }
            if started.is_empty() {
                break;
            }
            let steps = [
                Task::Ready,
                Task::BootstrapRole(0),
                Task::BootstrapCluster(0),
            ];
            let must_become_ready = |(name, members): &(String, Vec<Node>)| {
                awaited.contains(name)
                    || nodes.lifecycle(members[0]).starts_in_order
                    || steps.iter().any(|step| nodes.tasks.has(members[0], step))
            };
            // Each round completes one role, preferably one that needs no waiting.
            let index = match started.iter().position(|role| !must_become_ready(role)) {
                Some(index) => index,
                None => {
                    let index = self.await_any_ready(&started, start).await?;
                    let (_, members) = &started[index];
                    self.bootstrap(members[0], Task::BootstrapRole, start)
                        .await?;
                    index
                }
            };
            let (name, _) = started.remove(index);
            bootstrapped.insert(name);
        }
        self.bootstrap(Node(1), Task::BootstrapCluster, start).await
    }

    /// Starts those `members` of a role that are down, as far as their order allows.
    fn start_members(&self, members: &[Node]) -> Result<(), RunError> {
        let nodes = &self.deployed.nodes;
        for &node in members {
            // A fault of the first start may have started some already.
            if matches!(nodes.state(node), State::Absent | State::Ended { .. }) {
                nodes.start(node)?;
            }
            if nodes.lifecycle(node).starts_in_order && self.cluster.view(node).is_none() {
                break;
            }
        }
        Ok(())
    }

    /// Waits until all nodes of one of the `roles` are ready, and returns its index. Waiting for a
    /// particular role could hold back another one that it needs.
    async fn await_any_ready(
        &self,
        roles: &[(String, Vec<Node>)],
        start: Time,
    ) -> Result<usize, RunError> {
        loop {
            let mut unready = Vec::new();
            for (index, (_, members)) in roles.iter().enumerate() {
                if self.deployed.nodes.lifecycle(members[0]).starts_in_order {
                    self.start_members(members)?;
                }
                match members
                    .iter()
                    .find(|member| self.cluster.view(**member).is_none())
                {
                    Some(&node) => unready.push(node),
                    None => return Ok(index),
                }
            }
            let node = unready[0];
            self.check_startup()?;
            if self.is_start_overdue(start) {
                let tasks = &self.deployed.nodes.tasks;
                let silent = || {
                    format!(
                        "{node} did not respond on its port or to status requests (with \
                         `reports_leader`, a status without `is_leader` counts as no response)"
                    )
                };
                return Err(self.not_started(start, tasks.unready(node).unwrap_or_else(silent)));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Runs the commands `task(0)`, `task(1)` and so on for `node`, each until it succeeds.
    async fn bootstrap(
        &self,
        node: Node,
        task: fn(usize) -> Task,
        start: Time,
    ) -> Result<(), RunError> {
        let mut index = 0;
        loop {
            self.check_startup()?;
            let tasks = self.deployed.nodes.tasks.clone();
            match spawn_blocking(move || tasks.run(node, &task(index))).await? {
                None => return Ok(()),
                Some(Ok(_)) => index += 1,
                Some(Err(error)) if self.is_start_overdue(start) => {
                    return Err(self.not_started(start, error.to_string()));
                }
                Some(Err(_)) => sleep(RETRY_DELAY).await,
            }
        }
    }

    fn not_started(&self, start: Time, last: String) -> RunError {
        RunError::NotSetUp {
            within: self.waited_since(start),
            last,
            logs: self.logs(),
        }
    }
}
