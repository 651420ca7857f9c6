//! The state that schedules and steps need to inject faults.

use super::access::Access;
use super::cluster_view::ClusterView;
use super::deadline_clock::LoadAwareClock;
use super::deployed_cluster::Nodes;
use super::live::Live;
use super::recorder::{Counters, Recorder};
use super::watch::FirstViolation;
use super::worker::WorkerControl;
use crate::evidence::FaultLine;
use crate::finding::facts::LostFiles;
use crate::finding::known::KnownEntry;
use crate::plan::Plan;
use crate::target::Times;
use crate::time::clock::RunClock;
use ordeal_nemesis::backend::FaultBackends;
use ordeal_nemesis::internal::{Episode, EpisodeRecord};
use ordeal_workloads::workload::Workload;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;

/// The inputs of the nemesis thread: the plan, the fault backends, the recipients of its events,
/// and the workload controls that steps use.
pub(super) struct InjectionContext {
    pub(super) plan: Plan,
    /// The time that the run's limit leaves, if it has one.
    pub(super) time_for_faults: Option<Duration>,
    /// The run's episodes that other clusters play.
    pub(super) episodes_elsewhere: Vec<Episode>,
    pub(super) backends: FaultBackends,
    pub(super) nodes: Arc<Nodes>,
    pub(super) cluster: Arc<ClusterView>,
    pub(super) clock: RunClock,
    /// The recorder of `faults.jsonl`.
    pub(super) lines: Recorder<FaultLine>,
    /// The log on the terminal.
    pub(super) live: Arc<Live>,
    /// The numbers of client operations so far, by outcome.
    pub(super) counters: Arc<Counters>,
    /// The signals with which steps pause and direct the clients.
    pub(super) control: WorkerControl,
    pub(super) workload: Arc<dyn Workload>,
    pub(super) deadline_clock: LoadAwareClock,
    pub(super) violation: FirstViolation,
    /// The state that the prompt needs, if this is an interactive session.
    pub(super) session: Option<Access>,
    /// The findings that the user has accepted, which do not stop the run.
    pub(super) known: Vec<KnownEntry>,
    /// The episodes that have run.
    pub(super) episodes: Arc<Mutex<Vec<EpisodeRecord>>>,
    /// The target's timeouts.
    pub(super) times: Times,
    /// The files that power losses have changed so far.
    pub(super) lost_files: Arc<Mutex<Vec<LostFiles>>>,
}

impl InjectionContext {
    /// Returns true if the user has pressed Ctrl-C to end the current step.
    pub(super) fn is_step_cancelled(&self) -> bool {
        let session = self.session.as_ref();
        session.is_some_and(|access| access.interaction.prompt.is_line_cancelled())
    }
}
