//! The state of a run from the start of its first process to the exit of its last.
//!
//! This file starts and stops the cluster. Each phase in between has a file of its own.

mod after_heal;
mod closing;
mod convergence;
mod deadlock;
mod empty_keys;
mod every_workload;
mod first_start;
mod first_write;
mod interactive;
mod main_phase;
mod no_workload;
mod pilot;
mod recovery_watch;
mod roles;
mod shard_probe;
mod stall;
mod test_commands;

use super::audit::Audit;
use super::cluster_view::ClusterView;
use super::deployed_cluster::DeployedCluster;
use super::error::RunError;
use super::events::{EventStream, OutputMonitor, Subscriber};
use super::limit::Limit;
use super::live::Live;
use super::live_known::LiveKnown;
use super::load_monitor::LoadMonitor;
use super::log_times::LogTimes;
use super::observer::ClusterObservers;
use super::recorder::{HistoryRecorder, Recorder};
use super::recording::Recordings;
use super::revival::Revival;
use super::setting::RunSetting;
use super::watch::{Watcher, watch};
use super::worker::{ClientSession, Deadlines, FinishedWorker, WorkerContext, WorkerControl};
use crate::checks::Symptom;
use crate::evidence::{FaultLine, RunRecord};
use crate::finding::facts::{NodeEventKind, OwnCommands};
use crate::finding::signature::Signature;
use crate::plan::Plan;
use crate::target::ClientError;
use ordeal_checker::history::Process;
use ordeal_workloads::Kind;

use ordeal_workloads::{Key, Request};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use tokio::task::JoinSet;

/// A run in progress.
pub(super) struct Runner<'a> {
    plan: Plan,
    setting: &'a RunSetting,
    deployed: DeployedCluster,
    observers: ClusterObservers,
    /// The latest node statuses from `observers`.
    cluster: Arc<ClusterView>,
    audit: Audit,
    stream: EventStream,
    /// Whether a node has sent Antithesis's `setup_complete`.
    is_set_up: Arc<AtomicBool>,
    /// The reader of the nodes' output, if the target has a description or a fault waits for it.
    output: Option<OutputMonitor>,
    /// The recorder of when the nodes' output arrives, if they run on this machine.
    log_times: Option<LogTimes>,
    load_monitor: LoadMonitor,
    live: Arc<Live>,
    context: WorkerContext,
    faults: Recorder<FaultLine>,
    control: WorkerControl,
    workers: JoinSet<Result<FinishedWorker, ClientError>>,
    used_keys: BTreeSet<Key>,
    /// The cleanup requests of each finished worker.
    cleanup: VecDeque<Vec<Request>>,
    /// The harness's own client sessions, one per node that serves clients. Their process ids
    /// differ from the workers'.
    probers: Vec<ClientSession>,
    /// The number of probes so far; see [`next_probe`].
    probes: Arc<AtomicU64>,
    episodes: Arc<parking_lot::Mutex<Vec<ordeal_nemesis::internal::EpisodeRecord>>>,
    /// The record of the run so far.
    record: RunRecord,
}

