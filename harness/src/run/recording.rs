//! The set of files that a run writes while it is in progress.

use super::events::Subscriber;
use super::recorder::{IncompleteFile, Recording, record, record_history};
use crate::evidence::{ClockReading, Evidence, FaultLine, Observation, RunRecord};
use crate::finding::facts::{NodeEvent, NodeEventKind};
use crate::plan::Plan;
use crate::store::{HistoryFile, RunDirectory, StoreError};
use ordeal_checker::history::Event;

/// The open evidence files of a run.
pub(super) struct Recordings {
    directory: RunDirectory,
    /// `history.jsonl`.
    pub(super) history: Recording<Event, u64>,
    /// `faults.jsonl`, which also holds the steps of a scenario.
    pub(super) faults: Recording<FaultLine>,
    /// `cluster.jsonl`.
    pub(super) cluster: Recording<Observation>,
    /// `groups.jsonl`, if the nodes report shards.
    shards: Option<Recording<Observation>>,
    /// `events.jsonl`, if the nodes can have events.
    events: Option<Recording<NodeEvent>>,
    /// `clocks.jsonl`, if the plan has clock faults.
    pub(super) clocks: Option<Recording<ClockReading>>,
}

impl Recordings {
    /// Creates the files that a run of `plan` needs.
    ///
    /// # Errors
    /// If a file cannot be created.
    pub(super) fn start(directory: &RunDirectory, plan: &Plan) -> Result<Self, StoreError> {
        let has_events = plan.capabilities().has_node_events || plan.watches_members();
        let shards = |_| record(directory, "groups.jsonl");
        let clocks = || record(directory, "clocks.jsonl");
        Ok(Recordings {
            directory: directory.clone(),
            history: record_history(directory)?,
            faults: record(directory, "faults.jsonl")?,
            cluster: record(directory, "cluster.jsonl")?,
            shards: plan.cluster.topology().sharding.map(shards).transpose()?,
            events: has_events
                .then(|| record(directory, "events.jsonl"))
                .transpose()?,
            clocks: plan.sets_clocks().then(clocks).transpose()?,
        })
    }

    /// Returns a subscriber that writes each event to its file.
    pub(super) fn subscriber(&self) -> Subscriber {
        let cluster = self.cluster.recorder();
        let shards = self.shards.as_ref().map(Recording::recorder);
        let events = self.events.as_ref().map(Recording::recorder);
        Box::new(move |event| match event.kind.clone() {
            NodeEventKind::Status { role, term, group } => {
                // A status with a `group` describes one shard of the node, and has its own file.
                let file = shards
                    .as_ref()
                    .filter(|_| group.is_some())
                    .unwrap_or(&cluster);
                file.record(Observation {
                    time: event.time,
                    node: event.node.to_string(),
                    role,
                    term,
                    group,
                });
            }
            _ => events
                .iter()
                .for_each(|events| events.record(event.clone())),
        })
    }

    /// Waits until all files are on disk, and returns the run's evidence. Every recorder must have
    /// been dropped.
    ///
    /// # Errors
    /// If any file could not be written completely.
    pub(super) fn finish(
        self,
        plan: Plan,
        mut record: RunRecord,
    ) -> Result<Evidence, IncompleteFile> {
        record.events = self.history.finish()?;
        let history = HistoryFile::of(&self.directory, record.events);
        let clocks = self.clocks.map(Recording::finish).transpose()?;
        let shards = self.shards.map(Recording::finish).transpose()?;
        let (faults, steps) = FaultLine::split(self.faults.finish()?);
        Ok(Evidence {
            plan,
            record,
            history,
            steps,
            fault_times: FaultLine::times(&faults),
            cluster: self.cluster.finish()?,
            shards: shards.unwrap_or_default(),
            events: self
                .events
                .map(Recording::finish)
                .transpose()?
                .unwrap_or_default(),
            clocks: clocks.unwrap_or_default(),
        })
    }
}
