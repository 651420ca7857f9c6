//! Delays a fault until one of its nodes reports a protocol event.
//!
//! The event is recorded, and its `write` does not return until the fault is active. The thread
//! that took the step can therefore do nothing in between.

use std::collections::BTreeSet;

use super::{Abort, FaultResult, Injection, POLL_INTERVAL};
use crate::{
    event_kind::EventKind,
    node::Node,
    proof::{Cause, FaultEffect},
    trigger::protocol::ProtocolTraps,
};

const CANNOT_HOLD: &str = "the nodes have no file in which a protocol event can be held";

impl<'a> Injection<'a> {
    pub(crate) fn protocol_traps(&self) -> Result<&'a ProtocolTraps, Abort> {
        let traps = self.driver.observer.protocol_traps();
        traps.ok_or_else(|| Abort::skipped(CANNOT_HOLD))
    }

    /// Waits for the `nth` event of `kind` on one of `nodes`, and then injects the fault.
    pub(crate) fn at_event(
        &mut self,
        nodes: &BTreeSet<Node>,
        kind: EventKind,
        nth: u32,
    ) -> FaultResult {
        let id = self.planned.id;
        let traps = self.protocol_traps()?;
        let armed = traps.arm(id, kind, nth, &self.watched_targets(nodes));
        let _armed = armed.ok_or_else(|| Abort::skipped(CANNOT_HOLD))?;

        let mut held = None;
        while held.is_none() && !self.is_over() {
            held = traps.await_held(id, POLL_INTERVAL);
        }
        let Some(event) = held else {
            let missed = format!("the event `{kind}` was not reported");
            return Ok((FaultEffect::NoEffect(missed), true));
        };

        self.cause = Some(Cause::Reported {
            node: event.node,
            event: kind,
            line: event.line,
        });
        self.inject_triggered(nodes, event.node)
    }
}
