//! Runs the nemesis, which injects and heals the plan's faults, on its own thread.
//!
//! The faults come either from a *schedule*, which gives each a time, or from *steps*, which wait
//! for conditions. Steps belong to a scenario, to episodes or to an interactive session.

use super::error::RunError;
use super::fault_states::FaultStates;
use super::injection_context::InjectionContext;
use super::steps::{StepRunner, do_nodes_rejoin, nodes_with_clients};
use crate::evidence::FaultLine;
use crate::finding::facts::LostFiles;
use crate::plan::Faults;
use crate::time::clock::nanos;
use ordeal_checker::history::Time;
use ordeal_nemesis::injector::{FaultPhase, Stop, Timeouts};
use ordeal_nemesis::internal::{FaultDriver, FaultKind, FaultUpdate, PacedRun, Pacing};
use std::sync::mpsc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

/// A handle to the thread that runs the plan's schedule or scenario.
pub(super) struct Injection {
    /// The request to heal all faults and to start no more.
    pub(super) stop: Stop,
    /// Receives the outcome of every fault when the thread finishes.
    records: oneshot::Receiver<PacedRun>,
    /// Cancelled when the scenario or the episodes have no more steps.
    ended: CancellationToken,
    /// Keeps the thread alive after the last fault, so that it can still restart crashed nodes.
    /// Nothing is sent: dropping this sender lets the thread finish.
    in_progress: mpsc::Sender<()>,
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
                let run = Nemesis::new(&context, &stop).inject(&ended);
                // Keep restarting crashed nodes until the phase ends, which may be long after the
                // last fault.
                let _ = awaited.recv();
                run
            };
            let revival = &context.cluster.revival;
            let run = revival.during(&*context.nodes, &announce, inject);
            // The receiver is dropped only if the run has already failed.
            let _ = sender.send(run);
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

/// The state of the nemesis thread while it injects faults.
struct Nemesis<'a> {
    context: &'a InjectionContext,
    /// The request to heal all faults and to start no more.
    stop: &'a Stop,
    fault_states: FaultStates,
}

impl<'a> Nemesis<'a> {
    fn new(context: &'a InjectionContext, stop: &'a Stop) -> Self {
        Nemesis {
            context,
            stop,
            fault_states: FaultStates::of(context.plan.faults.scheduled()),
        }
    }

    /// Runs the plan's schedule, scenario or episodes until it finishes or a stop is requested.
    /// Cancels `ended` when the steps have run out.
    fn inject(&self, ended: &CancellationToken) -> PacedRun {
        let context = self.context;
        let plan = &context.plan;
        let injector = &FaultDriver {
            can_cause: crate::checks::can_cause,
            power_cut: &std::sync::Mutex::default(),
            model: &plan.cluster.model(),
            declared: Some(&*context.nodes),
            stop_timeout: context.times.stop,
            deadline_clock: &context.deadline_clock,
            spares: context.cluster.node_count() - plan.cluster.nodes,
            backends: &context.backends,
            observer: &*context.cluster,
            clock: &|| context.clock.now().0,
            sink: &|event| self.publish(event),
            stop: self.stop,
            seed: plan.seed,
            // The target determines how long an election and a restart may take.
            timeouts: &Timeouts {
                leader: context.times.elect,
                serving: context.times.serve,
                refusal: Duration::from_secs(2),
                members: Duration::from_secs(30),
            },
        };

        if let Faults::Schedule(schedule) = &plan.faults {
            let has_leader =
                plan.cluster.has_visible_failover() && context.cluster.reports_leader();
            let pacing = Pacing {
                awaits_elections: plan.injection.timing.await_elections && has_leader,
                awaits_recovery: plan.injection.timing.await_recovery,
                has_leader,
                time: plan.phases.time.0,
                writes: &|| self.progress(),
            };
            let have_rejoined = |since| self.have_rejoined(since);
            return injector.run_with_rejoins(schedule, &pacing, &have_rejoined);
        }

        if let Some(disks) = &context.backends.disks {
            // Take the checkpoint to which a step may restore a disk.
            disks.remember();
        }
        let runner = StepRunner {
            context,
            injector,
            fault_states: &self.fault_states,
            start: Instant::now(),
        };
        PacedRun {
            records: runner.run(|| ended.cancel()),
            unstarted: Vec::new(),
        }
    }

    /// Returns a number that grows while the cluster acknowledges writes. Without a history, it is
    /// the time, so that faults wait only until the nodes are up.
    fn progress(&self) -> u64 {
        if self.context.plan.capabilities().has_history {
            self.context.counters.ok_writes()
        } else {
            self.context.clock.now().0
        }
    }

    /// Returns true if every node has served since `moment`, or if the target's nodes need not
    /// rejoin after a fault.
    fn have_rejoined(&self, moment: Instant) -> bool {
        let context = self.context;
        let plan = &context.plan;
        if !do_nodes_rejoin(plan) || !plan.capabilities().has_history {
            return true;
        }

        let since = Time(
            context
                .clock
                .now()
                .0
                .saturating_sub(nanos(moment.elapsed())),
        );
        nodes_with_clients(plan).into_iter().all(|node| {
            context.control.traffic.has_served_since(node, since)
                && context.cluster.has_responded_since(node, moment)
        })
    }

    /// Passes the progress of a fault to every part of the run that tracks faults.
    fn publish(&self, mut event: FaultUpdate) {
        let context = self.context;
        let fault_states = &self.fault_states;

        // A fault publishes an update before it injects or heals. Blocking here therefore keeps it
        // from acting while the run is paused at a violation.
        if matches!(event.what, FaultPhase::Injecting | FaultPhase::Healing) {
            let has_waited = context.nodes.wait_while_excluded();
            if has_waited {
                event.time_ns = context.clock.now().0;
            }
        }

        // Faults for which no time was left are not announced. The verdict counts them.
        let is_out_of_time = event.what == FaultPhase::Skipped && self.stop.is_requested();
        if !is_out_of_time {
            let notation = fault_states.notation(event.fault);
            context.live.announce(&event, &notation);
        }

        if let Some(fault) = fault_states.fault(event.fault) {
            context.cluster.mortality.lock().observe(&event, fault);
        }
        context.cluster.observe(&event);
        context.cluster.revival.observe(&event);
        if !fault_states.is_background(event.fault) {
            context.nodes.tasks.observe(&event);
        }
        fault_states.observe(&event);
        context.cluster.doorbell.ring();

        if event.what == FaultPhase::Installed && event.class == FaultKind::PowerLoss {
            self.record_lost_files(&event);
        }
        context.lines.record(FaultLine::Fault(event));
    }

    /// Records the files that the power loss of `event` has just changed.
    fn record_lost_files(&self, event: &FaultUpdate) {
        let Some(disks) = &self.context.backends.disks else {
            return;
        };
        for node in event.nodes.iter().copied() {
            let paths = disks.lost_files(node).into_iter();
            let files: Vec<String> = paths.map(|path| path.display().to_string()).collect();
            if !files.is_empty() {
                let fault = event.fault;
                let loss = LostFiles { fault, node, files };
                self.context.lost_files.lock().push(loss);
            }
        }
    }
}
