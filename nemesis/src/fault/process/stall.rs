//! The `stall` fault, which keeps one thread in the write of a protocol event until it is healed.
//! It is confirmed once it holds that write.

use std::time::Duration;

use crate::{
    fault::Targets,
    fault::injection::{Abort, FaultResult, Injection, Outcome, Pending},
    proof::{Confirmation, FaultEffect},
    sync::millis,
};

/// Keeps holding the write at which the fault's trigger has fired.
pub(crate) fn inject(pending: Injection<'_, Pending>, _: &Targets) -> FaultResult {
    let id = pending.context.id();
    let traps = pending.context.protocol_traps()?;
    let held = traps.await_held(id, Duration::ZERO);
    let event = held.ok_or_else(|| Abort::skipped("no protocol event is held"))?;
    let proof = |held_ms| Confirmation::Stalled {
        node: event.node,
        thread: event.thread,
        held_ms,
    };

    let action = format!("stall a thread of {}", event.node);
    let mut active = pending.announce(&[event.node].into(), &action).activate();
    active.confirm(&proof(None));

    active.await_healing();
    let held_ms = traps.release(id).map(millis);
    Ok(Outcome::healed(FaultEffect::Installed(proof(held_ms))))
}
