//! The facts of the coverage checks, which establish that a run exercised the system as planned.

use super::{FailedStep, FaultRef, Unhealed};
use ordeal_nemesis::internal::{FaultEffect, FaultKind};
use ordeal_workloads::Kind;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::num::NonZeroUsize;

/// The result of the `faults` check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct FaultCoverage {
    pub(crate) classes: BTreeMap<FaultKind, ClassCount>,
    #[serde(flatten)]
    pub(crate) outcome: FaultOutcome,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) short_time: Option<ShortTime>,
    /// The number of planned faults before which the run stopped early.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) after_stop: Option<NonZeroUsize>,
}

/// The faults that did not start, because waiting for the system used up the main phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ShortTime {
    pub(crate) unstarted: usize,
    /// The `--time`, in seconds, in which this system would get through all planned faults.
    pub(crate) suggested_s: u64,
}

/// The result of the `failover` check, which is reported only if the leader never changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct NoFailover {
    /// The number of confirmed faults that took out the leader.
    pub(crate) faults: usize,
    /// The duration of the longest of them.
    pub(crate) longest_ms: u64,
    #[serde(flatten)]
    pub(crate) remedy: FailoverRemedy,
}

/// The result of the `failover` check in a default run. It is reported only if no node that holds
/// data took over from a leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename = "data_nodes")]
pub(crate) struct NoDataFailover {
    /// The groups of data nodes, or none if the cluster has only one group.
    pub(crate) groups: Vec<String>,
    /// The target's election timeout.
    pub(crate) timeout_ms: u64,
}

/// The setting that ended the faults before the leader changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum FailoverRemedy {
    /// The faults had fixed durations.
    FaultDuration,
    /// The main phase ended before the election timeout.
    Time { suggested_s: u64 },
    /// The election timeout passed.
    ElectionTimeout { timeout_ms: u64 },
}

/// The number of planned and confirmed faults of one class.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClassCount {
    pub(crate) planned: usize,
    pub(crate) confirmed: usize,
}

/// Whether the planned faults took effect and were healed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum FaultOutcome {
    NonePlanned,
    /// The run was interrupted before its first fault.
    NoneStarted,
    /// Every required class has at least one confirmed fault.
    Confirmed,
    /// The classes in `missing` have no confirmed fault.
    Unconfirmed {
        missing: Vec<FaultKind>,
    },
    /// The run was interrupted before the classes in `missing` had a confirmed fault.
    Interrupted {
        missing: Vec<FaultKind>,
    },
    NotHealed {
        unhealed: Unhealed,
    },
}

/// A fault that was not confirmed, or was not healed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct UnconfirmedFault {
    #[serde(flatten)]
    pub(crate) fault: FaultRef,
    pub(crate) effect: FaultEffect,
    pub(crate) healed: bool,
}

/// The result of the `operations` check. All counts cover the main phase only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Service {
    /// The number of successful operations.
    pub(crate) ok: u64,
    /// The number of successful operations that completed while a confirmed fault was active. It is
    /// `None` unless some fault left a majority available.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ok_during_faults: Option<u64>,
    /// The number of successful operations that completed after the first heal. It is `None` unless
    /// the check treats the faults as outages, during which no operation has to succeed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ok_after_outage: Option<u64>,
    #[serde(flatten)]
    pub(crate) outcome: ServiceOutcome,
}

/// Whether enough operations succeeded for a run to be meaningful.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum ServiceOutcome {
    Sufficient,
    /// Fewer than `required` operations succeeded in a main phase of `duration_s` seconds.
    TooFewSuccesses {
        required: u64,
        duration_s: u64,
    },
    /// Too few operations of some kind succeeded during `period`.
    Starved {
        shortfalls: Vec<Shortfall>,
        period: Period,
    },
}

/// A kind of operation with too few successes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Shortfall {
    pub(crate) kind: Kind,
    /// The affected workload, if the counts cover one workload of a mix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) workload: Option<&'static str>,
    pub(crate) invoked: u64,
    pub(crate) ok: u64,
}

/// The part of a run in which operations had to succeed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Period {
    MainPhase,
    /// While `faults` were active and left a majority available.
    DuringFaults {
        faults: Vec<FaultRef>,
    },
    /// After `faults` were healed.
    AfterOutage {
        faults: Vec<FaultRef>,
    },
}

/// The result of the `activity` check: the leader changes and other events that a run caused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct ClusterActivity {
    pub(crate) elections: u64,
    /// The number of periods in which a node claimed leadership although a newer leader existed.
    pub(crate) two_leaders: u64,
    /// The total length of the periods with two leaders, in milliseconds.
    pub(crate) two_leaders_ms: u64,
    /// The number of reads sent to the older leader while there were two leaders.
    pub(crate) reads_at_old_leader: u64,
    /// Counts copied from the statistics of the trace check, by their keys.
    #[serde(flatten)]
    pub(crate) traced: BTreeMap<&'static str, u64>,
}

/// The result of the `reported_groups` check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct ShardCoverage {
    /// The number of failovers of each shard.
    pub(crate) failovers: BTreeMap<String, u64>,
    /// The number of moves of data during which a fault stopped or cut off a node.
    pub(crate) interrupted_moves: usize,
    /// The shards whose recovery was not tested.
    pub(crate) unproven: Vec<String>,
}

/// The operations that ran while no fault was in effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Baseline {
    pub(crate) operations: u64,
    /// The number that neither succeeded nor were declined by a working node.
    pub(crate) failed: u64,
    /// The number of the `failed` operations that lasted until their timeout.
    pub(crate) timed_out: u64,
    /// The longest of the timeouts that expired.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) longest_timeout_ms: u64,
    /// Whether the request rate cannot be lowered.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_rate_lowest: bool,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl Baseline {
    /// The key under which the statistics of the `operations` check store these counts.
    pub(crate) const STATISTIC: &str = "without_faults";

    pub(crate) fn have_most_failed(self) -> bool {
        self.failed > self.operations / 2
    }
}

/// The result of the `scenario` check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct ScenarioProgress {
    pub(crate) steps: usize,
    /// The number of steps that ran to their end, including expectations that failed.
    pub(crate) completed: usize,
    #[serde(flatten)]
    pub(crate) outcome: ScenarioOutcome,
}

/// Whether a scenario ran all of its steps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum ScenarioOutcome {
    Completed,
    /// Some steps did not run, but none was recorded as missed.
    Incomplete,
    /// A step was missed in a run that was interrupted.
    Interrupted,
    StepMissed {
        first: FailedStep,
    },
}

/// The crash points that the nodes passed. A crash point is the moment just before or after a
/// certain disk operation, at which a fault can be triggered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CrashPointCoverage {
    pub(crate) points: Vec<TestedPoint>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TestedPoint {
    /// The point in fault notation, such as `after rename snap/*.tmp`.
    pub(crate) point: String,
    /// The number of times that a node passed it.
    pub(crate) passes: u64,
    /// The ids of the faults that happened at it.
    pub(crate) faults: Vec<u32>,
}

/// The outcome of the closing steps, which run between recovery and the final reads. They rotate
/// the leadership and restart all nodes, to expose the state of every replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Closing {
    /// The nodes that led in turn.
    pub(crate) leaders: std::collections::BTreeSet<ordeal_nemesis::Node>,
    /// Whether all nodes were killed and restarted.
    pub(crate) has_restarted: bool,
}
