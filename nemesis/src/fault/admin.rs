//! Faults that use admin commands: membership changes, leadership changes, snapshots and log
//! compaction.
//!
//! | notation | effect | healing |
//! |---|---|---|
//! | `grow n6 n7` | the spare nodes join as voters | removes them |
//! | `shrink n2`, `shrink leader` | the node is removed | adds it back |
//! | `replace n2 -> n6`, `replace leader -> n6` | a spare replaces the node | swaps them back |
//! | `shrink n2: isolated` | the leader is partitioned, then gets the command | reconnects it |
//! | `transfer n3`, `transfer any` | leadership moves to n3, or to any follower | |
//! | `transfer any: isolated` | the leader is partitioned, then gets the command | reconnects it |
//! | `campaign n2`, `campaign any` | n2, or any follower, starts an election | |
//! | `step-down` | the leader steps down | |
//! | `snapshot n1`, `snapshot leader`, `snapshot all` | each node takes a snapshot | |
//! | `compact n1`, `compact leader`, `compact all` | each takes a snapshot and compacts its log | |
//!
//! Spares are the nodes numbered above the cluster size, such as `n6` and `n7` in a five-node
//! cluster. They run from the start but are not members until a fault adds them. Healing any
//! membership change restores the original members and verifies that a leader has committed that
//! configuration.

mod backlog;
pub(crate) mod generators;
mod group;
pub(crate) mod injection;
mod isolated;
mod leadership;
pub(crate) mod membership;
pub(crate) mod proposal;
pub(crate) mod reconfigurer;
mod strategy;

use std::{collections::BTreeSet, fmt};

use super::{
    notation::{NotationError, disjoint, name_set, one_node},
    parameters::{FaultParameters, InvalidFault},
    target::{Targets, targets},
};
#[allow(deprecated, reason = "re-exported at its released path")]
pub use crate::compat::{Addressee, Asked, Whom};
use crate::{
    backend::AdminCommandKind,
    node::{NODES_MAX, Node},
    text::spaced,
};

/// A fault that changes the cluster's membership.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberFault {
    /// The nodes to add or remove.
    pub change: MemberChange,
    /// Whether the leader is partitioned before it receives the command.
    pub asked: CommandTarget,
}

/// The nodes that a membership fault adds or removes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MemberChange {
    /// Adds these spare nodes.
    Grow(BTreeSet<Node>),
    /// Removes these members.
    Shrink(Targets),
    /// Replaces members with spare nodes.
    Replace {
        /// The members to remove.
        old: Targets,
        /// The spare nodes to add.
        new: BTreeSet<Node>,
    },
}

/// The recipient of an admin command that only a leader can execute.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CommandTarget {
    /// The current leader.
    Leader,
    /// The current leader, after it has been partitioned from all other nodes.
    Isolated,
}

/// A fault that sends an admin command and needs no healing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AdminFault {
    /// Transfers leadership to a follower.
    Transfer {
        /// The intended new leader.
        to: Follower,
        /// Whether the leader is partitioned before it receives the command.
        asked: CommandTarget,
    },
    /// Makes a follower start an election.
    Campaign(Follower),
    /// Makes the leader step down.
    StepDown,
    /// Makes the nodes take a snapshot.
    Snapshot(Targets),
    /// Makes the nodes take a snapshot and discard the log entries that it covers.
    Compact(Targets),
}

/// A node other than the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Follower {
    /// A follower chosen at injection time from the plan's seed.
    Any,
    /// A specific node.
    Node(Node),
}

impl MemberFault {
    /// Returns the members that the fault removes, or `None` if it only adds nodes.
    pub fn leaving(&self) -> Option<&Targets> {
        match &self.change {
            MemberChange::Grow(_) => None,
            MemberChange::Shrink(old) | MemberChange::Replace { old, .. } => Some(old),
        }
    }

    /// Returns the spare nodes that the fault adds.
    pub fn joining(&self) -> BTreeSet<Node> {
        match &self.change {
            MemberChange::Grow(new) | MemberChange::Replace { new, .. } => new.clone(),
            MemberChange::Shrink(_) => BTreeSet::new(),
        }
    }
}

impl AdminFault {
    /// Returns the nodes that a snapshot or compaction targets, or `None` for other commands.
    pub fn targets(&self) -> Option<&Targets> {
        match self {
            Self::Snapshot(targets) | Self::Compact(targets) => Some(targets),
            _ => None,
        }
    }

    /// Returns the kinds of admin commands that the target must support for this fault.
    pub fn kinds(&self) -> &'static [AdminCommandKind] {
        match self {
            Self::Transfer { .. } => &[AdminCommandKind::Transfer],
            Self::Campaign(_) => &[AdminCommandKind::Campaign],
            Self::StepDown => &[AdminCommandKind::StepDown],
            Self::Snapshot(_) => &[AdminCommandKind::Snapshot],
            Self::Compact(_) => &[AdminCommandKind::Snapshot, AdminCommandKind::Compact],
        }
    }
}

impl fmt::Display for MemberFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.change {
            MemberChange::Grow(new) => write!(f, "grow {}", spaced(new))?,
            MemberChange::Shrink(old) => write!(f, "shrink {old}")?,
            MemberChange::Replace { old, new } => write!(f, "replace {old} -> {}", spaced(new))?,
        }
        self.asked.fmt(f)
    }
}

impl fmt::Display for CommandTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Leader => Ok(()),
            Self::Isolated => f.write_str(": isolated"),
        }
    }
}

