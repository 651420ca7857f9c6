//! Admin commands and their text form.

use std::{collections::BTreeSet, fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use crate::{
    node::Node,
    text::{named_enum, stored_as_text},
};

/// An admin command for one node. It prints as, and parses from, text such as `add-learner n6`,
/// `change n1 n2 n6`, `transfer n3` or `compact`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum AdminCommand {
    /// Adds a node as a learner, which receives the log but does not vote.
    AddLearner(Node),
    /// Promotes a learner to a voter.
    Promote(Node),
    /// Removes a member.
    Remove(Node),
    /// Makes exactly these nodes the voters.
    Change(BTreeSet<Node>),
    /// Transfers leadership to this node.
    Transfer(Node),
    /// Starts an election without a pre-vote.
    Campaign,
    /// Makes the leader step down.
    StepDown,
    /// Takes a snapshot immediately.
    Snapshot,
    /// Discards all log entries that the latest snapshot covers.
    Compact,
}

named_enum! {
    /// A category of admin commands that a target can declare support for.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum AdminCommandKind {
        /// Commands that add, promote or remove members.
        Membership = "membership",
        /// Leadership transfers ([`AdminCommand::Transfer`]).
        Transfer = "transfer",
        /// Forced elections ([`AdminCommand::Campaign`]).
        Campaign = "campaign",
        /// Requests for the leader to step down ([`AdminCommand::StepDown`]).
        StepDown = "step-down",
        /// Snapshot requests ([`AdminCommand::Snapshot`]).
        Snapshot = "snapshot",
        /// Log compactions ([`AdminCommand::Compact`]).
        Compact = "compact",
    }
}

impl AdminCommand {
    /// Returns the category of this command.
    pub fn kind(&self) -> AdminCommandKind {
        match self {
            Self::AddLearner(_) | Self::Promote(_) | Self::Remove(_) | Self::Change(_) => {
                AdminCommandKind::Membership
            }
            Self::Transfer(_) => AdminCommandKind::Transfer,
            Self::Campaign => AdminCommandKind::Campaign,
            Self::StepDown => AdminCommandKind::StepDown,
            Self::Snapshot => AdminCommandKind::Snapshot,
            Self::Compact => AdminCommandKind::Compact,
        }
    }
}

impl fmt::Display for AdminCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AddLearner(node) => write!(f, "add-learner {node}"),
            Self::Promote(node) => write!(f, "promote {node}"),
            Self::Remove(node) => write!(f, "remove {node}"),
            Self::Change(voters) => {
                f.write_str("change")?;
                voters.iter().try_for_each(|node| write!(f, " {node}"))
            }
            Self::Transfer(to) => write!(f, "transfer {to}"),
            Self::Campaign => f.write_str("campaign"),
            Self::StepDown => f.write_str("step-down"),
            Self::Snapshot => f.write_str("snapshot"),
            Self::Compact => f.write_str("compact"),
        }
    }
}

/// An error from parsing an admin command.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid admin command `{0}`; expected a form like `add-learner n6`, `promote n6`, `remove \
     n2`, `change n1 n2 n6`, `transfer n3`, `campaign`, `step-down`, `snapshot` or `compact`"
)]
pub struct ParseAdminCommandError(String);

impl FromStr for AdminCommand {
    type Err = ParseAdminCommandError;

    fn from_str(text: &str) -> Result<Self, ParseAdminCommandError> {
        let error = || ParseAdminCommandError(text.to_owned());
        let mut words = text.split_whitespace();
        let verb = words.next().ok_or_else(error)?;
        let nodes = words.map(str::parse).collect::<Result<Vec<Node>, _>>();
        let nodes = nodes.map_err(|_| error())?;
        Ok(match (verb, nodes.as_slice()) {
            ("add-learner", [node]) => Self::AddLearner(*node),
            ("promote", [node]) => Self::Promote(*node),
            ("remove", [node]) => Self::Remove(*node),
            ("change", [_, ..]) => Self::Change(nodes.iter().copied().collect()),
            ("transfer", [node]) => Self::Transfer(*node),
            ("campaign", []) => Self::Campaign,
            ("step-down", []) => Self::StepDown,
            ("snapshot", []) => Self::Snapshot,
            ("compact", []) => Self::Compact,
            _ => return Err(error()),
        })
    }
}

stored_as_text!(AdminCommand);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_text_round_trips() {
        for text in [
            "add-learner n6",
            "promote n6",
            "remove n2",
            "change n1 n2 n6",
            "transfer n3",
            "campaign",
            "step-down",
            "snapshot",
            "compact",
        ] {
            assert_eq!(text.parse::<AdminCommand>().unwrap().to_string(), text);
        }
        for text in [
            "",
            "promote",
            "remove n1 n2",
            "compact n1",
            "change",
            "transfer x",
        ] {
            assert!(text.parse::<AdminCommand>().is_err(), "{text}");
        }
    }
}