impl<'a> Runner<'a> {
    /// Creates the deployment and the tasks that monitor its nodes.
    ///
    /// # Errors
    /// If any of them cannot be started.
    pub(super) fn start(
        plan: Plan,
        setting: &'a RunSetting,
        recordings: &Recordings,
    ) -> Result<Self, RunError> {
        let load_monitor = LoadMonitor::start(setting.clock, setting.site.cpu_meter());
        let mut history = HistoryRecorder::new(recordings.history.recorder(), plan.kinds());
        let mut cluster = ClusterView::of(&plan, &*setting.parts.target);
        cluster.revival = Revival::new(LiveKnown::new(&setting.known, setting.directory.path()));
        let cluster = Arc::new(cluster);
        let mut live = Live::new(setting.clock, history.counters.clone(), cluster.clone());
        live.names = plan.node_names().into();
        live.is_detailed = setting.is_verbose;
        live.lists_faults = plan.faults.policy().lists_each_fault;
        let live = Arc::new(live);
        let (is_set_up, setup) = setup_watcher();
        let violations = violation_watcher(&plan, setting, cluster.clone());
        let elections = interactive::election_announcer(&plan, live.clone());
        let subscribers = vec![recordings.subscriber(), violations, setup, elections];
        let stream = EventStream::new(setting.clock, subscribers);
        // The nodes' assertion files must be in place before the first process starts.
        let output = OutputMonitor::is_needed(&plan)
            .then(|| OutputMonitor::start(&plan, setting, stream.clone(), &cluster, &live))
            .transpose()?;
        let log_times = LogTimes::start(&plan, setting)?;
        let deployed = DeployedCluster::start(&plan, setting, &cluster, live.clone())?;
        let audit = Audit::start(setting, &plan, &stream)?;
        let record = initial_record(&plan, setting, &deployed);
        let observers =
            ClusterObservers::start(&deployed, setting, &plan, &cluster, recordings, &stream)?;
        if plan.watches_for_violations()
            && let Some(watched) = plan.monitor(&*setting.workload)
        {
            let is_built_in = plan.capabilities().has_built_in_operations;
            let watcher = Watcher::new(watched, setting.known.clone(), is_built_in);
            let events = watch(watcher, live.clone(), setting.violation.clone());
            history.watch = Some(events.map_err(RunError::Watch)?);
        }
        let context = context(&plan, setting, &deployed, &cluster, history);
        let control = WorkerControl::new(cluster.doorbell.clone());
        Ok(Runner {
            probers: probers(&plan, &context, 0),
            plan,
            setting,
            deployed,
            observers,
            cluster,
            audit,
            stream,
            is_set_up,
            output,
            log_times,
            load_monitor,
            live,
            context,
            faults: recordings.faults.recorder(),
            control,
            workers: JoinSet::new(),
            used_keys: BTreeSet::new(),
            cleanup: VecDeque::new(),
            probes: Arc::default(),
            episodes: Arc::default(),
            record,
        })
    }

    /// Returns the cluster under test.
    pub(super) fn deployed(&self) -> &DeployedCluster {
        &self.deployed
    }

    /// Stops every process and returns the plan and the run record. Waits for outstanding responses
    /// from client programs.
    ///
    /// # Errors
    /// If a process cannot be stopped, or a client violated the protocol.
    pub(super) async fn stop(self) -> Result<(Plan, RunRecord), RunError> {
        let setting = self.setting;
        self.deployed.nodes.tasks.conclude();
        let responders_known = Some(self.context.knows_responders());
        let (plan, mut record, audit) = self.end_processes().await?;
        record.responders_known = responders_known;
        if let Some(interaction) = &setting.interaction {
            let first_exec = interaction.first_exec.get();
            record.own_commands = first_exec.map(|&since| OwnCommands { since });
        }
        setting.parts.target.finish().await?;
        setting.declaration_error.check()?;
        record.signal = setting.interrupt.signal();
        audit.end(&plan, &mut record).await?;
        Ok((plan, record))
    }

    /// Cleans up after `error` and returns it, or an error of the cleanup. An interrupted run stops
    /// its cluster gracefully. After any other error, the processes exit with the sandbox.
    pub(super) async fn abandon(self, error: RunError) -> RunError {
        let directory = &self.setting.directory;
        if !matches!(error, RunError::InterruptedEarly) {
            return error;
        }
        if let Err(error) = self.end_processes().await {
            return error;
        }
        if directory.alarm().is_raised() {
            // The disk is full, and punching holes in the nodes' data may free most of it.
            directory.sparsify_node_data();
        }
        error
    }

