//! Polls the status of every node from inside its own network namespace, which no partition
//! affects.
//!
//! The nemesis uses the results to find the leader and to wait for restarts, and changes go to the
//! event stream. If the plan sets `promote_after`, the observers also perform failovers for targets
//! that do not elect leaders; see [`ClusterView::is_successor`].

mod shard_roles;

use super::cluster_view::ClusterView;
use super::deployed_cluster::{DeployedCluster, Nodes};
use super::error::RunError;
use super::events::{Digests, EventStream};
use super::namespace::spawn_inside;
use super::recorder::{Recorder, Recording};
use super::recording::Recordings;
use super::setting::RunSetting;
use crate::evidence::ClockReading;
use crate::finding::facts::NodeEventKind;
use crate::plan::Plan;
use crate::target::ClockOffset;
use crate::target::parts::{Status, StatusProbe, Task};
use crate::time::clock::RunClock;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::{ClockReport, NodeStatus};
use ordeal_nemesis::clock::Clocks;
use ordeal_nemesis::internal::Occurrence;
use ordeal_nemesis::network::Namespace;
use ordeal_nemesis::process::{Lifecycle as _, State};
use parking_lot::Mutex;
use shard_roles::ShardRoles;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// The pause after a failure of `ready`, the target's command that tests whether a node is up.
const READY_INTERVAL: Duration = Duration::from_millis(200);

/// The interval between polls while a fault waits for a status change.
const TRIGGER_INTERVAL: Duration = Duration::from_millis(15);

/// The interval between polls while no status changes and none is needed. It is long, because a
/// poll costs a node as much as a client's read.
const REST_INTERVAL: Duration = Duration::from_millis(300);

/// The longest time by which a query of the voters may delay the next poll.
const MEMBERS_TIMEOUT: Duration = Duration::from_millis(200);

/// The threads that poll the nodes, one per node.
pub(super) struct ClusterObservers {
    stop: CancellationToken,
    threads: Vec<JoinHandle<()>>,
    digests: Arc<Mutex<Digests>>,
}

impl ClusterObservers {
    /// Starts polling every node.
    ///
    /// # Errors
    /// If a thread or a status client cannot be created.
    pub(super) fn start(
        deployed: &DeployedCluster,
        setting: &RunSetting,
        plan: &Plan,
        cluster: &Arc<ClusterView>,
        recordings: &Recordings,
        stream: &EventStream,
    ) -> Result<Self, RunError> {
        let stop = CancellationToken::new();
        let times = setting.parts.target.times();
        let mut threads = Vec::new();
        let topology = plan.cluster.topology();
        let digests = Arc::<Mutex<Digests>>::default();

        for node in Node::first(deployed.network.nodes()) {
            let index = usize::from(node.0) - 1;
            let mut probe = setting
                .parts
                .driver
                .status(deployed.client_addresses[index], times.look)?;
            let inside = deployed.network.namespace(node);
            if setting.site.has_local_nodes() {
                probe.set_namespace(inside.clone());
            }
            let readings = recordings.clocks.as_ref().map(Recording::recorder);

            let observer = NodeObserver {
                node,
                probe,
                namespace: inside.clone(),
                interval: times.every,
                promote_after: plan.cluster.promote_after.map(|after| after.0),
                cluster: cluster.clone(),
                clock: setting.clock,
                stream: stream.clone(),
                nodes: deployed.nodes.clone(),
                ready_pid: None,
                group: topology.role_of(node).group.clone(),
                digests: digests.clone(),
                last_digest: None,
                shard_roles: ShardRoles::default(),
                clocks: deployed.clocks.clone().zip(readings),
            };

            let name = format!("observer {node}");
            let stop = stop.clone();
            let thread = spawn_inside(inside, &name, async move || observer.run(&stop).await);
            threads.push(thread.map_err(|source| RunError::Thread { name, source })?);
        }
        Ok(ClusterObservers {
            stop,
            threads,
            digests,
        })
    }

    /// Stops polling and waits for the threads to exit. Returns the number of compared digests.
    pub(super) fn stop(self) -> u64 {
        self.stop.cancel();
        for thread in self.threads {
            // A panic in an observer only ends the observations of its own node.
            drop(thread.join());
        }
        self.digests.lock().compared
    }
}

/// The part of a node's status whose changes are published.
#[derive(Clone, PartialEq)]
struct RoleState {
    role: String,
    term: u64,
    leads: bool,
}

impl RoleState {
    fn of(status: &Status) -> Self {
        RoleState {
            role: status.report.role.clone(),
            term: status.report.term,
            // A node with shards does not lead as a whole. `NodeObserver::store` announces the
            // leader of the shard on which faults act.
            leads: status.report.leads && status.shards.is_none(),
        }
    }
}

