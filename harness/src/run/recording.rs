//! The files that a run writes while it goes on, and the evidence that they make.

use super::recorder::{NotWhole, Recording, record, record_history};
use crate::evidence::{ClockReading, Evidence, FaultLine, Observation, RunRecord};
use crate::plan::Plan;
use crate::store::{HistoryFile, RunFolder, StoreError};
use ordeal_checker::history::Event;

/// The files of a run, while they are written.
pub(super) struct Recordings {
    folder: RunFolder,
    /// What clients see.
    pub(super) history: Recording<Event, u64>,
    /// What becomes of faults, and of a scenario's steps.
    pub(super) faults: Recording<FaultLine>,
    /// What the nodes say of themselves.
    pub(super) cluster: Recording<Observation>,
    /// How wrong their clocks are, where faults make them so.
    pub(super) clocks: Option<Recording<ClockReading>>,
}

impl Recordings {
    /// Begins to take down a run of that plan.
    ///
    /// # Errors
    /// If a file cannot be made.
    pub(super) fn start(folder: &RunFolder, plan: &Plan) -> Result<Self, StoreError> {
        let clocks = || record(folder, "clocks.jsonl");
        Ok(Recordings {
            folder: folder.clone(),
            history: record_history(folder)?,
            faults: record(folder, "faults.jsonl")?,
            cluster: record(folder, "cluster.jsonl")?,
            clocks: plan.sets_clocks().then(clocks).transpose()?,
        })
    }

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
