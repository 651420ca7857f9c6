//! What happens to every system every day, besides the faults that are drawn: its machines stand
//! apart, the network stumbles, and somebody restarts a node.
//!
//! ```text
//!   distance   ├──────────────── packets all: delay 3ms ±1ms ────────────────┤
//!   stumbles          ├ isolate leader: 0.7 s ┤         ├ isolate leader: 0.6 s ┤
//!                                            ├ isolate leader: 0.8 s ┤
//!   restart                                      restart n4
//! ```
//!
//! On one machine every message is there at once, so that two votes, two leaders or two changes are
//! never under way together. And a cut that lasts for seconds outlives the connections, with all
//! that was on its way: what comes late comes after short ones.

use std::ops::RangeInclusive;

use rand::{RngExt, rngs::ChaCha8Rng, seq::IndexedRandom};

use super::{
    orders::{hinders_leaving, numbered, planned},
    pace::REST_OF_MEMBERS_MS,
    spec::{CALM_MS, PlanSpec, Stream},
};
use crate::{
    fault::{Fault, FaultClass, Shape, Targets},
    node::Node,
    schedule::{PlannedFault, Schedule},
};

/// How far apart nodes are: in one rack, in one town, in one country.
const DISTANCES: [Option<&str>; 4] = [
    None,
    Some("packets all: delay 1ms"),
    Some("packets all: delay 3ms ±1ms"),
    Some("packets all: delay 8ms ±2ms"),
];

/// Longer than most elections take, and shorter than connections live.
const STUMBLE_MS: RangeInclusive<u64> = 500..=950;
/// From one to the next.
const STUMBLES_APART_MS: RangeInclusive<u64> = 4000..=8000;
/// So long before the first leader is back its successor may be cut off, too: it has hardly begun,
/// and meets what only the first one has.
const OVERLAP_MS: u64 = 50;
/// What is cut already cannot be seen to be cut again.
const CUTS_APART_MS: u64 = 300;

/// So long a node may take that is restarted.
const RESTART_MS: u64 = 1500;
/// When a calm time for it is looked for next.
const STEP_MS: u64 = 250;

/// The schedule with all that; one node alone has nobody to stand apart from.
#[must_use]
pub fn with_everyday_trouble(schedule: Schedule, spec: &PlanSpec) -> Schedule {
    let mut rng = spec.rng(Stream::Everyday);
    let mut faults = schedule.faults;
    let end_ms = spec.time_ms.saturating_sub(CALM_MS);
    let distance = DISTANCES.choose(&mut rng).copied().flatten();
    let has = |class| !spec.without.contains(&class);
    if spec.nodes > 1 {
        stumble(&mut faults, end_ms, &mut rng);
    }
    if has(FaultClass::Stop) {
        restart(&mut faults, spec.nodes, end_ms, &mut rng);
    }
    if let Some(distance) = distance.filter(|_| spec.nodes > 1 && has(FaultClass::Packet)) {
        let distance = distance.parse().expect("written in this file");
        faults.push(planned(0, end_ms, distance));
    }
    numbered(faults)
}

/// Cuts off whoever leads, for a moment, where nothing else is cut and nobody waits for a leader.
fn stumble(faults: &mut Vec<PlannedFault>, end_ms: u64, rng: &mut ChaCha8Rng) {
    let mut at_ms = rng.random_range(STUMBLES_APART_MS) / 2;
    while at_ms + 2 * STUMBLE_MS.end() <= end_ms {
        let first_ms = rng.random_range(STUMBLE_MS);
        let second_ms = if rng.random_ratio(1, 2) {
            rng.random_range(STUMBLE_MS)
        } else {
            OVERLAP_MS
        };
        let for_ms = first_ms - OVERLAP_MS + second_ms;
        let is_in_the_way = faults.iter().any(|fault| {
            let class = fault.fault.class();
            // Members come back only after their heal has begun.
            let rest_ms = match class {
                FaultClass::Membership => REST_OF_MEMBERS_MS,
                _ => CUTS_APART_MS,
            };
            [
                FaultClass::Partition,
                FaultClass::Admin,
                FaultClass::Membership,
                FaultClass::PowerLoss,
                FaultClass::Stop,
            ]
            .contains(&class)
                && fault.at_ms < at_ms + for_ms + CUTS_APART_MS
                && at_ms < fault.heal_ms() + rest_ms
        });
        if is_in_the_way {
            at_ms += STEP_MS;
            continue;
        }
        let cut = |at_ms, for_ms| planned(at_ms, for_ms, Fault::Partition(Shape::IsolateLeader));
        faults.push(cut(at_ms, first_ms));
        if second_ms > OVERLAP_MS {
            faults.push(cut(at_ms + first_ms - OVERLAP_MS, second_ms));
        }
        at_ms += for_ms + rng.random_range(STUMBLES_APART_MS);
    }
}

/// Restarts a node in order, at the first time after a drawn one that is calm enough.
fn restart(faults: &mut Vec<PlannedFault>, nodes: u16, end_ms: u64, rng: &mut ChaCha8Rng) {
    let who = if rng.random_ratio(1, 2) {
        Targets::Leader
    } else {
        Targets::one(Node(rng.random_range(1..=nodes)))
    };
    let mut at_ms = rng.random_range(0..=end_ms / 2);
    while at_ms + RESTART_MS <= end_ms {
        if !faults.iter().any(|fault| hinders_leaving(fault, at_ms)) {
            return faults.push(planned(at_ms, RESTART_MS, Fault::Restart(who)));
        }
        at_ms += STEP_MS;
    }
}
