//! The `stall` fault, which keeps one thread in the write of a protocol event until it is healed.
//! It is confirmed once it holds that write.

use std::{collections::BTreeSet, time::Duration};

use crate::{
    fault::Targets,
    fault::injection::{Abort, FaultResult, Injection},
    node::Node,
    proof::{Confirmation, FaultEffect},
    sync::millis,
};

impl Injection<'_> {
    /// Keeps holding the write at which the fault's trigger has fired.
    pub(crate) fn stall(&mut self, _: &BTreeSet<Node>, _: &Targets) -> FaultResult {
        let id = self.planned.id;
        let traps = self.protocol_traps()?;
        let held = traps.await_held(id, Duration::ZERO);
        let event = held.ok_or_else(|| Abort::skipped("no protocol event is held"))?;
        let confirmation = |held_ms| Confirmation::Stalled {
            node: event.node,
            thread: event.thread,
            held_ms,
        };

        let action = format!("stall a thread of {}", event.node);
        self.injecting_at(&[event.node].into(), &action);
        self.mark_active();
        self.installed(&confirmation(None));

        self.await_healing();
        let held_ms = traps.release(id).map(millis);
        Ok((FaultEffect::Installed(confirmation(held_ms)), true))
    }
}
