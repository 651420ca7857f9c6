//! The backjumping policy for a depth-first search that has stopped making progress.

use super::class::mix;

/// Decides when a stalled search jumps back, how far, and how it reorders its choices afterward.
#[derive(Clone, Copy, Debug)]
pub(super) struct Backjumps {
    /// The number of configurations visited since the last progress or jump.
    pub(super) visits: u32,
    /// The number of steps to undo at the next jump.
    distance: usize,
    /// The number of jumps since the last progress. It seeds the order of choices; 0 selects the
    /// default order.
    pub(super) salt: u32,
}

/// The number of visits without progress that triggers the first jump.
pub(super) const STALL_VISITS: u32 = 1_000;
const DISTANCE_MIN: usize = 32;
const DISTANCE_MAX: usize = 1 << 15;

impl Default for Backjumps {
    fn default() -> Self {
        Backjumps {
            visits: 0,
            distance: DISTANCE_MIN,
            salt: 0,
        }
    }
}

impl Backjumps {
    /// Counts one visited configuration. If a jump is due, returns the number of steps to undo.
    pub(super) fn visit(&mut self) -> Option<usize> {
        self.visits += 1;
        if self.visits < STALL_VISITS * (1 + self.salt / 8) {
            return None;
        }
        self.visits = 0;
        self.salt += 1;
        let distance = self.distance;
        self.distance = (distance * 3 / 2).min(DISTANCE_MAX);
        Some(distance)
    }

    /// Returns the sort key of the candidate operation `index`: its priority `rank` and the
    /// position of its return. After a jump, both are randomized so that the search tries another
    /// order.
    pub(super) fn perturb(&self, index: u32, rank: u32, returns: u32) -> (u32, u32) {
        if self.salt == 0 {
            return (rank, returns);
        }
        let chance = mix(u64::from(index) << 32 ^ u64::from(self.salt)) >> 96;
        let chance = u32::try_from(chance).expect("32 bits are left");
        let rank = if chance.is_multiple_of(4) {
            rank ^ 1
        } else {
            rank
        };
        (rank, if chance & 4 == 0 { returns } else { chance })
    }
}
