//! What came of doing one thing to several nodes.

use std::{
    collections::{BTreeMap, BTreeSet},
    panic::resume_unwind,
    thread,
};

use super::{FaultRecord, Injection};
use crate::{
    node::Node,
    process::ProcessError,
    proof::{Effect, Proof},
};

impl Injection<'_> {
    /// The end of a fault that hit nobody.
    pub(crate) fn nothing_done(self, trouble: &[ProcessError]) -> FaultRecord {
        let refused = trouble
            .iter()
            .all(|error| matches!(error, ProcessError::State { .. }));
        let why = messages(trouble).join("; ");
        match (why.is_empty(), refused) {
            (true, _) => self.skip("it has no target"),
            (false, true) => self.skip(&why),
            (false, false) => self.fail(&why),
        }
    }
}

/// Does one thing to each node; what came of it, and what went wrong.
pub(crate) fn each<T>(
    nodes: &BTreeSet<Node>,
    mut pull: impl FnMut(Node) -> Result<T, ProcessError>,
) -> (Vec<T>, Vec<ProcessError>) {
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
) -> (Vec<T>, Vec<ProcessError>) {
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
