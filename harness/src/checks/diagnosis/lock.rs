//! Proves that a lock was granted while another client held it.

use super::proof::{Proof, acknowledged, function, had_no_effect};
use ordeal_workloads::pairing::Operation;
use serde_json::Value;

/// Finds the grant to another holder that still had the lock when `acquire` completed. `on_key` has
/// all operations on that lock, in order of invocation. The value of each names its holder.
pub(super) fn prove<'a>(acquire: &Operation, on_key: &[&'a Operation]) -> Option<Proof<'a>> {
    let granted_at = |operation: &Operation| {
        if function(operation) == "acquire" && !had_no_effect(operation) {
            acknowledged(operation)
        } else {
            None
        }
    };
    let acquired_at = granted_at(acquire)?;

    // Even an indeterminate release may have freed the lock, if it began in time.
    let may_have_released = |holder: &Value| {
        let mut releases = on_key
            .iter()
            .filter(|operation| function(operation) == "release");
        releases.any(|release| {
            release.invocation.value == *holder
                && release.invoked() <= acquired_at
                && !had_no_effect(release)
        })
    };

    let unreleased_grant = on_key.iter().rev().copied().find(|grant| {
        let holder = &grant.invocation.value;
        granted_at(grant).is_some_and(|at| at <= acquired_at)
            && *holder != acquire.invocation.value
            && !may_have_released(holder)
    });
    unreleased_grant.map(Proof::HeldTwice)
}
