//! The released injector, which runs the released faults through the [`FaultDriver`].

use crate::{
    fault::{
        ClusterModel, PlannedFault,
        injection::{FaultDriver, FaultEvent, FaultRecord, FaultReport, FaultUpdate, Injector},
    },
    injector::Pacing,
    process::UnexpectedExit,
    proof::{Confirmation, Effect, FaultEffect},
    schedule::Schedule,
    sync::Stop,
    topology::Topology,
};

impl Injector<'_> {
    /// Runs `schedule`, with its times counted from now. Blocks until every fault has finished, and
    /// returns the records in schedule order.
    ///
    /// Each fault runs on its own thread, so a slow fault does not delay the others, with two
    /// exceptions. A fault that needs a reserved node waits until that node serves again. A fault
    /// planned after the end of an admin command waits for that command, for at most a second.
    ///
    /// If a stop is requested, active faults are healed immediately and the remaining ones are
    /// skipped.
    pub fn run(&self, schedule: &Schedule) -> Vec<FaultRecord> {
        let run = self.drive(|driver| driver.run(&schedule.clone().into(), &Pacing::NONE));
        let reports = run.records.into_iter().zip(&schedule.faults);
        reports
            .map(|(report, planned)| record(report, planned))
            .collect()
    }

    /// Injects one fault immediately and heals it when its duration has elapsed or `until` is
    /// requested. Blocks until then. Use this to choose faults at run time, as [`crate::scenario`]
    /// does.
    ///
    /// Before the first fault, call [`Disks::remember`](crate::disk::Disks::remember) to checkpoint
    /// the disks. After the last one, call [`Injector::retry_failed_heals`] to retry failed heals.
    pub fn inject(&self, planned: &PlannedFault, until: &Stop) -> FaultRecord {
        let report = self.drive(|driver| driver.inject(&planned.clone().into(), until));
        record(report, planned)
    }

    /// Retries the heals that failed, updates `records` and emits an event for each affected fault.
    /// Call this after all faults have finished.
    pub fn retry_failed_heals(&self, records: &mut [FaultRecord]) {
        let mut reports: Vec<FaultReport> = records.iter().cloned().map(Into::into).collect();
        self.drive(|driver| driver.retry_failed_heals(&mut reports));
        for (old, report) in records.iter_mut().zip(reports) {
            *old = record(report, &old.planned);
        }
    }

    /// Calls `work` with a driver for a cluster of identical nodes.
    #[doc(hidden)]
    pub fn drive<T>(&self, work: impl FnOnce(&FaultDriver<'_>) -> T) -> T {
        work(&FaultDriver {
            model: &ClusterModel::new(Topology::uniform(self.nodes)),
            spares: self.spares,
            backends: self.levers,
            declared: None,
            observer: self.observer,
            clock: self.clock,
            sink: &|update| event(update).into_iter().for_each(self.sink),
            stop: self.stop,
            seed: self.seed,
            timeouts: &self.patience,
            stop_timeout: FaultDriver::STOP_TIMEOUT,
        })
    }
}

impl FaultRecord {
    /// Returns true if this fault explains `exit`. See [`FaultReport::explains`].
    pub fn explains(&self, exit: &UnexpectedExit) -> bool {
        FaultReport::from(self.clone()).explains(exit)
    }
}

impl From<FaultRecord> for FaultReport {
    fn from(record: FaultRecord) -> Self {
        Self {
            planned: record.planned.into(),
            nodes: record.nodes,
            window_ns: record.window_ns,
            effect: record.effect.into(),
            healed: record.healed,
            met_by: record.met_by,
        }
    }
}

fn record(report: FaultReport, planned: &PlannedFault) -> FaultRecord {
    FaultRecord {
        planned: planned.clone(),
        nodes: report.nodes,
        window_ns: report.window_ns,
        effect: match report.effect {
            FaultEffect::Installed(Confirmation::Measured(proof)) => Effect::Installed(proof),
            FaultEffect::Installed(other) => Effect::Indeterminate(other.to_string()),
            FaultEffect::Skipped(reason) => Effect::Skipped(reason),
            FaultEffect::NoEffect(reason) => Effect::NoEffect(reason),
            FaultEffect::Indeterminate(reason) => Effect::Indeterminate(reason),
        },
        healed: report.healed,
        met_by: report.met_by,
    }
}

fn event(update: FaultUpdate) -> Option<FaultEvent> {
    Some(FaultEvent {
        time_ns: update.time_ns,
        fault: update.fault,
        class: update.class.basic()?,
        what: update.what,
        nodes: update.nodes,
        edges: update.edges,
        proof: match update.proof {
            Some(Confirmation::Measured(proof)) => Some(proof),
            _ => None,
        },
        message: update.message,
    })
}
