//! The injector of the stable API. It converts its faults to the current types, runs them through
//! the [`FaultDriver`], and converts the events and the results back.

use serde::{Deserialize, Serialize};

use super::{
    fault::FaultClass,
    proof::{Effect, Proof},
    schedule::{PlannedFault, Schedule},
};
use crate::{
    backend::{FaultBackends, Observer},
    deadline::RealTime,
    fault::{
        ActionSpec, ClusterModel, FaultSpec,
        injection::{FaultDriver, FaultPhase, FaultReport, FaultUpdate, Timeouts},
    },
    injector::Pacing,
    node::{Edge, Node},
    process::{UnexpectedExit, internal::Ending},
    proof::Confirmation,
    sync::Stop,
    topology::Topology,
};

/// One line of `faults.jsonl`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultEvent {
    /// The time of the event, in nanoseconds on the harness's clock.
    pub time_ns: u64,
    /// The id of the planned fault.
    pub fault: u32,
    /// The class of the fault.
    pub class: FaultClass,
    /// The phase that the fault entered.
    pub what: FaultPhase,
    /// The affected nodes, once they are known.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<Node>,
    /// The affected network edges.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub edges: Vec<Edge>,
    /// The evidence that the fault took effect, if there is any yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proof: Option<Proof>,
    /// A human-readable description of the event.
    pub message: String,
}

/// The outcome of one planned fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultRecord {
    /// The fault as it was planned.
    pub planned: PlannedFault,
    /// The affected nodes. For a network fault, the nodes at the ends of its edges, or the holders
    /// of the role that a partition names.
    pub nodes: Vec<Node>,
    /// The start and end of the fault's active window, in nanoseconds on the harness's clock, or
    /// `None` if it was never active.
    pub window_ns: Option<(u64, u64)>,
    /// Whether the fault took effect, with the evidence or the reason.
    pub effect: Effect,
    /// Whether the fault is known to be inactive. False only if healing failed.
    pub healed: bool,
    /// The node and pid of each process that was affected by the fault. Recorded only for faults
    /// that can make a process exit, so that such an exit can be attributed to them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub met_by: Vec<(Node, u32)>,
}

/// Injects and heals faults. Use [`Injector::run`] for a schedule and [`Injector::inject`] for a
/// single fault.
pub struct Injector<'a> {
    /// The initial number of cluster members.
    pub nodes: u16,
    /// The number of spare nodes that run in addition to the members.
    pub spares: u16,
    /// The fault backends.
    pub levers: &'a FaultBackends,
    /// The source of the current leader and of the nodes' serving state.
    pub observer: &'a dyn Observer,
    /// A function that returns the harness's monotonic time in nanoseconds.
    pub clock: &'a (dyn Fn() -> u64 + Sync),
    /// A callback that receives each fault event as it happens.
    pub sink: &'a (dyn Fn(FaultEvent) + Sync),
    /// A signal that ends the run early.
    pub stop: &'a Stop,
    /// The plan's seed. It determines random choices at injection time, such as which packets a
    /// fault hits.
    pub seed: u64,
    /// The timeouts for leaders, restarts and membership changes.
    pub patience: Timeouts,
}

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
            can_cause,
            power_cut: &std::sync::Mutex::default(),
            observer: self.observer,
            clock: self.clock,
            sink: &|update| event(update).into_iter().for_each(self.sink),
            stop: self.stop,
            seed: self.seed,
            timeouts: &self.patience,
            stop_timeout: FaultDriver::STOP_TIMEOUT,
            deadline_clock: &RealTime {
                origin: std::time::Instant::now(),
            },
        })
    }
}

impl FaultRecord {
    /// Returns true if this fault explains `exit`: the process hit the fault and exited on its
    /// own. For a memory limit that is not tight, its output must also mention memory exhaustion.
    /// The time of the exit is not considered.
    pub fn explains(&self, exit: &UnexpectedExit) -> bool {
        let report = FaultReport::from(self.clone());
        self.met_by.contains(&(exit.node, exit.pid)) && can_cause(&report.planned.fault, exit)
    }
}

/// The largest headroom, in MiB, at which nearly any new allocation fails. It covers the limits of
/// random schedules.
const TIGHT_HEADROOM_MB: u32 = 1;

/// Returns true if `fault` can make a correct process exit in this way. This rule must stay as it
/// was released. The harness passes a newer one to the [`FaultDriver`].
fn can_cause(fault: &FaultSpec, exit: &UnexpectedExit) -> bool {
    match &fault.action {
        _ if !fault.may_stop_nodes() => false,
        ActionSpec::Custom(_) => true,
        // A tight limit is assumed to be the cause even without an out-of-memory message. Programs
        // word that message in many ways, and some crash because they do not check allocations.
        ActionSpec::Memory(limit) if limit.room_mb <= TIGHT_HEADROOM_MB => {
            exit.is_self_terminated() || Ending::of(exit).is_segmentation_fault()
        }
        ActionSpec::Memory(_) => exit.is_self_terminated() && exit.mentions_out_of_memory(),
        _ => exit.is_self_terminated(),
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
            began_ns: None,
            clock_usage: Default::default(),
            was_needless: false,
        }
    }
}

/// Converts `report`, the result of `planned`, to its released form.
fn record(report: FaultReport, planned: &PlannedFault) -> FaultRecord {
    FaultRecord {
        planned: planned.clone(),
        nodes: report.nodes,
        window_ns: report.window_ns,
        effect: report.effect.released(),
        healed: report.healed,
        met_by: report.met_by,
    }
}

/// Converts `update` to its released form, or returns `None` if its class was not released.
fn event(update: FaultUpdate) -> Option<FaultEvent> {
    Some(FaultEvent {
        time_ns: update.time_ns,
        fault: update.fault,
        class: update.class.released()?,
        what: update.what,
        nodes: update.nodes,
        edges: update.edges,
        proof: update.proof.and_then(Confirmation::released),
        message: update.message,
    })
}
