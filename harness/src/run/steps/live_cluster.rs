//! Connects the engine, which executes a scenario's steps, to the running cluster.
//!
//! The engine acts only through the [`Cluster`] trait, whose definition documents the methods. This
//! implementation reads the status polls, directs the workers, and runs each fault on a thread.

use super::StepRunner;
use super::running_fault::RunningFault;
use crate::checks::{Circumstances, Symptom};
use crate::evidence::FaultLine;
use crate::evidence::NodeExit;
use crate::run::aimed::AllowedReads;
use crate::run::injection_context::InjectionContext;
use crate::run::shards::Interest;
use crate::time::clock::{millis, nanos};
use crate::timeline::Fault;
use ordeal_checker::history::Time;
use ordeal_nemesis::backend::{AdminCommand, AdminCommandKind};
use ordeal_nemesis::internal::{
    AimedProgress, Answers, Cluster, DeadlineClock, FaultReport, FaultRequest, FaultStatus, Gates,
    Inventory, Operations, Outage, Shard, Successes,
};
use ordeal_nemesis::process::{Lifecycle, State};
use ordeal_nemesis::scenario::{NodeObservation, Observation, StepEvent, Workload};
use ordeal_nemesis::{FaultClass, Node};
use std::fmt::Display;
use std::thread::Scope;
use std::time::{Duration, Instant};

/// The interval at which conditions are checked if no event wakes the engine earlier.
const TICK: Duration = Duration::from_millis(10);
/// Without a history, no writes are reported. A responsive node is then credited with one answered
/// write per this interval.
const ASSUMED_WRITE_INTERVAL: Duration = Duration::from_millis(50);

/// The nodes, the workers and the faults of a run.
pub(super) struct LiveCluster<'scope, 'env> {
    runner: &'env StepRunner<'env>,
    context: &'env InjectionContext,
    scope: &'scope Scope<'scope, 'env>,
    running: Vec<RunningFault<'scope>>,
    finished: Vec<FaultReport>,
    /// The time at which the faults last changed.
    faults_changed_at: Instant,
    /// The time after which a status must have been polled to be fresh.
    fresh_from: Instant,
    /// The responses that count as a node's successes: all operations, or only the writes that were
    /// sent since the faults last changed.
    successes: Successes,
    /// The current step's need for the clients' responses.
    answers: Answers,
    /// Whether the workers report their operations.
    has_history: bool,
}

impl<'scope, 'env> LiveCluster<'scope, 'env> {
    pub(super) fn new(
        runner: &'env StepRunner<'env>,
        scope: &'scope Scope<'scope, 'env>,
        successes: Successes,
    ) -> Self {
        let now = Instant::now();
        let context = runner.context;
        context
            .cluster
            .shards
            .set_interest(Interest::Focus, context.clock.now());

        LiveCluster {
            runner,
            context,
            scope,
            running: Vec::new(),
            finished: Vec::new(),
            faults_changed_at: now,
            fresh_from: now,
            successes,
            answers: Answers::Unneeded,
            has_history: runner.context.plan.capabilities().has_history,
        }
    }

    /// Begins to heal all faults, and returns the workers to their default traffic.
    pub(super) fn release(&self) {
        self.running.iter().for_each(RunningFault::heal);
        self.context.control.gate.open();
        self.context.control.traffic.focus(Vec::new(), false);
        self.context
            .cluster
            .shards
            .set_interest(Interest::All, self.context.clock.now());
    }

    /// Waits for all faults, and returns their reports in order of injection.
    pub(super) fn into_reports(self) -> Vec<FaultReport> {
        let mut reports = self.finished;
        reports.extend(self.running.into_iter().map(RunningFault::join));
        reports.sort_by_key(|report| report.planned.id);
        reports
    }

    fn collect_finished(&mut self) {
        let finished = self.running.extract_if(.., |fault| fault.is_finished());
        self.finished.extend(finished.map(RunningFault::join));
    }

