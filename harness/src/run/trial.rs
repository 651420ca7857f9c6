//! A run between its first process and its last: what each phase needs, and what it has found.
//!
//! Start and stop are here. Between them come `first_write.rs`, `main_phase.rs` with the warm-up,
//! and `after_heal.rs` with recovery and the final reads.

mod after_heal;
mod first_write;
mod main_phase;

use super::RunSetting;
use super::audit::Audit;
use super::error::RunError;
use super::live::Live;
use super::load_monitor::LoadMonitor;
use super::observer::{ClusterObservers, ClusterView};
use super::recorder::{HistoryRecorder, Recorder};
use super::recording::Recordings;
use super::rig::Rig;
use super::watch::watch;
use super::worker::{ClientSession, Deadlines, FinishedWorker, WorkerContext, WorkerControl};
use crate::evidence::{FaultLine, RunRecord};
use crate::plan::Plan;
use crate::target::ClientError;
use ordeal_checker::history::Process;
use ordeal_workloads::{Key, Request};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use tokio::task::JoinSet;

/// A run between its first process and its last.
pub(super) struct Trial<'a> {
    plan: Plan,
    setting: &'a RunSetting,
    rig: Rig,
    observers: ClusterObservers,
    /// What they see.
    cluster: Arc<ClusterView>,
    audit: Audit,
    load_monitor: LoadMonitor,
    live: Arc<Live>,
    context: WorkerContext,
    faults: Recorder<FaultLine>,
    control: WorkerControl,
    workers: JoinSet<Result<FinishedWorker, ClientError>>,
    used_keys: BTreeSet<Key>,
    /// What workers have left open, each with its node.
    to_settle: VecDeque<Vec<Request>>,
    /// The harness's own processes, one for each node, apart from all workers.
    probers: Vec<ClientSession>,
    probes: Arc<AtomicU64>,
    /// How it went so far.
    record: RunRecord,
}

impl<'a> Trial<'a> {
    /// Starts the nodes, and whoever looks at them.
    ///
    /// # Errors
    /// If anything of it cannot be started.
    pub(super) fn start(
        plan: Plan,
        setting: &'a RunSetting,
        recordings: &Recordings,
    ) -> Result<Self, RunError> {
        let load_monitor = LoadMonitor::start(setting.clock);
        let mut history = HistoryRecorder::new(recordings.history.recorder());
        let cluster = Arc::new(ClusterView::of(&plan, &*setting.target));
        let live = Live::new(setting.clock, history.counters.clone(), cluster.clone());
        let live = Arc::new(live);
        let rig = Rig::start(&plan, setting, live.clone())?;
        let audit = Audit::start(setting, &plan);
        let record = RunRecord {
            facts: rig.facts(&plan, setting),
            rerun: setting.rerun.clone(),
            ..RunRecord::begun()
        };
        let observers = ClusterObservers::start(&rig, setting, &plan, &cluster, recordings)?;
        if plan.stop_on_violation
            && let Some(watched) = setting.workload.monitor()
        {
            let events = watch(watched, live.clone(), setting.violation.clone());
            history.watch = Some(events.map_err(RunError::Watch)?);
        }
        let context = context(&plan, setting, &rig, history);
        let first = u64::from(plan.workers());
        let prober = |node| ClientSession::new(context.clone(), Process(first + node as u64), node);
        Ok(Trial {
            probers: (0..usize::from(plan.nodes)).map(prober).collect(),
            plan,
            setting,
            rig,
            observers,
            cluster,
            audit,
            load_monitor,
            live,
            context,
            faults: recordings.faults.recorder(),
            control: WorkerControl::default(),
            workers: JoinSet::new(),
            used_keys: BTreeSet::new(),
            to_settle: VecDeque::new(),
            probes: Arc::default(),
            record,
        })
    }

    /// The cluster under trial.
    pub(super) fn rig(&self) -> &Rig {
        &self.rig
    }

    /// Ends every process; gives back the plan, and how the run went. What clients still owe is
    /// waited for.
    ///
    /// # Errors
    /// If anything cannot be ended, or a client has done what none does.
    pub(super) async fn stop(self) -> Result<(Plan, RunRecord), RunError> {
        let setting = self.setting;
        let (plan, mut record, audit) = self.end_processes().await?;
        setting.target.finish().await?;
        record.signal = setting.interrupt.signal();
        record.trace = audit.end(&plan).await?;
        Ok((plan, record))
    }

    /// After an error, which it gives back. Who was interrupted leaves the cluster stopped; any
    /// other error ends the sandbox with all that is in it.
    pub(super) async fn abandon(self, error: RunError) -> RunError {
        let folder = &self.setting.folder;
        if !matches!(error, RunError::InterruptedEarly) {
            return error;
        }
        if let Err(error) = self.end_processes().await {
            return error;
        }
        if folder.alarm().is_raised() {
            // That may give back most of the room.
            folder.pack_node_data();
        }
        error
    }

    /// Ends the nodes and all clients.
    async fn end_processes(self) -> Result<(Plan, RunRecord, Audit), RunError> {
        self.live.end();
        let (mut record, rig, observers) = (self.record, self.rig, self.observers);
        record.machine_load = self.load_monitor.stop().await?;
        record.facts.extend(rig.unasked_losses());
        let deaths = tokio::task::spawn_blocking(move || {
            observers.stop();
            rig.stop().map(|()| rig.deaths())
        });
        // Also those who died while they were stopped.
        record.deaths = deaths.await??;
        Ok((self.plan, record, self.audit))
    }
}

/// What all clients of the run share.
fn context(
    plan: &Plan,
    setting: &RunSetting,
    rig: &Rig,
    recorder: HistoryRecorder,
) -> WorkerContext {
    WorkerContext {
        target: setting.target.clone(),
        nodes: rig.client_addresses.clone(),
        clock: setting.clock,
        recorder,
        deadlines: Deadlines {
            usual: plan.op_timeout.0,
            whole_read: plan.whole_read_timeout.0,
        },
        stride: plan.process_stride(),
    }
}

/// The number of the next probe.
fn next(probes: &AtomicU64) -> u64 {
    probes.fetch_add(1, Relaxed) + 1
}
