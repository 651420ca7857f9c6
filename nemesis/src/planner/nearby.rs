//! A sliding window over a schedule, which keeps a search through it linear in its length.

use std::{iter::Peekable, vec};

use crate::fault::ScheduledFault;

/// The farthest that a fault can be from a time and still constrain what is planned there. It
/// exceeds every recovery time, and the duration of every fault that is added to a schedule's gaps.
const REACH_MS: u64 = 5000;

/// The faults near a time that only moves forward.
pub(super) struct NearbyFaults<'a> {
    upcoming: Peekable<vec::IntoIter<&'a ScheduledFault>>,
    near: Vec<&'a ScheduledFault>,
}

impl<'a> NearbyFaults<'a> {
    pub(super) fn new(faults: &'a [ScheduledFault]) -> Self {
        let mut sorted: Vec<&ScheduledFault> = faults.iter().collect();
        sorted.sort_by_key(|fault| fault.at_ms);
        Self {
            upcoming: sorted.into_iter().peekable(),
            near: Vec::new(),
        }
    }

    /// Returns the faults that are active within [`REACH_MS`] of `at_ms`, which must not be less
    /// than in the previous call.
    pub(super) fn at(&mut self, at_ms: u64) -> impl Iterator<Item = &'a ScheduledFault> {
        let horizon_ms = at_ms.saturating_add(REACH_MS);
        while let Some(fault) = self.upcoming.next_if(|fault| fault.at_ms <= horizon_ms) {
            self.near.push(fault);
        }
        self.near
            .retain(|fault| fault.heal_ms().saturating_add(REACH_MS) >= at_ms);
        self.near.iter().copied()
    }
}
