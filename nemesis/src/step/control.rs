//! The steps that control single messages, elections and operations, and their notation.
//!
//! A `gate` step *closes* links. A closed link holds its messages back until `release` delivers
//! them or `drop` discards them.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use super::{error::StepError, template::Template};
use crate::text::{expected_one_of, spaced, stored_as_text};

/// The words with which these steps begin.
pub(super) const VERBS: &[&str] = &[
    "gate", "release", "drop", "campaign", "elect", "write", "flood", "read", "lag",
];
/// The most messages or writes of one step.
const COUNT_MAX: usize = 10_000;

/// A step that directs single messages, an election or client operations, so that events happen in
/// a chosen order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum Control {
    /// Closes these links, and opens those that the previous `gate` step closed. `None` is `gate
    /// none`, which only opens them.
    Gate(Option<Template>),
    /// Delivers held messages.
    Release {
        /// The number on each link, or `None` for all.
        count: Option<usize>,
        /// The links.
        links: Template,
    },
    /// Discards the messages that these links hold.
    Drop(Template),
    /// Makes a chosen node request votes or win, by delivering the election's messages in turn.
    Election {
        /// The point at which the step ends.
        goal: Goal,
        /// The node that should win.
        candidate: Template,
        /// The nodes that receive its requests, or `None` for the rest of its group.
        voters: Option<Template>,
    },
    /// Makes clients send operations to some nodes.
    Aim {
        /// The operations for each node.
        operations: Operations,
        /// The nodes.
        nodes: Template,
    },
    /// Makes clients write until these nodes, which a fault keeps away, need a snapshot.
    Lag(Template),
}

/// The point to which an election is steered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    /// The voters have the candidate's request, and their answers are held.
    Requested,
    /// The candidate leads, and its first messages are held.
    Won,
}

/// The operations that a `write`, `flood` or `read` step makes clients send to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operations {
    /// This many writes.
    Writes(usize),
    /// This many writes, each of which its client abandons almost immediately.
    Flood(usize),
    /// A read of the last acknowledged write.
    Read,
    /// Reads of everything that the current round has written.
    FullRead,
}

impl Control {
    /// Returns the lists of nodes or links in the step.
    pub(crate) fn templates(&self) -> Vec<&Template> {
        match self {
            Self::Gate(links) => links.iter().collect(),
            Self::Release { links, .. } | Self::Drop(links) => vec![links],
            Self::Election {
                candidate, voters, ..
            } => [candidate].into_iter().chain(voters).collect(),
            Self::Aim { nodes, .. } | Self::Lag(nodes) => vec![nodes],
        }
    }

    /// Returns the faults that the step may inject or relies on. A run must support them.
    pub(crate) fn faults(&self) -> Vec<Template> {
        match self {
            Self::Gate(Some(links)) | Self::Release { links, .. } | Self::Drop(links) => {
                vec![gate_of(links)]
            }
            // Steering closes the links between the nodes, and pauses some of them.
            Self::Election { .. } => ["gate all", "pause one"]
                .map(|text| text.parse().expect("it has no names"))
                .into(),
            Self::Gate(None) | Self::Aim { .. } | Self::Lag(_) => Vec::new(),
        }
    }

    /// Returns true if the step may close links.
    pub(crate) fn disturbs(&self) -> bool {
        matches!(self, Self::Gate(Some(_)) | Self::Election { .. })
    }
}

/// Returns the fault that closes `links`.
pub(crate) fn gate_of(links: &Template) -> Template {
    format!("gate {links}")
        .parse()
        .expect("the names in `links` are valid")
}

impl FromStr for Control {
    type Err = StepError;

