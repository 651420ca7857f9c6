//! Evaluates conditions on observations.

use super::{
    condition::Condition,
    observation::{NodeObservation, Observation},
};
use crate::{node::Node, sync::millis, text::spaced, topology::Topology};

/// The value of a condition at one moment.
pub(crate) struct Evaluation {
    pub(crate) holds: bool,
    /// A description of the observed state.
    pub(crate) state: String,
}

impl Condition {
    /// Evaluates the condition like [`Condition::holds`], but separately for each group that it
    /// concerns, because leaders, terms and log indexes mean nothing across groups.
    pub(crate) fn evaluate(
        &self,
        topology: &Topology,
        now: &Observation,
        then: &Observation,
        nodes: &[Node],
    ) -> Evaluation {
        let has_index = |node: &Node| now.of(*node).is_some_and(|state| state.applied.is_some());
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
            let members = topology.replicas(Some(group));
            let mut group_nodes = nodes.to_vec();
            group_nodes.retain(|node| topology.contains(group, *node));
            let group_nodes = if *self == Self::Converged {
                &members
            } else {
                &group_nodes
            };
            self.holds(&now.within(&members), &then.within(&members), group_nodes)
        });
        // The first group in which the condition fails, or else the first group.
        let worst = results.min_by_key(|(holds, _)| *holds);
        let (holds, state) = match worst {
            Some(worst) if topology.roles.len() > 1 || topology.sharding.is_some() => worst,
            _ => self.holds(now, then, nodes),
        };

        let state = match now.leader() {
            Some(node) if !topology.has_leader && self.is_about_leader() => {
                format!("the target has no leader, so {node} takes that place")
            }
            _ => state,
        };
        Evaluation { holds, state }
    }

    /// Evaluates the condition for `nodes` in the observation `now`, where `then` is the
    /// observation from the start of the step. Returns the result and a description of the observed
    /// state.
    fn holds(&self, now: &Observation, then: &Observation, nodes: &[Node]) -> (bool, String) {
        let check_each = |failure: &str, predicate: &dyn Fn(&NodeObservation) -> bool| {
            let fails = |node: &&Node| !now.of(**node).is_some_and(predicate);
            match nodes.iter().find(fails) {
                Some(node) => (false, format!("{node} {failure}")),
                None => (true, format!("true for {}", spaced(nodes))),
            }
        };
        let ok_since_start = |nodes: &[Node]| now.ok_at(nodes).saturating_sub(then.ok_at(nodes));
        let successes = format!("{} operations succeeded", ok_since_start(nodes));
        let leader = now.leader();
        let leadership = leader.map_or("there is no leader".to_owned(), |node| {
            format!("{node} is the leader")
        });
        match self {
            Self::Passed(time) => {
                let passed = now.now_ms.saturating_sub(then.now_ms);
                (passed >= millis(*time), format!("{passed} ms"))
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
            Self::Answers(_) => check_each("does not respond", &|state| state.answers),
            Self::Silent(_) => check_each("responds", &|state| !state.answers),
            Self::Down(_) => check_each("is running", &|state| !state.runs),
            Self::Serves(_) => match nodes.iter().find(|node| ok_since_start(&[**node]) == 0) {
                Some(node) => (false, format!("{node} has served no client")),
                None => (true, format!("true for {}", spaced(nodes))),
            },
            Self::Ok(min, _) => (ok_since_start(nodes) >= *min, successes),
            Self::NoOk(_) => (ok_since_start(nodes) == 0, successes),
            Self::CaughtUp(_) => caught_up(now, then, nodes),
            Self::Installed(_) => check_each("has not installed a snapshot", &|state| {
                state.installed.is_some_and(|snapshots| snapshots > 0)
            }),
            Self::Converged => converged(now, nodes),
            Self::TermSame => {
                let term =
                    |observed: &Observation| observed.nodes.iter().map(|state| state.term).max();
                let before = term(then).unwrap_or(0);
                let after = term(now).unwrap_or(0);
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
    let applied = |state: &NodeObservation| if state.answers { state.applied } else { None };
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

#[cfg(test)]
mod tests {
    use super::*;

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
