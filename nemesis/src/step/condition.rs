//! The conditions that a step can wait for or expect, and their notation.

use std::{fmt, str::FromStr, time::Duration};

use serde::{Deserialize, Serialize};

use super::{
    template::{Template, TemplateError},
    time::{StepTime, parse_duration},
};
use crate::text::{similar_word, stored_as_text};

/// A predicate on the observed state of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum Condition {
    /// This much time has passed since the step began.
    Passed(Duration),
    /// Some node claims leadership.
    Leader,
    /// No node claims leadership.
    NoLeader,
    /// The leader is one of these nodes.
    LeaderIs(Template),
    /// There is a leader, and it is none of these nodes.
    LeaderIsNot(Template),
    /// Each of these nodes claims leadership.
    Leads(Template),
    /// Each of these nodes responds to status polls, which bypass network faults.
    Answers(Template),
    /// None of these nodes responds to status polls, which bypass network faults.
    Silent(Template),
    /// None of these nodes has a process.
    Down(Template),
    /// Each of these nodes has served a client since the step began.
    Serves(Template),
    /// At least this many operations have succeeded on these nodes since the step began.
    Ok(u64, Template),
    /// No operation has succeeded on these nodes since the step began.
    NoOk(Template),
    /// Each of these nodes has reached the highest index that any node had applied when the step
    /// began.
    CaughtUp(Template),
    /// Each of these nodes has installed a snapshot from another node since it was started.
    Installed(Template),
    /// All nodes respond and have the same applied index.
    Converged,
    /// The highest term has not increased since the step began.
    TermSame,
}

/// An error from parsing a condition.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConditionError {
    /// The text matches no known condition.
    #[error("unknown condition `{0}`; expected {forms}", forms = similar_forms(.0))]
    Kind(String),
    /// The condition's node list is invalid.
    #[error("invalid condition `{text}`: {why}")]
    Nodes {
        /// The text of the condition.
        text: String,
        /// The problem with the node list.
        why: String,
    },
    /// The condition contains an invalid `$name`.
    #[error(transparent)]
    Name(#[from] TemplateError),
}

/// The first word of each condition, and the forms that begin with it.
pub(super) const FORMS: [(&str, &str); 12] = [
    (
        "leader",
        "`leader`, `leader is NODES` or `leader is not NODES`",
    ),
    ("no", "`no leader` or `no ok [at NODES]`"),
    ("ok", "`ok COUNT [at NODES]`, with a count from 1"),
    ("leads", "`leads NODES`"),
    ("answers", "`answers NODES`"),
    ("silent", "`silent NODES`"),
    ("down", "`down NODES`"),
    ("serves", "`serves NODES`"),
    ("caught-up", "`caught-up NODES`"),
    ("installed", "`installed NODES`"),
    ("converged", "`converged`"),
    ("term", "`term same`"),
];

/// Returns the forms that the invalid condition `text` resembles, or else all first words.
fn similar_forms(text: &str) -> String {
    let first_words = FORMS.map(|(word, _)| word);
    let written = text.split_whitespace().next().unwrap_or_default();
    let similar = similar_word(written, &first_words);
    match FORMS.iter().find(|(word, _)| Some(*word) == similar) {
        Some((_, forms)) => (*forms).to_owned(),
        None => format!("one that begins with {}", first_words.join(", ")),
    }
}

/// A constructor of a condition that takes a node list.
type Constructor = fn(Template) -> Condition;

/// The prefixes of the conditions that take a node list, with their constructors.
const WITH_NODES: [(&str, Constructor); 9] = [
    // `leader is not` must come before its prefix `leader is`.
    ("leader is not ", Condition::LeaderIsNot),
    ("leader is ", Condition::LeaderIs),
    ("leads ", Condition::Leads),
    ("answers ", Condition::Answers),
    ("silent ", Condition::Silent),
    ("down ", Condition::Down),
    ("serves ", Condition::Serves),
    ("caught-up ", Condition::CaughtUp),
    ("installed ", Condition::Installed),
];

const ALL: &str = "$all";

impl Condition {
    /// Returns true if the condition has a meaning only for a target that has a leader.
    pub(crate) fn is_about_leader(&self) -> bool {
        use Condition::{Leader, LeaderIs, LeaderIsNot, Leads, NoLeader};
        matches!(
            self,
            Leader | LeaderIs(_) | LeaderIsNot(_) | Leads(_) | NoLeader
        )
    }

