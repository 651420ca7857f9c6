//! Determines the *traits* of an anomaly: which operation went wrong, whether a leader answered it,
//! and whether a node answered while it was cut off. A known finding can be restricted to certain
//! traits.
//!
//! The inputs are the anomaly's [`Scene`], which holds its times and its operations, and the run's
//! [`Course`], which holds the faults and the polled statuses. A [`Witness`] is one operation of
//! the anomaly, with its times and its node.

use super::Course;
use super::evidence::was_answered_alone;
use super::scene::Scene;
use super::witnesses::Witness;
use crate::evidence::POLL_LAG_NS;
use crate::finding::traits::{Responder, Traits};

/// Returns the traits of the anomaly that `scene` describes.
///
/// `knows_responders` says whether the history names the node that answered each operation, and not
/// only the node to which it was sent.
pub(super) fn of(scene: &Scene<'_>, course: &Course<'_>, knows_responders: bool) -> Traits {
    // The culprit is the lost or duplicated write, or else the operation with the illegal result.
    let culprit = scene.culprit;
    let is_cut_off =
        || (course.faults.iter()).any(|fault| was_answered_alone(scene, fault, course.nodes));

    Traits {
        // As in Jepsen, `f` is the name of the operation's function, such as `read`.
        operation: culprit.map(|operation| operation.f.clone()),
        answered_by: culprit.and_then(|operation| responder(operation, course)),
        cut_off: (knows_responders && culprit.is_some()).then(is_cut_off),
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
