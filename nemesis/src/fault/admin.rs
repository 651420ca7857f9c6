//! What is asked of the cluster as its administrator would: who is a member, who leads, what of the
//! log is kept.
//!
//! | text | what happens, and what heals it |
//! |---|---|
//! | `grow n6 n7` | spare nodes join and vote; removed again |
//! | `shrink n2`, `shrink leader` | removed from the cluster; join again |
//! | `replace n2 -> n6`, `replace leader -> n6` | one leaves, a spare takes its place; and back |
//! | `shrink n2: isolated` | the leader is cut off, and then asked; the cut is healed |
//! | `transfer n3`, `transfer any` | the leader hands over to n3, to any other |
//! | `transfer any: isolated` | the leader is cut off, and then asked; the cut is healed |
//! | `campaign n2`, `campaign any` | n2, any other than the leader, begins an election |
//! | `step-down` | the leader stops to lead |
//! | `snapshot n1`, `snapshot leader`, `snapshot all` | each takes a snapshot |
//! | `compact n1`, `compact leader`, `compact all` | the same, and drops the log it stands for |
//!
//! Spares are the nodes beyond the cluster's size: `n6`, `n7` in a cluster of five. They run from
//! the start, and belong to nothing until a fault takes them in. Whatever changed the members, the
//! heal brings back the first ones, and looks that a leader has committed them.

pub(crate) mod generators;
mod injection;
mod membership;
mod strategy;

use std::{collections::BTreeSet, fmt};

/// As the first release calls them.
#[doc(no_inline)]
pub use self::{Addressee as Asked, Follower as Whom};
use super::{
    notation::{NotationError, disjoint, name_set, one_node},
    parameters::{FaultParameters, InvalidFault},
    target::{Targets, targets},
};
use crate::{
    lever::OrderKind,
    node::{NODES_MAX, Node},
    text::spaced,
};

/// Who is a member, changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberFault {
    /// How.
    pub change: MemberChange,
    /// Who is asked.
    pub asked: Addressee,
}

/// How the members change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MemberChange {
    /// These spares join.
    Grow(BTreeSet<Node>),
    /// These leave.
    Shrink(Targets),
    /// Some leave, and spares take their place.
    Replace {
        /// Who leaves.
        old: Targets,
        /// Who joins.
        new: BTreeSet<Node>,
    },
}

/// Who is asked for something that only a leader can do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Addressee {
    /// Whoever leads.
    Leader,
    /// Whoever leads, once no other node hears it any more.
    Isolated,
}

/// An order without anything to undo.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AdminFault {
    /// The leader is to hand over.
    Transfer {
        /// To whom.
        to: Follower,
        /// Which leader.
        asked: Addressee,
    },
    /// A node is to begin an election.
    Campaign(Follower),
    /// The leader is to stop.
    StepDown,
    /// Nodes are to take snapshots.
    Snapshot(Targets),
    /// Nodes are to take snapshots, and drop the log that these stand for.
    Compact(Targets),
}

/// One node other than the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Follower {
    /// Any: drawn from the plan's seed when the time has come.
    Any,
    /// This one.
    Node(Node),
}

impl MemberFault {
    /// Who leaves, if anybody.
    pub fn leaving(&self) -> Option<&Targets> {
        match &self.change {
            MemberChange::Grow(_) => None,
            MemberChange::Shrink(old) | MemberChange::Replace { old, .. } => Some(old),
        }
    }

    /// The spares that join.
    pub fn joining(&self) -> BTreeSet<Node> {
        match &self.change {
            MemberChange::Grow(new) | MemberChange::Replace { new, .. } => new.clone(),
            MemberChange::Shrink(_) => BTreeSet::new(),
        }
    }
}

impl AdminFault {
    /// The nodes whose logs it is about.
    pub fn targets(&self) -> Option<&Targets> {
        match self {
            Self::Snapshot(targets) | Self::Compact(targets) => Some(targets),
            _ => None,
        }
    }

