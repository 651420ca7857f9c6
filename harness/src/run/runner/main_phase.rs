//! The main phase, in which faults are injected while the workers send the workload's requests.
//!
//! The phase ends when its time is up, when the faults have run out, or early, for example at a
//! violation. It then heals all faults, and only afterward stops the workers.

use super::context::RunContext;
use super::deadlock::{self, HealResult};
use super::healed::{self, HealedFaults};
use super::injector::FaultInjector;
use super::prompt;
use super::workers::Workers;
use crate::config::span::Span;
use crate::evidence::RunRecord;
use crate::finding::facts::LiveViolation;
use crate::finding::facts::{DiskUse, LostFiles, OwnCommands};
use crate::plan::FaultSource;
use crate::run::error::RunError;
use crate::run::injection::Injection;
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::{EpisodeRecord, FaultReport, Halt};
use std::sync::Arc;
use tokio::time::{Instant, sleep_until};

// The reasons for an early end, as the run record stores them.
const DIED_OUT: &str = "too many nodes crashed for the cluster to serve";
const SIGNALED: &str = "interrupted by a signal";
const UNRECOVERED: &str = "the cluster did not recover from an episode";
const ABANDONED: &str = "stopped at an outage";

/// The results of the main phase, apart from its faults. [`RunRecord`] describes the fields.
#[derive(Default)]
pub(super) struct MainRecord {
    interrupted: Option<String>,
    live_violation: Option<LiveViolation>,
    limit: Option<Span>,
    is_time_up: bool,
    episodes: Vec<EpisodeRecord>,
    unstarted: Vec<u32>,
    lost_files: Vec<LostFiles>,
    sync_ignored: bool,
    disk_use: Option<DiskUse>,
    stopped: Time,
    healed: Time,
}

impl MainRecord {
    /// Moves the results into `record`.
    pub(super) fn store(self, record: &mut RunRecord) {
        record.interrupted = self.interrupted;
        record.live_violation = self.live_violation;
        record.limit = self.limit;
        record.is_time_up = self.is_time_up;
        record.episodes = self.episodes;
        record.unstarted = self.unstarted;
        record.lost_files = self.lost_files;
        record.sync_ignored = self.sync_ignored;
        record.disk_use = self.disk_use;
        record.phases.stopped = self.stopped;
        record.phases.healed = self.healed;
    }
}

/// The main phase. In an interactive session, it replaces the plan in `run` by one that repeats the
/// steps that the user typed.
pub(super) struct MainPhase<'r, 'a> {
    run: &'r mut RunContext<'a>,
    injector: &'r FaultInjector,
    workers: &'r mut Workers,
    record: MainRecord,
}

impl<'r, 'a> MainPhase<'r, 'a> {
    pub(super) fn new(
        run: &'r mut RunContext<'a>,
        injector: &'r FaultInjector,
        workers: &'r mut Workers,
    ) -> Self {
        MainPhase {
            run,
            injector,
            workers,
            record: MainRecord::default(),
        }
    }

    /// Injects faults until the phase ends, then heals them and stops the workers. The returned
    /// faults begin with the `earlier` ones.
    pub(super) async fn execute(
        mut self,
        earlier: Vec<FaultReport>,
    ) -> Result<(MainRecord, HealedFaults), RunError> {
        let setting = self.run.setting;

        // A limit on the whole run may leave less time than the plan asks for.
        let planned_time = self.run.plan.phases.time.0;
        let shortened_time = setting
            .time_for_faults()
            .filter(|left| *left < planned_time);
        let end = Instant::now() + shortened_time.unwrap_or(planned_time);

        // Steps replace this by their own text, but a schedule has none.
        self.run.live.set_activity("the next fault or heal");

        let lost_files = Arc::default();
        let injection = self
            .injector
            .start_main(self.run, Arc::clone(&lost_files))?;
        self.await_end(&injection, end).await?;
        if self.record.is_time_up && shortened_time.is_some() {
            self.record.limit = setting.total_limit();
        }

        let mut has_used_prompt =
            prompt::pause_if_violated(self.run, injection.stop.clone()).await?;
        let heal = deadlock::heal_all(self.run, self.injector, injection).await?;
        if let Some(recorded_plan) = prompt::end_session(setting) {
            self.run.plan = recorded_plan;
            has_used_prompt = true;
        }
        self.record.lost_files = std::mem::take(&mut *lost_files.lock());
        setting.declaration_error.check()?;

        let mut faults = self.finish(earlier, heal).await?;

        // The alarm means that evidence could not be written, so the run cannot be checked.
        if setting.directory.alarm().is_raised() {
            return Err(RunError::InterruptedEarly);
        }
        if has_used_prompt {
            // The cluster's recovery is timed from `last_heal`. Move that to the end of this phase,
            // so that the time that the user spent at the prompt does not count.
            faults.last_heal = faults.last_heal.max(self.record.healed);
        }
        Ok((self.record, faults))
    }