    fn from_str(line: &str) -> Result<Self, StepError> {
        let words = Vec::from_iter(line.split_whitespace());
        let is_number = |word: &str| word.starts_with(|first: char| first.is_ascii_digit());
        let aim = |operations, nodes| node_list(nodes).map(|nodes| Self::Aim { operations, nodes });

        match words.as_slice() {
            ["gate", "none"] => Ok(Self::Gate(None)),
            ["gate", rest @ ..] => Ok(Self::Gate(Some(links(rest)?))),
            ["release", number, rest @ ..] if is_number(number) => Ok(Self::Release {
                count: Some(count(number)?),
                links: links(rest)?,
            }),
            ["release", rest @ ..] => Ok(Self::Release {
                count: None,
                links: links(rest)?,
            }),
            ["drop", rest @ ..] => Ok(Self::Drop(links(rest)?)),
            ["campaign", rest @ ..] => election(Goal::Requested, rest),
            ["elect", rest @ ..] => election(Goal::Won, rest),
            ["write", number, "at", nodes @ ..] => aim(Operations::Writes(count(number)?), nodes),
            ["flood", number, "at", nodes @ ..] => aim(Operations::Flood(count(number)?), nodes),
            ["read", "at", nodes @ ..] => aim(Operations::Read, nodes),
            ["read", "all", "at", nodes @ ..] => aim(Operations::FullRead, nodes),
            ["lag", nodes @ ..] => node_list(nodes).map(Self::Lag),
            ["write", ..] => Err(expected("a form like `write 3 at n1`")),
            ["flood", ..] => Err(expected("a form like `flood 100 at n1`")),
            ["read", ..] => Err(expected("a form like `read at n1` or `read all at n1`")),
            other => {
                let verb = other.first().copied().unwrap_or_default();
                let advice = expected_one_of(verb, VERBS);
                Err(StepError::Condition(format!(
                    "unknown control `{verb}`; {advice}"
                )))
            }
        }
    }
}

fn expected(form: &str) -> StepError {
    StepError::Condition(format!("expected {form}"))
}

fn count(word: &str) -> Result<usize, StepError> {
    let count = word
        .parse()
        .ok()
        .filter(|count| (1..=COUNT_MAX).contains(count));
    count.ok_or_else(|| expected(&format!("a count from 1 to {COUNT_MAX}, got `{word}`")))
}

/// Parses a list of links, such as `n1 -> n2 n3, $old`.
fn links(words: &[&str]) -> Result<Template, StepError> {
    let text = spaced(words).replace("->", " -> ").replace(',', ", ");
    let words = Vec::from_iter(text.split_whitespace());

    let is_valid = |word: &str| {
        let bare = word.trim_end_matches(',');
        matches!(bare, "->" | "clients" | "all")
            || bare.starts_with('$')
            || bare.parse::<crate::Node>().is_ok()
    };
    let form = "links like `n1`, `$leader -> n2 n3` or `n1 -> n2, n3`";
    if words.is_empty() {
        return Err(expected(form));
    }
    match words.iter().find(|word| !is_valid(word)) {
        Some(word) => Err(expected(&format!("{form}, got `{word}`"))),
        None => Ok(spaced(&words).parse()?),
    }
}

fn node_list(words: &[&str]) -> Result<Template, StepError> {
    let nodes: Template = spaced(words).parse()?;
    match nodes.node_list_error() {
        Some(why) => Err(StepError::Condition(why)),
        None => Ok(nodes),
    }
}

/// Parses the `words` after `campaign` or `elect`.
fn election(goal: Goal, words: &[&str]) -> Result<Control, StepError> {
    let mut parts = words.splitn(2, |word| *word == "with");
    Ok(Control::Election {
        goal,
        candidate: node_list(parts.next().unwrap_or_default())?,
        voters: parts.next().map(node_list).transpose()?,
    })
}

impl fmt::Display for Control {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Gate(None) => f.write_str("gate none"),
            Self::Gate(Some(links)) => write!(f, "gate {links}"),
            Self::Release { count: None, links } => write!(f, "release {links}"),
            Self::Release {
                count: Some(count),
                links,
            } => write!(f, "release {count} {links}"),
            Self::Drop(links) => write!(f, "drop {links}"),
            Self::Election {
                goal,
                candidate,
                voters,
            } => {
                match goal {
                    Goal::Requested => write!(f, "campaign {candidate}")?,
                    Goal::Won => write!(f, "elect {candidate}")?,
                }
                match voters {
                    Some(voters) => write!(f, " with {voters}"),
                    None => Ok(()),
                }
            }
            Self::Lag(nodes) => write!(f, "lag {nodes}"),
            Self::Aim { operations, nodes } => match operations {
                Operations::Writes(count) => write!(f, "write {count} at {nodes}"),
                Operations::Flood(count) => write!(f, "flood {count} at {nodes}"),
                Operations::Read => write!(f, "read at {nodes}"),
                Operations::FullRead => write!(f, "read all at {nodes}"),
            },
        }
    }
}

stored_as_text!(Control);
