//! The facts about one violation with which the entries of known findings are compared.

use crate::finding::signature::Signature;
use crate::finding::traits::Traits;
use ordeal_checker::history::Time;

/// One incident, or one error that a node reported.
#[derive(Clone, Debug)]
pub(crate) struct Occurrence {
    pub(crate) signature: Signature,
    pub(crate) time: Option<Time>,
    pub(crate) traits: Traits,
    /// Whether it depends on a write that no other node has shown since.
    pub(crate) fits_loss: bool,
    /// The class of its cause, or else those of its candidates.
    pub(crate) fault_classes: Vec<String>,
}

impl Occurrence {
    /// Returns an occurrence of which nothing else is known.
    pub(crate) fn at(signature: Signature, time: Option<Time>) -> Self {
        Occurrence {
            signature,
            time,
            traits: Traits::default(),
            fits_loss: false,
            fault_classes: Vec::new(),
        }
    }
}
