//! The outcomes of steps and rounds. The engine records them for the harness's checks.
//!
//! A *round* is one repetition of an episode's steps, and tries to bring the cluster into one
//! dangerous situation. A *control* is a step that directs single messages, operations or an
//! election, such as `release`, `write` or `elect`.

use serde::{Deserialize, Serialize};

use crate::step::Step;

/// The outcome of a step: a description of what the step observed, or why it did not succeed.
pub type Outcome = Result<String, Break>;

/// The result of a part of a step.
pub(super) type StepResult<T = ()> = Result<T, Break>;

/// The reason why a step did not succeed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Break {
    /// The condition of an `expect` did not hold, or a control did not have its full effect, as
    /// when the candidate of `elect` loses. The next step can follow.
    Failed(String),
    /// The step timed out or could not be performed, as the message explains. This ends its
    /// scenario or round.
    Missed(String),
    /// While the step waited, the cluster answered no write, although it should have tolerated the
    /// active faults.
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
    /// The time of the round's first fault, or 0 if it had none.
    pub start_ns: u64,
    /// The time at which its last step ended.
    pub end_ns: u64,
    /// The ids of the faults that it injected.
    pub faults: Vec<u32>,
    /// Whether the round missed an `expect` or a `wait` with `within`. Those steps verify that the
    /// intended situation was reached, so an incomplete round may not have tested it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_incomplete: bool,
    /// The results of the round's `elect` steps. Elections during a membership change are left out,
    /// because it is then unknown which nodes can win. So are those of a node that already led.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub elections: Vec<ElectionResult>,
    /// The result of the round's last `lag` step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<Lag>,
    /// The outcomes of the round's controls and missed steps. They explain what happened, and do
    /// not affect the verdict.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<StepEvent>,
    /// The round's steps, if they were generated during the run. The run's plan stores them.
    #[serde(skip)]
    pub generated: Vec<Step>,
}

/// The result of a `lag` step, by the end of its round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lag {
    /// The number of acknowledged writes that the step has added.
    pub writes: usize,
    /// Whether the other nodes had then discarded entries that the lagging ones lacked, if the
    /// target shows that.
    pub needed_snapshot: Option<bool>,
    /// Whether the lagging nodes have since received a snapshot, if the target shows that.
    pub received_snapshot: Option<bool>,
}

impl Lag {
    /// Returns true if the lag is known to have led to a snapshot.
    pub fn has_caused_snapshot(self) -> bool {
        self.received_snapshot.or(self.needed_snapshot) == Some(true)
    }
}

/// The result of an election that a step has steered toward a chosen candidate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ElectionResult {
    /// The candidate won.
    Won,
    /// The voters rejected the candidate, as they should if its log is too old. Either a voter
    /// reported a longer log, or the candidate was denied their votes in two attempts.
    Refused,
    /// The time for steering ran out before the candidate had won or been rejected.
    Lost,
}

/// A period in which no write was answered, although the remaining nodes should have served.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outage {
    /// The time from which the engine waited in vain for a write.
    pub start_ns: u64,
    /// The time at which the wait exceeded the recovery bound, which is the longest time that the
    /// cluster may take to serve again.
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
    /// The run ended while the cluster answered no writes, although it should have. The silence had
    /// lasted for an election timeout, but not yet long enough to be an outage.
    Silent,
    /// A fault could not be healed.
    Unhealed,
    /// A node crashed, or did not serve again within the recovery bound.
    Unrecovered,
    /// An outage decided the verdict, so the run did not wait for a recovery.
    Abandoned,
}
