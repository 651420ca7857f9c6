//! What came of a fault, and of doing one thing to several nodes.

use std::{collections::BTreeSet, fmt};

use crate::{
    node::Node,
    process::ProcessError,
    proof::{Effect, Proof},
    sync::in_parallel,
};

/// What a fault came to, and whether nothing of it is left.
pub(crate) type FaultResult = Result<(Effect, bool), Abort>;

/// Why a fault ends without a proof: it was not tried, or a lever failed.
pub(crate) struct Abort {
    pub(crate) why: String,
    /// It was not tried; otherwise that cannot be said.
    pub(crate) is_skipped: bool,
    /// Whether nothing of it is left.
    pub(crate) healed: bool,
}

impl Abort {
    pub(crate) fn skipped(why: impl Into<String>) -> Self {
        Self {
            is_skipped: true,
            ..Self::failed(why.into())
        }
    }

    /// A failure of which nothing is left.
    pub(crate) fn failed(why: String) -> Self {
        Self {
            why,
            is_skipped: false,
            healed: true,
        }
    }

    /// A failure of which something may be left.
    pub(crate) fn unhealed(why: String) -> Self {
        Self {
            healed: false,
            ..Self::failed(why)
        }
    }

    pub(crate) fn no_leader() -> Self {
        Self::skipped("nobody was known to lead")
    }

    /// The end of a fault that hit nobody.
    pub(crate) fn nothing_done(errors: &[ProcessError]) -> Self {
        let is_refusal = |error| matches!(error, &ProcessError::State { .. });
        let why = Failures::of(errors).to_string();
        match (why.is_empty(), errors.iter().all(is_refusal)) {
            (true, _) => Self::skipped("it has no target"),
            (false, true) => Self::skipped(why),
            (false, false) => Self::failed(why),
        }
    }
}

/// What was done to some nodes, and what went wrong at the others.
type NodeResults<T, E = ProcessError> = (Vec<T>, Vec<E>);

/// Ends the fault unless it hit somebody.
pub(crate) fn at_least_one<T>((done, errors): NodeResults<T>) -> Result<(Vec<T>, Failures), Abort> {
    if done.is_empty() {
        Err(Abort::nothing_done(&errors))
    } else {
        Ok((done, Failures::of(&errors)))
    }
}

/// The same where processes were to end: see [`is_late`].
pub(crate) fn at_least_one_ended<T>(results: NodeResults<T>) -> Result<(Vec<T>, Failures), Abort> {
    let healed = !results.1.iter().any(is_late);
    let (ended, mut failures) = at_least_one(results).map_err(|abort| Abort { healed, ..abort })?;
    failures.note_healed(healed);
    Ok((ended, failures))
}

/// A process that did not go in time may go yet, and nobody would start it again: the fault is not
/// healed.
fn is_late(error: &ProcessError) -> bool {
    matches!(error, ProcessError::Deadline { .. })
}

/// Does one thing to each node; what came of it, and what went wrong.
pub(crate) fn each<T, E>(
    nodes: &BTreeSet<Node>,
    pull: impl FnMut(Node) -> Result<T, E>,
) -> NodeResults<T, E> {
    split(nodes.iter().copied().map(pull))
}

/// The same, to all at the same time.
pub(crate) fn each_in_parallel<T: Send>(
    nodes: &BTreeSet<Node>,
    pull: impl Fn(Node) -> Result<T, ProcessError> + Sync,
) -> NodeResults<T> {
    split(in_parallel(nodes, pull).into_values())
}

fn split<T, E>(results: impl Iterator<Item = Result<T, E>>) -> NodeResults<T, E> {
    let (mut done, mut errors) = (Vec::new(), Vec::new());
    for result in results {
        match result {
            Ok(one) => done.push(one),
            Err(error) => errors.push(error),
        }
    }
    (done, errors)
}

/// What went wrong while a fault was injected or healed.
#[derive(Default)]
pub(crate) struct Failures {
    messages: Vec<String>,
    /// Whether something of the fault may be left.
    is_unhealed: bool,
}

impl Failures {
    pub(crate) fn of(errors: &[impl fmt::Display]) -> Self {
        Self {
            messages: errors.iter().map(ToString::to_string).collect(),
            is_unhealed: false,
        }
    }

    pub(crate) fn push(&mut self, why: impl fmt::Display) {
        self.messages.push(why.to_string());
    }

    /// One because of which the fault is not healed.
    pub(crate) fn push_unhealed(&mut self, why: impl fmt::Display) {
        self.push(why);
        self.is_unhealed = true;
    }

    /// One of a process that was to end: see [`is_late`].
    pub(crate) fn push_of_kill(&mut self, error: &ProcessError) {
        self.push(error);
        self.note_healed(!is_late(error));
    }

    /// Takes down whether one part of the fault is healed.
    pub(crate) fn note_healed(&mut self, is_healed: bool) {
        self.is_unhealed |= !is_healed;
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    /// This effect, and whether nothing of the fault is left.
    pub(crate) fn conclude(&self, effect: Effect) -> (Effect, bool) {
        (effect, !self.is_unhealed)
    }

    /// The proof, unless something went wrong: then it cannot be said what happened.
    pub(crate) fn proven(&self, proof: Proof) -> (Effect, bool) {
        self.conclude(if self.is_empty() {
            Effect::Installed(proof)
        } else {
            Effect::Indeterminate(format!("{proof}; {self}"))
        })
    }

    /// The same of a fault that somebody has to meet; it has no effect `otherwise`.
    pub(crate) fn proven_if(&self, is_met: bool, proof: Proof, otherwise: &str) -> (Effect, bool) {
        if is_met || !self.is_empty() {
            self.proven(proof)
        } else {
            self.conclude(Effect::NoEffect(otherwise.to_owned()))
        }
    }
}

impl fmt::Display for Failures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.messages.join("; "))
    }
}