    /// Waits until `end` or until something ends the phase earlier, and records the reason.
    async fn await_end(&mut self, injection: &Injection, end: Instant) -> Result<(), RunError> {
        let run = &*self.run;
        let record = &mut self.record;
        tokio::select! {
            biased;
            () = sleep_until(end) => record.is_time_up = true,
            // Before the stop signal, a worker exits only if it cannot create a client.
            Some(result) = self.workers.join_next() => result?,
            () = injection.ended() => {}
            () = run.cluster.died_out() => record.interrupted = Some(DIED_OUT.to_owned()),
            // The target's description has proved wrong. `execute` returns that error after it has
            // healed the faults.
            () = run.setting.declaration_error.raised() => {}
            () = run.setting.interrupt.requested() => {
                record.interrupted = Some(SIGNALED.to_owned());
            }
            violation = stopping_violation(run) => {
                let reason = format!("stopped at the first violation: {}", violation.description);
                record.interrupted = Some(reason);
                record.live_violation = Some(violation);
                if !run.plan.always_needs_recovery() && run.setting.interaction.is_none() {
                    run.cluster.decided.cancel();
                }
            }
        }
        Ok(())
    }

    /// Records the state of the cluster after the `heal`, and stops the workers.
    async fn finish(
        &mut self,
        earlier: Vec<FaultReport>,
        heal: HealResult,
    ) -> Result<HealedFaults, RunError> {
        let reports = [earlier, heal.faults.records].concat();
        self.record.unstarted = heal.faults.unstarted;
        self.record_episodes();

        let run = &*self.run;
        let disks = run.deployed.disks.as_ref();
        self.record.sync_ignored = disks.is_some_and(|disks| !disks.honors_sync());
        let unhealed = healed::find_unhealed(run, &reports);
        if let Some(unhealed) = &unhealed {
            let warning = format!("{unhealed}; skipping the recovery check");
            run.live.log("warning", warning);
        }

        self.record.stopped = run.setting.clock.now();
        run.control.stop.cancel();
        run.live.set_activity("the responses to the last requests");
        self.workers
            .join_all(run.setting.time_for_last_responses())
            .await?;

        self.record.disk_use = self.workers.disk_use.measure(&run.deployed).await;

        // The recovery is timed from the last heal, or from now if a node has only just restarted.
        let has_restarted = healed::restart_exited_nodes(run, &reports)?;
        let now = run.setting.clock.now();
        self.record.healed = now;
        let last_heal = if has_restarted {
            now
        } else {
            healed::last_heal(&reports, now, heal.deadlock_since).unwrap_or(now)
        };

        Ok(HealedFaults {
            reports,
            last_heal,
            unhealed,
        })
    }

    /// Records the episodes, and the reason if the last one ended the phase early.
    fn record_episodes(&mut self) {
        let record = &mut self.record;
        record.episodes = self.injector.take_episodes();

        let reason = match record.episodes.last().and_then(|episode| episode.halt) {
            Some(Halt::Unrecovered) => UNRECOVERED,
            Some(Halt::Abandoned) => ABANDONED,
            _ => return,
        };
        if record.interrupted.is_none() {
            record.interrupted = Some(reason.to_owned());
        }
    }
}

/// Waits for the first violation and announces it. Returns it if it ends the main phase, and never
/// returns otherwise.
async fn stopping_violation(run: &RunContext<'_>) -> LiveViolation {
    let violation = run.setting.violation.wait().await;
    run.live.announce_violation(&violation.description);

    // Programs that the user ran from the prompt are not in the history, and may be the cause.
    if let Some(interaction) = &run.setting.interaction
        && let Some(&since) = interaction.first_exec.get()
    {
        run.live.log("note", OwnCommands { since });
    }

    // In a session, the user decides whether to go on after an early crash.
    let is_futile = run.has_early_crash && run.plan.faults.source() != FaultSource::Prompt;
    if !run.plan.phases.stop_on_violation && !is_futile {
        std::future::pending::<()>().await;
    }
    violation.clone()
}
