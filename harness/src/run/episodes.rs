//! Executes the episodes of a plan. The nemesis's player makes all decisions, and this module
//! supplies the clock, the observations and the threads of the faults.

use super::scenario::{RunningFault, ScenarioRunner, end};
use crate::checks::Symptom;
use crate::finding::anomaly_kind::AnomalyKind;
use crate::plan::Plan;
use crate::time::clock::nanos;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::{
    Cluster, Demand, Episode, EpisodeRecord, FaultReport, FaultRequest, FaultStatus, Limits, Now,
    Traffic, play,
};
use ordeal_nemesis::process::{Lifecycle, State};
use ordeal_nemesis::scenario::{Action, NodeObservation, Observation};
use std::collections::BTreeSet;
use std::thread::Scope;
use std::time::{Duration, Instant};

/// The interval at which conditions are checked.
const TICK: Duration = Duration::from_millis(10);
/// The most that one tick adds to the clock of deadlines. A longer one means that this process was
/// stalled, and probably the nodes too.
const TICK_MAX: Duration = Duration::from_millis(100);
/// The time that counts as one answered write on a target that drives itself and reports none.
const SELF_DRIVEN_WRITE: Duration = Duration::from_millis(50);
/// The longest packet delay under which a cluster must still serve: that of a continent.
const DELAY_MAX: Duration = Duration::from_millis(50);
/// The number of requests that each worker gets to send before a cluster is considered silent.
const ATTEMPTS: u32 = 10;

struct LiveCluster<'scope, 'env> {
    runner: &'env ScenarioRunner<'env>,
    scope: &'scope Scope<'scope, 'env>,
    running: Vec<RunningFault<'scope>>,
    finished: Vec<FaultReport>,
    now: Now,
    marked: Instant,
    /// Whether the workers report answers.
    has_history: bool,
}

/// Plays the plan's episodes until they finish or a stop is requested, and heals all faults.
pub(super) fn run<'env>(
    runner: &'env ScenarioRunner<'env>,
    ended: impl FnOnce(),
) -> Vec<FaultReport> {
    let (context, injector) = (runner.context, runner.injector);
    let (plan, mut model) = (&context.plan, injector.model.clone());
    for role in &mut model.topology.roles {
        role.reports_leader &= context.cluster.reports_leader();
    }
    let network = injector.backends.network.as_deref();
    let is_backoff_bounded =
        network.is_some_and(ordeal_nemesis::network::Network::bounds_tcp_backoff);
    let limits = limits(plan, context.times.elect, is_backoff_bounded);
    let mut reports = std::thread::scope(|scope| {
        let mut cluster = LiveCluster {
            runner,
            scope,
            running: Vec::new(),
            finished: Vec::new(),
            now: Now::default(),
            marked: Instant::now(),
            has_history: plan.capabilities().has_history,
        };
        let records = play(
            plan.faults.episodes(),
            (&model, &limits),
            plan.seed,
            &mut cluster,
        );
        *context.episodes.lock() = records;
        cluster.running.iter().for_each(RunningFault::heal);
        context.control.gate.open();
        context.control.traffic.focus(Vec::new(), false);
        ended();
        cluster
            .finished
            .extend(cluster.running.into_iter().map(end));
        cluster.finished
    });
    reports.sort_by_key(|report| report.planned.id);
    injector.retry_failed_heals(&mut reports);
    reports
}

fn limits(plan: &Plan, election: Duration, is_backoff_bounded: bool) -> Limits {
    let writers = plan.each_worker().filter(|worker| !worker.is_reader());
    let served = BTreeSet::from_iter(writers.filter_map(|it| u16::try_from(it.node + 1).ok()));
    // A client first has to give up its last request, and to send another.
    let slack = plan.clients.op_timeout.0
        + Duration::from_secs((ATTEMPTS * plan.workers()).into()) / plan.clients.rate;
    // Without a bound on TCP's backoff, a connection stays silent for as long as it was cut.
    let waits = if is_backoff_bounded { 1 } else { 2 };
    Limits {
        election,
        bound: plan.phases.recovery_bound.0.max(election) * waits + slack,
        demand: plan
            .faults
            .availability()
            .unwrap_or(Demand::CleanPartitions),
        // A request crosses several links before its client gives up.
        delay_max: DELAY_MAX.min(plan.clients.op_timeout.0 / 20),
        served: served.into_iter().map(Node).collect(),
        repeats: plan.faults.policy().is_timed,
        time: (!plan.faults.policy().is_timed).then_some(plan.phases.time.0),
    }
}

