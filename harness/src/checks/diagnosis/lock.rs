//! Proves that a lock was granted while another client held it.

use super::proof::{Proof, acknowledged, function, had_no_effect};
use ordeal_workloads::pairing::Operation;
use serde_json::Value;

/// Finds the grant to another holder that still had the lock when `acquire` completed.
pub(super) fn prove<'a>(acquire: &Operation, on_key: &[&'a Operation]) -> Option<Proof<'a>> {
    let granted = |one: &Operation| {
        acknowledged(one).filter(|_| function(one) == "acquire" && !had_no_effect(one))
    };
    let now = granted(acquire)?;
    let may_have_released = |holder: &Value| {
        let mut releases = on_key.iter().filter(|one| function(one) == "release");
        releases.any(|one| {
            one.invocation.value == *holder && one.invoked() <= now && !had_no_effect(one)
        })
    };
    let first = on_key.iter().rev().copied().find(|one| {
        let holder = &one.invocation.value;
        granted(one).is_some_and(|at| at <= now)
            && *holder != acquire.invocation.value
            && !may_have_released(holder)
    });
    first.map(Proof::HeldTwice)
}