    fn observe_node(&self, node: Node, with_status: bool) -> NodeObservation {
        let processes = self.runner.injector.backends.processes.as_deref();
        let runs = processes.is_none_or(|processes| {
            matches!(
                processes.state(node),
                State::Running { .. } | State::Paused { .. }
            )
        });
        let mut observed = NodeObservation {
            runs,
            ..NodeObservation::default()
        };

        // Without a history, the status is also the only evidence of service.
        if (with_status || !self.has_history)
            && let Some(status) = self.context.cluster.view(node)
        {
            observed.answers = true;
            observed.term = status.term;
            observed.applied = status.applied;
            observed.installed = status.installed;
        }

        observed.ok = match self.successes {
            Successes::Operations => {
                let in_shard = self.context.cluster.shards.successes_at(node);
                in_shard.unwrap_or_else(|| self.context.counters.ok_at(node))
            }
            Successes::FreshWrites if self.has_history => {
                self.context.control.traffic.answered(node)
            }
            Successes::FreshWrites if observed.answers => {
                self.now_ns() / nanos(ASSUMED_WRITE_INTERVAL)
            }
            Successes::FreshWrites => 0,
        };
        observed
    }

    /// Restarts `node` if it has exited because of a fault. Returns false if it stays down, because
    /// nothing explains its exit or it cannot start.
    fn revive_node(&self, node: Node) -> bool {
        let InjectionContext {
            nodes,
            cluster,
            clock,
            ..
        } = self.context;
        let State::Died(exit) = nodes.state(node) else {
            return true;
        };

        // A restart may be scheduled already, or the node may have exited because it was removed.
        if cluster.revival.is_waiting(node) {
            return true;
        }
        if let Some(admin) = self.context.backends.admin.as_deref()
            && admin.restart_if_left(node)
        {
            return true;
        }

        let time = cluster.mortality.lock().time_of(&exit);
        let time = time.unwrap_or_else(|| clock.now());
        let exit = NodeExit::new(time, exit);
        if Circumstances::during_run(&Fault::all(&self.finished)).excuses(Symptom::Exit(&exit)) {
            return nodes.start(node).is_ok();
        }

        // A fault that has only just ended is not in `self.finished` yet, and its report may still
        // explain the exit. In that case, do not give up on the node yet.
        let mut unreported = self.running.iter();
        unreported.any(|fault| self.fault(fault.id()).healed.is_some())
    }
}

impl DeadlineClock for LiveCluster<'_, '_> {
    fn now_ns(&self) -> u64 {
        self.context.deadline_clock.now_ns()
    }

    fn worked_since(&self, start_ns: u64) -> Duration {
        self.context.deadline_clock.worked_since(start_ns)
    }
}

impl Cluster for LiveCluster<'_, '_> {
    fn tick(&mut self) -> bool {
        self.collect_finished();

        // If the faults have not changed for a long time, more requests would show nothing new. The
        // clients then slow down, unless the current step measures the time to their responses.
        let recovery_bound = self.context.plan.phases.recovery_bound.0;
        let have_faults_lasted =
            self.faults_changed_at.elapsed() > recovery_bound.max(self.context.times.elect);
        if have_faults_lasted && self.answers != Answers::Timed {
            self.context.control.traffic.relax();
        }

        self.context.cluster.doorbell.wait(TICK);
        !self.runner.injector.stop.is_requested() && !self.context.is_step_cancelled()
    }

    fn observe(&self, with_status: bool) -> Observation {
        let leaders = with_status.then(|| self.runner.injector.observer.leaders());
        let nodes = Node::first(self.context.plan.cluster.nodes);
        Observation {
            now_ms: millis(self.runner.start.elapsed()),
            leaders: leaders.unwrap_or_default(),
            nodes: nodes
                .map(|node| self.observe_node(node, with_status))
                .collect(),
            under_way: self.context.counters.in_flight(),
            ..Observation::default()
        }
    }

    fn inject(&mut self, request: FaultRequest) {
        let fault = RunningFault::start(request, self.runner, self.scope);
        self.running.push(fault);
    }

    fn heal(&mut self, ids: &[u32]) {
        for fault in &self.running {
            if ids.contains(&fault.id()) {
                fault.heal();
            }
        }
    }

    fn fault(&self, id: u32) -> FaultStatus {
        self.runner.fault_states.status(id)
    }

    fn set_workload(&mut self, change: Workload) {
        match change {
            Workload::Hold => self.context.control.gate.close(),
            Workload::Resume => self.context.control.gate.open(),
        }
    }

    fn report(&mut self, event: StepEvent) {
        // A session records its steps itself, because it leaves out those that were missed.
        if self.context.session.is_some() {
            return;
        }
        self.context.live.announce_step(&event);
        self.context.lines.record(FaultLine::Step(event));
    }

    fn note_activity(&mut self, activity: &dyn Display) {
        self.context.live.set_activity(activity);
    }

    fn note_fault_change(&mut self) {
        self.faults_changed_at = Instant::now();
        self.fresh_from = self.faults_changed_at;
        self.context.control.traffic.mark(self.context.clock.now());
    }

