//! The excuses by which a system is checked only against its own guarantees.
//!
//! Example: a fault wipes the disk of n2, which then votes a second time in one term. Raft assumes
//! that durable data survives, so that is no bug of n2.

use super::{Circumstances, Ground};
use crate::checks::symptom::Symptom;

/// Applies to an outage of a target that does not promise to serve under faults.
pub(super) fn no_promise_of_availability(
    symptom: Symptom<'_>,
    _: Circumstances<'_>,
) -> Option<Ground> {
    matches!(symptom, Symptom::Outage { is_promised, .. } if !is_promised).then_some(Ground::Plain)
}

/// Applies to a violated invariant that certainly results from data which a fault destroyed.
///
/// Deciding that takes all protocol events, so the protocol checker does it
/// (`checker/src/protocol/breach.rs`), and this row only reads the answer.
pub(super) fn destroyed_data(symptom: Symptom<'_>, _: Circumstances<'_>) -> Option<Ground> {
    matches!(symptom, Symptom::ViolationAfterDamage { is_in_doubt } if !is_in_doubt)
        .then_some(Ground::Plain)
}

/// Applies to any other invariant that was violated after a fault had destroyed data. The events do
/// not show whether the loss of that data is to blame.
pub(super) fn untraced_damage(symptom: Symptom<'_>, _: Circumstances<'_>) -> Option<Ground> {
    matches!(symptom, Symptom::ViolationAfterDamage { .. }).then_some(Ground::Plain)
}
