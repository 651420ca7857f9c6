//! The facts about one violation, which are compared with the user's list of accepted bugs.

use crate::finding::facts::ProcessLife;
use crate::finding::signature::Signature;
use crate::finding::traits::Traits;
use ordeal_checker::history::Time;

/// One violation: the first illegal result of an object, or a failure or an error of a node.
#[derive(Clone, Debug)]
pub(crate) struct Occurrence {
    /// The identity of the violation across runs.
    pub(crate) signature: Signature,
    pub(crate) time: Option<Time>,
    /// Further facts that can tell two bugs with the same signature apart.
    pub(crate) traits: Traits,
    /// The process that answered the operation which `traits` describe.
    pub(crate) process: Option<ProcessLife>,
    /// Whether a lost write would explain the violation: it involves a write that no other node has
    /// returned since.
    pub(crate) fits_loss: bool,
    /// The class of the fault that is proven to be the cause, or else the classes of all faults
    /// that were in effect when the violation came about.
    pub(crate) fault_classes: Vec<String>,
}

impl Occurrence {
    /// Returns an occurrence of which nothing else is known.
    pub(crate) fn at(signature: Signature, time: Option<Time>) -> Self {
        Occurrence {
            signature,
            time,
            traits: Traits::default(),
            process: None,
            fits_loss: false,
            fault_classes: Vec::new(),
        }
    }
}
