//! Evidence of clock faults.

use std::{fmt, time::Duration};

use serde::{Deserialize, Serialize};

use crate::node::Node;

/// The measured skew of one node's wall clock. Offsets are in nanoseconds, and negative if the
/// clock is behind.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SkewedClock {
    /// The node whose clock was skewed.
    pub node: Node,
    /// The process from which the clock was read.
    pub pid: u32,
    /// The offset read from the process when the fault began, in nanoseconds.
    pub ahead_ns: i64,
    /// The offset that the node itself reported during the fault, in nanoseconds. `None` if the
    /// node does not report its time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub told_ns: Option<i64>,
    /// The offset read just before healing, in nanoseconds. `None` until then, or if the node had
    /// no process.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end_ns: Option<i64>,
}

impl fmt::Display for SkewedClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let offset = |ns: i64| {
            let seconds = Duration::from_nanos(ns.unsigned_abs()).as_secs_f64();
            format!("{seconds:.3} s {}", if ns < 0 { "behind" } else { "ahead" })
        };
        let node = self.node;
        let pid = self.pid;
        write!(f, "{node} pid {pid} clock {}", offset(self.ahead_ns))?;
        for (label, ns) in [("node reported", self.told_ns), ("finally", self.end_ns)] {
            if let Some(ns) = ns {
                write!(f, ", {label} {}", offset(ns))?;
            }
        }
        Ok(())
    }
}
