//! Delays a fault until one of its nodes reports a protocol event, such as a vote.
//!
//! A node reports an event by writing a line to a file that ordeal serves. A *trap* keeps that
//! `write` from returning until the fault is active, so the reporting thread can do nothing between
//! the event and the fault.

use std::collections::BTreeSet;

use super::Waited;
use crate::{
    event_kind::EventKind,
    fault::injection::{
        context::{CANNOT_HOLD_EVENT, FaultContext, POLL_INTERVAL},
        origin::Origin,
        outcome::{Abort, Outcome},
        timer::HealTimer,
    },
    node::Node,
    proof::Cause,
    trigger::protocol::{ArmedTrap, ProtocolTraps},
};

/// A trap for one protocol event. Dropping it removes the trap.
pub(crate) struct ProtocolWait<'a> {
    traps: &'a ProtocolTraps,
    fault_id: u32,
    kind: EventKind,
    _armed: ArmedTrap<'a>,
}

impl<'a> ProtocolWait<'a> {
    /// Arms a trap for the `nth` event of `kind` on one of the `watched` nodes.
    pub(super) fn arm(
        context: FaultContext<'a>,
        watched: &BTreeSet<Node>,
        kind: EventKind,
        nth: u32,
    ) -> Result<Self, Abort> {
        let traps = context.protocol_traps()?;
        let armed = traps.arm(context.id(), kind, nth, watched);
        Ok(Self {
            traps,
            fault_id: context.id(),
            kind,
            _armed: armed.ok_or_else(|| Abort::skipped(CANNOT_HOLD_EVENT))?,
        })
    }

    /// Waits until the trap holds a write or `timer` is over. Records the event in `origin`.
    pub(super) fn wait(&self, timer: &HealTimer<'_>, origin: &mut Origin) -> Waited {
        while !timer.is_over() {
            if let Some(event) = self.traps.await_held(self.fault_id, POLL_INTERVAL) {
                origin.record_cause(Cause::Reported {
                    node: event.node,
                    event: self.kind,
                    line: event.line,
                });
                return Waited::Held(event.node);
            }
        }

        let reason = format!("the event `{}` was not reported", self.kind);
        Waited::Missed(Outcome::no_effect(reason))
    }
}