/// Polls one node from a thread inside its namespace.
struct NodeObserver {
    node: Node,
    probe: Box<dyn StatusProbe>,
    namespace: Namespace,
    /// The delay between two polls.
    interval: Duration,
    /// The time without a primary after which a node is promoted, or `None` if the target elects
    /// its leaders.
    promote_after: Option<Duration>,
    cluster: Arc<ClusterView>,
    clock: RunClock,
    stream: EventStream,
    nodes: Arc<Nodes>,
    /// The process for which the `ready` command has succeeded.
    ready_pid: Option<u32>,
    /// The node's replication group.
    group: String,
    digests: Arc<Mutex<Digests>>,
    /// The applied log index of the previous status, and its digest: a hash of the node's state.
    last_digest: Option<(u64, String)>,
    shard_roles: ShardRoles,
    /// The clock backend and the recorder of its readings, if the plan has clock faults.
    clocks: Option<(Arc<dyn Clocks>, Recorder<ClockReading>)>,
}

impl NodeObserver {
    /// Polls the node until `stop` is cancelled.
    async fn run(mut self, stop: &CancellationToken) {
        let index = usize::from(self.node.0) - 1;
        let cluster = self.cluster.clone();
        let mut renewals_at_entry = self.namespace.renewals();
        // The outer option is `None` before the first poll, and the inner one for a silent node.
        let mut last_published = None;

        while !stop.is_cancelled() {
            // A power loss gives the node a new network namespace, which this thread must enter.
            // `renewals` counts those replacements. If entering fails, the next iteration retries.
            let renewals = self.namespace.renewals();
            if renewals != renewals_at_entry && self.namespace.enter().is_ok() {
                renewals_at_entry = renewals;
            }

            let polled_at = Instant::now();
            let requested_at = self.clock.now();
            let status = self.poll_unless_paused().await;

            let clock_offset = status.as_ref().and_then(|status| status.report.ahead);
            self.record_clock(index, requested_at, clock_offset);
            let observed = status.as_ref().map(RoleState::of);
            let has_responded = observed.is_some();
            let mut to_examine = None;
            if let Some(status) = &status {
                to_examine = self.update_member_watch(polled_at, status);
            }
            self.store(polled_at, status);

            if last_published.as_ref() != Some(&observed) {
                self.publish_change(last_published.flatten(), observed.clone());
                last_published = Some(observed);
            }
            if let Some(status) = to_examine {
                self.examine_members(status).await;
            }
            self.promote_if_successor(index).await;

            if cluster.wants_poll_after(polled_at) {
                continue;
            }
            tokio::select! {
                () = tokio::time::sleep(self.next_interval(has_responded)) => {}
                () = cluster.wake.notified() => {}
                () = stop.cancelled() => {}
            }
        }
    }

    /// Polls the node. A paused node cannot respond, so its poll does not wait for the timeout.
    async fn poll_unless_paused(&mut self) -> Option<Status> {
        let node = self.node;
        let nodes = self.nodes.clone();
        let cluster = self.cluster.clone();
        let paused = async {
            while !matches!(nodes.state(node), State::Paused { .. }) {
                cluster.wake.notified().await;
            }
        };

        tokio::select! {
            biased;
            () = paused => None,
            status = self.poll() => status,
        }
    }

    /// Makes the node the primary, if the harness performs failovers and has selected it.
    async fn promote_if_successor(&mut self, index: usize) {
        if let Some(after) = self.promote_after
            && self.cluster.is_successor(index, after)
        {
            // A failed promotion is retried after the next poll.
            let role = match self.probe.promote_primary().await {
                Ok(epoch) => format!("promoted to epoch {epoch}"),
                Err(error) => format!("not promoted: {error}"),
            };
            self.record(role, None);
        }
    }

    /// Stores `status`, and publishes the changes of the node's roles in its shards.
    fn store(&mut self, polled_at: Instant, status: Option<Status>) {
        let replicas = status.as_ref().and_then(|status| status.shards.as_ref());
        let changes = self.shard_roles.update(replicas);
        self.cluster
            .update(usize::from(self.node.0) - 1, polled_at, status);

        for (group, role) in changes {
            if role.name == "leader" && self.cluster.shards.focus().as_ref() == Some(&group) {
                self.cluster
                    .traps
                    .publish(self.node, &Occurrence::NewLeader);
            }
            let status = NodeEventKind::Status {
                role: role.name.to_owned(),
                term: role.term,
                group: Some(group),
            };
            self.stream.publish(self.node, status);
        }
    }

    /// Passes `status` to the check that voters change only on request. Returns the status if its
    /// voters should be examined now.
    fn update_member_watch(&self, polled_at: Instant, status: &Status) -> Option<Status> {
        let pid = self.nodes.live_pid(self.node);
        let mut members = self.cluster.members.lock();
        members.record_poll(self.node, pid, polled_at, &status.report);
        members
            .is_due(self.node, &status.report)
            .then(|| status.clone())
    }

