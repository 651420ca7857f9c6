//! The facts on a run that `--time` or `--limit` ended before it had tested its whole plan.
//!
//! A *round* is one attempt at a fault situation, and an *episode* repeats one situation in several
//! rounds. A round *counts* if its main faults were confirmed and clients got answers.

use serde::{Deserialize, Serialize};

/// The result of the `cut_short` check, which is reported only for such a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CutShort {
    pub(crate) by: Cutoff,
    pub(crate) share: Share,
    /// The rounds that counted. In a schedule, each fault is a round.
    pub(crate) rounds: Tested,
    /// The acknowledged operations of the main phase, if the run has a workload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) operations: Option<Tested>,
}

/// The reason for which the main phase ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Cutoff {
    /// `--time`, which covers only the faults.
    Time,
    /// `--limit`, which covers the whole command.
    Limit,
    /// A failure after which the run could not continue, such as a node that stayed down.
    Failure,
}

/// The part of its plan that a run tested.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Share {
    pub(crate) tested: u64,
    pub(crate) planned: u64,
    pub(crate) unit: ShareUnit,
}

/// The unit of a [`Share`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ShareUnit {
    /// Episodes in which a round counted.
    Episodes,
    /// Rounds that counted, if every episode has some.
    Rounds,
    /// Seconds of a schedule.
    Seconds,
}

/// An amount that a run tested, and the minimum for a pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tested {
    pub(crate) count: u64,
    pub(crate) minimum: u64,
}

impl Share {
    /// Returns the share in percent, rounded down.
    pub(crate) fn percent(self) -> u64 {
        self.tested.saturating_mul(100) / self.planned.max(1)
    }
}

impl Tested {
    pub(crate) fn is_enough(self) -> bool {
        self.count >= self.minimum
    }
}
