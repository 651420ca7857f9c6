//! Records which processes *hit* a fault, that is, were exposed to it: one of their disk requests
//! failed, for example, or they ran under its memory limit.
//!
//! A node can crash for its own reasons while a fault is active, so the time of an exit does not
//! show its cause. A fault can explain an exit only if that very process hit it.

use super::context::FaultContext;
use crate::{node::Node, process::UnexpectedExit};

/// The node and pid of each process that hit a fault. Only a fault that can make a process exit, or
/// that changes its clock, records them.
#[derive(Default)]
pub(crate) struct Hits(Vec<(Node, u32)>);

impl Hits {
    /// Records that process `pid` of `node` hit the fault.
    pub(crate) fn record(&mut self, node: Node, pid: u32) {
        if !self.0.contains(&(node, pid)) {
            self.0.push((node, pid));
        }
    }

    /// Returns true if the process that exited hit the fault, and the fault can cause such an exit.
    pub(crate) fn explains(&self, context: FaultContext<'_>, exit: &UnexpectedExit) -> bool {
        self.0.contains(&(exit.node, exit.pid)) && (context.driver.can_cause)(context.fault(), exit)
    }

    pub(super) fn into_processes(self) -> Vec<(Node, u32)> {
        self.0
    }
}
