//! Tracks the progress of one scenario step.

use crate::scenario::{
    condition::Condition,
    observation::{FaultState, Observation},
    template::Unbound,
};
use crate::{node::Node, topology::Topology};

/// How long a step that refers to the leader waits for one to exist.
pub(super) const LEADER_TIMEOUT_MS: u64 = 5_000;

/// How long an `inject` step waits for confirmation before it continues anyway. A partition can be
/// active before any packet hits it.
const CONFIRMATION_TIMEOUT_MS: u64 = 1_000;

/// How long a step waits for an injection, a command or a heal, including the injector's own waits.
const ACTION_TIMEOUT_MS: u64 = 30_000;

#[derive(Debug, Default)]
pub(super) struct StepRun {
    pub(super) baseline: Observation,
    /// The nodes that the step's condition refers to.
    pub(super) nodes: Vec<Node>,
    /// The ids of the faults that the step injected or is healing.
    pub(super) faults: Vec<u32>,
    /// Whether the step has issued its action.
    pub(super) acted: bool,
    /// Whether the step's fault has nothing to heal, so that the step waits for its result.
    pub(super) is_command: bool,
    /// The time since which the expected condition has held.
    pub(super) holds_since_ms: Option<u64>,
}

/// The state of a step after one observation, with a message if it has finished.
pub(super) enum StepProgress {
    Pending,
    Met(String),
    Missed(String),
    Failed(String),
}

impl StepProgress {
    /// Turns a failed expectation into a missed step if a fault could not be healed, because the
    /// target cannot be blamed in that case.
    pub(super) fn unless_unhealed(self, observed: &Observation) -> Self {
        let mut faults = observed.faults.iter();
        let unhealed =
            faults.find(|(_, state)| matches!(state, FaultState::Over { healed: false, .. }));
        match (self, unhealed) {
            (StepProgress::Failed(state), Some((id, _))) => {
                StepProgress::Missed(format!("{state}, but fault {id} could not be healed"))
            }
            (progress, _) => progress,
        }
    }
}

impl StepRun {
    pub(super) fn wait(
        &mut self,
        topology: &Topology,
        until: &Condition,
        within_ms: u64,
        observed: &Observation,
    ) -> StepProgress {
        let (holds, state) = until.holds_in(topology, [observed, &self.baseline], &self.nodes);
        let waited = self.waited(observed);
        if holds {
            return StepProgress::Met(format!("after {waited} ms: {state}"));
        }
        if waited >= within_ms {
            return StepProgress::Missed(format!("timed out after {within_ms} ms: {state}"));
        }
        StepProgress::Pending
    }

    pub(super) fn expect(
        &mut self,
        topology: &Topology,
        that: &Condition,
        within_ms: u64,
        for_ms: u64,
        observed: &Observation,
    ) -> StepProgress {
        let (holds, state) = that.holds_in(topology, [observed, &self.baseline], &self.nodes);
        let waited = self.waited(observed);
        if that.is_cumulative() {
            // A cumulative condition can fail only when the step's time is up.
            let limit = within_ms.max(for_ms);
            return match (holds, waited >= limit) {
                (true, _) if for_ms == 0 => {
                    StepProgress::Met(format!("after {waited} ms: {state}"))
                }
                (true, true) => StepProgress::Met(state),
                (false, true) => {
                    StepProgress::Failed(format!("timed out after {limit} ms: {state}"))
                }
                (_, false) => StepProgress::Pending,
            };
        }
        match (holds, self.holds_since_ms) {
            (true, None) => self.holds_since_ms = Some(observed.now_ms),
            (false, Some(since)) => {
                let held = observed.now_ms.saturating_sub(since);
                return StepProgress::Failed(format!("held for only {held} ms: {state}"));
            }
            (false, None) if waited >= within_ms => {
                let message = match within_ms {
                    0 => state,
                    _ => format!("timed out after {within_ms} ms: {state}"),
                };
                return StepProgress::Failed(message);
            }
            _ => {}
        }
        match self.holds_since_ms {
            Some(since) if observed.now_ms.saturating_sub(since) >= for_ms => {
                StepProgress::Met(state)
            }
            _ => StepProgress::Pending,
        }
    }

    pub(super) fn waited(&self, observed: &Observation) -> u64 {
        observed.now_ms.saturating_sub(self.baseline.now_ms)
    }
}

/// Returns the progress of a step whose `$name` matches no node. A missing leader is waited for,
/// and any other case is missed immediately.
pub(super) fn unbound_progress(
    unbound: Unbound,
    run: &StepRun,
    observed: &Observation,
) -> StepProgress {
    match unbound {
        Unbound::NoLeader if run.waited(observed) < LEADER_TIMEOUT_MS => StepProgress::Pending,
        Unbound::NoLeader => {
            StepProgress::Missed(format!("no leader was found within {LEADER_TIMEOUT_MS} ms"))
        }
        Unbound::NoNodes(why) => StepProgress::Missed(why),
    }
}

/// Returns the progress of a step that has injected a fault. A command is done only once it is
/// confirmed or has finished.
pub(super) fn injection_progress(
    run: &StepRun,
    observed: &Observation,
    is_command: bool,
) -> StepProgress {
    use StepProgress::{Met, Missed, Pending};
    let (id, waited) = (run.faults[0], run.waited(observed));
    match observed.faults.get(&id) {
        Some(FaultState::Installed) if is_command => Met(format!("command {id} is confirmed")),
        Some(FaultState::Installed) => Met(format!("fault {id} is active")),
        Some(FaultState::Over { proven, words, .. }) if *proven => Met(words.clone()),
        Some(FaultState::Over { words, .. }) => Missed(words.clone()),
        Some(FaultState::Begun) if !is_command && waited >= CONFIRMATION_TIMEOUT_MS => {
            Met(format!("fault {id} is not confirmed yet"))
        }
        _ if waited < ACTION_TIMEOUT_MS => Pending,
        _ if is_command => Missed(format!("command {id} was not confirmed in time")),
        _ => Missed(format!("fault {id} was not injected")),
    }
}

pub(super) fn heal_progress(run: &StepRun, observed: &Observation) -> StepProgress {
    let mut healed = Vec::new();
    for id in &run.faults {
        match observed.faults.get(id) {
            Some(FaultState::Over { healed: true, .. }) => healed.push(format!("fault {id}")),
            Some(FaultState::Over { words, .. }) => return StepProgress::Missed(words.clone()),
            _ if run.waited(observed) >= ACTION_TIMEOUT_MS => {
                return StepProgress::Missed(format!("fault {id} was not healed in time"));
            }
            _ => return StepProgress::Pending,
        }
    }
    StepProgress::Met(if healed.is_empty() {
        "no active faults".to_owned()
    } else {
        healed.join(", ")
    })
}
