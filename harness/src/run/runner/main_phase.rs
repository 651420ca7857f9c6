//! The phases in which the workers run: the warm-up without faults, then the main phase with them.

use super::Runner;
use super::pilot::{self, Pilot};
use crate::checks::{Circumstances, Symptom, backoff_ms, has_remaining_fault};
use crate::evidence::NodeDeath;
use crate::finding::facts::{LostFiles, Unhealed};
use crate::plan::Plan;
use crate::run::error::RunError;
use crate::run::injection::Injection;
use crate::run::injection_context::InjectionContext;
use crate::run::restart_requests::RestartRequests;
use crate::run::worker::{ClientSession, Deadlines, FinishedWorker, WorkerPace, work};
use crate::target::ClientError;
use ordeal_checker::history::{Process, Time};
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::Halt;
use ordeal_nemesis::internal::{FaultKind, FaultReport, PacedRun, ScheduledFault};
use ordeal_nemesis::process::{Lifecycle as _, State};
use ordeal_workloads::workload::Generator;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// Makes the status line measure progress in episodes instead of time.
const NO_PLANNED_LENGTH: Duration = Duration::ZERO;

/// The largest share of the time before a run's limit that a step of the warm-up takes.
const WARM_UP_STEP_SHARE: f64 = 0.25;

const DIED_OUT: &str = "too many nodes crashed for the cluster to serve";
const UNRECOVERED: &str = "the cluster did not recover from an episode";
const ABANDONED: &str = "stopped at an outage";