    /// Returns the condition's node list, if it has one.
    pub(crate) fn nodes(&self) -> Option<&Template> {
        match self {
            Self::LeaderIs(nodes)
            | Self::LeaderIsNot(nodes)
            | Self::Leads(nodes)
            | Self::Answers(nodes)
            | Self::Silent(nodes)
            | Self::Down(nodes)
            | Self::Serves(nodes)
            | Self::Ok(_, nodes)
            | Self::NoOk(nodes)
            | Self::CaughtUp(nodes)
            | Self::Installed(nodes) => Some(nodes),
            _ => None,
        }
    }

    /// Returns true if the condition measures progress since the step began, so that it cannot fail
    /// before the step's time is up.
    pub(crate) fn is_cumulative(&self) -> bool {
        matches!(self, Self::Ok(..) | Self::Serves(_) | Self::CaughtUp(_))
    }

    /// Returns true if the condition depends on the clients' operations, and on no node's status.
    pub(crate) fn counts_operations(&self) -> bool {
        matches!(self, Self::Ok(..) | Self::NoOk(_) | Self::Serves(_))
    }
}

impl FromStr for Condition {
    type Err = ConditionError;

    fn from_str(text: &str) -> Result<Self, ConditionError> {
        let text = text.trim();
        let condition = match text {
            "leader" => Self::Leader,
            "no leader" => Self::NoLeader,
            "converged" => Self::Converged,
            "term same" => Self::TermSame,
            _ => match parse_quantity(text) {
                Some(condition) => condition,
                None => parse_with_nodes(text)?,
            },
        };

        match condition.nodes().and_then(Template::node_list_error) {
            None => Ok(condition),
            Some(why) => Err(ConditionError::Nodes {
                text: text.to_owned(),
                why,
            }),
        }
    }
}

/// Parses a duration or a condition on the number of successful operations.
fn parse_quantity(text: &str) -> Option<Condition> {
    if let Some(time) = parse_duration(text) {
        return Some(Condition::Passed(time));
    }

    let (head, nodes) = text.split_once(" at ").unwrap_or((text, ALL));
    let nodes = nodes.parse().ok()?;
    match head.split_whitespace().collect::<Vec<_>>().as_slice() {
        ["no", "ok"] => Some(Condition::NoOk(nodes)),
        ["ok", min] => {
            let min = min.parse().ok().filter(|min| *min > 0)?;
            Some(Condition::Ok(min, nodes))
        }
        _ => None,
    }
}

fn parse_with_nodes(text: &str) -> Result<Condition, ConditionError> {
    for (prefix, condition) in WITH_NODES {
        if let Some(nodes) = text.strip_prefix(prefix) {
            return Ok(condition(nodes.parse()?));
        }
    }
    Err(ConditionError::Kind(text.to_owned()))
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = |nodes: &Template| match nodes.to_string() {
            all if all == ALL => String::new(),
            some => format!(" at {some}"),
        };
        match self {
            Self::Passed(time) => StepTime::Fixed(*time).fmt(f),
            Self::Leader => f.write_str("leader"),
            Self::NoLeader => f.write_str("no leader"),
            Self::LeaderIs(nodes) => write!(f, "leader is {nodes}"),
            Self::LeaderIsNot(nodes) => write!(f, "leader is not {nodes}"),
            Self::Leads(nodes) => write!(f, "leads {nodes}"),
            Self::Answers(nodes) => write!(f, "answers {nodes}"),
            Self::Silent(nodes) => write!(f, "silent {nodes}"),
            Self::Down(nodes) => write!(f, "down {nodes}"),
            Self::Serves(nodes) => write!(f, "serves {nodes}"),
            Self::Ok(min, nodes) => write!(f, "ok {min}{}", at(nodes)),
            Self::NoOk(nodes) => write!(f, "no ok{}", at(nodes)),
            Self::CaughtUp(nodes) => write!(f, "caught-up {nodes}"),
            Self::Installed(nodes) => write!(f, "installed {nodes}"),
            Self::Converged => f.write_str("converged"),
            Self::TermSame => f.write_str("term same"),
        }
    }
}

stored_as_text!(Condition);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn condition_text_round_trips() {
        for text in [
            "1500ms",
            "leader",
            "no leader",
            "leader is $new",
            "leader is not $old n2",
            "leads $old",
            "answers n1",
            "silent n1",
            "down $old",
            "serves $all",
            "ok 50",
            "ok 5 at $majority",
            "no ok",
            "no ok at $old",
            "caught-up $old",
            "installed $old",
            "converged",
            "term same",
        ] {
            assert_eq!(text.parse::<Condition>().unwrap().to_string(), text);
        }
        for text in [
            "",
            "soon",
            "ok",
            "ok 0",
            "ok x",
            "leader is",
            "serves nobody",
            "down $X",
        ] {
            assert!(text.parse::<Condition>().is_err(), "{text}");
        }
    }
}
