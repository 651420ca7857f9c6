//! Prepares a run up to the point at which its nodes can start.
//!
//! This creates the deployment (the nodes' machines and the fault backends) and the monitors (the
//! background tasks that watch the nodes). Monitors publish what they see to one event stream,
//! whose subscribers record the events, log elections and report violations.

use super::context::RunContext;
use super::monitors::Monitors;
use crate::checks::Symptom;
use crate::evidence::RunRecord;
use crate::finding::axis::Axis;
use crate::finding::facts::LiveViolation;
use crate::finding::facts::NodeEventKind;
use crate::finding::signature::Signature;
use crate::plan::{FaultSource, Pacing, Plan};
use crate::run::audit::Audit;
use crate::run::cluster_view::ClusterView;
use crate::run::deployed_cluster::DeployedCluster;
use crate::run::error::RunError;
use crate::run::events::{EventStream, OutputMonitor, Subscriber};
use crate::run::live::Live;
use crate::run::live_known::LiveKnown;
use crate::run::load_monitor::LoadMonitor;
use crate::run::log_times::LogTimes;
use crate::run::observer::ClusterObservers;
use crate::run::recorder::HistoryRecorder;
use crate::run::recording::Recordings;
use crate::run::revival::Revival;
use crate::run::setting::RunSetting;
use crate::run::snapshot_signs::SnapshotSigns;
use crate::run::watch::{Watcher, watch};
use crate::run::worker::WorkerControl;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// A run whose nodes are ready to be started.
pub(super) struct Launched<'a> {
    pub(super) run: RunContext<'a>,
    pub(super) monitors: Monitors,
    /// The record, which so far describes only the environment.
    pub(super) record: RunRecord,
}

/// Creates the deployment for `plan`, and starts its monitors.
///
/// # Errors
/// If any of them cannot be started.
pub(super) fn launch<'a>(
    plan: Plan,
    setting: &'a RunSetting,
    recordings: &Recordings,
) -> Result<Launched<'a>, RunError> {
    let load_monitor = LoadMonitor::start(setting.clock, setting.site.cpu_meter());
    let mut history = HistoryRecorder::new(recordings.history.recorder(), plan.clients.kinds());

    let mut cluster = ClusterView::of(&plan, &*setting.parts.target);
    cluster.revival = Revival::new(LiveKnown::new(&setting.known, setting.directory.path()));
    cluster.snapshots = Arc::new(SnapshotSigns::of(&plan));
    let cluster = Arc::new(cluster);

    let mut live = Live::new(
        setting.clock,
        setting.progress.clone(),
        history.counters.clone(),
        cluster.clone(),
    );
    live.names = plan.node_names().into();
    live.is_detailed = setting.is_verbose;
    live.lists_faults = plan.faults.pacing() != Pacing::Rounds;
    let can_deal = plan.cluster.external().is_none() && setting.interaction.is_none();
    live.may_suggest_jobs = (can_deal && !plan.faults.fills_time()).into();
    let live = Arc::new(live);

    let is_set_up = Arc::new(AtomicBool::new(false));
    let subscribers = vec![
        recordings.subscriber(),
        violation_watcher(setting, cluster.clone()),
        snapshot_watcher(cluster.snapshots.clone()),
        setup_watcher(is_set_up.clone()),
        election_announcer(&plan, live.clone()),
    ];
    let stream = EventStream::new(setting.clock, subscribers);

    // The nodes' assertion files must be in place before the first process starts.
    let mut output = None;
    if OutputMonitor::is_needed(&plan) {
        output = Some(OutputMonitor::start(
            &plan,
            setting,
            stream.clone(),
            &cluster,
            &live,
        )?);
    }
    let log_times = LogTimes::start(&plan, setting)?;

    let deployed = DeployedCluster::start(&plan, setting, &cluster, live.clone())?;
    let audit = Audit::start(setting, &plan, &stream, &cluster.snapshots)?;
    let record = initial_record(&plan, setting, &deployed);
    let observers =
        ClusterObservers::start(&deployed, setting, &plan, &cluster, recordings, &stream)?;
    watch_history(&mut history, &plan, setting, &live)?;

    let run = RunContext {
        control: WorkerControl::new(cluster.doorbell.clone()),
        deadline_clock: load_monitor.clock.clone(),
        plan,
        setting,
        deployed,
        cluster,
        live,
        history,
        has_early_crash: false,
    };
    let monitors = Monitors {
        observers,
        audit,
        stream,
        is_set_up,
        output,
        log_times,
        load_monitor,
    };
    Ok(Launched {
        run,
        monitors,
        record,
    })
}

