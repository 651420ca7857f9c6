//! Determines the *traits* of an anomaly: which operation went wrong, whether a leader answered it,
//! and whether a node answered while it was cut off. A known finding can be restricted to certain
//! traits.
//!
//! Example: a user has accepted stale reads at followers. A stale read at the leader has other
//! traits, and so is still reported.

use super::evidence::was_answered_alone;
use super::scene::Scene;
use super::witnesses::Witness;
use crate::finding::facts::ProcessLife;
use crate::finding::traits::{Responder, Traits};
use crate::timeline::{Fault, POLL_LAG, Role, Statuses, Timeline};
use ordeal_checker::history::Time;

/// Returns the traits of the anomaly that `scene` describes. In `faults`, repetitions are joined.
///
/// `knows_responders` says whether the history names the node that answered each operation, and not
/// only the node to which it was sent.
pub(super) fn of(
    scene: &Scene<'_>,
    faults: &[Fault],
    timeline: &Timeline,
    knows_responders: bool,
) -> Traits {
    // The culprit is the lost or duplicated write, or else the operation with the illegal result.
    let Some(culprit) = scene.culprit else {
        return Traits::default();
    };
    let is_cut_off = (faults.iter()).any(|it| was_answered_alone(scene, it, timeline.node_count));

    Traits {
        // As in Jepsen, `f` is the name of the operation's function, such as `read`.
        operation: Some(culprit.f.clone()),
        answered_by: responder(culprit, &timeline.statuses),
        cut_off: knows_responders.then_some(is_cut_off),
    }
}

/// Returns the life of the process that answered the operation whose traits `scene` has.
pub(super) fn answering_process(scene: &Scene<'_>, timeline: &Timeline) -> Option<ProcessLife> {
    let operation = scene.culprit.filter(|it| it.is_ok)?;
    let node = operation.node?;

    // A process ends at a fault that restarts its node, or by itself.
    let faults = timeline.faults.iter();
    let restarts = faults.filter(|fault| fault.restarted.contains(&node));
    let exits = timeline.exits.iter().filter(|it| it.process.node == node);
    let ends = (restarts.filter_map(Fault::start)).chain(exits.map(|exit| exit.time));
    let (earlier, later): (Vec<_>, _) = ends.partition(|end| *end < operation.invoked);

    Some(ProcessLife {
        node,
        from: earlier.into_iter().max().unwrap_or(Time(0)),
        to: later.into_iter().min(),
    })
}

/// Returns the role of the node that answered `operation`, if the target reports leaders.
///
/// Statuses are polled, so they lag. The node counts as a leader if it claimed to be one in its
/// last answer before the operation, during the operation, or within [`POLL_LAG`] after it.
fn responder(operation: &Witness, statuses: &Statuses) -> Option<Responder> {
    let node = operation.node?;
    if !operation.is_ok || !statuses.has_leader() {
        return None;
    }

    let answers = || statuses.of_node(node).filter(|it| it.role != Role::Silent);
    let before = answers().rfind(|answer| answer.time <= operation.invoked);
    let period = operation.during().extended(POLL_LAG);
    let during = answers().filter(|answer| period.contains(answer.time));

    if (before.into_iter().chain(during)).any(|answer| answer.role == Role::Leader) {
        Some(Responder::Leader)
    } else {
        Some(Responder::Follower)
    }
}
