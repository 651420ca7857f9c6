//! Starts the nemesis thread, for the main phase or for a single fault outside it.

use super::context::RunContext;
use super::prompt;
use crate::evidence::FaultLine;
use crate::finding::facts::LostFiles;
use crate::plan::{FaultSource, Plan, Variants};
use crate::run::error::RunError;
use crate::run::injection::Injection;
use crate::run::injection_context::InjectionContext;
use crate::run::recorder::Recorder;
use ordeal_nemesis::internal::{EpisodeRecord, FaultReport, ScheduledFault};
use parking_lot::Mutex;
use std::sync::Arc;

/// The planned duration of an unplanned fault, which also waits for its election or restart.
const UNPLANNED_FAULT_MS: u64 = 10;

/// The state that all injections of a run share.
pub(super) struct FaultInjector {
    /// The recorder of `faults.jsonl`.
    lines: Recorder<FaultLine>,
    /// The episodes that the nemesis thread has run.
    episodes: Arc<Mutex<Vec<EpisodeRecord>>>,
}

impl FaultInjector {
    pub(super) fn new(lines: Recorder<FaultLine>) -> Self {
        FaultInjector {
            lines,
            episodes: Arc::default(),
        }
    }

    /// Returns the latest episode.
    pub(super) fn last_episode(&self) -> Option<EpisodeRecord> {
        self.episodes.lock().last().cloned()
    }

    /// Removes and returns all episodes so far.
    pub(super) fn take_episodes(&self) -> Vec<EpisodeRecord> {
        std::mem::take(&mut self.episodes.lock())
    }

    /// Starts injecting the faults of the main phase. Power losses add to `lost_files`.
    pub(super) fn start_main(
        &self,
        run: &RunContext<'_>,
        lost_files: Arc<Mutex<Vec<LostFiles>>>,
    ) -> Result<Injection, RunError> {
        let mut plan = run.plan.clone();
        plan.faults
            .retain_scheduled(|planned| !planned.fault.is_in_first_start());
        self.start(run, plan, lost_files)
    }

    /// Injects `planned` outside the main phase, and waits until it has been healed.
    pub(super) async fn inject_alone(
        &self,
        run: &RunContext<'_>,
        planned: ScheduledFault,
    ) -> Result<FaultReport, RunError> {
        let plan = Variants::of(&run.plan).with_only_fault(planned);
        let injection = self.start(run, plan, Arc::default())?;
        let mut reports = injection.finish().await?.records;
        Ok(reports.swap_remove(0))
    }

    /// Injects a brief fault that the plan does not list, and waits until it has been healed. The
    /// fault is given by its `notation`, acts on `group`, and gets an id after the `earlier` ones.
    pub(super) async fn inject_unplanned(
        &self,
        run: &RunContext<'_>,
        notation: &str,
        group: Option<&str>,
        earlier: impl IntoIterator<Item = &FaultReport>,
    ) -> Result<FaultReport, RunError> {
        let model = run.plan.cluster.model();
        let mut fault = model.parse(notation).expect("the notation is valid");
        let has_several_roles = model.topology.roles.len() > 1;
        fault.scope = group.filter(|_| has_several_roles).map(str::to_owned);

        let last_id = earlier.into_iter().map(|report| report.planned.id).max();
        let planned = ScheduledFault {
            id: last_id.unwrap_or(0).saturating_add(1),
            at_ms: 0,
            for_ms: UNPLANNED_FAULT_MS,
            fault,
        };
        self.inject_alone(run, planned).await
    }

    /// Starts a thread that injects the faults of `plan`.
    fn start(
        &self,
        run: &RunContext<'_>,
        plan: Plan,
        lost_files: Arc<Mutex<Vec<LostFiles>>>,
    ) -> Result<Injection, RunError> {
        let setting = run.setting;
        Injection::start(InjectionContext {
            session: prompt::access(run).filter(|_| plan.faults.source() == FaultSource::Prompt),
            plan,
            time_for_faults: setting.time_for_faults(),
            backends: run.deployed.fault_backends(),
            nodes: run.deployed.nodes.clone(),
            cluster: run.cluster.clone(),
            clock: setting.clock,
            lines: self.lines.clone(),
            live: run.live.clone(),
            counters: run.history.counters.clone(),
            control: run.control.clone(),
            workload: setting.workload.clone(),
            deadline_clock: run.deadline_clock.clone(),
            violation: setting.violation.clone(),
            known: setting.known.clone(),
            episodes: self.episodes.clone(),
            times: setting.parts.target.times(),
            lost_files,
        })
    }
}