    /// What a target must take for it.
    pub fn kinds(&self) -> &'static [OrderKind] {
        match self {
            Self::Transfer { .. } => &[OrderKind::Transfer],
            Self::Campaign(_) => &[OrderKind::Campaign],
            Self::StepDown => &[OrderKind::StepDown],
            Self::Snapshot(_) => &[OrderKind::Snapshot],
            Self::Compact(_) => &[OrderKind::Snapshot, OrderKind::Compact],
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

impl fmt::Display for Addressee {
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
            Self::Campaign(who) => write!(f, "campaign {who}"),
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
        let (what, asked) = asked(rest, SHRINK)?;
        let change = match word {
            "grow" => MemberChange::Grow(name_set(what, "grow n6` or `grow n6 n7")?),
            "shrink" => MemberChange::Shrink(leavers(what, SHRINK)?),
            _ => replace(what)?,
        };
        Ok(Self { change, asked })
    }

    fn targets(&self) -> Option<&Targets> {
        self.leaving()
    }

    fn hits_processes(&self) -> bool {
        false
    }

    /// Whoever joins must be a spare, and somebody must stay.
    fn validate(&self, count: u16) -> Result<(), InvalidFault> {
        let joining = self.joining();
        let leaving = self.leaving().map_or(0, |old| old.most(count));
        let why = if joining.iter().any(|node| node.0 <= count) {
            "whoever joins must be a spare, numbered above the cluster's nodes"
        } else if joining.iter().any(|node| node.0 > NODES_MAX) {
            "there is no room for so many nodes"
        } else if leaving >= usize::from(count) + joining.len() {
            "nobody would be left"
        } else {
            return Ok(());
        };
        Err(InvalidFault::Members(why))
    }
}

const SHRINK: &str = "shrink n2` or `shrink leader` or `shrink n2: isolated";

/// Somebody has to stay.
fn leavers(text: &str, form: &'static str) -> Result<Targets, NotationError> {
    match targets(text, form)? {
        Targets::All => Err(NotationError::Form(form)),
        some => Ok(some),
    }
}

fn replace(text: &str) -> Result<MemberChange, NotationError> {
    const FORM: &str = "replace n2 -> n6` or `replace leader -> n6";
    let (old, new) = text.split_once("->").ok_or(NotationError::Form(FORM))?;
    let old = leavers(old.trim(), FORM)?;
    let new = name_set(new, FORM)?;
    if let Targets::Nodes(old) = &old {
        disjoint(old, &new)?;
    }
    Ok(MemberChange::Replace { old, new })
}

/// What stands before the colon, and who is asked.
fn asked<'a>(text: &'a str, form: &'static str) -> Result<(&'a str, Addressee), NotationError> {
    match text.split_once(':') {
        None => Ok((text, Addressee::Leader)),
        Some((what, how)) if how.trim() == "isolated" => Ok((what.trim(), Addressee::Isolated)),
        Some(_) => Err(NotationError::Form(form)),
    }
}

const TRANSFER: &str = "transfer n3` or `transfer any` or `transfer any: isolated";
const CAMPAIGN: &str = "campaign n2` or `campaign any";

impl FaultParameters for AdminFault {
    fn read(word: &str, rest: &str) -> Result<Self, NotationError> {
        match word {
            "transfer" => {
                let (to, asked) = asked(rest, TRANSFER)?;
                let to = follower(to, TRANSFER)?;
                Ok(Self::Transfer { to, asked })
            }
            "campaign" => follower(rest, CAMPAIGN).map(Self::Campaign),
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
            Self::Transfer { .. } | Self::Campaign(_) => InvalidFault::unless(count > 1),
            Self::StepDown => InvalidFault::unless(count > 0),
            Self::Snapshot(targets) | Self::Compact(targets) => targets.validate(count),
        }
    }
}

fn follower(text: &str, form: &'static str) -> Result<Follower, NotationError> {
    match text {
        "any" => Ok(Follower::Any),
        _ => one_node(text, form).map(Follower::Node),
    }
}
