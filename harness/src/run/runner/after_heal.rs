//! The phases after the last heal: the recovery probe and the final reads.

use super::recovery_watch::RecoveryWatch;
use super::shard_probe::ShardProbe;
use super::{Runner, next_probe};
use crate::checks::member_doubt;
use crate::evidence::NodeStatus;
use crate::finding::facts::StalledGroup;
use crate::run::error::RunError;
use crate::run::worker::{ClientSession, RunPhase};
use crate::target::ClientError;
use crate::time::clock::{RunClock, millis, nanos};
use ordeal_checker::history::{Outcome, Time};
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::Observer as _;
use ordeal_nemesis::internal::{Deadline, DeadlineClock as _};
use ordeal_nemesis::process::internal::log_excerpt;
use ordeal_nemesis::process::{Lifecycle as _, State};
use ordeal_workloads::Request;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// The delay before a failed request of the recovery probe is retried.
const PROBE_RETRY_DELAY: Duration = Duration::from_millis(25);

/// The delay before a failed final read is retried.
const FINAL_READ_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The number of log lines stored with a node's status.
const LOG_LINES: usize = 3;

impl Runner<'_> {
    /// Probes the nodes. If that fails, restarts those that a healed fault has since made exit, and
    /// those whose clock was stepped back, and retries.
    pub(in crate::run) async fn recover(&mut self) -> Result<(), RunError> {
        self.probe().await?;
        if self.has_probe_failed() && self.restart_late_victims(&self.record.faults)? {
            self.record.phases.last_heal = self.setting.clock.now();
            self.probe().await?;
        }
        let record = &self.record;
        let has_died = |node| self.deployed.nodes.has_died(node);
        if !self.has_probe_failed() || Node::first(self.plan.cluster.nodes).any(has_died) {
            return Ok(());
        }
        let stepped_back = &self.cluster.stepped_back;
        let start = record.phases.last_heal;
        let nodes = stepped_back.select(&record.faults, start.0, &self.plan, &*self.deployed.nodes);
        if nodes.is_empty() {
            return Ok(());
        }
        self.live.announce_stepped_back(&nodes);
        let mut reports = Vec::new();
        for node in nodes {
            self.extra_step(&format!("kill {node}"), None, &mut reports)
                .await?;
        }
        self.record.faults.extend(reports);
        self.record.phases.last_heal = self.setting.clock.now();
        self.probe().await?;
        self.record.stalled_until_restart = (!self.has_probe_failed()).then_some(start);
        Ok(())
    }

    /// Returns true if the last probe ran, and a node or a group did not recover.
    fn has_probe_failed(&self) -> bool {
        let record = &self.record;
        let is_stalled = record.served.contains(&None) || !record.stalled_groups.is_empty();
        is_stalled && record.probe_skip_reason.is_none()
    }

    /// Probes all nodes concurrently until each serves requests. Skips the probe if a fault is
    /// still active.
    async fn probe(&mut self) -> Result<(), RunError> {
        self.record.extended_probe_start = None;
        if self.record.probe_skip_reason.is_none() {
            self.live.phase("recovery");
            self.await_recovery().await?;
            let nodes = Node::first(self.plan.cluster.nodes);
            let tasks = &self.deployed.nodes.tasks;
            for failure in
                Node::first(self.plan.cluster.nodes).filter_map(|node| tasks.unready(node))
            {
                self.live.log("warning", failure);
            }
            self.record.statuses = nodes.map(|node| self.status(node)).collect();
        }
        self.record.phases.recovered = self.setting.clock.now();
        self.record.has_died_out = self.cluster.is_dead();
        if self.record.served.contains(&None)
            && !self.record.has_died_out
            && let Some(admin) = self.deployed.fault_backends().admin
        {
            let faults = self.record.faults.clone();
            let topology = self.plan.topology();
            let nodes = topology.members(Some(topology.admin_group()));
            let with_spares = Node::first(self.plan.processes())
                .filter(move |node| topology.contains(topology.admin_group(), *node));
            let statuses = move || {
                with_spares
                    .filter_map(|node| admin.standing(node).ok())
                    .collect()
            };
            let doubt = spawn_blocking(move || member_doubt(&faults, &nodes, statuses));
            self.record.member_doubt = doubt.await?;
        }
        Ok(())
    }

    /// Waits until every node and group serves, or until the recovery bound has passed, which takes
    /// longer on an overloaded machine. The probe gets the full bound even if the last heal was
    /// long ago, unless the cluster is deadlocked.
    async fn await_recovery(&mut self) -> Result<(), RunError> {
        let clock = self.load_monitor.clock.clone();
        let bound = self.plan.phases.recovery_bound.0;
        let last_heal = self.record.phases.last_heal;
        let start = clock.real.now().max(last_heal);
        let deadline = self.probe_deadline(start);
        let is_abandoned_early = self.is_abandoned_early();
        let notice = self.announce_extension(start, bound);
        let probing = CancellationToken::new();
        let unrecovered = spawn_blocking({
            let watch = RecoveryWatch::new(self);
            let probing = probing.clone();
            move || watch.wait(deadline, &probing)
        });
        let shard_probe = ShardProbe::new(self, RunPhase::Recovery);
        self.record.served = tokio::select! {
            biased;
            served = self.served(probing, shard_probe.clone()) => served?,
            never = notice => match never {},
        };
        self.record.stalled_groups = unrecovered.await?.beyond_probes(&self.record.served);
        if let Some(probe) = shard_probe {
            self.record_stalled_shards(&probe);
        }

        let real_bound = clock
            .load
            .lock()
            .real_length(bound, last_heal, clock.real.now());
        self.record.real_bound_ms = Some(millis(real_bound));
        if real_bound > bound && clock.elapsed_since(start.0) > bound {
            self.record.extended_probe_start = Some(start);
        }
        let has_failed = self.has_probe_failed();
        self.record.is_probe_cut_short |= has_failed && is_abandoned_early;
        if has_failed && self.setting.is_out_of_time()() && !deadline.has_passed(&clock) {
            self.record.is_probe_cut_short = true;
            self.record.limit = self.setting.limit.map(|limit| limit.total);
        }
        Ok(())
    }

    /// Records the shards that missed `probe`, or the recovery after the last episode.
    fn record_stalled_shards(&mut self, probe: &ShardProbe) {
        let mut names = probe.unserved();
        names.extend(
            self.record
                .episodes
                .iter()
                .flat_map(|episode| episode.unserved_shards.clone()),
        );

        self.record.unproven_groups = probe.unproven();
        self.record
            .unproven_groups
            .retain(|name| !names.contains(name));

        let cluster = &self.cluster;
        for group in names {
            let mut silent = cluster.shards.members(&group);
            let lacks_leader = cluster.reports_leader()
                && !silent.is_empty()
                && !cluster.shards.has_leader(&group);
            silent.retain(|node| cluster.view(*node).is_none());
            self.record.stalled_groups.push(StalledGroup {
                lacks_leader,
                is_unserved: true,
                group,
                silent,
            });
        }
    }

    /// Returns a future that warns `bound` after `start` if overload delays the deadline.
    fn announce_extension(
        &self,
        start: Time,
        bound: Duration,
    ) -> impl Future<Output = Infallible> + use<> {
        let clock = self.load_monitor.clock.clone();
        let live = self.live.clone();
        async move {
            let end = Time(start.0.saturating_add(nanos(bound)));
            sleep(Duration::from_nanos(end.0.saturating_sub(clock.now_ns()))).await;
            if clock.load.lock().overload(start, end).is_some() {
                live.log("warning", "the machine is overloaded; probing for longer");
            }
            std::future::pending().await
        }
    }

    /// Returns the current status of `node`. It is captured before shutdown messages reach the log.
    fn status(&self, node: Node) -> NodeStatus {
        let view = self.cluster.view(node);
        let view = view.as_ref();
        let log = self.setting.directory.node_log(node);
        let panic = match self.deployed.nodes.state(node) {
            State::Died(death) => death.panic,
            _ => None,
        };
        NodeStatus {
            node: node.to_string(),
            role: view.map(|view| view.role.clone()),
            term: view.map(|view| view.term).filter(|term| *term > 0),
            applied: view.and_then(|view| view.applied),
            last: view.and_then(|view| view.applied.and(Some(view.last))),
            log_tail: log_excerpt(&log, LOG_LINES),
            has_exited: Some(self.deployed.nodes.has_died(node)),
            panic,
        }
    }

    /// Probes every node until `probing` ends, and returns the time at which each served the probe.
    async fn served(
        &mut self,
        probing: CancellationToken,
        shard_probe: Option<Arc<ShardProbe>>,
    ) -> Result<Vec<Option<Time>>, RunError> {
        let _ends_probing = probing.clone().drop_guard();
        let clock = self.setting.clock;
        let workload = self.setting.workload.clone();
        let probes = self.probes.clone();
        self.on_every_node(move |mut session, is_futile| {
            let probing = probing.clone();
            let workload = workload.clone();
            let probes = probes.clone();
            let shard_probe = shard_probe.clone();
            async move {
                let probe = || workload.probes(next_probe(&probes));
                let should_give_up = || is_futile() || probing.is_cancelled();
                let served = match shard_probe {
                    Some(probe) => probe.run(&mut session, should_give_up).await,
                    None => probe_until_served(&mut session, probe, clock, should_give_up).await,
                };
                (session, served)
            }
        })
        .await
    }

    /// Sends the workload's final reads to every node, then the cleanup requests that the workers
    /// left, such as lock releases.
    pub(in crate::run) async fn final_reads(&mut self) -> Result<(), RunError> {
        // The timer starts here, so the wait for convergence counts toward the settle time.
        let settled = sleep(self.setting.parts.target.times().settle);
        let reads = Arc::new(self.setting.workload.final_requests(&self.used_keys));
        if self.plan.checks.guarantees.needs_convergence() {
            self.converge(&reads).await?;
        }
        settled.await;
        self.live.phase("final reads");
        // The nodes share one cleanup queue, so that an unreachable node does not block it.
        let cleanup = Arc::new(Mutex::new(std::mem::take(&mut self.cleanup)));
        // An unavailable cluster must not delay the verdict indefinitely.
        let silence_limits = self.final_silence_limits();
        let bound = self.plan.phases.recovery_bound.0;
        let clock = self.load_monitor.clock.clone();
        let deadline = Deadline::new(clock.now_ns(), bound + self.plan.phases.time.0);
        let is_done = self.on_every_node(move |mut session, is_futile| {
            let silence_max = silence_limits[usize::from(session.node().0) - 1];
            let reads = reads.clone();
            let cleanup = cleanup.clone();
            let clock = clock.clone();
            async move {
                let should_give_up = |last_success: Instant| {
                    is_futile()
                        || clock.is_overdue(last_success, silence_max)
                        || deadline.has_passed(&clock)
                };
                let next_cleanup = || cleanup.lock().pop_front();
                let mut done =
                    read_all(&mut session, &reads, RunPhase::Final, should_give_up).await;
                while let Ok(true) = done
                    && let Some(requests) = next_cleanup()
                {
                    done = send_cleanup(&mut session, &requests, should_give_up).await;
                }
                (session, done)
            }
        });
        for (number, is_done) in (1..).zip(is_done.await?) {
            if !is_done {
                let warning =
                    format!("n{number} did not complete the final reads; skipping the rest");
                self.live.log("warning", warning);
            }
        }
        Ok(())
    }

    /// Sends the final reads that change nothing to `leader`, or to n1 if it serves no clients.
    /// They count as ordinary reads, so that they cannot vouch for data that a restart then loses.
    pub(super) async fn read_through(&mut self, leader: Node) -> Result<(), RunError> {
        let mut reads = self.setting.workload.final_requests(&self.used_keys);
        reads.retain(Request::is_read);
        let leader_index = usize::from(leader.0) - 1;
        let has_prober = leader_index < self.probers.len();
        let index = if has_prober { leader_index } else { 0 };
        let clock = &self.load_monitor.clock;
        let deadline = Deadline::new(clock.now_ns(), self.plan.phases.recovery_bound.0);
        let should_give_up = |_| deadline.has_passed(clock);
        let session = &mut self.probers[index];
        read_all(session, &reads, RunPhase::Recovery, should_give_up).await?;
        Ok(())
    }

    /// Runs `work` concurrently on the probe session of every node, and returns the results in node
    /// order. The second argument of `work` reports whether further requests are futile: the node
    /// has exited, too few others remain, or the run's time limit is reached.
    pub(super) async fn on_every_node<T, F, W>(&mut self, work: W) -> Result<Vec<T>, RunError>
    where
        T: Send + 'static,
        F: Future<Output = (ClientSession, Result<T, ClientError>)> + Send + 'static,
        W: Fn(ClientSession, Box<dyn Fn() -> bool + Send + Sync>) -> F,
    {
        let processes = &self.deployed.nodes;
        let nodes = Node::first(self.plan.cluster.nodes);
        let tasks: Vec<_> = nodes
            .zip(self.probers.drain(..))
            .map(|(node, session)| {
                let processes = processes.clone();
                let cluster = self.cluster.clone();
                let is_out_of_time = self.setting.is_out_of_time();
                let is_futile =
                    move || processes.has_died(node) || cluster.is_dead() || is_out_of_time();
                tokio::spawn(work(session, Box::new(is_futile)))
            })
            .collect();
        let mut results = Vec::new();
        for task in tasks {
            let (session, result) = task.await?;
            self.probers.push(session);
            results.push(result?);
        }
        Ok(results)
    }
}

