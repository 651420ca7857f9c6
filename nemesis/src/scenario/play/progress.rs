//! How far one step has got, and when it is done.

use crate::node::Node;
use crate::scenario::{
    condition::Condition,
    observation::{FaultState, Observation},
    template::Unbound,
};

/// How long a step waits for somebody to lead, where it names the leader.
pub(super) const LEADER_WITHIN_MS: u64 = 5_000;

/// How long a step waits for a fault to be proven; a cut is in force before a packet meets it.
const PROOF_WITHIN_MS: u64 = 1_000;

/// How long a heal may take, with all that the injector waits for.
const HEAL_WITHIN_MS: u64 = 30_000;

#[derive(Debug, Default)]
pub(super) struct StepRun {
    pub(super) baseline: Observation,
    /// Whom its condition is about.
    pub(super) nodes: Vec<Node>,
    /// The faults it has injected or heals.
    pub(super) faults: Vec<u32>,
    /// Whether its act is done.
    pub(super) acted: bool,
    /// Since when its expectation has held.
    pub(super) holds_since_ms: Option<u64>,
}

/// What a step has come to at one look.
pub(super) enum StepProgress {
    Pending,
    Met(String),
    Missed(String),
    Failed(String),
}

impl StepProgress {
    /// What fails while a fault goes on that could not be healed says nothing of the target.
    pub(super) fn blaming(self, observed: &Observation) -> Self {
        let mut faults = observed.faults.iter();
        let left =
            faults.find(|(_, state)| matches!(state, FaultState::Over { healed: false, .. }));
        match (self, left) {
            (StepProgress::Failed(seen), Some((id, _))) => {
                StepProgress::Missed(format!("{seen}; but fault {id} could not be healed"))
            }
            (progress, _) => progress,
        }
    }
}

impl StepRun {
    pub(super) fn wait(
        &mut self,
        until: &Condition,
        within_ms: u64,
        observed: &Observation,
    ) -> StepProgress {
        let (holds, seen) = until.holds(observed, &self.baseline, &self.nodes);
        let waited = self.waited(observed);
        if holds {
            return StepProgress::Met(format!("after {waited} ms: {seen}"));
        }
        if waited >= within_ms {
            return StepProgress::Missed(format!("not within {within_ms} ms: {seen}"));
        }
        StepProgress::Pending
    }

    pub(super) fn expect(
        &mut self,
        that: &Condition,
        within_ms: u64,
        for_ms: u64,
        observed: &Observation,
    ) -> StepProgress {
        let (holds, seen) = that.holds(observed, &self.baseline, &self.nodes);
        let waited = self.waited(observed);
        if that.adds_up() {
            // What adds up over a time is looked at when the time is over.
            let limit = within_ms.max(for_ms);
            return match (holds, waited >= limit) {
                (true, _) if for_ms == 0 => StepProgress::Met(format!("after {waited} ms: {seen}")),
                (true, true) => StepProgress::Met(seen),
                (false, true) => StepProgress::Failed(format!("not within {limit} ms: {seen}")),
                (_, false) => StepProgress::Pending,
            };
        }
        match (holds, self.holds_since_ms) {
            (true, None) => self.holds_since_ms = Some(observed.now_ms),
            (false, Some(since)) => {
                let held = observed.now_ms.saturating_sub(since);
                return StepProgress::Failed(format!("held for {held} ms only: {seen}"));
            }
            (false, None) if waited >= within_ms => {
                let words = match within_ms {
                    0 => seen,
                    _ => format!("not within {within_ms} ms: {seen}"),
                };
                return StepProgress::Failed(words);
            }
            _ => {}
        }
        match self.holds_since_ms {
            Some(since) if observed.now_ms.saturating_sub(since) >= for_ms => {
                StepProgress::Met(seen)
            }
            _ => StepProgress::Pending,
        }
    }

    pub(super) fn waited(&self, observed: &Observation) -> u64 {
        observed.now_ms.saturating_sub(self.baseline.now_ms)
    }
}

/// A name that means nobody now: a leader may yet be found, the rest may not.
pub(super) fn unknown(unbound: Unbound, run: &StepRun, observed: &Observation) -> StepProgress {
    match unbound {
        Unbound::NoLeader if run.waited(observed) < LEADER_WITHIN_MS => StepProgress::Pending,
        Unbound::NoLeader => StepProgress::Missed(format!("nobody led for {LEADER_WITHIN_MS} ms")),
        Unbound::Nobody(why) => StepProgress::Missed(why),
    }
}

pub(super) fn in_force(run: &StepRun, observed: &Observation) -> StepProgress {
    let id = run.faults[0];
    match observed.faults.get(&id) {
        Some(FaultState::Installed) => StepProgress::Met(format!("fault {id} is in force")),
        Some(FaultState::Over { proven, words, .. }) => over(*proven, words),
        Some(FaultState::Begun) if run.waited(observed) >= PROOF_WITHIN_MS => {
            StepProgress::Met(format!("fault {id} is not proven yet"))
        }
        _ if run.waited(observed) >= HEAL_WITHIN_MS => {
            StepProgress::Missed(format!("fault {id} was not injected"))
        }
        _ => StepProgress::Pending,
    }
}

/// An order is done when it is over: there is nothing to heal.
pub(super) fn done(run: &StepRun, observed: &Observation) -> StepProgress {
    let id = run.faults[0];
    match observed.faults.get(&id) {
        Some(FaultState::Installed) => StepProgress::Met(format!("order {id} is taken")),
        Some(FaultState::Over { proven, words, .. }) => over(*proven, words),
        _ if run.waited(observed) >= HEAL_WITHIN_MS => {
            StepProgress::Missed(format!("order {id} was not taken"))
        }
        _ => StepProgress::Pending,
    }
}

/// A step whose fault is over already was met if that was proven.
fn over(proven: bool, words: &str) -> StepProgress {
    if proven {
        StepProgress::Met(words.to_owned())
    } else {
        StepProgress::Missed(words.to_owned())
    }
}

pub(super) fn healed(run: &StepRun, observed: &Observation) -> StepProgress {
    let mut words = Vec::new();
    for id in &run.faults {
        match observed.faults.get(id) {
            Some(FaultState::Over { healed: true, .. }) => words.push(format!("fault {id}")),
            Some(FaultState::Over { words, .. }) => return StepProgress::Missed(words.clone()),
            _ if run.waited(observed) >= HEAL_WITHIN_MS => {
                return StepProgress::Missed(format!("fault {id} is not healed"));
            }
            _ => return StepProgress::Pending,
        }
    }
    let words = if words.is_empty() {
        "there was nothing".to_owned()
    } else {
        words.join(", ")
    };
    StepProgress::Met(words)
}