    /// Stops the nodes and all clients.
    async fn end_processes(self) -> Result<(Plan, RunRecord, Audit), RunError> {
        self.live.end();
        let mut record = self.record;
        let deployed = self.deployed;
        let observers = self.observers;
        record.machine_load = self.load_monitor.stop().await?;
        record.facts.extend(deployed.irregularity());
        record.denials = deployed.denials();
        record.facts.extend(self.cluster.stepped_back.fact());
        let points = deployed
            .disks
            .as_ref()
            .and_then(|disks| disks.crash_points());
        record.crash_points = points.map(|points| points.seen()).unwrap_or_default();
        let deaths = tokio::task::spawn_blocking(move || {
            let digests = observers.stop();
            let earlier_deaths = deployed.deaths().len();
            let stopped = deployed.stop();
            drop((self.output, self.log_times));
            let mut deaths = deployed.deaths();
            for late in &mut deaths[earlier_deaths..] {
                late.death.status.push_str(", during the final shutdown");
            }
            stopped.map(|()| (deaths, digests))
        });
        (record.deaths, record.digests_compared) = deaths.await??;
        Ok((self.plan, record, self.audit))
    }
}

/// Returns the record of a run whose nodes are about to start.
fn initial_record(plan: &Plan, setting: &RunSetting, deployed: &DeployedCluster) -> RunRecord {
    RunRecord {
        facts: deployed.facts(plan, setting),
        commit: setting.build.commit.clone(),
        build: Some(setting.build.clone()),
        target_file: plan.target_file().map(|file| file.display().to_string()),
        known: setting.known.clone(),
        rerun: setting.rerun.clone(),
        declared_workloads: setting.parts.target.serves_with(&plan.cluster.node_flags),
        has_sessions: plan.checks.guarantees.needs_sessions(),
        ..RunRecord::new()
    }
}

/// Returns a subscriber that reports the first certain violation, if the plan says so.
fn violation_watcher(plan: &Plan, setting: &RunSetting, cluster: Arc<ClusterView>) -> Subscriber {
    let is_watching = plan.watches_for_violations();
    let violation = setting.violation.clone();
    let known = LiveKnown::new(&setting.known, setting.directory.path());
    Box::new(move |event| {
        if Signature::of_event(event).is_some_and(|error| known.covers(&error)) {
            return;
        }
        let may_be_excused = || cluster.mortality.lock().may_excuse(Symptom::Report(event));
        if is_watching && event.kind.is_violation() && !may_be_excused() {
            drop(violation.set(event.to_string()));
        }
    })
}

/// Returns a flag, and a subscriber that sets it at the first `setup_complete`.
fn setup_watcher() -> (Arc<AtomicBool>, Subscriber) {
    let flag = Arc::new(AtomicBool::new(false));
    let subscriber: Subscriber = Box::new({
        let flag = flag.clone();
        move |event| _ = flag.fetch_or(event.kind == NodeEventKind::SetupComplete, Relaxed)
    });
    (flag, subscriber)
}

/// Creates the context that all client sessions of a run share.
fn context(
    plan: &Plan,
    setting: &RunSetting,
    deployed: &DeployedCluster,
    cluster: &ClusterView,
    recorder: HistoryRecorder,
) -> WorkerContext {
    WorkerContext {
        has_unknown_responder: Arc::default(),
        driver: setting.parts.driver.clone(),
        workload: (setting.workload.clone(), plan.clients.workload.is_mix()),
        kinds: plan.kinds(),
        nodes: deployed.client_addresses.clone(),
        clock: setting.clock,
        recorder,
        shards: cluster.shards.clone(),
        requests_end: setting.limit.map(Limit::requests_end),
        deadlines: Deadlines::of(plan),
        has_sessions: plan.checks.guarantees.needs_sessions(),
        has_writes: !plan.faults.policy().sets_pace
            || setting.workload.kinds().contains(&Kind::Write),
        stride: plan.process_stride(),
    }
}

/// Creates the harness's own sessions. Their ids follow those of the workers, which begin at
/// `first_process`.
fn probers(plan: &Plan, context: &WorkerContext, first_process: u64) -> Vec<ClientSession> {
    let processes = (first_process + u64::from(plan.workers())..).map(Process);
    let nodes = 0..usize::from(plan.topology().serving_count());
    nodes
        .zip(processes)
        .map(|(node, process)| ClientSession::new(context.clone(), process, node))
        .collect()
}

/// Returns the sequence number of the next probe.
fn next_probe(probes: &AtomicU64) -> u64 {
    probes.fetch_add(1, Relaxed) + 1
}
