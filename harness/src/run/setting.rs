//! Everything that a run receives from its caller.

use super::cluster_view::ClusterView;
use super::deployment::{Deployment, ExitHandler};
use super::error::{DeclarationError, RunError};
use super::interaction::Interaction;
use super::interrupt::Interrupt;
use super::live::Live;
use super::load_monitor::CpuMeter;
use super::progress::Progress;
use super::watch::FirstViolation;
use crate::config::limit::Limit;
use crate::config::span::Span;
use crate::evidence::Rerun;
use crate::finding::known::KnownEntry;
use crate::plan::Plan;
use crate::store::RunDirectory;
use crate::target::build::Build;
use crate::target::parts::Parts;
use crate::time::clock::RunClock;
use ordeal_nemesis::internal::Episode;
use ordeal_workloads::workload::Workload;
use std::sync::Arc;
use std::time::Duration;

/// The largest share of the time before a run's limit that a step of the warm-up takes.
const WARM_UP_STEP_SHARE: f64 = 0.25;

/// The share of the time after the faults that the workers' last requests may take.
const LAST_RESPONSES_SHARE: f64 = 0.2;

/// The resources that a run needs in addition to its plan.
pub(crate) struct RunSetting {
    /// The system under test.
    pub(crate) parts: Parts,
    /// The first error in the target's own commands or reports.
    pub(crate) declaration_error: DeclarationError,
    /// The workload that generates and checks the clients' operations.
    pub(crate) workload: Arc<dyn Workload>,
    /// The run directory.
    pub(crate) directory: RunDirectory,
    pub(crate) clock: RunClock,
    /// The place in which the nodes run: this machine, an external cluster, or a simulation.
    pub(crate) site: Box<dyn Site>,
    /// The request to stop early, made by Ctrl-C or another signal.
    pub(crate) interrupt: Interrupt,
    /// The first definite violation.
    pub(crate) violation: FirstViolation,
    /// The destination of the live log.
    pub(crate) progress: Arc<Progress>,
    /// The build under test.
    pub(crate) build: Build,
    /// The findings that the user has accepted, as far as they apply to this run.
    pub(crate) known: Vec<KnownEntry>,
    /// The time limit on the whole run.
    pub(crate) limit: Option<Limit>,
    /// The run's episodes that other clusters play.
    pub(crate) episodes_elsewhere: Vec<Episode>,
    /// The command line that repeats the run.
    pub(crate) rerun: Rerun,
    /// Whether the log has a line for each fault of an episode.
    pub(crate) is_verbose: bool,
    /// The prompt of a session, or of a run that pauses at a violation.
    pub(crate) interaction: Option<Arc<Interaction>>,
}

impl RunSetting {
    /// Returns true if the run will pause at its next violation.
    pub(crate) fn is_pause_pending(&self) -> bool {
        let interaction = self.interaction.as_ref();
        interaction.is_some_and(|interaction| *interaction.is_pause_pending.lock())
    }

    /// Returns the limit on the whole run, as the run record stores it.
    pub(super) fn total_limit(&self) -> Option<Span> {
        self.limit.map(|limit| limit.total)
    }

    /// Returns the time that the limit leaves for faults, or `None` without a limit.
    pub(super) fn time_for_faults(&self) -> Option<Duration> {
        let end = self.limit?.faults_end();
        Some(end.saturating_sub(self.clock.elapsed()))
    }

    /// Returns the time for a step of the warm-up: `wanted`, or less if the limit requires that.
    pub(super) fn time_for_warm_up_step(&self, wanted: Duration) -> Duration {
        let left = self.time_for_faults();
        left.map_or(wanted, |left| wanted.min(left.mul_f64(WARM_UP_STEP_SHARE)))
    }

    /// Returns the time that the limit leaves for requests, or `None` without a limit.
    pub(super) fn time_for_requests(&self) -> Option<Duration> {
        let end = self.limit?.requests_end();
        Some(end.saturating_sub(self.clock.elapsed()))
    }

    /// Returns the time that the workers have for their last responses, if a limit applies.
    /// One request that hangs must not use up the time for the recovery and the final reads.
    pub(super) fn time_for_last_responses(&self) -> Option<Duration> {
        Some(self.time_for_requests()?.mul_f64(LAST_RESPONSES_SHARE))
    }

    /// Returns a function that reports whether the limit leaves no time for another request.
    pub(super) fn is_out_of_time(&self) -> impl Fn() -> bool + Copy + Send + Sync + 'static {
        let limit = self.limit;
        let clock = self.clock;
        move || limit.is_some_and(|limit| clock.elapsed() >= limit.requests_end())
    }
}

/// A place in which a cluster can run.
pub(crate) trait Site {
    /// Creates the machines for `plan`.
    ///
    /// # Errors
    /// If a fault backend or the target's files cannot be set up.
    fn deploy(
        &self,
        plan: &Plan,
        setting: &RunSetting,
        watchers: Watchers,
    ) -> Result<Box<dyn Deployment>, RunError>;

    /// Returns the source of the CPU times by which overload is detected.
    fn cpu_meter(&self) -> CpuMeter;

    /// Returns the ids of the run's processes, if its nodes are among them.
    fn processes(&self) -> Vec<i32> {
        Vec::new()
    }

    /// Returns true if the nodes are processes of this run.
    fn has_local_nodes(&self) -> bool {
        false
    }

    /// Returns true if the nodes have network and mount namespaces in which the run can act.
    fn has_private_namespaces(&self) -> bool {
        false
    }
}

/// The parts of a run that monitor its machines.
pub(crate) struct Watchers {
    pub(super) cluster: Arc<ClusterView>,
    pub(super) live: Arc<Live>,
    pub(super) on_exit: ExitHandler,
}
