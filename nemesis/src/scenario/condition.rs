//! The conditions that a scenario step can wait for or expect.
//!
//! | notation | holds if |
//! |---|---|
//! | `2s` | this time has passed since the step began (`wait` only) |
//! | `leader`, `no leader` | some node claims leadership; no node does |
//! | `leader is $new` | the leader is one of these nodes |
//! | `leader is not $old` | there is a leader, and it is none of these nodes |
//! | `leads $old` | each of these nodes claims leadership, even if others do too |
//! | `answers $old`, `silent $old` | each of these nodes responds to status polls; none does |
//! | `down $old` | none of these nodes has a process |
//! | `serves $all` | each of these nodes has served a client since the step began |
//! | `ok 50`, `ok 5 at $new` | at least this many operations succeeded since the step began |
//! | `no ok`, `no ok at $old` | no operation succeeded since the step began |
//! | `caught-up $old` | each has reached the highest applied index from the start of the step |
//! | `installed $old` | each has installed a snapshot from another node since it was started |
//! | `converged` | all nodes respond and have the same applied index |
//! | `term same` | the highest term has not increased since the step began |

use std::{fmt, str::FromStr, time::Duration};

use serde::{Deserialize, Serialize};

use super::{
    duration,
    observation::{NodeObservation, Observation},
    template::{Template, TemplateError},
};
use crate::{
    node::Node,
    text::{spaced, stored_as_text},
    topology::Topology,
};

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
    #[error(
        "unknown condition `{0}`; expected a duration such as 2s, or one of: leader, no leader, \
         leader is NODES, leader is not NODES, leads NODES, answers NODES, silent NODES, down \
         NODES, serves NODES, ok N [at NODES], no ok [at NODES], caught-up NODES, installed \
         NODES, converged, term same"
    )]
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
    pub(super) fn is_cumulative(&self) -> bool {
        matches!(self, Self::Ok(..) | Self::Serves(_) | Self::CaughtUp(_))
    }

    /// Evaluates the condition like [`Condition::holds`], but separately for each group that it
    /// concerns, because leaders, terms and log indexes mean nothing across groups.
    pub(crate) fn holds_in(
        &self,
        topology: &Topology,
        [now, then]: [&Observation; 2],
        nodes: &[Node],
    ) -> (bool, String) {
        let has_index = |node: &Node| now.of(*node).is_some_and(|it| it.applied.is_some());
        let mut groups = topology.groups();
        groups.retain(|group| match self {
            Self::LeaderIs(_) | Self::LeaderIsNot(_) | Self::CaughtUp(_) => {
                nodes.iter().any(|node| topology.contains(group, *node))
            }
            Self::Leader | Self::TermSame => topology.reports_leader(group),
            Self::NoLeader => *group == topology.group(None),
            Self::Converged => topology.members(Some(group)).iter().any(has_index),
            _ => false,
        });
        let results = groups.into_iter().map(|group| {
            let members = topology.members(Some(group));
            let mut own = nodes.to_vec();
            own.retain(|node| topology.contains(group, *node));
            let own = if *self == Self::Converged {
                &members
            } else {
                &own
            };
            self.holds(&now.within(&members), &then.within(&members), own)
        });
        let worst = results.min_by_key(|(holds, _)| *holds);
        let worst = worst.filter(|_| topology.roles.len() > 1);
        worst.unwrap_or_else(|| self.holds(now, then, nodes))
    }

    /// Evaluates the condition for `nodes` in the observation `now`, where `then` is the
    /// observation from the start of the step. Returns the result and a description of the observed
    /// state.
    fn holds(&self, now: &Observation, then: &Observation, nodes: &[Node]) -> (bool, String) {
        let each = |failure: &str, predicate: &dyn Fn(&NodeObservation) -> bool| {
            let fails = |node: &&Node| !now.of(**node).is_some_and(predicate);
            match nodes.iter().find(fails) {
                Some(node) => (false, format!("{node} {failure}")),
                None => (true, format!("true for {}", spaced(nodes))),
            }
        };
        let ok = |nodes: &[Node]| now.ok_at(nodes).saturating_sub(then.ok_at(nodes));
        let successes = format!("{} operations succeeded", ok(nodes));
        let leader = now.leader();
        let leadership = leader.map_or("there is no leader".to_owned(), |node| {
            format!("{node} is the leader")
        });
        match self {
            Self::Passed(time) => {
                let passed = now.now_ms.saturating_sub(then.now_ms);
                (passed >= duration::millis(*time), format!("{passed} ms"))
            }
            Self::Leader => (leader.is_some(), leadership),
            Self::NoLeader => (leader.is_none(), leadership),
            Self::LeaderIs(_) => (leader.is_some_and(|node| nodes.contains(&node)), leadership),
            Self::LeaderIsNot(_) => (
                leader.is_some_and(|node| !nodes.contains(&node)),
                leadership,
            ),
            Self::Leads(_) => match nodes.iter().find(|node| !now.leaders.contains(node)) {
                Some(node) => (false, format!("{node} is not a leader")),
                None if now.leaders.len() > 1 => (true, format!("true for {}", spaced(nodes))),
                None => (true, leadership),
            },
            Self::Answers(_) => each("does not respond", &|state| state.answers),
            Self::Silent(_) => each("responds", &|state| !state.answers),
            Self::Down(_) => each("is running", &|state| !state.runs),
            Self::Serves(_) => match nodes.iter().find(|node| ok(&[**node]) == 0) {
                Some(node) => (false, format!("{node} has served no client")),
                None => (true, format!("true for {}", spaced(nodes))),
            },
            Self::Ok(min, _) => (ok(nodes) >= *min, successes),
            Self::NoOk(_) => (ok(nodes) == 0, successes),
            Self::CaughtUp(_) => caught_up(now, then, nodes),
            Self::Installed(_) => each("has not installed a snapshot", &|state| {
                state.installed.is_some_and(|snapshots| snapshots > 0)
            }),
            Self::Converged => converged(now, nodes),
            Self::TermSame => {
                let term =
                    |observed: &Observation| observed.nodes.iter().map(|state| state.term).max();
                let (before, after) = (term(then).unwrap_or(0), term(now).unwrap_or(0));
                (after <= before, format!("term {before}, then {after}"))
            }
        }
    }
}