    /// Publishes an unrequested change of the voters. Queries them if `status` lacks them.
    async fn examine_members(&mut self, status: Status) {
        let tasks = &self.nodes.tasks;
        let replication = match status.members {
            Some(voters) => Some(NodeStatus {
                leads: status.report.leads,
                term: status.report.term,
                voters,
                is_settled: !status.is_changing_members,
                last: status.report.last,
                applied: status.report.applied.unwrap_or(0),
                ..NodeStatus::default()
            }),
            None => {
                let ip = tasks.network.address(self.node);
                let query = tokio::time::timeout(MEMBERS_TIMEOUT, tasks.driver.replication(ip));
                query.await.ok().flatten().and_then(Result::ok)
            }
        };
        let Some(replication) = replication else {
            return;
        };

        let event = self.cluster.members.lock().examine(&replication);
        if let Some(event) = event {
            self.stream.publish(self.node, event);
        }
    }

    /// Returns the delay before the next poll of a node that `has_responded` to the last one.
    fn next_interval(&self, has_responded: bool) -> Duration {
        let cluster = &self.cluster;
        let has_leader = !cluster.reports_leader() || cluster.leader().is_some();
        // Quick polls are needed if the harness performs the failovers. They are also needed for
        // digests, which are compared only if two nodes are seen at the same index.
        let needs_quick_polls = self.promote_after.is_some() || self.last_digest.is_some();
        let is_steady = has_responded && has_leader && !needs_quick_polls;

        if cluster.traps.awaits_status() {
            self.interval.min(TRIGGER_INTERVAL)
        } else if (self.nodes.is_unused_spare(self.node) || is_steady) && cluster.is_at_rest() {
            self.interval.max(REST_INTERVAL)
        } else {
            self.interval
        }
    }

    /// Reports a change of the node's role, term and leadership. `None` means no response.
    fn publish_change(&self, old: Option<RoleState>, new: Option<RoleState>) {
        let silent = || RoleState {
            role: "silent".to_owned(),
            term: 0,
            leads: false,
        };
        let term = new.as_ref().map(|state| state.term);
        let old = old.unwrap_or_else(silent);
        let new = new.unwrap_or_else(silent);

        // `traps` has the faults that wait for a new leader or for a change of role.
        let traps = &self.cluster.traps;
        let already_led = old.leads && old.term == new.term;
        if new.leads && !already_led {
            traps.publish(self.node, &Occurrence::NewLeader);
        }
        if new.role != old.role {
            traps.publish(self.node, &Occurrence::Role(new.role.clone()));
        }

        self.cluster.attend();
        self.record(new.role, term);
    }

    /// Returns the node's status, if it is ready and responds. Compares its digest with others.
    async fn poll(&mut self) -> Option<Status> {
        let node = self.node;
        let tasks = &self.nodes.tasks;
        let pid = match self.nodes.state(node) {
            State::Absent => return None,
            State::Running { pid } | State::Paused { pid } => Some(pid),
            State::Ended { .. } | State::Died(_) => None,
        };

        // The `ready` command must succeed once for each process.
        if pid != self.ready_pid && tasks.has(node, &Task::Ready) {
            let new_pid = pid?;
            if tasks.run(node, &Task::Ready)?.is_err() {
                tokio::time::sleep(READY_INTERVAL).await;
                return None;
            }
            self.ready_pid = Some(new_pid);
        }

        let polled = self.probe.poll().await;
        if let Some(failure) = self.probe.failure() {
            self.cluster.status_failures.lock().insert(node, failure);
        }
        let status = match polled {
            Ok(status) => status?,
            Err(problem) => {
                let message = format!("the client's status of {node} is wrong: {problem}");
                tasks.error.raise(message);
                return None;
            }
        };

        self.cluster.status_failures.lock().remove(&node);

        let digest = status.report.applied.zip(status.digest.clone());
        if digest != self.last_digest
            && let Some((index, text)) = &digest
        {
            let now = self.stream.clock().now();
            let conflict = self
                .digests
                .lock()
                .record(&self.group, node, *index, text, now);
            if let Some(event) = conflict {
                self.stream.publish(node, event);
            }
        }
        self.last_digest = digest;
        Some(status)
    }

    /// Publishes the node's `role` and `term` to the event stream.
    fn record(&self, role: String, term: Option<u64>) {
        self.stream.publish(
            self.node,
            NodeEventKind::Status {
                role,
                term,
                group: None,
            },
        );
    }

    /// Records the clock offset that the node reported, and the offset currently injected into its
    /// process.
    fn record_clock(&self, index: usize, requested_at: Time, ahead: Option<ClockOffset>) {
        let report = ahead.map(|ahead| ClockReport {
            asked_ns: requested_at.0,
            answered_ns: self.clock.now().0,
            ahead_ns: ahead.ns,
            within_ns: ahead.within_ns,
        });
        self.cluster.update_clock(index, report);

        let Some((clocks, lines)) = &self.clocks else {
            return;
        };
        // The injector reports read errors. Here they only leave a gap in the readings.
        let injected = clocks.read(self.node).ok().flatten();
        if injected.is_some() || ahead.is_some() {
            lines.record(ClockReading {
                time: requested_at,
                node: self.node.to_string(),
                pid: injected.map(|reading| reading.pid),
                set_ns: injected.map(|reading| reading.ahead_ns),
                reported_ns: ahead.map(|ahead| ahead.ns),
            });
        }
    }
}
