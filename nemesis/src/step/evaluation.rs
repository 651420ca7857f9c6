//! Decides whether the condition of a `wait` or `expect` step holds.
//!
//! Many conditions compare two snapshots of the cluster: `now`, and the `baseline` from the start
//! of the step. A *group* is a set of nodes that replicate one log, and have their own leader.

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

impl Evaluation {
    fn new(holds: bool, state: impl Into<String>) -> Self {
        Self {
            holds,
            state: state.into(),
        }
    }

    /// Evaluates `condition`. `nodes` are the nodes that it names, with placeholders resolved.
    pub(crate) fn of(
        condition: &Condition,
        topology: &Topology,
        now: &Observation,
        baseline: &Observation,
        nodes: &[Node],
    ) -> Self {
        // Leaders, terms and log indexes mean nothing across groups, so each is evaluated alone.
        let has_groups = topology.roles.len() > 1 || topology.sharding.is_some();
        let by_group = if has_groups {
            evaluate_by_group(condition, topology, now, baseline, nodes)
        } else {
            None
        };
        let mut evaluation = by_group.unwrap_or_else(|| evaluate(condition, now, baseline, nodes));

        // In a target without a leader, one node stands in for it. The description must not call
        // that node the leader.
        if let Some(node) = now.leader()
            && !topology.has_leader
            && condition.is_about_leader()
        {
            evaluation.state = format!("the target has no leader, so {node} takes that place");
        }
        evaluation
    }
}

/// Returns the evaluation of the first group in which `condition` fails, or else of the first
/// group. Returns `None` if the condition concerns no particular group.
fn evaluate_by_group(
    condition: &Condition,
    topology: &Topology,
    now: &Observation,
    baseline: &Observation,
    nodes: &[Node],
) -> Option<Evaluation> {
    let mut groups = topology.groups();
    groups.retain(|group| concerns_group(condition, group, topology, now, nodes));

    let evaluations = groups.into_iter().map(|group| {
        let members = topology.replicas(Some(group));
        // `converged` names no nodes, and compares all members of the group.
        let group_nodes = if *condition == Condition::Converged {
            members.clone()
        } else {
            let is_in_group = |node: &Node| topology.contains(group, *node);
            nodes.iter().copied().filter(is_in_group).collect()
        };
        evaluate(
            condition,
            &now.within(&members),
            &baseline.within(&members),
            &group_nodes,
        )
    });

    // `false` sorts before `true`, so this selects the first failure, if there is one.
    evaluations.min_by_key(|evaluation| evaluation.holds)
}

/// Returns true if `condition`, which names `nodes`, must be evaluated within `group`.
fn concerns_group(
    condition: &Condition,
    group: &str,
    topology: &Topology,
    now: &Observation,
    nodes: &[Node],
) -> bool {
    let has_index = |node: &Node| now.of(*node).is_some_and(|state| state.applied.is_some());
    match condition {
        Condition::LeaderIs(_) | Condition::LeaderIsNot(_) | Condition::CaughtUp(_) => {
            nodes.iter().any(|node| topology.contains(group, *node))
        }
        Condition::Leader | Condition::TermSame => topology.reports_leader(group),
        // `no leader` refers only to the default group, as a plain `$leader` does.
        Condition::NoLeader => group == topology.group(None),
        Condition::Converged => topology.members(Some(group)).iter().any(has_index),
        // The other conditions concern single nodes or the clients.
        _ => false,
    }
}

/// Evaluates `condition` as if all observed nodes formed one group.
fn evaluate(
    condition: &Condition,
    now: &Observation,
    baseline: &Observation,
    nodes: &[Node],
) -> Evaluation {
    let leader = now.leader();
    match condition {
        Condition::Passed(time) => {
            let passed = now.now_ms.saturating_sub(baseline.now_ms);
            Evaluation::new(passed >= millis(*time), format!("{passed} ms"))
        }
        Condition::Leader => describe_leader(leader, leader.is_some()),
        Condition::NoLeader => describe_leader(leader, leader.is_none()),
        Condition::LeaderIs(_) => {
            describe_leader(leader, leader.is_some_and(|node| nodes.contains(&node)))
        }
        Condition::LeaderIsNot(_) => {
            describe_leader(leader, leader.is_some_and(|node| !nodes.contains(&node)))
        }
        Condition::Leads(_) => {
            let evaluation =
                each_node(nodes, "is not a leader", |node| now.leaders.contains(&node));
            // With a single leader, naming it is the clearer description.
            if evaluation.holds && now.leaders.len() <= 1 {
                describe_leader(leader, true)
            } else {
                evaluation
            }
        }
        Condition::Answers(_) => each_state(now, nodes, "does not respond", |state| state.answers),
        Condition::Silent(_) => each_state(now, nodes, "responds", |state| !state.answers),
        Condition::Down(_) => each_state(now, nodes, "is running", |state| !state.runs),
        Condition::Serves(_) => each_node(nodes, "has served no client", |node| {
            new_successes(now, baseline, &[node]) > 0
        }),
        Condition::Ok(min, _) => {
            let successes = new_successes(now, baseline, nodes);
            describe_successes(successes, successes >= *min)
        }
        Condition::NoOk(_) => {
            let successes = new_successes(now, baseline, nodes);
            describe_successes(successes, successes == 0)
        }
        Condition::CaughtUp(_) => caught_up(now, baseline, nodes),
        Condition::Installed(_) => {
            each_state(now, nodes, "has not installed a snapshot", |state| {
                state.installed.is_some_and(|snapshots| snapshots > 0)
            })
        }
        Condition::Converged => converged(now, nodes),
        Condition::TermSame => {
            let (before, after) = (highest_term(baseline), highest_term(now));
            Evaluation::new(after <= before, format!("term {before}, then {after}"))
        }
    }
}

