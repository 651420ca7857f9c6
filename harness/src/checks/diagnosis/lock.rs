//! Proves that a lock was granted while another client held it.

use super::proof::{Proof, acknowledged, function, had_no_effect};
use ordeal_workloads::pairing::Operation;
use serde_json::Value;

/// Finds the grant to another holder that still had the lock when `acquire` completed.
pub(super) fn prove<'a>(acquire: &Operation, on_key: &[&'a Operation]) -> Option<Proof<'a>> {
    let granted = |operation: &Operation| {
        if function(operation) == "acquire" && !had_no_effect(operation) {
            acknowledged(operation)
        } else {
            None
        }
    };
    let now = granted(acquire)?;
    let may_have_released = |holder: &Value| {
        let mut releases = on_key
            .iter()
            .filter(|operation| function(operation) == "release");
        releases.any(|release| {
            release.invocation.value == *holder
                && release.invoked() <= now
                && !had_no_effect(release)
        })
    };
    let first = on_key.iter().rev().copied().find(|grant| {
        let holder = &grant.invocation.value;
        granted(grant).is_some_and(|at| at <= now)
            && *holder != acquire.invocation.value
            && !may_have_released(holder)
    });
    first.map(Proof::HeldTwice)
}
