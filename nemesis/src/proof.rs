//! What a fault did, with its evidence: a fault counts only when it is proven.

mod admin;
mod clock;
mod disk;
mod packets;
mod partition;
mod process;

use std::fmt;

use serde::{Deserialize, Serialize};

pub(crate) use self::process::EndedProcess;
/// As the first release calls them.
#[doc(no_inline)]
pub use self::{PacketCounts as Fates, SkewedClock as ClockSeen};
pub use self::{
    admin::{LogKept, Members},
    clock::SkewedClock,
    disk::{Damaged, DamagedNode, DiskMet, Lost, PowerLost},
    packets::{PacketCounts, Shaped},
    partition::Dropped,
    process::{CrashLooped, Killed, Paused, Slowed, StartKilled, Starved, Stopped, Successor},
};
use crate::{node::Node, text::joined};

/// How a fault ended. Only [`Effect::Installed`] counts towards coverage.
#[must_use = "a fault without proof must not be counted as done"]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "status", content = "detail", rename_all = "kebab-case")]
pub enum Effect {
    /// It happened; here is the evidence.
    Installed(Proof),
    /// It was not tried: nobody to do it to, no lever for it, or the run ended first.
    Skipped(String),
    /// The lever was pulled and undone, and nothing changed in between.
    NoEffect(String),
    /// The lever failed, or its evidence did not arrive: it may or may not have happened.
    Indeterminate(String),
}

impl Effect {
    /// Whether the fault is proven to have happened.
    pub fn is_installed(&self) -> bool {
        matches!(self, Self::Installed(_))
    }

    /// The word that events and reports use: `installed`, `skipped`, …
    pub fn status(&self) -> &'static str {
        match self {
            Self::Installed(_) => "installed",
            Self::Skipped(_) => "skipped",
            Self::NoEffect(_) => "no effect",
            Self::Indeterminate(_) => "indeterminate",
        }
    }
}

/// Evidence that a fault happened.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Proof {
    /// The old process was reaped after SIGKILL; once healed, another one serves in its place.
    Killed {
        /// What was killed, in order.
        processes: Vec<Killed>,
    },
    /// Every thread of all processes of the node was seen in state `T`.
    Paused {
        /// What was paused, in order.
        processes: Vec<Paused>,
    },
    /// The old process was reaped after SIGTERM; once healed, another one serves in its place.
    Stopped {
        /// What was stopped, in order.
        processes: Vec<Stopped>,
    },
    /// Several processes in turn were reaped after SIGKILL, each seen to serve before.
    CrashLooped {
        /// Whose, in order.
        nodes: Vec<CrashLooped>,
    },
    /// A process was reaped that had started and was not up yet.
    StartKilled {
        /// What was killed, in order.
        processes: Vec<StartKilled>,
    },
    /// The process was seen to be stopped and continued, over and over.
    Slowed {
        /// What was slowed, in order.
        processes: Vec<Slowed>,
    },
    /// The process met with a limit to its memory.
    Starved {
        /// What was limited, in order.
        processes: Vec<Starved>,
    },
    /// Packets met the cut and went no further.
    Cut(Dropped),
    /// Packets met with what was to be done to them; each effect planned happened at least once.
    Shaped(Shaped),
    /// The process was reaped, its disk holds only what survived; once healed, another one serves.
    PowerLost {
        /// Who lost power, in order.
        nodes: Vec<PowerLost>,
    },
    /// Requests to disks met with what ails them.
    DiskMet {
        /// Whose disks, in order.
        nodes: Vec<DiskMet>,
    },
    /// Bytes of disks are not what they were.
    Damaged {
        /// Whose disks, in order.
        nodes: Vec<DamagedNode>,
    },
    /// Wall clocks were read, and were wrong.
    Clocks {
        /// Whose, in order.
        nodes: Vec<SkewedClock>,
    },
    /// A leader has committed other members; once healed, the first ones again.
    Members {
        /// Before.
        before: Members,
        /// While it lasted.
        during: Members,
        /// After the heal; absent until healed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        after: Option<Members>,
    },
    /// A leader that no other node heard took the order.
    AskedAlone {
        /// Who was asked.
        node: Node,
        /// The order that it took.
        order: String,
        /// Packets that met the cut.
        dropped: Dropped,
        /// Who the members were after the heal; absent until healed, and where members are no
        /// concern of the order.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        after: Option<Members>,
    },
    /// Another term, as ordered.
    Led {
        /// Who led before, and in which term.
        before: (Node, u64),
        /// Who led afterwards, and in which term.
        after: (Node, u64),
    },
    /// Logs that begin later, or have a newer snapshot.
    Logs {
        /// Whose, in order.
        nodes: Vec<LogKept>,
    },
}

impl Proof {
    /// The nodes that ended by this fault and came back as another process; as often as they did.
    pub fn restarted(&self) -> Vec<Node> {
        match self {
            Self::Killed { processes } => back(processes),
            Self::PowerLost { nodes } => back(nodes),
            Self::Damaged { nodes } => back(nodes),
            Self::DiskMet { nodes } => back(nodes),
            Self::Stopped { processes } => back(processes),
            Self::StartKilled { processes } => back(processes),
            Self::Starved { processes } => back(processes),
            Self::CrashLooped { nodes } => looped(nodes),
            Self::Paused { .. } | Self::Slowed { .. } => Vec::new(),
            Self::Cut(_) | Self::Shaped(_) | Self::Clocks { .. } => Vec::new(),
            Self::Members { .. } | Self::AskedAlone { .. } => Vec::new(),
            Self::Led { .. } | Self::Logs { .. } => Vec::new(),
        }
    }
}

fn back(ended: &[impl EndedProcess]) -> Vec<Node> {
    let back = ended.iter().filter(|one| one.successor().is_some());
    back.map(EndedProcess::node).collect()
}

/// Every kill but the last was followed by a start; the last one, where somebody serves.
fn looped(nodes: &[CrashLooped]) -> Vec<Node> {
    let times = |one: &CrashLooped| {
        let last_is_missing = one.successor.is_none();
        one.pids.len().saturating_sub(usize::from(last_is_missing))
    };
    let each = nodes
        .iter()
        .flat_map(|one| std::iter::repeat_n(one.node, times(one)));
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
                after.iter().try_for_each(|it| write!(f, ", then {it}"))
            }
            Self::AskedAlone {
                node,
                order,
                dropped,
                after,
            } => {
                write!(f, "{node} took `{order}` alone, {dropped}")?;
                after
                    .iter()
                    .try_for_each(|it| write!(f, ", afterwards {it}"))
            }
            Self::Led { before, after } => {
                let ((before, old), (after, new)) = (before, after);
                write!(f, "{before} led term {old}, {after} led term {new}")
            }
            Self::Logs { nodes } => each(f, nodes),
        }
    }
}

fn each<T: fmt::Display>(f: &mut fmt::Formatter<'_>, all: &[T]) -> fmt::Result {
    f.write_str(&joined(all, ", "))
}
