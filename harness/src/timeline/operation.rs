//! Reads the nodes, the phase and the period of an operation. The history is too large to be part
//! of the timeline, so the rules see its operations one at a time.

use super::interval::Interval;
use ordeal_checker::history::Event;
use ordeal_nemesis::Node;
use ordeal_workloads::pairing::Operation;

/// The part of a run for which an operation was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Main,
    /// The write and the read that each node must serve after the last heal.
    Probe,
    FinalReads,
    /// Any other part, such as the warm-up.
    Other,
}

pub(crate) fn phase(event: &Event) -> Phase {
    match event.phase.as_deref() {
        None => Phase::Main,
        Some("recovery") => Phase::Probe,
        Some("final") => Phase::FinalReads,
        Some(_) => Phase::Other,
    }
}

/// Returns the node that `event` names. For an invocation, that is the recipient.
pub(crate) fn node(event: &Event) -> Option<Node> {
    event.node.as_deref()?.parse().ok()
}

/// Returns the node that answered `operation` if the client names it, and else its recipient.
pub(crate) fn responder(operation: &Operation) -> Option<Node> {
    operation.node()?.parse().ok()
}

/// Returns the period from the invocation to the completion, which has no end if that is missing.
pub(crate) fn during(operation: &Operation) -> Interval {
    match operation.completed() {
        Some(completed) => Interval::new(operation.invoked(), completed),
        None => Interval::since(operation.invoked()),
    }
}