/// Tests whether `holds` is true for all `nodes`. If not, the description is the first node
/// that fails, followed by `failure`.
fn each_node(nodes: &[Node], failure: &str, holds: impl Fn(Node) -> bool) -> Evaluation {
    match nodes.iter().find(|node| !holds(**node)) {
        Some(node) => Evaluation::new(false, format!("{node} {failure}")),
        None => Evaluation::new(true, format!("true for {}", spaced(nodes))),
    }
}

/// Like [`each_node`], for a test of each node's state. A node that was not observed fails.
fn each_state(
    now: &Observation,
    nodes: &[Node],
    failure: &str,
    holds: fn(&NodeObservation) -> bool,
) -> Evaluation {
    each_node(nodes, failure, |node| now.of(node).is_some_and(holds))
}

fn describe_leader(leader: Option<Node>, holds: bool) -> Evaluation {
    match leader {
        Some(node) => Evaluation::new(holds, format!("{node} is the leader")),
        None => Evaluation::new(holds, "there is no leader"),
    }
}

fn describe_successes(successes: u64, holds: bool) -> Evaluation {
    Evaluation::new(holds, format!("{successes} operations succeeded"))
}

/// Returns the number of operations that have succeeded on `nodes` since `baseline`.
fn new_successes(now: &Observation, baseline: &Observation, nodes: &[Node]) -> u64 {
    now.ok_at(nodes).saturating_sub(baseline.ok_at(nodes))
}

fn highest_term(observed: &Observation) -> u64 {
    let terms = observed.nodes.iter().map(|state| state.term);
    terms.max().unwrap_or(0)
}

/// Returns the index that a node has applied, if it responds and reports one.
fn current_index(state: &NodeObservation) -> Option<u64> {
    state.applied.filter(|_| state.answers)
}

/// Tests whether `nodes` have reached the highest index that any node had applied in `baseline`.
fn caught_up(now: &Observation, baseline: &Observation, nodes: &[Node]) -> Evaluation {
    let highest = baseline
        .nodes
        .iter()
        .filter_map(|state| state.applied)
        .max();
    let Some(target) = highest else {
        return Evaluation::new(false, "no node reports its applied index");
    };

    let is_behind = |node: &&Node| {
        let applied = now.of(**node).and_then(current_index);
        applied.is_none_or(|applied| applied < target)
    };
    let Some(node) = nodes.iter().find(is_behind) else {
        return Evaluation::new(true, format!("{} reached index {target}", spaced(nodes)));
    };

    let applied = now.of(*node).and_then(|state| state.applied);
    let applied = applied.map_or("unknown".to_owned(), |index| index.to_string());
    let state = format!("{node} has applied index {applied}, expected at least {target}");
    Evaluation::new(false, state)
}

/// Compares the applied indexes of `nodes`, or of all nodes if the list is empty.
fn converged(now: &Observation, nodes: &[Node]) -> Evaluation {
    let states = (1..).map(Node).zip(&now.nodes);
    let states = states.filter(|(node, _)| nodes.is_empty() || nodes.contains(node));
    let indexes: Option<Vec<u64>> = states.map(|(_, state)| current_index(state)).collect();
    let Some(indexes) = indexes else {
        return Evaluation::new(false, "some nodes did not report their applied index");
    };

    let are_equal = indexes.iter().all(|index| Some(index) == indexes.first());
    Evaluation::new(are_equal, format!("applied indexes {}", spaced(&indexes)))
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
            assert_eq!(
                evaluate(&condition, &now, &then, &nodes).holds,
                holds,
                "{text}"
            );
        }
    }
}
