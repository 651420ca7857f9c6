//! Fault outcomes and their evidence. A fault counts only if evidence confirms that it took effect.

mod admin;
mod clock;
pub(crate) mod confirmation;
mod disk;
mod packets;
mod partition;
mod process;

use std::fmt;

use serde::{Deserialize, Serialize};

pub use self::{
    admin::{LogIndexes, Members},
    clock::SkewedClock,
    disk::{Damaged, DamagedNode, DiskHits, Lost, PowerLost},
    packets::{PacketCounts, Shaped},
    partition::Dropped,
    process::{CrashLooped, Killed, Paused, Slowed, StartKilled, Starved, Stopped, Successor},
};
pub(crate) use self::{
    confirmation::{Cause, Confirmation, FaultEffect},
    process::StoppedProcess,
};
#[allow(deprecated, reason = "re-exported at its released path")]
pub use crate::compat::{ClockSeen, DiskMet, Fates, LogKept};
use crate::{node::Node, text::joined};

/// The outcome of a fault. Only [`Effect::Installed`] counts toward coverage.
#[must_use = "an unconfirmed fault must not be counted as injected"]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "status", content = "detail", rename_all = "kebab-case")]
pub enum Effect {
    /// The fault took effect, as the evidence confirms.
    Installed(Proof),
    /// The fault was not attempted, because it had no target or no backend, or the run ended first.
    Skipped(String),
    /// The fault was injected and healed, but affected nothing.
    NoEffect(String),
    /// The fault may or may not have taken effect, because a backend failed or evidence is missing.
    Indeterminate(String),
}

impl Effect {
    /// Returns true if the fault is confirmed to have taken effect.
    pub fn is_installed(&self) -> bool {
        matches!(self, Self::Installed(_))
    }

    /// Returns the name of the outcome: `installed`, `skipped`, `no effect` or `indeterminate`.
    pub fn status(&self) -> &'static str {
        match self {
            Self::Installed(_) => "installed",
            Self::Skipped(_) => "skipped",
            Self::NoEffect(_) => "no effect",
            Self::Indeterminate(_) => "indeterminate",
        }
    }
}

/// Evidence that a fault took effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Proof {
    /// Processes were reaped after SIGKILL. After healing, their replacements serve.
    Killed {
        /// The killed processes, in node order.
        processes: Vec<Killed>,
    },
    /// Every thread of each node's processes was observed in state `T` (stopped).
    Paused {
        /// The paused processes, in node order.
        processes: Vec<Paused>,
    },
    /// Processes were reaped after SIGTERM. After healing, their replacements serve.
    Stopped {
        /// The stopped processes, in node order.
        processes: Vec<Stopped>,
    },
    /// Successive processes of a node were reaped after SIGKILL, each after it started serving.
    CrashLooped {
        /// The affected nodes, in node order.
        nodes: Vec<CrashLooped>,
    },
    /// A process was killed before it finished starting.
    StartKilled {
        /// The killed processes, in node order.
        processes: Vec<StartKilled>,
    },
    /// A throttled process was observed to stop and resume repeatedly.
    Slowed {
        /// The throttled processes, in node order.
        processes: Vec<Slowed>,
    },
    /// A process reached its memory limit.
    Starved {
        /// The limited processes, in node order.
        processes: Vec<Starved>,
    },
    /// A partition dropped packets.
    Cut(Dropped),
    /// Every effect of a packet fault hit at least one packet.
    Shaped(Shaped),
    /// Processes were reaped and their unsynced writes dropped. After healing, their replacements
    /// serve.
    PowerLost {
        /// The nodes that lost power, in node order.
        nodes: Vec<PowerLost>,
    },
    /// Disk requests hit an injected disk fault.
    DiskMet {
        /// The affected disks, in node order.
        nodes: Vec<DiskHits>,
    },
    /// Stored bytes were changed or removed.
    Damaged {
        /// The damaged disks, in node order.
        nodes: Vec<DamagedNode>,
    },
    /// Wall clocks were read back and found to be skewed.
    Clocks {
        /// The skewed clocks, in node order.
        nodes: Vec<SkewedClock>,
    },
    /// A leader committed a new membership and, after healing, the original one again.
    Members {
        /// The membership before the fault.
        before: Members,
        /// The membership while the fault was active.
        during: Members,
        /// The membership after healing, or `None` until then.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        after: Option<Members>,
    },
    /// A leader accepted an admin command while it was partitioned from all other nodes.
    AskedAlone {
        /// The isolated leader.
        node: Node,
        /// The accepted command, in its text form.
        order: String,
        /// The packets that the partition dropped.
        dropped: Dropped,
        /// The membership after healing. `None` until then, or if the command did not change the
        /// membership.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        after: Option<Members>,
    },
    /// An admin command resulted in a leader in a higher term.
    Led {
        /// The leader and term before the command.
        before: (Node, u64),
        /// The leader and term after the command.
        after: (Node, u64),
    },
    /// A node took a newer snapshot or compacted its log.
    Logs {
        /// The log indexes of the affected nodes, in node order.
        nodes: Vec<LogIndexes>,
    },
}