fn caught_up(now: &Observation, then: &Observation, nodes: &[Node]) -> (bool, String) {
    let highest = then.nodes.iter().filter_map(|state| state.applied).max();
    let Some(target) = highest else {
        return (false, "no node reports its applied index".to_owned());
    };
    let behind = |node: &&Node| {
        let state = now.of(**node).filter(|state| state.answers);
        state
            .and_then(|state| state.applied)
            .is_none_or(|applied| applied < target)
    };
    match nodes.iter().find(behind) {
        Some(node) => {
            let applied = now.of(*node).and_then(|state| state.applied);
            let applied = applied.map_or("unknown".to_owned(), |index| index.to_string());
            (
                false,
                format!("{node} has applied index {applied}, expected at least {target}"),
            )
        }
        None => (true, format!("{} reached index {target}", spaced(nodes))),
    }
}

/// Compares the applied indexes of `nodes`, or of all nodes if the list is empty.
fn converged(now: &Observation, nodes: &[Node]) -> (bool, String) {
    let applied = |state: &NodeObservation| state.applied.filter(|_| state.answers);
    let states = (1..).map(Node).zip(&now.nodes);
    let states = states.filter(|(node, _)| nodes.is_empty() || nodes.contains(node));
    let all: Option<Vec<u64>> = states.map(|(_, state)| applied(state)).collect();
    let Some(all) = all else {
        return (
            false,
            "some nodes did not report their applied index".to_owned(),
        );
    };
    let same = all.iter().all(|index| Some(index) == all.first());
    (same, format!("applied indexes {}", spaced(&all)))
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
            _ => parse_quantity(text).map_or_else(|| parse_with_nodes(text), Ok)?,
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
    if let Some(time) = duration::parse(text) {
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
            Self::Passed(time) => f.write_str(&duration::print(*time)),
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

    fn observed(leaders: &[u16], nodes: &[(u64, Option<u64>, u64)]) -> Observation {
        let state = |&(term, applied, ok): &(u64, Option<u64>, u64)| NodeObservation {
            runs: true,
            answers: applied.is_some(),
            term,
            applied,
            installed: applied.map(|applied| applied / 10),
            ok,
        };
        Observation {
            leaders: leaders.iter().copied().map(Node).collect(),
            nodes: nodes.iter().map(state).collect(),
            ..Observation::default()
        }
    }

    #[test]
    fn conditions_compare_against_step_start() {
        let then = observed(&[1], &[(3, Some(7), 5), (3, Some(9), 5), (3, None, 5)]);
        let now = observed(&[2, 1], &[(3, Some(8), 5), (4, Some(10), 9), (4, None, 5)]);
        for (text, nodes, holds) in [
            ("leader is n2", &[2][..], true),
            ("leader is not n2", &[2], false),
            ("leads n1 n2", &[1, 2], true),
            ("leads n3", &[3], false),
            ("silent n3", &[3], true),
            ("answers n1 n2 n3", &[1, 2, 3], false),
            ("down n1", &[1], false),
            ("serves n2", &[2], true),
            ("serves n1 n2", &[1, 2], false),
            ("ok 4 at n2", &[2], true),
            ("ok 5 at n2", &[2], false),
            ("no ok at n1", &[1], true),
            ("caught-up n2", &[2], true),
            ("caught-up n1", &[1], false),
            ("caught-up n3", &[3], false),
            ("installed n2", &[2], true),
            ("installed n1 n2", &[1, 2], false),
            ("installed n3", &[3], false),
            ("converged", &[], false),
            ("term same", &[], false),
        ] {
            let nodes: Vec<Node> = nodes.iter().copied().map(Node).collect();
            let condition: Condition = text.parse().unwrap();
            assert_eq!(condition.holds(&now, &then, &nodes).0, holds, "{text}");
        }
    }
}
