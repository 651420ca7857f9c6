//! The `stall` fault, which blocks one thread of a node while its other threads keep running.
//!
//! A node reports protocol events, such as a vote, by writing to a file that ordeal serves. The
//! fault's trigger keeps one such write from returning, and this fault keeps it held until healed.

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
    // The trigger has already fired, so there is no need to wait.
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