impl Proof {
    /// Returns the nodes that this fault stopped and that came back as a new process. A node
    /// appears once per restart.
    pub fn restarted(&self) -> Vec<Node> {
        match self {
            Self::Killed { processes } => replaced(processes),
            Self::PowerLost { nodes } => replaced(nodes),
            Self::Damaged { nodes } => replaced(nodes),
            Self::DiskMet { nodes } => replaced(nodes),
            Self::Stopped { processes } => replaced(processes),
            Self::StartKilled { processes } => replaced(processes),
            Self::Starved { processes } => replaced(processes),
            Self::CrashLooped { nodes } => loop_restarts(nodes),
            Self::Paused { .. } | Self::Slowed { .. } => Vec::new(),
            Self::Cut(_) | Self::Shaped(_) | Self::Clocks { .. } => Vec::new(),
            Self::Members { .. } | Self::AskedAlone { .. } => Vec::new(),
            Self::Led { .. } | Self::Logs { .. } => Vec::new(),
        }
    }
}

fn replaced(ended: &[impl StoppedProcess]) -> Vec<Node> {
    let replaced = ended.iter().filter(|process| process.successor().is_some());
    replaced.map(StoppedProcess::node).collect()
}

/// Returns each node once per restart. Every kill but the last was followed by a restart, and the
/// last one too if a replacement serves.
fn loop_restarts(nodes: &[CrashLooped]) -> Vec<Node> {
    let times = |process: &CrashLooped| {
        let last_is_missing = process.successor.is_none();
        process
            .pids
            .len()
            .saturating_sub(usize::from(last_is_missing))
    };
    let each = nodes
        .iter()
        .flat_map(|process| std::iter::repeat_n(process.node, times(process)));
    each.collect()
}

impl fmt::Display for Effect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Installed(proof) => write!(f, "installed: {proof}"),
            Self::Skipped(why) | Self::NoEffect(why) | Self::Indeterminate(why) => {
                write!(f, "{}: {why}", self.status())
            }
        }
    }
}

impl fmt::Display for Proof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Killed { processes } => each(f, processes),
            Self::Paused { processes } => each(f, processes),
            Self::Stopped { processes } => each(f, processes),
            Self::CrashLooped { nodes } => each(f, nodes),
            Self::StartKilled { processes } => each(f, processes),
            Self::Slowed { processes } => each(f, processes),
            Self::Starved { processes } => each(f, processes),
            Self::Cut(dropped) => dropped.fmt(f),
            Self::Shaped(shaped) => shaped.fmt(f),
            Self::PowerLost { nodes } => each(f, nodes),
            Self::DiskMet { nodes } => each(f, nodes),
            Self::Damaged { nodes } => each(f, nodes),
            Self::Clocks { nodes } => each(f, nodes),
            Self::Members {
                before,
                during,
                after,
            } => {
                write!(f, "{before}, then {during}")?;
                after
                    .iter()
                    .try_for_each(|members| write!(f, ", then {members}"))
            }
            Self::AskedAlone {
                node,
                order,
                dropped,
                after,
            } => {
                write!(f, "isolated leader {node} accepted `{order}`, {dropped}")?;
                after
                    .iter()
                    .try_for_each(|members| write!(f, ", after healing {members}"))
            }
            Self::Led { before, after } => {
                let ((before, old), (after, new)) = (before, after);
                write!(
                    f,
                    "leader {before} in term {old}, then {after} in term {new}"
                )
            }
            Self::Logs { nodes } => each(f, nodes),
        }
    }
}

fn each<T: fmt::Display>(f: &mut fmt::Formatter<'_>, all: &[T]) -> fmt::Result {
    f.write_str(&joined(all, "; "))
}
