//! Decides when a fault is healed.
//!
//! A fault normally ends at its planned time. It ends later if it starts late, if it cannot affect
//! anything for a while, or if it waits for an election. A stop request ends it immediately.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use super::{
    context::FaultContext,
    election::{Election, planned_election_end_ms},
};
use crate::node::Node;

/// The time at which to heal one fault.
pub(crate) struct HealTimer<'a> {
    context: FaultContext<'a>,
    /// The scheduled injection time.
    due: Instant,
    heal_at: Instant,
    /// The election that must end before the fault is healed, if there is one.
    election: Option<&'a Election<'a>>,
}

impl<'a> HealTimer<'a> {
    /// Returns the timer of a fault whose planned times count from `origin`.
    pub(crate) fn new(
        context: FaultContext<'a>,
        origin: Instant,
        election: Option<&'a Election<'a>>,
    ) -> Self {
        Self {
            context,
            due: origin + Duration::from_millis(context.planned.at_ms),
            heal_at: origin + Duration::from_millis(context.planned.heal_ms()),
            election,
        }
    }

    pub(super) fn heal_at(&self) -> Instant {
        self.heal_at
    }

    /// Returns true if the fault's duration has elapsed or a stop was requested.
    pub(crate) fn is_over(&self) -> bool {
        Instant::now() >= self.heal_at || self.context.is_stopping()
    }

    /// Returns true if it is time to give up on an action that needs a leader. The deadline is the
    /// healing time plus the leader timeout.
    pub(crate) fn is_overdue(&self) -> bool {
        let deadline = self.heal_at + self.context.driver.timeouts.leader;
        Instant::now() >= deadline || self.context.is_stopping()
    }

    /// Restarts the fault's planned duration at `moment`.
    pub(super) fn restart_at(&mut self, moment: Instant) {
        self.heal_at = moment + self.context.duration();
    }

    /// Replaces the healing time, regardless of the planned duration.
    pub(super) fn end_at(&mut self, moment: Instant) {
        self.heal_at = moment;
    }

    /// Restarts the fault's duration now. This has no effect once the planned healing time is more
    /// than the restart timeout in the past, so that a fault cannot be postponed forever.
    pub(crate) fn postpone(&mut self) {
        let latest = self.due + self.context.duration() + self.context.driver.timeouts.serving;
        let now = Instant::now();
        if now < latest {
            self.restart_at(now);
        }
    }

    /// Postpones the heal if other faults keep all of `nodes` down. A fault that only those nodes
    /// can hit has no chance to take effect until one of them is back.
    pub(crate) fn postpone_if_down(&mut self, nodes: &BTreeSet<Node>) {
        let Some(reservations) = self.context.reservations else {
            return;
        };
        if reservations.all_reserved(nodes, self.context.id()) {
            self.postpone();
        }
    }

    /// Waits until it is time to heal. If the fault awaits an election, first waits for a new
    /// leader. That leader must not be one of the `affected` nodes, nor one of `old_leaders` that
    /// merely repeats its claim from before the fault.
    pub(super) fn wait(&mut self, old_leaders: &[Node], affected: &[Node]) {
        if let Some(election) = self.election {
            let ended = election.wait(self.context, old_leaders, affected);

            // A slow election does not shorten the part of the fault that is planned after it.
            let planned = self.context.planned;
            let rest_ms = planned.heal_ms() - planned_election_end_ms(planned);
            self.heal_at = self.heal_at.max(ended + Duration::from_millis(rest_ms));
        }

        self.context.driver.stop.wait_until(self.heal_at);
    }
}