impl LiveCluster<'_, '_> {
    fn node(&self, node: Node, with_status: bool) -> NodeObservation {
        let context = self.runner.context;
        let view = (with_status || !self.has_history)
            .then(|| context.cluster.view(node))
            .flatten();
        let ok = match &view {
            _ if self.has_history => context.control.traffic.answered(node),
            Some(_) => self.now.time_ns / nanos(SELF_DRIVEN_WRITE),
            None => 0,
        };
        self.runner.node_observation(node, view.as_ref(), ok)
    }
}

impl Cluster for LiveCluster<'_, '_> {
    fn now(&mut self) -> Now {
        let (context, before_ns) = (self.runner.context, self.now.time_ns);
        self.now.time_ns = context.clock.now().0;
        let passed = Duration::from_nanos(self.now.time_ns - before_ns).min(TICK_MAX);
        self.now.worked += passed.mul_f64(context.load.lock().cpu_share());
        self.now
    }

    fn tick(&mut self) -> bool {
        self.finished
            .extend(self.running.extract_if(.., |it| it.is_finished()).map(end));
        let context = self.runner.context;
        if self.marked.elapsed()
            > context
                .plan
                .phases
                .recovery_bound
                .0
                .max(context.times.elect)
        {
            context.control.traffic.relax();
        }
        !self.runner.injector.stop.wait_for(TICK)
    }

    fn observe(&mut self, with_status: bool) -> Observation {
        let context = self.runner.context;
        let leaders = with_status.then(|| self.runner.injector.observer.leaders());
        Observation {
            now_ms: self.now.time_ns / 1_000_000,
            leaders: leaders.unwrap_or_default(),
            nodes: Node::first(context.plan.cluster.nodes)
                .map(|node| self.node(node, with_status))
                .collect(),
            under_way: context.counters.in_flight(),
            ..Observation::default()
        }
    }

    fn mark(&mut self) {
        let context = self.runner.context;
        self.marked = Instant::now();
        context.control.traffic.mark(context.clock.now());
    }

    fn want_answers(&mut self, are_wanted: bool) {
        self.runner.context.control.traffic.set_awaited(are_wanted);
    }

    fn is_status_fresh(&mut self) -> bool {
        self.runner.context.cluster.is_from_after(self.marked)
    }

    fn inject(&mut self, request: FaultRequest) {
        self.running.push(self.runner.inject(request, self.scope));
    }

    fn perform(&mut self, action: Action) {
        self.runner.execute(action, &self.running);
    }

    fn fault(&mut self, id: u32) -> FaultStatus {
        self.runner.fault_states.status(id)
    }

    fn revive(&mut self) -> bool {
        self.finished
            .extend(self.running.extract_if(.., |it| it.is_finished()).map(end));
        let context = self.runner.context;
        let has_finished =
            |it: &RunningFault<'_>| self.runner.fault_states.status(it.id()).healed.is_some();
        let is_pending = self.running.iter().any(has_finished);
        Node::first(context.plan.cluster.nodes).all(|node| match context.nodes.state(node) {
            State::Died(_) if context.cluster.revival.is_waiting(node) => true,
            State::Died(exit) => {
                let time = context.cluster.mortality.lock().time_of(&exit);
                let time = time.unwrap_or_else(|| context.clock.now());
                // The report of a fault that has only just finished may not have arrived yet.
                let is_explained = Symptom::Exit(&exit).is_excused(&self.finished, time);
                is_explained && context.nodes.start(node).is_ok() || !is_explained && is_pending
            }
            _ => true,
        })
    }

    fn stepped_back(&mut self, time_ns: u64) -> Vec<Node> {
        let context = self.runner.context;
        let stepped_back = &context.cluster.stepped_back;
        let nodes = stepped_back.select(&self.finished, time_ns, &context.plan, &*context.nodes);
        context.live.announce_stepped_back(&nodes);
        nodes
    }

    fn begin(&mut self, episode: &Episode) {
        let context = self.runner.context;
        let workloads = episode
            .workloads
            .iter()
            .filter_map(|name| name.parse().ok());
        context.workload.renew_keys();
        context
            .control
            .traffic
            .focus(workloads.collect(), episode.traffic == Traffic::Reads);
    }

    fn end(&mut self, record: &EpisodeRecord) {
        let (context, faults) = (self.runner.context, &self.runner.context.plan.faults);
        context
            .live
            .announce_episode(record, faults.episodes().len());
        if record.outage.is_some()
            && faults.availability().is_some()
            && context.plan.phases.stop_on_violation
            && !(context.known.iter()).any(|entry| entry.kind == AnomalyKind::Outage)
        {
            drop(
                context
                    .violation
                    .set(format!("an outage in {}", record.theme)),
            );
        }
    }
}
