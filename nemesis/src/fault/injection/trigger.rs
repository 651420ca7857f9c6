//! Waits for a fault's trigger: the event on a node at which the fault should happen.
//!
//! An *exact* trigger holds (blocks) the node at a disk operation, a packet or a protocol event
//! until the fault is active. A status change or a log line holds nothing, so the fault follows it
//! with a delay.

pub(super) mod event;
mod point;
mod protocol;
mod send;

use std::collections::BTreeSet;

use self::{point::PointWait, protocol::ProtocolWait, send::SendWait};
use super::{
    context::FaultContext,
    outcome::{Abort, Outcome},
    recorder::Recorder,
    targets::ResolvedTargets,
    timer::HealTimer,
};
use crate::{node::Node, trigger::Trigger};

/// An armed trigger that holds the node on which it fires.
pub(super) enum ExactTrigger<'a> {
    /// A crash point: the moment before or after a disk operation.
    Point(PointWait<'a>),
    /// A message that the node sends.
    Send(SendWait),
    /// A step of the protocol that the node reports, such as a vote.
    Protocol(ProtocolWait<'a>),
}

/// The result of waiting for an exact trigger.
pub(super) enum Waited {
    /// The trigger fired on this node, which is now held.
    Held(Node),
    /// The trigger did not fire, so the fault ends without being injected.
    Missed(Outcome),
}

impl<'a> ExactTrigger<'a> {
    /// Arms the fault's trigger on `targets`. Returns `None` if the fault has no exact trigger.
    pub(super) fn arm(
        context: FaultContext<'a>,
        targets: &ResolvedTargets<'_>,
        timer: &HealTimer<'_>,
    ) -> Result<Option<Self>, Abort> {
        let armed = match &context.fault().trigger {
            Some(Trigger::Point(point) | Trigger::FirstStart(point)) => {
                Self::Point(PointWait::arm(context, &targets.nodes, point, timer)?)
            }
            Some(Trigger::Send(send)) => {
                let watched = watched_targets(context, targets);
                Self::Send(SendWait::arm(context, &watched, send)?)
            }
            Some(Trigger::Protocol(kind, nth)) => {
                let watched = watched_targets(context, targets);
                Self::Protocol(ProtocolWait::arm(context, &watched, *kind, *nth)?)
            }
            Some(Trigger::Event(..)) | None => return Ok(None),
        };
        Ok(Some(armed))
    }

    /// Waits for the trigger until `timer` is over, and records where it fired.
    pub(super) fn wait(
        &self,
        timer: &HealTimer<'_>,
        recorder: &mut Recorder,
    ) -> Result<Waited, Abort> {
        match self {
            Self::Point(point) => point.wait(timer, recorder),
            Self::Send(send) => Ok(send.wait(timer, &mut recorder.origin)),
            Self::Protocol(protocol) => Ok(protocol.wait(timer, &mut recorder.origin)),
        }
    }

    /// Removes the trigger, whether or not the fault became active.
    pub(super) fn disarm(self, context: FaultContext<'_>) {
        match self {
            Self::Point(_) | Self::Send(_) => release(context),
            Self::Protocol(protocol) => drop(protocol),
        }
    }
}

/// Releases the nodes that the fault's trigger holds, if there are any.
pub(super) fn release(context: FaultContext<'_>) {
    let fault = context.fault();

    // The tap is the packet filter of a `Send` trigger. It halts the sender's disk when it fires,
    // so it must be removed before the disk is released below, or it could halt the disk again.
    if let (Ok(network), Some(Trigger::Send(_))) = (context.network(), &fault.trigger) {
        network.untap(context.id());
    }

    if fault.trigger.is_some()
        && let Some(points) = context.crash_points()
    {
        points.disarm(context.id());
    }

    // The `stall` fault consists of holding the event's write, so only its heal releases that.
    if !fault.is_stall()
        && let Ok(traps) = context.protocol_traps()
    {
        traps.release(context.id());
    }
}

/// Returns the nodes whose packets or protocol events fire the trigger.
fn watched_targets(context: FaultContext<'_>, targets: &ResolvedTargets<'_>) -> BTreeSet<Node> {
    let mut watched = targets.nodes.clone();
    watched.extend(&targets.role_holders);

    // Both sets are empty for a partition that lists its nodes, such as `isolate n1`.
    if watched.is_empty() {
        named_or_all(context)
    } else {
        watched
    }
}

/// Returns the nodes that the fault names, or all nodes in its scope if it names none.
fn named_or_all(context: FaultContext<'_>) -> BTreeSet<Node> {
    let named = context.fault().named();
    if named.is_empty() {
        BTreeSet::from_iter(context.scope_members())
    } else {
        named
    }
}
