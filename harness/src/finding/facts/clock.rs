//! The reasons why a failure near a clock fault may not be the target's.
//!
//! A clock fault skews a node's wall clock, and its heal resets that clock. Both can affect a
//! correct process in ways that leave its failure undecided.

use super::FaultRef;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::TimeInterface;
use serde::Serialize;

/// The doubts that leave a run's crashes, stalls or logged errors undecided.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct ClockDoubts {
    pub(crate) doubts: Vec<ClockDoubt>,
}

/// A way in which one clock fault may have made a correct node fail.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct ClockDoubt {
    pub(crate) fault: FaultRef,
    pub(crate) node: Node,
    #[serde(flatten)]
    pub(crate) cause: ClockCause,
}

/// The effect of a clock fault that may have caused the failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum ClockCause {
    /// The node used a time interface that the skew does not reach, and so saw two wall clocks.
    Untranslated { interface: TimeInterface },
    /// The heal stepped the clock back while the node was waiting for a wall-clock time, which
    /// prolonged that wait.
    BackwardStep,
}
