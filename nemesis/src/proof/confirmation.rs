//! The outcome of any fault. These types extend the released [`Effect`] and [`Proof`], which cannot
//! grow, and are stored in the same form.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Effect, Proof};
use crate::{
    aim::Aim,
    crash_point::CrashPoint,
    node::{Edge, Node},
    text::{counted, joined},
};

/// The outcome of a fault. The variants are those of [`Effect`].
#[must_use = "an unconfirmed fault must not be counted as injected"]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "status", content = "detail", rename_all = "kebab-case")]
pub enum FaultEffect {
    /// The fault took effect.
    Installed(Confirmation),
    /// The fault was not attempted.
    Skipped(String),
    /// The fault affected nothing.
    NoEffect(String),
    /// The fault may or may not have taken effect.
    Indeterminate(String),
}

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
        proof: Box<Proof>,
    },
    /// The fault happened at a packet or an event, or at a place that was chosen during the run.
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
    /// A backend measured the effect.
    #[serde(untagged)]
    Measured(Proof),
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
    /// Damage was aimed at these files.
    Place(Aim),
}

impl Confirmation {
    fn proof(&self) -> Option<&Proof> {
        match self {
            Self::Measured(proof) => Some(proof),
            Self::CrashPoint { proof, .. } => Some(proof),
            Self::Aimed { effect, .. } => effect.proof(),
            Self::Command { .. } | Self::Held { .. } => None,
        }
    }
}

impl FaultEffect {
    /// Returns true if the fault is confirmed to have taken effect.
    pub fn is_installed(&self) -> bool {
        matches!(self, Self::Installed(_))
    }

    /// Returns the crash point at which the fault is confirmed to have happened, if any.
    pub fn point(&self) -> Option<&CrashPoint> {
        match self {
            Self::Installed(Confirmation::CrashPoint { point, .. }) => Some(point),
            _ => None,
        }
    }

    /// Returns true if the fault is confirmed to have happened at the discovered point `seen`.
    pub fn reached(&self, seen: &CrashPoint) -> bool {
        let Self::Installed(Confirmation::CrashPoint { point, paths, .. }) = self else {
            return false;
        };
        let mut paths = paths.iter();
        paths.any(|(_, path)| CrashPoint::of(point.operation, path, point.is_after) == *seen)
    }

    /// Returns the measurement that confirmed the fault, if there is one.
    pub fn proof(&self) -> Option<&Proof> {
        match self {
            Self::Installed(confirmation) => confirmation.proof(),
            _ => None,
        }
    }
}

impl From<Effect> for FaultEffect {
    fn from(effect: Effect) -> Self {
        match effect {
            Effect::Installed(proof) => Self::Installed(proof.into()),
            Effect::Skipped(reason) => Self::Skipped(reason),
            Effect::NoEffect(reason) => Self::NoEffect(reason),
            Effect::Indeterminate(reason) => Self::Indeterminate(reason),
        }
    }
}

impl From<Proof> for Confirmation {
    fn from(proof: Proof) -> Self {
        Self::Measured(proof)
    }
}

impl fmt::Display for FaultEffect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Installed(confirmation) => write!(f, "installed: {confirmation}"),
            Self::Skipped(reason) => write!(f, "skipped: {reason}"),
            Self::NoEffect(reason) => write!(f, "no effect: {reason}"),
            Self::Indeterminate(reason) => write!(f, "indeterminate: {reason}"),
        }
    }
}

impl fmt::Display for Confirmation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Measured(proof) => proof.fmt(f),
            Self::CrashPoint {
                point,
                paths,
                proof,
            } => {
                let paths = paths.iter().map(|(node, path)| format!("{node} {path:?}"));
                write!(f, "{point} ({}): {proof}", joined(paths, ", "))
            }
            Self::Aimed { cause, effect } => match cause {
                Cause::Sent { edge, bytes } => {
                    let (from, to, bytes) = (edge.from, edge.to, counted(*bytes, "byte"));
                    write!(f, "after {from} sent {bytes} to {to}: {effect}")
                }
                Cause::Event { node, delay_us } => {
                    write!(f, "{delay_us} µs after the event on {node}: {effect}")
                }
                Cause::Place(aim) => write!(f, "{aim}: {effect}"),
            },
            Self::Held {
                connections,
                packets,
            } => {
                let connections = connections
                    .iter()
                    .map(|(edge, [from, to])| format!("{}:{from} and {}:{to}", edge.from, edge.to));
                let packets = counted(*packets, "packet");
                write!(f, "{packets} held between {}", joined(connections, ", "))
            }
            Self::Command { command, nodes } => {
                let nodes = nodes.iter().map(|(node, output)| match output.as_str() {
                    "" => node.to_string(),
                    output => format!("{node} ({output})"),
                });
                write!(f, "{command} succeeded on {}", joined(nodes, ", "))
            }
        }
    }
}
