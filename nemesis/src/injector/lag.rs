//! How far a schedule is behind its times, because it waited for orders.
//!
//! ```text
//!   planned   ├ transfer n1 ┤ ├── isolate n1 ──┤             ├ kill n2 ┤
//!   done      ├ transfer n1 ──────┤├── isolate n1 ──┤        ├ kill n2 ┤
//! ```
//!
//! What is planned for after an order counts on it: that this node leads, that the log is gone, or
//! that the members are back. So it waits, and what overlaps it keeps its distance. The next time
//! without a fault makes up for that.

use crate::{
    fault::{FaultClass, PlannedFault},
    planner::atlas::CATCH_UP_MS,
};

/// A schedule that is so far behind waits for no order any more.
const LAG_MAX_MS: u64 = 1000;

/// Follows the faults of a schedule in their order. Times count from its start.
#[derive(Debug, Default)]
pub(super) struct Lag {
    ms: u64,
    /// When the faults so far were all to be healed.
    busy_until_ms: u64,
}

impl Lag {
    /// When the next fault is due, if it has nothing to wait for.
    pub(super) fn due_ms(&mut self, next: &PlannedFault) -> u64 {
        // The calm around damage is not to spare: nodes catch up in it.
        let needed_ms = u64::from(next.fault.class() == FaultClass::Damage) * CATCH_UP_MS;
        let calm_ms = next.at_ms.saturating_sub(self.busy_until_ms);
        self.ms = self.ms.saturating_sub(calm_ms.saturating_sub(needed_ms));
        let until_ms = if next.fault.is_distance() {
            next.at_ms
        } else {
            next.heal_ms().saturating_add(needed_ms)
        };
        self.busy_until_ms = self.busy_until_ms.max(until_ms);
        next.at_ms.saturating_add(self.ms)
    }

    /// That fault still has to wait at this time; whether it does.
    pub(super) fn grows(&mut self, next: &PlannedFault, now_ms: u64) -> bool {
        self.ms = now_ms.saturating_sub(next.at_ms).min(LAG_MAX_MS);
        self.ms < LAG_MAX_MS
    }

    pub(super) fn ms(&self) -> u64 {
        self.ms
    }
}

/// Whether `next` waits until `earlier` is over: an order, or a change of the members.
pub(super) fn follows(next: &PlannedFault, earlier: &PlannedFault) -> bool {
    earlier.fault.class().is_offered_by_target() && earlier.heal_ms() <= next.at_ms
}

#[cfg(test)]
mod tests {
    use super::*;

    fn planned(at_ms: u64, for_ms: u64, fault: &str) -> PlannedFault {
        PlannedFault {
            id: 1,
            at_ms,
            for_ms,
            fault: fault.parse().unwrap(),
        }
    }

    #[test]
    fn what_overlaps_keeps_its_distance_and_calm_makes_up_for_the_lag() {
        let (mut lag, cut) = (Lag::default(), planned(400, 1000, "isolate n1"));
        assert_eq!(lag.due_ms(&planned(0, 9000, "packets all: delay 1ms")), 0);
        assert_eq!(lag.due_ms(&planned(0, 300, "transfer n1")), 0);
        assert_eq!(lag.due_ms(&cut), 400);
        assert!(lag.grows(&cut, 900));
        assert_eq!(lag.due_ms(&planned(1000, 100, "kill n2")), 1500);
        assert_eq!(lag.due_ms(&planned(1600, 100, "kill n3")), 1900);
        assert_eq!(lag.due_ms(&planned(2500, 100, "kill n4")), 2500);
    }

    #[test]
    fn the_calm_that_damage_needs_stays() {
        let (mut lag, cut) = (Lag::default(), planned(0, 1000, "isolate n1"));
        lag.due_ms(&cut);
        lag.grows(&cut, 500);
        assert_eq!(lag.due_ms(&planned(5100, 900, "damage n2: wipe")), 5500);
        assert_eq!(lag.due_ms(&planned(10_100, 100, "kill n3")), 10_400);
    }

    #[test]
    fn only_an_order_that_was_to_be_over_is_waited_for_and_not_for_ever() {
        let next = planned(400, 1000, "isolate n1");
        assert!(follows(&next, &planned(0, 400, "shrink n2")));
        assert!(!follows(&next, &planned(0, 401, "transfer n1")));
        assert!(!follows(&next, &planned(0, 300, "kill n2")));
        let mut lag = Lag::default();
        assert!(!lag.grows(&next, 5000));
        assert_eq!(lag.ms(), LAG_MAX_MS);
    }
}