impl fmt::Display for AdminFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Transfer { to, asked } => write!(f, "transfer {to}{asked}"),
            Self::Campaign(follower) => write!(f, "campaign {follower}"),
            Self::StepDown => f.write_str("step-down"),
            Self::Snapshot(targets) => write!(f, "snapshot {targets}"),
            Self::Compact(targets) => write!(f, "compact {targets}"),
        }
    }
}

impl fmt::Display for Follower {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Any => f.write_str("any"),
            Self::Node(node) => node.fmt(f),
        }
    }
}

impl FaultParameters for MemberFault {
    fn read(word: &str, rest: &str) -> Result<Self, NotationError> {
        let (nodes, asked) = split_recipient(rest, SHRINK_FORM)?;
        let change = match word {
            "grow" => MemberChange::Grow(name_set(nodes, "grow n6` or `grow n6 n7")?),
            "shrink" => MemberChange::Shrink(parse_leaving(nodes, SHRINK_FORM)?),
            _ => parse_replace(nodes)?,
        };
        Ok(Self { change, asked })
    }

    fn targets(&self) -> Option<&Targets> {
        self.leaving()
    }

    fn hits_processes(&self) -> bool {
        false
    }

    /// Checks that every joining node is a spare and that at least one member remains.
    fn validate(&self, count: u16) -> Result<(), InvalidFault> {
        let joining = self.joining();
        let leaving = self.leaving().map_or(0, |old| old.max_nodes(count));
        let reason = if joining.iter().any(|node| node.0 <= count) {
            "a joining node must be a spare, numbered above the existing nodes"
        } else if joining.iter().any(|node| node.0 > NODES_MAX) {
            "a joining node exceeds the maximum cluster size"
        } else if leaving >= usize::from(count) + joining.len() {
            "at least one member must remain"
        } else {
            return Ok(());
        };
        Err(InvalidFault::Members(reason))
    }
}

/// Usage examples for a parse error. The message adds the first and the last backtick.
const SHRINK_FORM: &str = "shrink n2` or `shrink leader` or `shrink n2: isolated";

/// Parses the members to remove. Rejects `all`, because at least one member must remain.
fn parse_leaving(text: &str, form: &'static str) -> Result<Targets, NotationError> {
    match targets(text, form)? {
        Targets::All => Err(NotationError::Form(form)),
        some => Ok(some),
    }
}

fn parse_replace(text: &str) -> Result<MemberChange, NotationError> {
    const FORM: &str = "replace n2 -> n6` or `replace leader -> n6";
    let (old, new) = text.split_once("->").ok_or(NotationError::Form(FORM))?;
    let old = parse_leaving(old.trim(), FORM)?;
    let new = name_set(new, FORM)?;
    if let Targets::Nodes(old) = &old {
        disjoint(old, &new)?;
    }
    Ok(MemberChange::Replace { old, new })
}

/// Splits off an optional `: isolated` suffix and returns the preceding text and the recipient.
fn split_recipient<'a>(
    text: &'a str,
    form: &'static str,
) -> Result<(&'a str, CommandTarget), NotationError> {
    match text.split_once(':') {
        None => Ok((text, CommandTarget::Leader)),
        Some((nodes, suffix)) if suffix.trim() == "isolated" => {
            Ok((nodes.trim(), CommandTarget::Isolated))
        }
        Some(_) => Err(NotationError::Form(form)),
    }
}

const TRANSFER_FORM: &str = "transfer n3` or `transfer any` or `transfer any: isolated";
const CAMPAIGN_FORM: &str = "campaign n2` or `campaign any";

impl FaultParameters for AdminFault {
    fn read(word: &str, rest: &str) -> Result<Self, NotationError> {
        match word {
            "transfer" => {
                let (to, asked) = split_recipient(rest, TRANSFER_FORM)?;
                let to = parse_follower(to, TRANSFER_FORM)?;
                Ok(Self::Transfer { to, asked })
            }
            "campaign" => parse_follower(rest, CAMPAIGN_FORM).map(Self::Campaign),
            "step-down" if rest.is_empty() => Ok(Self::StepDown),
            "step-down" => Err(NotationError::Form("step-down")),
            "snapshot" => targets(rest, "snapshot n1` or `snapshot leader` or `snapshot all")
                .map(Self::Snapshot),
            _ => {
                targets(rest, "compact n1` or `compact leader` or `compact all").map(Self::Compact)
            }
        }
    }

    fn targets(&self) -> Option<&Targets> {
        self.targets()
    }

    fn named(&self) -> BTreeSet<Node> {
        match self {
            Self::Campaign(Follower::Node(node))
            | Self::Transfer {
                to: Follower::Node(node),
                ..
            } => BTreeSet::from([*node]),
            Self::Snapshot(Targets::Nodes(nodes)) | Self::Compact(Targets::Nodes(nodes)) => {
                nodes.clone()
            }
            _ => BTreeSet::new(),
        }
    }

    fn hits_processes(&self) -> bool {
        false
    }

    fn validate(&self, count: u16) -> Result<(), InvalidFault> {
        match self {
            Self::Transfer { .. } | Self::Campaign(_) => InvalidFault::no_op_unless(count > 1),
            Self::StepDown => InvalidFault::no_op_unless(count > 0),
            Self::Snapshot(targets) | Self::Compact(targets) => targets.validate(count),
        }
    }
}

fn parse_follower(text: &str, form: &'static str) -> Result<Follower, NotationError> {
    match text {
        "any" => Ok(Follower::Any),
        _ => one_node(text, form).map(Follower::Node),
    }
}
