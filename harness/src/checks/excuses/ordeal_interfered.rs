//! The excuses by which ordeal itself may have left the cluster in another shape than the planned
//! one.
//!
//! Example: a membership fault removes n3, and its heal cannot add n3 again. n3 then does not
//! serve the final probe, but it is no member, and need not.

use super::{Circumstances, Ground};
use crate::checks::symptom::Symptom;
use crate::finding::facts::MemberDoubt;

/// Applies to a missed recovery if a membership fault may have removed the nodes that did not
/// serve.
pub(super) fn other_members(
    symptom: Symptom<'_>,
    circumstances: Circumstances<'_>,
) -> Option<Ground> {
    let Symptom::NoRecovery { .. } = symptom else {
        return None;
    };
    let recovery = &circumstances.run?.timeline.recovery;
    let members = recovery.member_doubt.as_ref()?;

    // A node that is known to be a voter still must serve.
    if let MemberDoubt::Changed { voters } = members
        && voters.iter().any(|voter| recovery.has_failed(*voter))
    {
        return None;
    }
    Some(Ground::Members(members.clone()))
}

/// Applies to any violation in a run whose sandbox refused a socket call. The nodes may then have
/// failed to find each other, and formed separate clusters.
pub(super) fn denied_calls(
    symptom: Symptom<'_>,
    circumstances: Circumstances<'_>,
) -> Option<Ground> {
    let has_denials = !circumstances.run?.timeline.denials.is_empty();
    (has_denials && matches!(symptom, Symptom::Violation(_))).then_some(Ground::Plain)
}
