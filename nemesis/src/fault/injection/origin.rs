//! Records what determined the time or the place of a fault, and adds that to its evidence.
//!
//! A fault's *trigger* delays it until a crash point (the moment before or after a disk operation),
//! a packet or an event. The *aim* of disk damage selects the files and the region to damage.

use std::time::Instant;

use crate::{
    aim::Aim,
    crash_point::CrashPoint,
    node::Node,
    proof::{Cause, Confirmation},
    sync::micros,
};

/// A crash point that nodes have reached.
pub(super) struct ReachedPoint {
    pub(super) point: CrashPoint,
    /// The nodes that are held there, each with the path of its disk operation.
    pub(super) paths: Vec<(Node, String)>,
}

/// A status change or a log line that a fault waited for.
#[derive(Clone, Copy)]
pub(crate) struct NoticedEvent {
    pub(crate) node: Node,
    pub(super) time: Instant,
}

/// The reason that a fault happened when and where it did. It is empty for a fault that has neither
/// a trigger nor an aim.
#[derive(Default)]
pub(super) struct Origin {
    point: Option<ReachedPoint>,
    /// The packet, event or damaged files. A crash point is stored in `point` instead.
    cause: Option<Cause>,
    /// The event that the fault waited for, until the fault is active.
    event: Option<NoticedEvent>,
}

impl Origin {
    pub(super) fn is_crash_point(&self) -> bool {
        self.point.is_some()
    }

    pub(super) fn record_point(&mut self, point: ReachedPoint) {
        self.point = Some(point);
    }

    /// Records the packet or the protocol event at which a node is held.
    pub(super) fn record_cause(&mut self, cause: Cause) {
        self.cause = Some(cause);
    }

    /// Records the files and the region that were damaged. Only one cause is kept, and this one
    /// takes precedence, because a replay needs it to damage the same place.
    pub(super) fn record_place(&mut self, place: Aim) {
        self.cause = Some(Cause::Place(place));
    }

    pub(super) fn record_event(&mut self, event: NoticedEvent) {
        self.event = Some(event);
    }

    /// Records how long the fault took to become active after its event, if it waited for one.
    pub(super) fn record_activation(&mut self) {
        if let Some(NoticedEvent { node, time }) = self.event.take() {
            let delay_us = micros(time.elapsed());
            self.cause.get_or_insert(Cause::Event { node, delay_us });
        }
    }

    /// Wraps `proof`, the evidence of the fault itself, in a record of its crash point or cause.
    ///
    /// A crash point takes precedence, but it wraps only a *measurement*: plain evidence that the
    /// stable API can represent, such as the killed processes. `Confirmation::proof` relies on
    /// that. Other evidence, such as the output of a custom command, omits the crash point and gets
    /// only the cause. If there is nothing to add, `proof` is returned unchanged.
    pub(super) fn attach_to(&self, proof: Confirmation) -> Confirmation {
        match (&self.point, &self.cause) {
            (Some(reached), _) if proof.is_measurement() => Confirmation::CrashPoint {
                point: reached.point.clone(),
                paths: reached.paths.clone(),
                proof: Box::new(proof),
            },
            (_, Some(cause)) => Confirmation::Aimed {
                cause: cause.clone(),
                effect: Box::new(proof),
            },
            (_, None) => proof,
        }
    }
}
