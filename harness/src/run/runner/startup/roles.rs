//! Starts a cluster's roles in their order.
//!
//! A role is a set of nodes that run the same program, and its `after` names the roles that must be
//! up before it starts. A node is *ready* once it responds to status polls. To *bootstrap* is to
//! run the one-time initialization commands that the target declares.
//!
//! ```text
//!   waiting ──the roles in its `after` are complete──▶ started ──ready, bootstrapped──▶ complete
//! ```

use super::checks::check_startup;
use super::timer::StartupTimer;
use crate::run::error::RunError;
use crate::run::runner::context::RunContext;
use crate::target::parts::{RoleLifecycle, Task};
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

/// A role and its initial nodes.
struct Role {
    name: String,
    members: Vec<Node>,
    lifecycle: RoleLifecycle,
}

/// The progress of each role through the startup.
pub(super) struct RoleStarter<'r> {
    run: &'r RunContext<'r>,
    timer: &'r StartupTimer<'r>,
    waiting: Vec<Role>,
    started: Vec<Role>,
    /// The names of the roles that need no further step.
    complete: BTreeSet<String>,
    /// The names in the `after` of any role.
    predecessors: BTreeSet<String>,
}

impl<'r> RoleStarter<'r> {
    pub(super) fn new(run: &'r RunContext<'r>, timer: &'r StartupTimer<'r>) -> Self {
        let topology = run.plan.cluster.topology();
        let mut waiting = Vec::new();
        let mut predecessors = BTreeSet::new();
        for role in &topology.roles {
            let mut members = topology.members(Some(&role.name));

            // A role's name can also be that of a group, which includes nodes of other roles.
            members.retain(|node| topology.role_of(*node) == role);
            let lifecycle = run.deployed.nodes.lifecycle(members[0]);

            predecessors.extend(lifecycle.after.iter().cloned());
            waiting.push(Role {
                name: role.name.clone(),
                members,
                lifecycle,
            });
        }

        RoleStarter {
            run,
            timer,
            waiting,
            started: Vec::new(),
            complete: BTreeSet::new(),
            predecessors,
        }
    }

    /// Starts and bootstraps every role, and then bootstraps the cluster.
    pub(super) async fn start_all(mut self) -> Result<(), RunError> {
        self.start_unblocked_roles()?;
        while !self.started.is_empty() {
            self.complete_one_role().await?;
            self.start_unblocked_roles()?;
        }
        self.bootstrap(Node(1), Task::BootstrapCluster).await?;
        self.await_after_start().await
    }

    /// Waits until the `after_start` command of every node has succeeded.
    async fn await_after_start(&self) -> Result<(), RunError> {
        // The commands may depend on the client's `setup` request, which is sent later.
        let system = self.run.plan.cluster.system.as_ref();
        if system.is_none_or(|system| system.client.has_setup) {
            return Ok(());
        }

        while self.timer.pending_after_start().is_some() {
            check_startup(self.run)?;
            if self.timer.is_overdue() {
                return Err(self
                    .timer
                    .not_set_up("a command did not succeed".to_owned()));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Starts the waiting roles whose predecessors are complete.
    fn start_unblocked_roles(&mut self) -> Result<(), RunError> {
        for role in std::mem::take(&mut self.waiting) {
            let mut predecessors = role.lifecycle.after.iter();
            if predecessors.all(|name| self.complete.contains(name)) {
                self.start_members(&role)?;
                self.started.push(role);
            } else {
                self.waiting.push(role);
            }
        }
        Ok(())
    }

    /// Completes one of the started roles, preferably one that needs no waiting.
    async fn complete_one_role(&mut self) -> Result<(), RunError> {
        let mut started = self.started.iter();
        let index = match started.position(|role| !self.must_become_ready(role)) {
            Some(index) => index,
            None => {
                let index = self.await_any_ready().await?;
                let first_member = self.started[index].members[0];
                self.bootstrap(first_member, Task::BootstrapRole).await?;
                index
            }
        };

        let role = self.started.remove(index);
        self.complete.insert(role.name);
        Ok(())
    }

    /// Returns true if another role or a later step depends on the nodes of `role` being ready.
    fn must_become_ready(&self, role: &Role) -> bool {
        let tasks = &self.run.deployed.nodes.tasks;

        // Bootstrap commands are numbered from 0, so a target that has any has that one.
        let steps = [
            Task::Ready,
            Task::BootstrapRole(0),
            Task::BootstrapCluster(0),
        ];
        self.predecessors.contains(&role.name)
            || role.lifecycle.starts_in_order
            || steps.iter().any(|step| tasks.has(role.members[0], step))
    }

    /// Starts the members of `role` that are down. If they start in order, stops at the first one
    /// that does not respond yet.
    fn start_members(&self, role: &Role) -> Result<(), RunError> {
        let nodes = &self.run.deployed.nodes;
        for &node in &role.members {
            // A fault that crashes nodes during their first start may have started some already.
            if matches!(nodes.state(node), State::Absent | State::Ended { .. }) {
                nodes.start(node)?;
            }
            if role.lifecycle.starts_in_order && self.is_silent(node) {
                break;
            }
        }
        Ok(())
    }

    fn is_silent(&self, node: Node) -> bool {
        self.run.cluster.view(node).is_none()
    }

    /// Waits until all nodes of one started role are ready, and returns its index. Waiting for a
    /// particular role could hold back another one that it needs.
    async fn await_any_ready(&self) -> Result<usize, RunError> {
        loop {
            let mut unready = Vec::new();
            for (index, role) in self.started.iter().enumerate() {
                if role.lifecycle.starts_in_order {
                    self.start_members(role)?;
                }
                match role.members.iter().find(|node| self.is_silent(**node)) {
                    Some(&node) => unready.push(node),
                    None => return Ok(index),
                }
            }

            check_startup(self.run)?;
            if self.timer.is_overdue() {
                return Err(self.timer.not_set_up(self.explain_unready(unready[0])));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    fn explain_unready(&self, node: Node) -> String {
        if let Some(failed_command) = self.run.deployed.nodes.tasks.unready(node) {
            return failed_command;
        }

        let problem = format!(
            "{node} did not respond on its port or to status requests (with `reports_leader`, a \
             status without `is_leader` counts as no response)"
        );
        self.run.cluster.with_status_failure(&problem, node)
    }

    /// Runs the commands `task(0)`, `task(1)` and so on for `node`, each until it succeeds.
    async fn bootstrap(&self, node: Node, task: fn(usize) -> Task) -> Result<(), RunError> {
        let mut index = 0;
        loop {
            check_startup(self.run)?;
            let tasks = self.run.deployed.nodes.tasks.clone();
            match spawn_blocking(move || tasks.run(node, &task(index))).await? {
                // The target declares no further command.
                None => return Ok(()),
                Some(Ok(_)) => index += 1,
                Some(Err(error)) if self.timer.is_overdue() => {
                    return Err(self.timer.not_set_up(error.to_string()));
                }
                Some(Err(_)) => sleep(RETRY_DELAY).await,
            }
        }
    }
}
