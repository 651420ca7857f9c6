//! Runs the nemesis on its own thread during the main phase.

use super::error::RunError;
use super::fault_states::FaultStates;
use super::injection_context::InjectionContext;
use super::steps::StepRunner;
use crate::evidence::FaultLine;
use crate::finding::facts::LostFiles;
use crate::plan::Faults;
use ordeal_nemesis::injector::{FaultPhase, Stop, Timeouts};
use ordeal_nemesis::internal::{FaultDriver, FaultKind, FaultUpdate, PacedRun, Pacing};
use std::sync::mpsc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

/// A handle to the thread that runs the plan's schedule or scenario.
pub(super) struct Injection {
    pub(super) stop: Stop,
    records: oneshot::Receiver<PacedRun>,
    /// Cancelled when the scenario or the episodes have no more steps.
    ended: CancellationToken,
    /// Dropped when the records are awaited. Until then, the thread restarts crashed nodes.
    in_progress: mpsc::Sender<()>,
}

impl InjectionContext {
    /// Records the files that the power loss of `event` has just changed.
    fn record_lost_files(&self, event: &FaultUpdate) {
        let Some(disks) = &self.backends.disks else {
            return;
        };
        for node in event.nodes.iter().copied() {
            let paths = disks.lost_files(node).into_iter();
            let files: Vec<String> = paths.map(|path| path.display().to_string()).collect();
            let fault = event.fault;
            let loss = (!files.is_empty()).then_some(LostFiles { fault, node, files });
            self.lost_files.lock().extend(loss);
        }
    }

    /// Returns a number that grows while the cluster acknowledges writes. Test commands report
    /// none, so their faults wait only until the nodes are up.
    fn progress(&self) -> u64 {
        if !self.plan.capabilities().has_history {
            self.clock.now().0
        } else {
            self.counters.ok_writes()
        }
    }

    /// Passes the progress of a fault to all that follow it. A fault reports each action in
    /// advance, so this is also where it waits while the run is paused.
    fn publish(&self, mut event: FaultUpdate, fault_states: &FaultStates, stop: &Stop) {
        let is_action = matches!(event.what, FaultPhase::Injecting | FaultPhase::Healing);
        if is_action && self.nodes.wait_while_excluded() {
            event.time_ns = self.clock.now().0;
        }
        // Faults for which no time was left are not announced. The verdict counts them.
        let is_out_of_time = event.what == FaultPhase::Skipped && stop.is_requested();
        if !is_out_of_time {
            let notation = fault_states.notation(event.fault);
            self.live.announce(&event, &notation);
        }
        if let Some(fault) = fault_states.fault(event.fault) {
            self.cluster.mortality.lock().observe(&event, fault);
        }
        self.cluster.observe(&event);
        self.cluster.revival.observe(&event);
        if !fault_states.is_background(event.fault) {
            self.nodes.tasks.observe(&event);
        }
        fault_states.observe(&event);
        self.cluster.doorbell.ring();
        if (event.what, event.class) == (FaultPhase::Installed, FaultKind::PowerLoss) {
            self.record_lost_files(&event);
        }
        self.lines.record(FaultLine::Fault(event));
    }

    /// Runs the plan's schedule, scenario or episodes until it finishes or `stop` is requested.
    fn inject(&self, stop: &Stop, ended: &CancellationToken) -> PacedRun {
        let plan = &self.plan;
        let fault_states = &FaultStates::of(self.plan.faults.scheduled());
        let sink = |event| self.publish(event, fault_states, stop);
        let injector = &FaultDriver {
            can_cause: crate::checks::can_cause,
            power_cut: &std::sync::Mutex::default(),
            model: &plan.model(),
            declared: Some(&*self.nodes),
            stop_timeout: self.times.stop,
            deadline_clock: &self.deadline_clock,
            spares: self.cluster.node_count() - plan.cluster.nodes,
            backends: &self.backends,
            observer: &*self.cluster,
            clock: &|| self.clock.now().0,
            sink: &sink,
            stop,
            seed: plan.seed,
            // The target determines how long an election and a restart may take.
            timeouts: &Timeouts {
                leader: self.times.elect,
                serving: self.times.serve,
                refusal: Duration::from_secs(2),
                members: Duration::from_secs(30),
            },
        };
        if let Faults::Schedule(schedule) = &plan.faults {
            let has_leader = plan.has_visible_failover() && self.cluster.reports_leader();
            let pacing = Pacing {
                awaits_elections: plan.injection.timing.await_elections && has_leader,
                awaits_recovery: plan.injection.timing.await_recovery,
                has_leader,
                time: plan.phases.time.0,
                writes: &|| self.progress(),
            };
            return injector.run(schedule, &pacing);
        }
        if let Some(disks) = &self.backends.disks {
            // Take the checkpoint to which a step may restore a disk.
            disks.remember();
        }
        let runner = StepRunner {
            context: self,
            injector,
            fault_states,
            start: Instant::now(),
        };
        let records = runner.run(|| ended.cancel());
        let unstarted = Vec::new();
        PacedRun { records, unstarted }
    }
}

impl Injection {
    /// Starts the nemesis thread. The times in the schedule are relative to this call.
    pub(super) fn start(context: InjectionContext) -> Result<Self, RunError> {
        let stop = Stop::new();
        let ended = CancellationToken::new();
        let (sender, records) = oneshot::channel();
        let (in_progress, awaited) = mpsc::channel();
        let injection = Injection {
            in_progress,
            stop: stop.clone(),
            records,
            ended: ended.clone(),
        };
        let work = move || {
            let announce = |node, reason| context.live.announce_revival(node, reason);
            let inject = || {
                let run = context.inject(&stop, &ended);
                // Keep restarting crashed nodes until the phase ends, which may be long after the
                // last fault.
                let _ = awaited.recv();
                run
            };
            let run = (context.cluster.revival).during(&*context.nodes, &announce, inject);
            // The receiver is dropped only if the run has already failed.
            drop(sender.send(run));
        };
        let name = "nemesis".to_owned();
        let thread = std::thread::Builder::new().name(name.clone()).spawn(work);
        thread.map_err(|source| RunError::Thread { name, source })?;
        Ok(injection)
    }

    /// Waits until there are no more steps. Never completes for a schedule.
    pub(super) async fn ended(&self) {
        self.ended.cancelled().await;
    }

    /// Heals all active faults, waits for the thread to finish, and returns the outcome of each
    /// fault.
    pub(super) async fn heal(self) -> Result<PacedRun, RunError> {
        self.stop.request();
        self.finish().await
    }

    /// Waits until all faults have run, and returns the outcome of each.
    pub(super) async fn finish(self) -> Result<PacedRun, RunError> {
        drop(self.in_progress);
        self.records.await.map_err(|_| RunError::NemesisPanicked)
    }
}
