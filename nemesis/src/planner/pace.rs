//! Fault timing: the interval between faults, their duration, and the recovery time after them.

use std::ops::RangeInclusive;

use rand::{RngExt, rngs::ChaCha8Rng};

use super::{
    nemesis::Nemesis,
    spec::{FINAL_IDLE_MS, PlanSpec},
};
use crate::fault::{FaultKind, FaultSpec, Targets};

/// The default recovery time after a fault is healed, before the planner reuses its nodes. It also
/// separates one clock fault from the next. Disk, damage and membership faults, and faults on all
/// nodes, have the longer times below.
pub(super) const REST_MS: u64 = 1000;

/// The recovery time after a disk fault or damage. The node may exit, so it is watched and possibly
/// restarted.
const DISK_REST_MS: u64 = 4000;

/// The recovery time after a membership change, in which the restored members catch up.
pub(super) const MEMBERSHIP_REST_MS: u64 = 2000;

/// The recovery time after a fault on all nodes, which must elect a leader before they can serve.
const OUTAGE_REST_MS: u64 = 2000;

/// Returns the time after the heal of `fault` for which the planner leaves its nodes alone.
pub(super) fn rest_ms(fault: &FaultSpec) -> u64 {
    match fault.class() {
        _ if fault.targets() == Some(&Targets::All) => OUTAGE_REST_MS,
        FaultKind::Disk | FaultKind::Damage => DISK_REST_MS,
        FaultKind::Membership => MEMBERSHIP_REST_MS,
        _ => REST_MS,
    }
}

/// The latest start of the first fault of a sequential schedule.
const SEQUENTIAL_FIRST_MS: u64 = 1000;

/// The meaning of the interval between two faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Spacing {
    /// It starts when the earlier fault is injected, so faults may overlap.
    Overlapping,
    /// It starts when the earlier fault is healed.
    Sequential,
}

impl Spacing {
    /// Returns the latest injection time of the first fault.
    pub(super) fn first_ms(self, interval_ms: &RangeInclusive<u64>) -> u64 {
        match self {
            Self::Overlapping => *interval_ms.start(),
            Self::Sequential => SEQUENTIAL_FIRST_MS,
        }
    }
}

/// The ranges for the interval between injections and for the duration of a fault.
pub(super) struct Pace {
    /// The latest injection time of the first fault.
    pub(super) first_ms: u64,
    pub(super) interval_ms: RangeInclusive<u64>,
    pub(super) duration_ms: RangeInclusive<u64>,
}

impl Pace {
    /// Returns the ranges for one schedule. Most nemeses use those of `spec`. `swarm` picks a
    /// random part of each, so that runs differ in pace. `flip-flop` picks a single length, for its
    /// faults and for the fault-free intervals between them.
    pub(super) fn draw(spec: &PlanSpec, spacing: Spacing, rng: &mut ChaCha8Rng) -> Self {
        let mut interval_ms = spec.interval_ms.clone();
        let mut duration_ms = spec.duration_ms.clone();
        let mut first_ms = spacing.first_ms(&interval_ms);

        // Bound the random ranges so that at least one fault fits into the run.
        let available_ms = spec.time_ms - FINAL_IDLE_MS;
        match spec.nemesis {
            Nemesis::Swarm => {
                interval_ms =
                    random_subrange(&interval_ms, available_ms - duration_ms.start(), rng);
                first_ms = spacing.first_ms(&interval_ms);
                duration_ms = random_subrange(&duration_ms, available_ms - first_ms, rng);
            }
            Nemesis::FlipFlop => {
                let length_ms = *random_subrange(&duration_ms, available_ms - first_ms, rng).end();
                // An interval that starts at the injection covers the fault as well as the gap.
                let period_ms = match spacing {
                    Spacing::Overlapping => length_ms.saturating_mul(2),
                    Spacing::Sequential => length_ms,
                };
                interval_ms = period_ms..=period_ms;
                duration_ms = length_ms..=length_ms;
            }
            _ => {}
        }

        Self {
            first_ms,
            interval_ms,
            duration_ms,
        }
    }
}

/// Returns a random part of `range` that ends at or before `max`. If `max` is below the range,
/// returns only the range's start.
fn random_subrange(
    range: &RangeInclusive<u64>,
    max: u64,
    rng: &mut ChaCha8Rng,
) -> RangeInclusive<u64> {
    let lowest = *range.start();
    let highest = max.max(lowest).min(*range.end());
    let one_end: u64 = rng.random_range(lowest..=highest);
    let other_end: u64 = rng.random_range(lowest..=highest);
    one_end.min(other_end)..=one_end.max(other_end)
}