    fn poll_statuses(&mut self) {
        self.fresh_from = Instant::now();
        self.context.cluster.request_polls();
    }

    fn is_status_fresh(&self) -> bool {
        self.context.cluster.is_from_after(self.fresh_from)
    }

    fn want_answers(&mut self, answers: Answers) {
        self.answers = answers;
        let traffic = &self.context.control.traffic;
        if answers == Answers::Timed {
            traffic.stop_relaxing();
        }
        traffic.set_awaited(answers != Answers::Unneeded);

        let now = self.context.clock.now();
        let interest = match answers {
            Answers::FromEveryShard => Interest::UnservedSince(now),
            _ => Interest::Focus,
        };
        self.context.cluster.shards.set_interest(interest, now);
    }

    fn revive(&mut self) -> bool {
        self.collect_finished();
        let mut are_all_up = true;
        for node in Node::first(self.context.plan.cluster.nodes) {
            are_all_up &= self.revive_node(node);
        }
        are_all_up
    }

    fn stepped_back(&mut self, time_ns: u64) -> Vec<Node> {
        let context = self.context;
        let stepped_back = &context.cluster.stepped_back;
        let nodes = stepped_back.select(&self.finished, time_ns, &context.plan, &*context.nodes);
        context.live.announce_stepped_back(&nodes);
        nodes
    }

    fn abandon_at(&mut self, outage: &Outage) -> bool {
        let ends_run = self.runner.ends_at(outage, &self.finished);
        if ends_run {
            self.context.cluster.abandoned.cancel();
        }
        ends_run
    }

    fn gates(&self) -> Option<&dyn Gates> {
        self.context.backends.network.as_deref()?.gates()
    }

    fn can_order_campaign(&self, node: Node) -> bool {
        let topology = &self.runner.injector.model.topology;
        let admin = self.context.backends.admin.as_deref();
        let excluded = &self.context.plan.injection.excluded_faults;
        admin.is_some_and(|admin| admin.supports(AdminCommandKind::Campaign))
            && topology.contains(topology.admin_group(), node)
            && !excluded.contains_key(&FaultClass::Admin)
    }

    fn order_campaign(&mut self, node: Node) -> bool {
        let admin = self.context.backends.admin.as_deref();
        admin.is_some_and(|admin| admin.order(node, &AdminCommand::Campaign).is_ok())
    }

    fn log_index(&self, node: Node) -> Option<u64> {
        self.runner.injector.observer.log_index(node)
    }

    fn log_start(&self, node: Node) -> Option<u64> {
        let cluster = &self.context.cluster;
        let queried = || {
            Some(
                self.context
                    .backends
                    .admin
                    .as_deref()?
                    .standing(node)
                    .ok()?
                    .first,
            )
        };
        // A status has 0 if the target does not report the index.
        let is_reported = |index: &u64| *index > 0;
        let polled = cluster.status(node).map(|status| status.first_index);
        polled
            .filter(is_reported)
            .or_else(|| queried().filter(is_reported))
            .or_else(|| cluster.snapshots.log_start(node))
    }

    fn snapshots_received(&self, node: Node) -> Option<u64> {
        self.context.cluster.snapshots.received(node)
    }

    fn files(&self, node: Node) -> Option<Inventory> {
        self.context
            .backends
            .disks
            .as_deref()?
            .inventory(node)?
            .ok()
    }

    fn aim(&mut self, operations: Operations, nodes: &[Node]) {
        let context = self.context;
        let reads = AllowedReads::new(&context.plan, &context.times, &*context.workload);
        let nodes = if self.has_history { nodes } else { &[] };
        context.control.aimed.place(operations, nodes, &reads);
    }

    fn aim_read_back(&mut self, nodes: &[Node]) {
        let context = self.context;
        let reads = AllowedReads::new(&context.plan, &context.times, &*context.workload);
        let nodes = if self.has_history { nodes } else { &[] };
        context.control.aimed.place_read_back(nodes, &reads);
    }

    fn aimed(&self) -> AimedProgress {
        self.context.control.aimed.progress()
    }

    fn shard(&self) -> Option<Shard> {
        self.context.cluster.shards.focused()
    }

    fn unserved_shards(&self, time_ns: u64) -> Vec<String> {
        self.context.cluster.shards.unserved_since(Time(time_ns))
    }

    fn begin_round(&mut self) {
        self.context.control.aimed.begin_round();
    }
}
