//! The outcome of a fault, and the results of applying one action to several nodes.

use std::{collections::BTreeSet, fmt};

use crate::{
    node::Node,
    process::ProcessError,
    proof::{Confirmation, FaultEffect},
    sync::in_parallel,
};

/// The result of the function that injects and heals a fault.
pub(crate) type FaultResult = Result<Outcome, Abort>;

/// The result of a fault: whether it took effect, and whether it was healed.
pub(crate) struct Outcome {
    pub(crate) effect: FaultEffect,
    /// Whether the fault is known to be inactive.
    pub(crate) healed: bool,
}

impl Outcome {
    /// Returns the outcome of a fault that left nothing active.
    pub(crate) fn healed(effect: FaultEffect) -> Self {
        Self {
            effect,
            healed: true,
        }
    }

    /// Returns the outcome of a fault that affected nothing and left nothing active.
    pub(crate) fn no_effect(reason: impl Into<String>) -> Self {
        Self::healed(FaultEffect::NoEffect(reason.into()))
    }
}

impl From<Abort> for Outcome {
    fn from(abort: Abort) -> Self {
        let effect = if abort.is_skipped {
            FaultEffect::Skipped(abort.reason)
        } else {
            FaultEffect::Indeterminate(abort.reason)
        };
        Self {
            effect,
            healed: abort.healed,
        }
    }
}

/// The reason that a fault ended without evidence: it was skipped, or a backend failed.
pub(crate) struct Abort {
    pub(crate) reason: String,
    /// True if the fault was never attempted, false if its outcome is indeterminate.
    pub(crate) is_skipped: bool,
    /// Whether the fault is known to be inactive.
    pub(crate) healed: bool,
}

impl Abort {
    /// Returns the abort of a fault that was not attempted.
    pub(crate) fn skipped(reason: impl Into<String>) -> Self {
        Self {
            is_skipped: true,
            ..Self::failed(reason.into())
        }
    }

    /// Returns a failure that left nothing active.
    pub(crate) fn failed(reason: String) -> Self {
        Self {
            reason,
            is_skipped: false,
            healed: true,
        }
    }

    /// Returns a failure that may have left the fault active.
    pub(crate) fn unhealed(reason: String) -> Self {
        Self {
            healed: false,
            ..Self::failed(reason)
        }
    }

    pub(crate) fn no_leader() -> Self {
        Self::skipped("no leader was found")
    }

    /// Returns the abort for a fault that affected no node. The fault counts as skipped if every
    /// node was in the wrong state for it, and as failed otherwise.
    pub(crate) fn nothing_done(errors: &[ProcessError]) -> Self {
        let is_wrong_state = |error| matches!(error, &ProcessError::State { .. });
        let reason = Failures::of(errors).to_string();
        if errors.is_empty() {
            Self::skipped("the fault has no target nodes")
        } else if errors.iter().all(is_wrong_state) {
            Self::skipped(reason)
        } else {
            Self::failed(reason)
        }
    }
}

/// The results of one action on several nodes.
pub(crate) struct NodeResults<T, E = ProcessError> {
    /// The results from the nodes on which the action succeeded.
    pub(crate) done: Vec<T>,
    /// The errors from the other nodes.
    pub(crate) errors: Vec<E>,
}

/// Aborts the fault unless the action succeeded on at least one node.
pub(crate) fn at_least_one<T>(results: NodeResults<T>) -> Result<(Vec<T>, Failures), Abort> {
    let NodeResults { done, errors } = results;
    if done.is_empty() {
        Err(Abort::nothing_done(&errors))
    } else {
        Ok((done, Failures::of(&errors)))
    }
}

/// Aborts the fault unless at least one process was terminated. A termination that timed out leaves
/// the fault unhealed (see [`is_timeout`]).
pub(crate) fn at_least_one_ended<T>(results: NodeResults<T>) -> Result<(Vec<T>, Failures), Abort> {
    let healed = !results.errors.iter().any(is_timeout);
    let (ended, mut failures) = at_least_one(results).map_err(|abort| Abort { healed, ..abort })?;
    failures.note_healed(healed);
    Ok((ended, failures))
}

/// Returns true if a process did not exit in time. It may still exit later and would then not be
/// restarted, so the fault does not count as healed.
fn is_timeout(error: &ProcessError) -> bool {
    matches!(error, ProcessError::Deadline { .. })
}

/// Applies `action` to each node in turn, and separates results from errors.
pub(crate) fn each<T, E>(
    nodes: &BTreeSet<Node>,
    action: impl FnMut(Node) -> Result<T, E>,
) -> NodeResults<T, E> {
    split(nodes.iter().copied().map(action))
}

/// Applies `action` to all nodes concurrently, and separates results from errors.
pub(crate) fn each_in_parallel<T: Send>(
    nodes: &BTreeSet<Node>,
    action: impl Fn(Node) -> Result<T, ProcessError> + Sync,
) -> NodeResults<T> {
    split(in_parallel(nodes, action).into_values())
}

fn split<T, E>(results: impl Iterator<Item = Result<T, E>>) -> NodeResults<T, E> {
    let mut done = Vec::new();
    let mut errors = Vec::new();
    for result in results {
        match result {
            Ok(value) => done.push(value),
            Err(error) => errors.push(error),
        }
    }
    NodeResults { done, errors }
}

/// The errors that occurred while a fault was injected or healed.
#[derive(Default)]
pub(crate) struct Failures {
    messages: Vec<String>,
    /// Whether part of the fault may still be active.
    is_unhealed: bool,
}

impl Failures {
    pub(crate) fn of(errors: &[impl fmt::Display]) -> Self {
        Self {
            messages: errors.iter().map(ToString::to_string).collect(),
            is_unhealed: false,
        }
    }

    pub(crate) fn push(&mut self, reason: impl fmt::Display) {
        self.messages.push(reason.to_string());
    }

    /// Records an error that leaves the fault unhealed.
    pub(crate) fn push_unhealed(&mut self, reason: impl fmt::Display) {
        self.push(reason);
        self.is_unhealed = true;
    }

    /// Records an error from killing a process. A timeout leaves the fault unhealed (see
    /// [`is_timeout`]).
    pub(crate) fn push_kill_error(&mut self, error: &ProcessError) {
        self.push(error);
        self.note_healed(!is_timeout(error));
    }

    /// Records whether one part of the fault was healed.
    pub(crate) fn note_healed(&mut self, is_healed: bool) {
        self.is_unhealed |= !is_healed;
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    /// Returns `effect` together with whether the fault was fully healed.
    pub(crate) fn conclude(&self, effect: FaultEffect) -> Outcome {
        Outcome {
            effect,
            healed: !self.is_unhealed,
        }
    }

    /// Returns a confirmed effect with `proof`, or an indeterminate one if any error occurred.
    pub(crate) fn confirm(&self, proof: Confirmation) -> Outcome {
        self.conclude(if self.is_empty() {
            FaultEffect::Installed(proof)
        } else {
            FaultEffect::Indeterminate(format!("{proof}; {self}"))
        })
    }

    /// Concludes a fault that is confirmed only if it affected something, such as a request or a
    /// process. If it affected nothing and no error occurred, returns [`FaultEffect::NoEffect`]
    /// with the reason `otherwise`.
    pub(crate) fn confirm_if(
        &self,
        was_hit: bool,
        proof: Confirmation,
        otherwise: &str,
    ) -> Outcome {
        if was_hit || !self.is_empty() {
            self.confirm(proof)
        } else {
            self.conclude(FaultEffect::NoEffect(otherwise.to_owned()))
        }
    }
}

impl fmt::Display for Failures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.messages.join("; "))
    }
}
