//! The evidence that confirms a fault.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{
    CrashLooped, DamagedNode, DiskHits, Dropped, Killed, LogIndexes, Members, Paused, PowerLost,
    Shaped, SkewedClock, Slowed, StartKilled, Starved, Stopped, StoppedProcess,
};
use crate::{
    aim::Aim,
    crash_point::CrashPoint,
    event_kind::EventKind,
    node::{Edge, Node},
    text::{counted, joined},
};

/// Declares an enum that has the variants below, which are the measurements of the backends,
/// followed by its own. Two enums share them: [`Confirmation`], and `Proof` in the stable API.
/// `Proof` must not change, so add a new kind of evidence to [`Confirmation`] only.
macro_rules! with_measurements {
    ($(#[$attribute:meta])* pub enum $name:ident { $($own:tt)* }) => {
        $(#[$attribute])*
        pub enum $name {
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
            /// Successive processes of a node were reaped after SIGKILL, each after it
            /// started serving.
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
            /// Processes were reaped and their unsynced writes dropped. After healing, their
            /// replacements serve.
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
                /// The membership after healing. `None` until then, or if the command did not
                /// change the membership.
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
            $($own)*
        }
    };
}
pub(crate) use with_measurements;

with_measurements! {
    /// Evidence that a fault took effect.
    #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(tag = "kind", rename_all = "kebab-case")]
    pub enum Confirmation {
        /// A command of the target succeeded.
        Command {
            /// The name of the command, such as `compact` or `confirm`.
            command: String,
            /// The nodes for which it succeeded, each with the last line of its output.
            nodes: Vec<(Node, String)>,
        },
        /// The fault happened while nodes were held at a crash point.
        CrashPoint {
            /// The point.
            point: CrashPoint,
            /// The nodes that were held, each with the path of its operation.
            paths: Vec<(Node, String)>,
            /// The measurement of the fault itself.
            proof: Box<Confirmation>,
        },
        /// The fault happened at a packet or an event, or at a place chosen during the run.
        Aimed {
            /// The packet, event or place.
            cause: Cause,
            /// The evidence of the fault itself.
            effect: Box<Confirmation>,
        },
        /// The switch held the packets of TCP connections.
        Held {
            /// For each connection, the edge of its first held packet and the ports on that edge.
            connections: Vec<(Edge, [u16; 2])>,
            /// The number of packets, without retransmissions.
            packets: usize,
        },
        /// A gate held messages.
        Gated {
            /// The edges that it closed.
            edges: Vec<Edge>,
            /// The number of messages.
            messages: usize,
        },
        /// A thread was held in the write of a protocol event.
        Stalled {
            /// The node.
            node: Node,
            /// The id of the thread.
            thread: u32,
            /// The time for which it was held, or `None` until the fault is healed.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            held_ms: Option<u64>,
        },
    }
}

/// The reason that a fault happened when or where it did.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Cause {
    /// A node sent a packet.
    Sent {
        /// The sender and the receiver.
        edge: Edge,
        /// The size of the payload.
        bytes: usize,
    },
    /// A node changed its status or printed a line.
    Event {
        /// The node.
        node: Node,
        /// The time from noticing the event until the fault was active.
        delay_us: u64,
    },
    /// A node reported a protocol event.
    Reported {
        /// The node.
        node: Node,
        /// The kind of the event.
        event: EventKind,
        /// The start of the event's line.
        line: String,
    },
    /// Disk damage was directed at these files and this region.
    Place(Aim),
}

impl Confirmation {
    /// Returns true if this is itself a measurement: one of the variants that `with_measurements!`
    /// declares.
    pub(crate) fn is_measurement(&self) -> bool {
        self.proof() == Some(self)
    }

    /// Returns the measurement, without the `CrashPoint` or `Aimed` that wraps it. Returns `None`
    /// for the kinds of evidence that the stable API lacks.
    pub(super) fn proof(&self) -> Option<&Self> {
        match self {
            Self::CrashPoint { proof, .. } => Some(proof),
            Self::Aimed { effect, .. } => effect.proof(),
            Self::Command { .. } | Self::Held { .. } | Self::Gated { .. } => None,
            Self::Stalled { .. } => None,
            Self::Killed { .. }
            | Self::Paused { .. }
            | Self::Stopped { .. }
            | Self::CrashLooped { .. }
            | Self::StartKilled { .. }
            | Self::Slowed { .. }
            | Self::Starved { .. }
            | Self::Cut(_)
            | Self::Shaped(_)
            | Self::PowerLost { .. }
            | Self::DiskMet { .. }
            | Self::Damaged { .. }
            | Self::Clocks { .. }
            | Self::Members { .. }
            | Self::AskedAlone { .. }
            | Self::Led { .. }
            | Self::Logs { .. } => Some(self),
        }
    }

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
            Self::Paused { .. } | Self::Slowed { .. } | Self::Stalled { .. } => Vec::new(),
            Self::Cut(_) | Self::Shaped(_) | Self::Clocks { .. } => Vec::new(),
            Self::Members { .. } | Self::AskedAlone { .. } => Vec::new(),
            Self::Led { .. } | Self::Logs { .. } => Vec::new(),
            Self::Command { .. } | Self::Held { .. } | Self::Gated { .. } => Vec::new(),
            Self::CrashPoint { proof: inner, .. } | Self::Aimed { effect: inner, .. } => {
                inner.restarted()
            }
        }
    }
}

