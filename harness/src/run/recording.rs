//! The files that a run writes while it goes on, and the evidence that they make.

use super::recorder::{HistoryRecorder, NotWhole, Recorder, Recording, record};
use crate::evidence::{ClockReading, Evidence, FaultLine, Observation, RunRecord};
use crate::plan::Plan;
use crate::store::{HistoryFile, RunFolder, StoreError};

/// What a run is taken down through.
pub(super) struct Recorders {
    /// What clients see.
    pub(super) history: HistoryRecorder,
    /// What becomes of faults, and of a scenario's steps.
    pub(super) faults: Recorder<FaultLine>,
    /// What the nodes say of themselves.
    pub(super) cluster: Recorder<Observation>,
    /// How wrong their clocks are, where faults make them so.
    pub(super) clocks: Option<Recorder<ClockReading>>,
}

/// What writes it.
pub(super) struct Recordings {
    folder: RunFolder,
    /// Counts the events.
    history: Recording<u64>,
    faults: Recording<Vec<FaultLine>>,
    cluster: Recording<Vec<Observation>>,
    clocks: Option<Recording<Vec<ClockReading>>>,
}

/// Begins to take down a run of that plan.
///
/// # Errors
/// If a file cannot be made.
pub(super) fn record_run(
    folder: &RunFolder,
    plan: &Plan,
) -> Result<(Recorders, Recordings), StoreError> {
    let (history, history_recording) = HistoryRecorder::create(folder)?;
    let (faults, faults_recording) = record(folder, "faults.jsonl")?;
    let (cluster, cluster_recording) = record(folder, "cluster.jsonl")?;
    let clocks = plan.sets_clocks().then(|| record(folder, "clocks.jsonl"));
    let (clocks, clocks_recording) = clocks.transpose()?.unzip();
    let recorders = Recorders {
        history,
        faults,
        cluster,
        clocks,
    };
    let recordings = Recordings {
        folder: folder.clone(),
        history: history_recording,
        faults: faults_recording,
        cluster: cluster_recording,
        clocks: clocks_recording,
    };
    Ok((recorders, recordings))
}

impl Recordings {
    /// All that the run has left, once it is on disk. Every recorder must be gone.
    ///
    /// # Errors
    /// If any of it could not be written.
    pub(super) fn finish(self, plan: Plan, mut record: RunRecord) -> Result<Evidence, NotWhole> {
        record.events = self.history.finish()?;
        let history = HistoryFile::of(&self.folder, record.events);
        let clocks = self.clocks.map(Recording::finish).transpose()?;
        Ok(Evidence {
            plan,
            record,
            history,
            steps: FaultLine::split(self.faults.finish()?).1,
            cluster: self.cluster.finish()?,
            clocks: clocks.unwrap_or_default(),
        })
    }
}