impl Runner<'_> {
    /// Starts the workers and runs them without faults for the warm-up time.
    pub(in crate::run) async fn warm_up(&mut self) -> Result<(), RunError> {
        if let Some(requests) = RestartRequests::of(&self.plan, &self.setting.directory) {
            self.cluster.revival.allow(requests);
        }
        let seed = self.plan.seed;
        let (first_process, begun) = self.adapt_pace().await?;

        let mut begun = begun.into_iter();
        let sessions = self.connect_workers(first_process).await?;
        for (worker, session) in self.plan.each_worker().zip(sessions) {
            let generator = begun
                .next()
                .unwrap_or_else(|| worker.requests(&*self.setting.workload, seed));
            let nodes = self.deployed.nodes.clone();
            let node = session.node();
            let is_node_down = move || nodes.live_pid(node).is_none();
            let pace = WorkerPace::new(&self.plan, worker).idle_while(is_node_down);
            let control = self.control.clone();
            self.workers.spawn(work(session, generator, pace, control));
        }
        let warm_up = self.plan.phases.warm_up.0;
        let planned = if self.plan.faults.policy().is_timed {
            self.plan.phases.time.0 + warm_up
        } else {
            NO_PLANNED_LENGTH
        };
        self.live.begin(planned, self.plan.faults.episodes().len());
        tokio::select! {
            _ = async { tokio::join!(sleep(warm_up), self.use_each_workload()) } => {}
            () = self.setting.interrupt.requested() => {}
            // This never returns, so the warning does not end the warm-up.
            () = self.warn_of_a_stall() => {}
        }
        // Faults would only obscure a crash that needed none.
        let is_new_crash = |exit: &NodeDeath| {
            !Circumstances::during_run(&[]).excuses(Symptom::Exit(exit))
                && !self.cluster.revival.is_known(&exit.death)
        };
        if let Some(crash) = self.deployed.deaths().into_iter().find(is_new_crash) {
            let reason = format!("{} crashed during the warm-up", crash.death.node);
            drop(self.setting.violation.set(reason));
        }
        // A real cluster's installation is durable long before its first crash.
        let disks = self.deployed.disks.clone();
        if let Some(disks) = disks
            && !self.plan.phases.crash_first_start
        {
            tokio::task::spawn_blocking(move || disks.flush()).await??;
        }
        // Cancelling this token announces that the main phase has begun.
        self.control.main_begun.cancel();
        self.record.phases.main = self.setting.clock.now();
        Ok(())
    }

    /// Measures the system, and adapts the plan to it. Returns the first process id for the
    /// workers, and the requests of those that have taken part.
    async fn adapt_pace(&mut self) -> Result<(u64, Vec<Box<dyn Generator>>), RunError> {
        let latency = self.probers.iter().filter_map(|it| it.latency).min();
        let mut pilots = Pilot::all(&self.plan, &self.context, latency.unwrap_or_default());
        let time_max = self.time_for_warm_up_step(pilot::TIME_MAX);
        let measurement = pilot::measure(&mut pilots, &self.plan, time_max).await?;
        if let Some(measurement) = measurement {
            let paced = self.plan.paced_for(measurement);
            if paced.clients != self.plan.clients {
                self.live.announce_pace(measurement, &paced);
            }
            self.plan = paced;
        }
        self.plan.clients.measure.clear();
        if pilots.is_empty() {
            return Ok((0, Vec::new()));
        }

        // A process that has ended must not return, and its id must still identify its worker.
        let stride = self.plan.process_stride();
        let sessions = pilots
            .iter()
            .map(|pilot| &pilot.session)
            .chain(&self.probers);
        let unused = sessions
            .map(|session| session.process().0 + 1)
            .max()
            .unwrap_or(0);
        let keeps_ids = unused <= stride && !self.context.has_sessions;
        let first_process = if keeps_ids {
            0
        } else {
            unused.next_multiple_of(stride)
        };

        self.context.stride = stride;
        self.context.deadlines = Deadlines::of(&self.plan);
        self.probers = super::probers(&self.plan, &self.context, first_process);
        self.used_keys
            .extend(pilots.iter().flat_map(|pilot| &pilot.used_keys));
        Ok((
            first_process,
            pilots.into_iter().map(|pilot| pilot.requests).collect(),
        ))
    }

    /// Returns the time for a step of the warm-up that would like `wanted`. A limit shortens it.
    pub(super) fn time_for_warm_up_step(&self, wanted: Duration) -> Duration {
        let left = self.setting.time_for_faults();
        left.map_or(wanted, |left| wanted.min(left.mul_f64(WARM_UP_STEP_SHARE)))
    }

    /// Creates a connected session for each worker. This precedes the timed phases, because
    /// starting many client processes can take several seconds on a busy machine.
    async fn connect_workers(&self, first_process: u64) -> Result<Vec<ClientSession>, RunError> {
        if !self.plan.capabilities().has_history {
            return Ok(Vec::new());
        }
        let connecting = self.plan.each_worker().map(|worker| {
            let mut context = self.context.clone();
            context.deadlines.default = worker.deadline;
            let process = Process(first_process + u64::from(worker.number));
            let mut session = ClientSession::new(context, process, worker.node);
            let interrupt = self.setting.interrupt.clone();
            tokio::spawn(async move {
                tokio::select! {
                    result = session.connect() => result?,
                    () = interrupt.requested() => {}
                }
                Ok::<_, ClientError>(session)
            })
        });
        let connecting: Vec<_> = connecting.collect();
        let mut sessions = Vec::new();
        for session in connecting {
            sessions.push(session.await??);
        }
        Ok(sessions)
    }

    /// Injects faults until the main phase ends, then heals them and stops the workers.
    pub(in crate::run) async fn main_phase(&mut self) -> Result<(), RunError> {
        let allowed = self.setting.time_for_faults();
        let shortened = allowed.filter(|allowed| *allowed < self.plan.phases.time.0);
        let end = Instant::now() + shortened.unwrap_or(self.plan.phases.time.0);
        // The run's time limit is recorded only if it cuts the phase short.
        let cutting_limit = self.setting.limit.filter(|_| shortened.is_some());
        let lost_files = Arc::default();
        let injection = self.inject(Arc::clone(&lost_files))?;
        let stopping_violation = self.stopping_violation();
        self.record.interrupted = tokio::select! {
            biased;
            () = sleep_until(end) => {
                self.record.limit = cutting_limit.map(|limit| limit.total);
                self.record.is_time_up = true;
                None
            }
            // Before the stop signal, a worker exits only if it cannot create a client.
            Some(ended) = self.workers.join_next() => {
                self.collect(ended??);
                None
            }
            () = injection.ended() => None,
            () = self.cluster.died_out() => Some(DIED_OUT.to_owned()),
            () = self.setting.declaration_error.raised() => None,
            () = self.setting.interrupt.requested() => Some("interrupted by a signal".to_owned()),
            violation = stopping_violation => {
                Some(format!("stopped at the first violation: {violation}"))
            }
        };
        let has_paused = self.pause_if_violated(injection.stop.clone()).await?;
        let (run, deadlock) = self.heal_all(injection).await?;
        let was_session = self.adopt_recorded_plan();
        self.record.lost_files = std::mem::take(&mut *lost_files.lock());
        self.end_main_phase(run, deadlock).await?;
        if has_paused || was_session {
            // The time at the prompt must not count toward the recovery bound.
            let phases = &mut self.record.phases;
            phases.last_heal = phases.last_heal.max(phases.healed);
        }
        Ok(())
    }

    /// Records the faults of `run`, which have been healed, and stops the workers. `deadlock` is
    /// the start of the silence for which some heals were given up, if any were.
    async fn end_main_phase(
        &mut self,
        run: PacedRun,
        deadlock: Option<Time>,
    ) -> Result<(), RunError> {
        self.setting.declaration_error.check()?;
        let records = [std::mem::take(&mut self.record.faults), run.records].concat();
        self.record.unstarted = run.unstarted;
        self.record_episodes();
        let disks = self.deployed.disks.as_ref();
        self.record.sync_ignored = disks.is_some_and(|disks| !disks.honors_sync());
        let active = self.deployed.active_faults();
        if has_remaining_fault(&records, &active) {
            let unhealed = Unhealed::new(&records, active);
            let warning = format!("{unhealed}; skipping the recovery check");
            self.live.log("warning", warning);
            self.record.probe_skip_reason = Some(unhealed.to_string());
            self.record.still_active = unhealed.active;
        }
        self.record.phases.stopped = self.setting.clock.now();
        self.control.stop.cancel();
        while let Some(worker) = self.workers.join_next().await {
            self.collect(worker??);
        }
        let has_restarted = self.restart_late_victims(&records)?;
        let healed = self.setting.clock.now();
        self.record.phases.healed = healed;
        let last_heal = if has_restarted {
            None
        } else {
            last_heal(&records, healed, deadlock)
        };
        self.record.phases.last_heal = last_heal.unwrap_or(healed);
        self.record.faults = records;
        if self.setting.directory.alarm().is_raised() {
            Err(RunError::InterruptedEarly)
        } else {
            Ok(())
        }
    }

    fn record_episodes(&mut self) {
        self.record.episodes = std::mem::take(&mut self.episodes.lock());
        let reason = match self.halt() {
            Some(Halt::Unrecovered) => UNRECOVERED,
            Some(Halt::Abandoned) => ABANDONED,
            _ => return,
        };
        self.record
            .interrupted
            .get_or_insert_with(|| reason.to_owned());
    }

    /// Restarts the nodes that a fault made exit only after it was healed, for example because
    /// they first wrote a stack trace, and those that wait for a restart. Returns true if there
    /// were any.
    pub(super) fn restart_late_victims(&self, records: &[FaultReport]) -> Result<bool, RunError> {
        let nodes = &self.deployed.nodes;
        let announce = |node, reason| self.live.announce_revival(node, reason);
        let mut has_restarted = self.cluster.revival.restart_waiting(&**nodes, &announce);
        let admin = self.deployed.fault_backends().admin;
        for node in Node::first(self.plan.cluster.nodes) {
            if let Some(admin) = &admin {
                has_restarted |= admin.restart_if_left(node);
            }
            let State::Died(exit) = nodes.state(node) else {
                continue;
            };
            let time = self.cluster.mortality.lock().time_of(&exit);
            let time = time.unwrap_or_else(|| self.setting.clock.now());
            let exit = NodeDeath::new(time, exit);
            if Circumstances::during_run(records).excuses(Symptom::Exit(&exit)) {
                let message = format!("{node} exited after its fault was healed; restarting it");
                self.live.log("restart", message);
                nodes.start(node)?;
                has_restarted = true;
            }
        }
        Ok(has_restarted)
    }

    /// Starts injecting the faults of the main phase.
    pub(in crate::run) fn inject(
        &self,
        lost_files: Arc<Mutex<Vec<LostFiles>>>,
    ) -> Result<Injection, RunError> {
        let mut plan = self.plan.clone();
        plan.faults
            .retain_scheduled(|planned| !planned.fault.is_in_first_start());
        self.start_injection(plan, lost_files)
    }

    /// Injects `planned` outside the main phase, and waits until it has been healed.
    pub(super) async fn inject_alone(
        &self,
        planned: ScheduledFault,
    ) -> Result<FaultReport, RunError> {
        let plan = self.plan.with_only_fault(planned);
        let mut run = self.start_injection(plan, Arc::default())?.finish().await?;
        Ok(run.records.swap_remove(0))
    }

    fn start_injection(
        &self,
        plan: Plan,
        lost_files: Arc<Mutex<Vec<LostFiles>>>,
    ) -> Result<Injection, RunError> {
        Injection::start(InjectionContext {
            session: self.session_of(&plan),
            plan,
            time_for_faults: self.setting.time_for_faults(),
            backends: self.deployed.fault_backends(),
            nodes: self.deployed.nodes.clone(),
            cluster: self.cluster.clone(),
            clock: self.setting.clock,
            lines: self.faults.clone(),
            live: self.live.clone(),
            counters: self.context.recorder.counters.clone(),
            control: self.control.clone(),
            workload: self.setting.workload.clone(),
            deadline_clock: self.load_monitor.clock.clone(),
            violation: self.setting.violation.clone(),
            known: self.setting.known.clone(),
            episodes: self.episodes.clone(),
            times: self.setting.parts.target.times(),
            lost_files,
        })
    }

    fn collect(&mut self, worker: FinishedWorker) {
        self.used_keys.extend(worker.used_keys);
        self.cleanup.push_back(worker.cleanup);
    }
}

