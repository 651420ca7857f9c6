//! Delays a fault until a node changes its status or prints a line. The fault registers a *trap*,
//! which fires when the observer of the nodes reports a matching occurrence.

use std::time::Instant;

use super::named_or_all;
use crate::{
    fault::injection::{
        context::{FaultContext, POLL_INTERVAL},
        origin::NoticedEvent,
        outcome::Abort,
        timer::HealTimer,
    },
    trigger::events::{ArmedTrap, Occurrence},
};

/// Waits for the `nth` occurrence of `wanted`, and returns `None` if it does not happen. The wait
/// ends with the fault's duration, except that a new leader gets at least the leader timeout.
pub(crate) fn await_event(
    context: FaultContext<'_>,
    timer: &HealTimer<'_>,
    wanted: &Occurrence,
    nth: u32,
) -> Result<Option<NoticedEvent>, Abort> {
    let traps = context.event_traps()?;
    let armed = traps.arm(context.id(), wanted, nth, &named_or_all(context));

    let mut deadline = timer.heal_at();
    if *wanted == Occurrence::NewLeader {
        deadline = deadline.max(Instant::now() + context.driver.timeouts.leader);
    }
    Ok(await_trap(context, &armed, deadline))
}

/// Waits until `armed` fires, `deadline` passes, or a stop is requested.
pub(crate) fn await_trap(
    context: FaultContext<'_>,
    armed: &ArmedTrap<'_>,
    deadline: Instant,
) -> Option<NoticedEvent> {
    // The observer polls the nodes slowly while nothing reads its results. This query makes it poll
    // quickly again, so that a status change is noticed soon. The result is not needed.
    drop(context.current_leaders());

    while Instant::now() < deadline && !context.is_stopping() {
        if let Some((node, time)) = armed.wait(POLL_INTERVAL) {
            return Some(NoticedEvent { node, time });
        }
    }
    None
}
