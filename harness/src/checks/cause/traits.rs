//! Determines the *traits* of an incident: which operation went wrong, whether a leader answered
//! it, and whether a partition had cut that node off. A known finding can be restricted to certain
//! traits.

use super::Course;
use super::evidence::was_answered_alone;
use super::scene::Scene;
use super::witnesses::Witness;
use crate::evidence::POLL_LAG_NS;
use crate::finding::traits::{Responder, Traits};

/// Returns the traits of `scene`, which holds the times and the operations of one anomaly.
///
/// `knows_responders` says whether the history names the node that answered each operation, and not
/// only the node to which it was sent.
pub(super) fn of(scene: &Scene<'_>, course: &Course<'_>, knows_responders: bool) -> Traits {
    let is_cut_off =
        || (course.faults.iter()).any(|fault| was_answered_alone(scene, fault, course.nodes));

    Traits {
        operation: scene.culprit.map(|culprit| culprit.f.clone()),
        answered_by: scene.culprit.and_then(|it| responder(it, course)),
        cut_off: (knows_responders && scene.culprit.is_some()).then(is_cut_off),
    }
}

/// Returns the role of the node that answered `operation`, if the target reports leaders.
///
/// Statuses are polled, so they lag. The node counts as a leader if it claimed to be one in its
/// last status before the operation, during the operation, or within [`POLL_LAG_NS`] after it.
fn responder(operation: &Witness, course: &Course<'_>) -> Option<Responder> {
    let node = operation.node.as_ref().filter(|_| operation.is_ok)?;
    if course.observations.iter().all(|it| it.role != "leader") {
        return None;
    }

    // The role `silent` only records that the node did not answer a poll.
    let own = (course.observations.iter()).filter(|it| it.node == *node && it.role != "silent");
    let before = own.clone().rfind(|it| it.time <= operation.invoked);
    let until = operation.completed.0.saturating_add(POLL_LAG_NS);
    let during = own.filter(|it| (operation.invoked.0..=until).contains(&it.time.0));

    let has_led = (before.into_iter().chain(during)).any(|it| it.role == "leader");
    Some(if has_led {
        Responder::Leader
    } else {
        Responder::Follower
    })
}
