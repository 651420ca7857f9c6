//! What came of a fault, and of doing one thing to several nodes.

use std::{
    collections::{BTreeMap, BTreeSet},
    panic::resume_unwind,
    thread,
};

use crate::{
    node::Node,
    process::ProcessError,
    proof::{Effect, Proof},
};

/// What a fault came to, and whether nothing of it is left.
pub(crate) type InjectionResult = Result<(Effect, bool), Abort>;

/// Why a fault ends before it is in force.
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

    pub(crate) fn no_leader() -> Self {
        Self::skipped("nobody was known to lead")
    }

    /// The end of a fault that hit nobody.
    pub(crate) fn nothing_done(errors: &[ProcessError]) -> Self {
        let is_refusal = |error| matches!(error, &ProcessError::State { .. });
        let why = messages(errors).join("; ");
        match (why.is_empty(), errors.iter().all(is_refusal)) {
            (true, _) => Self::skipped("it has no target"),
            (false, true) => Self::skipped(why),
            (false, false) => Self::failed(why),
        }
    }
}

/// What was done to some nodes, and what went wrong at the others.
type NodeResults<T> = (Vec<T>, Vec<ProcessError>);

/// Ends the fault unless it hit somebody.
pub(crate) fn at_least_one<T>((done, errors): NodeResults<T>) -> Result<NodeResults<T>, Abort> {
    match done.is_empty() {
        true => Err(Abort::nothing_done(&errors)),
        false => Ok((done, errors)),
    }
}

/// Does one thing to each node; what came of it, and what went wrong.
pub(crate) fn each<T>(
    nodes: &BTreeSet<Node>,
    mut pull: impl FnMut(Node) -> Result<T, ProcessError>,
) -> NodeResults<T> {
    let mut done = Vec::new();
    let mut trouble = Vec::new();
    for node in nodes {
        match pull(*node) {
            Ok(one) => done.push(one),
            Err(error) => trouble.push(error),
        }
    }
    (done, trouble)
}

/// The same, to all at the same time.
pub(crate) fn each_in_parallel<T: Send>(
    nodes: &BTreeSet<Node>,
    pull: impl Fn(Node) -> Result<T, ProcessError> + Sync,
) -> NodeResults<T> {
    thread::scope(|scope| {
        let pull = &pull;
        let start = |&node| (node, scope.spawn(move || pull(node)));
        let mut threads: BTreeMap<_, _> = nodes.iter().map(start).collect();
        each(nodes, |node| {
            let thread = threads.remove(&node).expect("each node has a thread");
            thread.join().unwrap_or_else(|panic| resume_unwind(panic))
        })
    })
}

/// The proof, unless something else went wrong: then it cannot be said what happened.
pub(crate) fn proven(proof: Proof, trouble: &[String]) -> Effect {
    if trouble.is_empty() {
        Effect::Installed(proof)
    } else {
        Effect::Indeterminate(format!("{proof}; {}", trouble.join("; ")))
    }
}

/// One that did not go in time may go yet, and nobody would start it again.
pub(crate) fn lingers(errors: &[ProcessError]) -> bool {
    let is_late = |error: &ProcessError| matches!(error, ProcessError::Deadline { .. });
    errors.iter().any(is_late)
}

pub(crate) fn messages<'a>(errors: impl IntoIterator<Item = &'a ProcessError>) -> Vec<String> {
    errors.into_iter().map(ToString::to_string).collect()
}
