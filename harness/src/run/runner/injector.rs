//! Starts the thread that injects and heals faults (the nemesis) on behalf of a run's phases.
//!
//! Each such thread is one [`Injection`]. The main phase has one for all its faults. The other
//! phases use a short one per fault, for example to crash a node during the cluster's first start,
//! or to restart all nodes before the final reads.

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

/// The duration of a fault that the plan does not list. It can be this short because the injection
/// also waits for the election or the restart that the fault causes.
const UNPLANNED_FAULT_MS: u64 = 10;

/// The state that all injections of a run share.
pub(super) struct FaultInjector {
    /// The recorder of `faults.jsonl`.
    lines: Recorder<FaultLine>,
    /// The episodes that the nemesis thread has finished. An episode repeats one dangerous
    /// situation for several rounds, and then lets the cluster recover.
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

    /// Starts injecting the faults of the main phase. Each power loss appends the files in which it
    /// destroyed unsynced data to `lost_files`.
    pub(super) fn start_main(
        &self,
        run: &RunContext<'_>,
        lost_files: Arc<Mutex<Vec<LostFiles>>>,
    ) -> Result<Injection, RunError> {
        // The crashes during the cluster's first start have been injected before this phase.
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

        // The plan had exactly one fault, so there is exactly one report.
        Ok(reports.swap_remove(0))
    }

    /// Injects a brief fault that the plan does not list, and waits until it has been healed.
    ///
    /// `notation` is the fault as a user would write it, such as `kill all`. Its words `all` and
    /// `leader` refer to the replication group `group`, or to the whole cluster if that is `None`.
    /// The fault gets an id above those of the `earlier` faults.
    pub(super) async fn inject_unplanned(
        &self,
        run: &RunContext<'_>,
        notation: &str,
        group: Option<&str>,
        earlier: impl IntoIterator<Item = &FaultReport>,
    ) -> Result<FaultReport, RunError> {
        let model = run.plan.cluster.model();
        let mut fault = model.parse(notation).expect("the notation is valid");

        // If all nodes have the same role, the only group is the whole cluster and needs no name.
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

        // In an interactive session, the nemesis thread takes its steps from the user's prompt.
        let is_interactive = plan.faults.source() == FaultSource::Prompt;
        let session = prompt::access(run).filter(|_| is_interactive);

        Injection::start(InjectionContext {
            session,
            plan,
            time_for_faults: setting.time_for_faults(),
            episodes_elsewhere: setting.episodes_elsewhere.clone(),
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