/// Returns the record of a run whose nodes are about to start.
fn initial_record(plan: &Plan, setting: &RunSetting, deployed: &DeployedCluster) -> RunRecord {
    RunRecord {
        facts: deployed.facts(plan, setting),
        commit: setting.build.commit.clone(),
        build: Some(setting.build.clone()),
        target_file: plan
            .cluster
            .target_file()
            .map(|file| file.display().to_string()),
        known: setting.known.clone(),
        rerun: setting.rerun.clone(),
        declared_workloads: setting.parts.target.serves_with(&plan.cluster.node_flags),
        has_sessions: plan.checks.guarantees.needs_sessions(),
        ..RunRecord::new()
    }
}

/// Starts checking the operations in `history` as they are recorded.
fn watch_history(
    history: &mut HistoryRecorder,
    plan: &Plan,
    setting: &RunSetting,
    live: &Arc<Live>,
) -> Result<(), RunError> {
    if let Some(monitor) = plan.checks.monitor(&*setting.workload) {
        let is_built_in = plan.capabilities().has_built_in_operations;
        let watcher = Watcher::new(monitor, setting.known.clone(), is_built_in);
        let events = watch(watcher, live.clone(), setting.violation.clone());
        history.watch = Some(events.map_err(RunError::Watch)?);
    }
    Ok(())
}

/// Returns a subscriber that reports the first certain violation.
fn violation_watcher(setting: &RunSetting, cluster: Arc<ClusterView>) -> Subscriber {
    let violation = setting.violation.clone();
    let known = LiveKnown::new(&setting.known, setting.directory.path());

    Box::new(move |event| {
        // An error that the user has accepted as a known finding must not stop the run.
        if Signature::of_event(event).is_some_and(|error| known.covers(&error)) {
            return;
        }
        // A correct node may log an error under some faults, such as a failing disk.
        let may_be_excused = || cluster.mortality.lock().may_excuse(Symptom::Report(event));
        if event.kind.is_violation() && !may_be_excused() {
            let axis = match event.kind {
                NodeEventKind::TraceViolation { .. } => Axis::Trace,
                _ => Axis::Assertions,
            };
            // Only the first violation is kept.
            let _ = violation.set(LiveViolation::on(axis, event.to_string()));
        }
    })
}

fn snapshot_watcher(signs: Arc<SnapshotSigns>) -> Subscriber {
    Box::new(move |event| signs.note_event(event))
}

/// Returns a subscriber that sets `is_set_up` at the first `setup_complete`, the message with which
/// a system that uses an Antithesis SDK announces that it is ready.
fn setup_watcher(is_set_up: Arc<AtomicBool>) -> Subscriber {
    Box::new(move |event| {
        if event.kind == NodeEventKind::SetupComplete {
            is_set_up.store(true, Relaxed);
        }
    })
}

/// Returns a subscriber that logs each node that reports itself as leader. It logs only in an
/// interactive session, in which the user types the steps.
fn election_announcer(plan: &Plan, live: Arc<Live>) -> Subscriber {
    let is_wanted = plan.faults.source() == FaultSource::Prompt;
    let topology = plan.cluster.topology();
    let announced = Mutex::new(BTreeSet::new());

    Box::new(move |event| {
        let node = event.node;
        let NodeEventKind::Status { role, term, group } = &event.kind else {
            return;
        };
        // A node with shards reports a status for each shard, with its name in `group`, and one for
        // itself. Only the shards have leaders, so the node's own status is skipped.
        if !is_wanted || role != "leader" || group.is_some() != topology.has_shards(node) {
            return;
        }

        if let Some(group) = group {
            live.log("leader", format!("{node}, group {group}"));
        } else if let Some(term @ 1..) = term {
            // Announce each term once, because a deposed leader that was paused claims its old term
            // again when it resumes.
            let is_new = announced.lock().insert((node, *term));
            if is_new {
                live.log("leader", format!("{node}, term {term}"));
            }
        } else {
            live.log("leader", node);
        }
    })
}
