//! Tracks how far a schedule has fallen behind while waiting for admin commands.
//!
//! ```text
//!   planned   ├ transfer n1 ┤ ├── isolate n1 ──┤             ├ kill n2 ┤
//!   actual    ├ transfer n1 ──────┤├── isolate n1 ──┤        ├ kill n2 ┤
//! ```
//!
//! A fault planned after an admin command relies on its result: a new leader, a compacted log or
//! the restored members. It therefore waits for the command, and the faults that overlap it shift
//! by the same amount. The schedule catches up in the next fault-free interval.

use crate::{
    fault::{FaultKind, ScheduledFault},
    planner::atlas::CATCH_UP_MS,
};

/// The maximum time by which a schedule may fall behind its plan. Once it is this far behind, its
/// faults stop waiting for earlier admin commands.
const LAG_MAX_MS: u64 = 1000;

/// The current lag of a schedule. Faults must be passed in schedule order, and all times are
/// milliseconds from the start of the schedule.
#[derive(Debug, Default)]
pub(super) struct Lag {
    ms: u64,
    /// The latest planned healing time of the faults so far.
    busy_until_ms: u64,
}

impl Lag {
    /// Returns the time at which `next` is due, after using the preceding fault-free interval to
    /// reduce the lag.
    pub(super) fn due_ms(&mut self, next: &ScheduledFault) -> u64 {
        // The fault-free interval around disk damage cannot be shortened, because nodes need it to
        // catch up.
        let is_damage = next.fault.class() == FaultKind::Damage;
        let needed_ms = if is_damage { CATCH_UP_MS } else { 0 };
        let idle_ms = next.at_ms.saturating_sub(self.busy_until_ms);
        let spare_ms = idle_ms.saturating_sub(needed_ms);
        self.ms = self.ms.saturating_sub(spare_ms);

        // Background latency lasts for the whole run, and must not hide the fault-free intervals.
        let until_ms = if next.fault.is_background_latency() {
            next.at_ms
        } else {
            next.heal_ms().saturating_add(needed_ms)
        };
        self.busy_until_ms = self.busy_until_ms.max(until_ms);
        next.at_ms.saturating_add(self.ms)
    }

    /// Records that `next` is still blocked at `now_ms`. Returns true if it should keep waiting, or
    /// false if the lag has reached its maximum.
    pub(super) fn try_extend(&mut self, next: &ScheduledFault, now_ms: u64) -> bool {
        self.ms = now_ms.saturating_sub(next.at_ms).min(LAG_MAX_MS);
        self.ms < LAG_MAX_MS
    }

    pub(super) fn ms(&self) -> u64 {
        self.ms
    }
}

/// Returns true if `next` must wait for `earlier`: an admin command or membership change that was
/// planned to end before `next` starts.
pub(super) fn must_wait_for(next: &ScheduledFault, earlier: &ScheduledFault) -> bool {
    earlier.fault.class().uses_admin_commands() && earlier.heal_ms() <= next.at_ms
}

#[cfg(test)]
mod tests {
    use super::*;

    fn planned(at_ms: u64, for_ms: u64, fault: &str) -> ScheduledFault {
        ScheduledFault::of(1, at_ms, for_ms, fault)
    }

    #[test]
    fn lag_shifts_overlapping_faults_then_shrinks() {
        let mut lag = Lag::default();
        let cut = planned(400, 1000, "isolate n1");
        assert_eq!(lag.due_ms(&planned(0, 9000, "packets all: delay 1ms")), 0);
        assert_eq!(lag.due_ms(&planned(0, 300, "transfer n1")), 0);
        assert_eq!(lag.due_ms(&cut), 400);
        assert!(lag.try_extend(&cut, 900));
        assert_eq!(lag.due_ms(&planned(1000, 100, "kill n2")), 1500);
        assert_eq!(lag.due_ms(&planned(1600, 100, "kill n3")), 1900);
        assert_eq!(lag.due_ms(&planned(2500, 100, "kill n4")), 2500);
    }

    #[test]
    fn catch_up_interval_around_damage_is_preserved() {
        let mut lag = Lag::default();
        let cut = planned(0, 1000, "isolate n1");
        lag.due_ms(&cut);
        lag.try_extend(&cut, 500);
        assert_eq!(lag.due_ms(&planned(5100, 900, "damage n2: wipe")), 5500);
        assert_eq!(lag.due_ms(&planned(10_100, 100, "kill n3")), 10_400);
    }

    #[test]
    fn waits_only_for_overdue_commands_up_to_limit() {
        let next = planned(400, 1000, "isolate n1");
        assert!(must_wait_for(&next, &planned(0, 400, "shrink n2")));
        assert!(!must_wait_for(&next, &planned(0, 401, "transfer n1")));
        assert!(!must_wait_for(&next, &planned(0, 300, "kill n2")));
        let mut lag = Lag::default();
        assert!(!lag.try_extend(&next, 5000));
        assert_eq!(lag.ms(), LAG_MAX_MS);
    }
}
