//! The phases of an injection. Each is a type, so the compiler checks their order.
//!
//! ```text
//!            announce               activate             await_healing
//!   Pending ──────────▶ Announced ───────────▶ Active ─────────────────▶ Healing
//!            emits         │       opens the     │      emits `healing`,    │
//!            `injecting`   │       window        │      ends the window     │
//!                          │                     │                          │
//!                  the fault is applied   `confirm` emits `installed`   the fault is undone
//! ```
//!
//! The *window* is the time for which the fault is reported as active. The function that injects a
//! fault may return in any phase, and its caller then emits the final event.

use std::{collections::BTreeSet, marker::PhantomData};

use super::{
    context::FaultContext,
    hits::Hits,
    recorder::{Recorder, Stimulus},
    targets::ResolvedTargets,
    timer::HealTimer,
    trigger,
};
use crate::{
    aim::Aim,
    clock::ClockUsage,
    node::{Edge, Node},
    proof::{Confirmation, FaultEffect},
};

/// The phase in which the targets are known, and nothing has been reported.
pub(crate) struct Pending;

/// The phase in which the fault is being applied.
pub(crate) struct Announced;

/// The phase in which the fault is in place. The checks attribute this window of time to it.
pub(crate) struct Active;

/// The phase in which the fault is being undone.
pub(crate) struct Healing;

/// A phase in which the fault may already have had an effect, so that it can be confirmed.
pub(crate) trait Started {}

impl Started for Active {}
impl Started for Healing {}

/// One fault in the given `Phase`.
pub(crate) struct Injection<'a, Phase> {
    pub(crate) context: FaultContext<'a>,
    pub(crate) targets: &'a ResolvedTargets<'a>,
    pub(crate) timer: HealTimer<'a>,
    recorder: &'a mut Recorder,
    phase: PhantomData<Phase>,
}

impl<'a, Phase> Injection<'a, Phase> {
    fn enter<Next>(self) -> Injection<'a, Next> {
        Injection {
            context: self.context,
            targets: self.targets,
            timer: self.timer,
            recorder: self.recorder,
            phase: PhantomData,
        }
    }
}

impl<'a> Injection<'a, Pending> {
    pub(super) fn new(
        context: FaultContext<'a>,
        targets: &'a ResolvedTargets<'a>,
        timer: HealTimer<'a>,
        recorder: &'a mut Recorder,
    ) -> Self {
        Self {
            context,
            targets,
            timer,
            recorder,
            phase: PhantomData,
        }
    }

    /// Emits the `injecting` event for a fault on `nodes`. `action` is its message.
    pub(crate) fn announce(self, nodes: &BTreeSet<Node>, action: &str) -> Injection<'a, Announced> {
        self.announce_with_edges(nodes.iter().copied().collect(), Vec::new(), action)
    }

    /// Emits the `injecting` event for a fault on `nodes` and `edges`, and keeps their order.
    pub(crate) fn announce_with_edges(
        self,
        nodes: Vec<Node>,
        edges: Vec<Edge>,
        action: &str,
    ) -> Injection<'a, Announced> {
        self.recorder.announce(self.context, nodes, edges, action);
        self.enter()
    }
}

impl<'a> Injection<'a, Announced> {
    /// Opens the fault's window now, and releases any node that its trigger holds.
    pub(crate) fn activate(self) -> Injection<'a, Active> {
        let now_ns = self.context.now_ns();
        self.activate_since(now_ns)
    }

    /// Activates a fault that has been in effect since `time_ns` on the harness's clock.
    pub(crate) fn activate_since(self, time_ns: u64) -> Injection<'a, Active> {
        self.recorder.open_window(time_ns);
        self.recorder.origin.record_activation();
        trigger::release(self.context);
        self.enter()
    }
}

impl<'a> Injection<'a, Active> {
    /// Waits until it is time to heal, and then starts healing.
    pub(crate) fn await_healing(mut self) -> Injection<'a, Healing> {
        self.timer
            .wait(&self.targets.leaders, self.recorder.nodes());
        self.start_healing()
    }

    /// Emits the `healing` event and ends the fault's window, without waiting.
    pub(crate) fn start_healing(self) -> Injection<'a, Healing> {
        self.recorder.start_healing(self.context);
        self.enter()
    }

    /// Returns to the first phase, for a fault that moves on to other nodes before it is healed.
    pub(crate) fn next_round(self) -> Injection<'a, Pending> {
        self.enter()
    }

    /// Records an action, such as a restart, that was taken to make the fault affect an idle node.
    pub(super) fn record_stimulus(&mut self, stimulus: Stimulus) {
        self.recorder.record_stimulus(self.context, stimulus);
    }

    /// Records the files that the fault has damaged.
    pub(crate) fn record_place(&mut self, place: Aim) {
        self.recorder.origin.record_place(place);
    }

    /// Records how the nodes used their skewed clocks.
    pub(crate) fn record_clock_usage(&mut self, usage: ClockUsage) {
        self.recorder.clock_usage = usage;
    }

    /// Records that the fault's command had nothing to do, such as a snapshot of unchanged state.
    pub(crate) fn record_needless(&mut self) {
        self.recorder.was_needless = true;
    }
}

impl Injection<'_, Healing> {
    /// Moves the end of the fault's window to now, for a fault that lasts until it is fully undone.
    pub(crate) fn extend_window(&mut self) {
        self.recorder.extend_window(self.context);
    }
}

impl<Phase: Started> Injection<'_, Phase> {
    /// Emits the `installed` event, which reports that the fault took effect and lets a waiting
    /// scenario continue. Only the first call has an effect.
    pub(crate) fn confirm(&mut self, proof: &Confirmation) {
        self.recorder.confirm(self.context, proof);
    }

    /// Confirms the fault if `effect` has evidence.
    pub(crate) fn confirm_if_installed(&mut self, effect: &FaultEffect) {
        if let FaultEffect::Installed(proof) = effect {
            self.confirm(proof);
        }
    }

    pub(crate) fn is_confirmed(&self) -> bool {
        self.recorder.is_confirmed()
    }

    /// Returns the list of processes that were exposed to the fault, whose exits it may explain.
    pub(crate) fn hits(&mut self) -> &mut Hits {
        &mut self.recorder.hits
    }
}