/// Sends a write and then a read until both succeed or `should_give_up` returns true. Returns the
/// time at which the read succeeded.
///
/// # Errors
/// If a client cannot be created.
async fn probe_until_served(
    session: &mut ClientSession,
    mut probe: impl FnMut() -> [Request; 2],
    clock: RunClock,
    should_give_up: impl Fn() -> bool,
) -> Result<Option<Time>, ClientError> {
    let mut has_written = false;
    while !should_give_up() {
        let [write, read] = probe();
        let op = if has_written { read } else { write };
        match session.invoke(&op, RunPhase::Recovery).await? {
            Outcome::Ok(_) if has_written => return Ok(Some(clock.now())),
            Outcome::Ok(_) => has_written = true,
            Outcome::Fail(_) | Outcome::Info(_) => sleep(PROBE_RETRY_DELAY).await,
        }
    }
    Ok(None)
}

/// Performs all `reads`. A failed read is retried as a new operation after the others, until
/// `should_give_up` returns true for the time of the last success. Returns true if all reads
/// succeeded.
async fn read_all(
    session: &mut ClientSession,
    reads: &[Request],
    phase: RunPhase,
    should_give_up: impl Fn(Instant) -> bool,
) -> Result<bool, ClientError> {
    let mut last_success = Instant::now();
    let mut pending: VecDeque<&Request> = reads.iter().collect();
    while let Some(read) = pending.pop_front() {
        if session.invoke(read, phase).await?.ok().is_some() {
            last_success = Instant::now();
            continue;
        }
        pending.push_back(read);
        sleep(FINAL_READ_RETRY_DELAY).await;
        if should_give_up(last_success) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The maximum number of attempts to release a lock. Only definite failures are retried.
const RELEASES_MAX: usize = 20;

/// Sends a worker's cleanup `requests` until `should_give_up` returns true for the time of the last
/// response. Returns true if all were sent. Each is sent once, because a rejection is a valid
/// result, except that a failed lock release is retried.
async fn send_cleanup(
    session: &mut ClientSession,
    requests: &[Request],
    should_give_up: impl Fn(Instant) -> bool,
) -> Result<bool, ClientError> {
    let mut last_response = Instant::now();
    for request in requests {
        let attempts = if request.f == "release" {
            RELEASES_MAX
        } else {
            1
        };
        for _ in 0..attempts {
            if should_give_up(last_response) {
                return Ok(false);
            }
            let outcome = session.invoke(request, RunPhase::Final).await?;
            if !outcome.is_info() {
                last_response = Instant::now();
            }
            if attempts == 1 || !matches!(outcome, Outcome::Fail(_)) {
                break;
            }
            sleep(FINAL_READ_RETRY_DELAY).await;
        }
    }
    Ok(true)
}
