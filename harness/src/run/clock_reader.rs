//! The nodes' wall clocks over a run in which faults make them wrong: how far each is ahead.

use super::recorder::Recorder;
use crate::evidence::ClockReading;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::clock::{Clocks, VdsoClocks};
use std::sync::Arc;

/// Reads one node's clock.
pub(super) struct ClockReader {
    node: Node,
    clocks: Arc<VdsoClocks>,
    lines: Recorder<ClockReading>,
}

impl ClockReader {
    /// Of that node.
    pub(super) fn new(node: Node, clocks: Arc<VdsoClocks>, lines: Recorder<ClockReading>) -> Self {
        ClockReader {
            node,
            clocks,
            lines,
        }
    }

    /// Takes down what stands in its memory now, and what it told when it was asked.
    pub(super) fn read(&self, asked: Time, told_ns: Option<i64>) {
        // What cannot be read is the injector's to tell of; here it is a gap.
        let set = self.clocks.read(self.node).ok().flatten();
        if set.is_none() && told_ns.is_none() {
            return;
        }
        self.lines.record(ClockReading {
            time: asked,
            node: self.node.to_string(),
            pid: set.map(|reading| reading.pid),
            set_ns: set.map(|reading| reading.ahead_ns),
            told_ns,
        });
    }
}
