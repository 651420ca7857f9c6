//! The section of a plan that selects the phases of the run and their durations.

use crate::config::span::Span;
use serde::{Deserialize, Serialize};

/// The longest main phase that any plan may have. Longer tests should be split into several runs.
pub(super) const TIME_MAX: Span = Span::from_secs(24 * 3600);
/// The default limit on the main phase of a run that finishes its episodes.
pub(super) const EPISODES_TIME_LIMIT: Span = Span::from_secs(20 * 60);

/// The phases of the run, and their durations.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct PhaseSettings {
    /// Whether faults begin while the installation is still new, and has not been flushed.
    pub(crate) crash_first_start: bool,
    /// The time that clients run before the main phase starts.
    pub(crate) warm_up: Span,
    /// The duration of the main phase, during which faults are injected and healed. Episodes and
    /// scenarios may finish sooner.
    pub(crate) time: Span,
    /// Whether the main phase ends as soon as a violation is certain.
    pub(crate) stop_on_violation: bool,
    /// The time after the last heal within which every node must serve requests again.
    pub(crate) recovery_bound: Span,
    /// The steps between recovery and the final reads.
    pub(crate) closing: ClosingSteps,
}

/// The optional steps at the end of a run, after the cluster has recovered. They expose damage that
/// the final reads would miss: a follower's state is invisible until it leads, and a node may not
/// read its disk until it restarts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClosingSteps {
    /// Whether each replica leads in turn, and serves the final reads as the leader.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) rotate_leaders: bool,
    /// Whether all nodes are then killed and restarted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) final_restart: bool,
}

impl ClosingSteps {
    pub(crate) fn is_empty(self) -> bool {
        self == ClosingSteps::default()
    }
}
