//! How fast faults come, how long they last, and how long nodes are left alone after one.

use std::ops::RangeInclusive;

use rand::{RngExt, rngs::ChaCha8Rng};

use super::{
    nemesis::Nemesis,
    spec::{CALM_MS, PlanSpec},
};
use crate::fault::{Fault, FaultClass, Targets};

/// After a process fault has healed, its nodes are left alone for so long.
pub(super) const REST_MS: u64 = 1000;

/// As long after one that a node may refuse to run on with: it is looked at, and started again.
const REST_OF_DISK_MS: u64 = 4000;

/// As long after a change of the members: those that were away catch up.
pub(super) const REST_OF_MEMBERS_MS: u64 = 2000;

/// As long after an outage of all: they have to find a leader before anybody is served.
const REST_OF_ALL_MS: u64 = 2000;

pub(super) fn rest_ms(fault: &Fault) -> u64 {
    match fault.class() {
        _ if fault.targets() == Some(&Targets::All) => REST_OF_ALL_MS,
        FaultClass::Disk | FaultClass::Damage => REST_OF_DISK_MS,
        FaultClass::Membership => REST_OF_MEMBERS_MS,
        _ => REST_MS,
    }
}

/// From one injection to the next, and how long a fault lasts.
pub(super) struct Pace {
    /// The latest that the first fault comes.
    pub(super) first_ms: u64,
    pub(super) interval_ms: RangeInclusive<u64>,
    pub(super) duration_ms: RangeInclusive<u64>,
}

impl Pace {
    pub(super) fn draw(spec: &PlanSpec, rng: &mut ChaCha8Rng) -> Self {
        let mut within = |range: &RangeInclusive<u64>, most: u64| {
            let most = most.max(*range.start());
            let ends =
                [0; 2].map(|_: u8| rng.random_range(*range.start()..=most.min(*range.end())));
            ends[0].min(ends[1])..=ends[0].max(ends[1])
        };
        let (mut interval_ms, mut duration_ms) =
            (spec.interval_ms.clone(), spec.duration_ms.clone());
        let mut first_ms = *interval_ms.start();
        // At least one fault has to fit into the time, whatever is drawn.
        let room = spec.time_ms - CALM_MS;
        match spec.nemesis {
            Nemesis::Swarm => {
                interval_ms = within(&interval_ms, room - duration_ms.start());
                first_ms = *interval_ms.start();
                duration_ms = within(&duration_ms, room - first_ms);
            }
            Nemesis::FlipFlop => {
                let length_ms = *within(&duration_ms, room - first_ms).end();
                interval_ms = length_ms.saturating_mul(2)..=length_ms.saturating_mul(2);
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
