//! The interface for faults that a target declares: its own commands, and upgrades.

use crate::node::Node;

/// One of the commands of a custom fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CustomStep {
    /// Starts the fault.
    Inject,
    /// Succeeds once the fault has had an effect.
    Confirm,
    /// Ends the fault.
    Heal,
}

/// A backend for the faults that a target declares. Its methods block.
pub trait DeclaredFaults: Send + Sync {
    /// Runs `step` of the custom fault `name` for `node`. Returns `None` if the fault has no such
    /// step, and otherwise the step's output or the reason for its failure.
    fn run(&self, name: &str, step: CustomStep, node: Node) -> Option<Result<String, String>>;

    /// Returns true if `node` starts with its role's newer command.
    fn is_upgraded(&self, node: Node) -> bool;

    /// Selects the command with which `node` starts from now on.
    fn set_upgraded(&self, node: Node, is_upgraded: bool);
}
