//! The outcomes of steps and rounds. The engine records them for the harness's checks.

use serde::{Deserialize, Serialize};

use crate::step::Step;

/// The outcome of a step. If it was met, this is a description of what it observed.
pub type Outcome = Result<String, Break>;

/// The result of a part of a step.
pub(super) type StepResult<T = ()> = Result<T, Break>;

/// The reason why a step was not met.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Break {
    /// Its expectation did not hold, or its control fell short, as in an election that was not won.
    /// The next step can follow.
    Failed(String),
    /// It timed out or could not be performed, as the message explains.
    Missed(String),
    /// The cluster had to serve meanwhile, and did not.
    Outage(Outage),
    /// The run cannot continue.
    Halt(Halt),
}

/// A change in the status of a step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepEvent {
    /// The time of the event, in nanoseconds on the harness's clock.
    pub time_ns: u64,
    /// The step number, counted from 1.
    pub step: usize,
    /// The step's new status.
    pub what: StepStatus,
    /// A human-readable form of the step.
    pub text: String,
    /// A description of the observed state or outcome.
    pub message: String,
}

/// The status of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StepStatus {
    /// The step has started.
    Begun,
    /// The step completed, or its condition held.
    Met,
    /// The step timed out or could not be performed, which ends its scenario or round.
    Missed,
    /// The step's expectation did not hold. The next step follows.
    Failed,
}

/// One round of an episode.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoundRecord {
    /// The time of its first fault.
    pub start_ns: u64,
    /// The time at which its last step ended.
    pub end_ns: u64,
    /// The ids of the faults that it injected.
    pub faults: Vec<u32>,
    /// Whether it missed an `expect` or a wait with `within`, and so did not reach its situation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_incomplete: bool,
    /// The results of its `elect` steps, except for those during a membership change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub elections: Vec<ElectionResult>,
    /// The outcomes of its exact controls, and of any step that it missed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<StepEvent>,
    /// Its steps, if they were generated during the run. The run's plan stores them.
    #[serde(skip)]
    pub generated: Vec<Step>,
}

/// The end of a steered election.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ElectionResult {
    /// The intended node won.
    Won,
    /// Its log did not allow that: it was behind, or its voters denied their vote twice.
    Refused,
    /// The steering failed.
    Lost,
}

/// A period in which no write was answered, although the remaining nodes should have served.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outage {
    /// The time at which the wait began.
    pub start_ns: u64,
    /// The time at which the recovery bound had passed.
    pub end_ns: u64,
    /// The ids of the faults that were active.
    pub faults: Vec<u32>,
}

/// The reason why no further step can run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Halt {
    /// The run was stopped, or its time was up.
    Stopped,
    /// The run ended while the cluster had to serve, and did not. That had lasted for an election
    /// timeout, but not yet long enough to be an outage.
    Silent,
    /// A fault could not be healed.
    Unhealed,
    /// A node crashed, or did not serve again within the recovery bound.
    Unrecovered,
    /// An outage decided the verdict, so the run did not wait for a recovery.
    Abandoned,
}