/// Returns the time at which the last fault stopped having an effect. For a partition, this
/// includes the TCP backoff that delayed existing connections, which is not the target's
/// responsibility. For a clock that was ahead, it includes the heal's backward step, until `now`.
/// A failed attempt to restore the members counts only until the start of a `deadlock`.
fn last_heal(records: &[FaultReport], now: Time, deadlock: Option<Time>) -> Option<Time> {
    let ends = records.iter().filter_map(|record| {
        let (_, mut to) = record.window_ns?;
        if let Some(start) = deadlock
            && !record.healed
            && record.planned.fault.class() == FaultKind::Membership
        {
            to = to.min(start.0);
        }
        let backoff_ns = backoff_ms(record).unwrap_or(0) * 1_000_000;
        let step_end_ns = record.backward_step_end_ns().unwrap_or(0).min(now.0);
        Some(Time(to.saturating_add(backoff_ns).max(step_end_ns)))
    });
    ends.max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deadlock_discounts_only_a_failed_heal_of_the_members() {
        for (fault, healed, deadlock, expected) in [
            ("shrink n3", false, Some(Time(5)), 5),
            ("shrink n3", false, None, 20),
            ("shrink n3", true, Some(Time(5)), 20),
            ("kill n3", false, Some(Time(5)), 20),
        ] {
            let mut record = crate::tests::record(fault, (0, 0));
            record.window_ns = Some((1, 20));
            record.healed = healed;
            let actual = last_heal(&[record], Time(30), deadlock);
            assert_eq!(actual, Some(Time(expected)), "{fault}, {healed}");
        }
    }
}