/// Returns the nodes of those `ended` processes that have a replacement.
fn replaced(ended: &[impl StoppedProcess]) -> Vec<Node> {
    let replaced = ended.iter().filter(|process| process.successor().is_some());
    replaced.map(StoppedProcess::node).collect()
}

/// Returns each node once per restart. Every kill but the last was followed by a restart, and the
/// last one too if a replacement serves.
fn loop_restarts(nodes: &[CrashLooped]) -> Vec<Node> {
    let restarts = |process: &CrashLooped| {
        let last_is_missing = usize::from(process.successor.is_none());
        std::iter::repeat_n(process.node, process.pids.len()).skip(last_is_missing)
    };
    nodes.iter().flat_map(restarts).collect()
}

impl fmt::Display for Confirmation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Killed { processes } => write_each(f, processes),
            Self::Paused { processes } => write_each(f, processes),
            Self::Stopped { processes } => write_each(f, processes),
            Self::CrashLooped { nodes } => write_each(f, nodes),
            Self::StartKilled { processes } => write_each(f, processes),
            Self::Slowed { processes } => write_each(f, processes),
            Self::Starved { processes } => write_each(f, processes),
            Self::Cut(dropped) => dropped.fmt(f),
            Self::Shaped(shaped) => shaped.fmt(f),
            Self::PowerLost { nodes } => write_each(f, nodes),
            Self::DiskMet { nodes } => write_each(f, nodes),
            Self::Damaged { nodes } => write_each(f, nodes),
            Self::Clocks { nodes } => write_each(f, nodes),
            Self::Members {
                before,
                during,
                after,
            } => {
                write!(f, "{before}, then {during}")?;
                if let Some(after) = after {
                    write!(f, ", then {after}")?;
                }
                Ok(())
            }
            Self::AskedAlone {
                node,
                order,
                dropped,
                after,
            } => {
                write!(f, "isolated leader {node} accepted `{order}`, {dropped}")?;
                if let Some(after) = after {
                    write!(f, ", after healing {after}")?;
                }
                Ok(())
            }
            Self::Led { before, after } => {
                // Each pair is a leader and its term.
                let ((before, old), (after, new)) = (before, after);
                write!(
                    f,
                    "leader {before} in term {old}, then {after} in term {new}"
                )
            }
            Self::Logs { nodes } => write_each(f, nodes),
            Self::CrashPoint {
                point,
                paths,
                proof,
            } => {
                let paths = paths.iter().map(|(node, path)| format!("{node} {path:?}"));
                write!(f, "{point} ({}): {proof}", joined(paths, ", "))
            }
            Self::Aimed { cause, effect } => write!(f, "{cause}: {effect}"),
            Self::Held {
                connections,
                packets,
            } => write_held(f, connections, *packets),
            Self::Gated { messages, .. } => write!(f, "{} held", counted(*messages, "message")),
            Self::Stalled {
                thread, held_ms, ..
            } => write_stalled(f, *thread, *held_ms),
            Self::Command { command, nodes } => {
                write!(f, "{command} succeeded on {}", outputs(nodes))
            }
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sent { edge, bytes } => {
                let from = edge.from;
                let to = edge.to;
                let bytes = counted(*bytes, "byte");
                write!(f, "after {from} sent {bytes} to {to}")
            }
            Self::Event { node, delay_us } => write!(f, "{delay_us} µs after the event on {node}"),
            Self::Reported { node, event, .. } => write!(f, "as {node} reported `{event}`"),
            Self::Place(aim) => aim.fmt(f),
        }
    }
}

fn write_held(f: &mut fmt::Formatter<'_>, all: &[(Edge, [u16; 2])], packets: usize) -> fmt::Result {
    let all = all.iter();
    let all = all.map(|(edge, [from, to])| format!("{}:{from} and {}:{to}", edge.from, edge.to));
    let packets = counted(packets, "packet");
    write!(f, "{packets} held between {}", joined(all, ", "))
}

fn write_stalled(f: &mut fmt::Formatter<'_>, thread: u32, held_ms: Option<u64>) -> fmt::Result {
    match held_ms {
        Some(held_ms) => write!(f, "thread {thread} was held for {held_ms} ms"),
        None => write!(f, "thread {thread} is held"),
    }
}

fn outputs(nodes: &[(Node, String)]) -> String {
    let nodes = nodes.iter().map(|(node, output)| match output.as_str() {
        "" => node.to_string(),
        output => format!("{node} ({output})"),
    });
    joined(nodes, ", ")
}

fn write_each<T: fmt::Display>(f: &mut fmt::Formatter<'_>, all: &[T]) -> fmt::Result {
    f.write_str(&joined(all, "; "))
}
