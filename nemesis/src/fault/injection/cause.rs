//! Records which processes hit a fault.
//!
//! A node can crash for its own reasons while a fault is active, so timing alone is not evidence.
//! Whether the fault excuses the exit of a process that hit it is for the caller to judge.

use super::Injection;
use crate::{
    fault::{ActionSpec, FaultSpec},
    node::Node,
    process::UnexpectedExit,
};

impl Injection<'_> {
    /// Records that process `pid` of `node` hit the fault.
    pub(crate) fn record_hit(&mut self, node: Node, pid: u32) {
        if !self.met_by.contains(&(node, pid)) {
            self.met_by.push((node, pid));
        }
    }

    /// Returns true if the process hit this fault, and the caller accepts its `exit` as a result.
    pub(crate) fn explains(&self, exit: &UnexpectedExit) -> bool {
        self.met_by.contains(&(exit.node, exit.pid))
            && (self.driver.can_cause)(&self.planned.fault, exit)
    }
}

impl FaultSpec {
    /// Returns true if a correct process that hits this fault may report an error and exit.
    pub fn may_stop_nodes(&self) -> bool {
        match &self.action {
            ActionSpec::Custom(custom) => custom.may_stop,
            ActionSpec::Disk(fault) => fault.ailment.is_detectable(),
            ActionSpec::Memory(_) | ActionSpec::Damage(_) => true,
            _ => false,
        }
    }
}
