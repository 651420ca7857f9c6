//! Background faults that any production system sees, added to the randomly generated ones: latency
//! between nodes, brief partitions and a graceful restart.
//!
//! ```text
//!   latency    ├──────────────── packets all: delay 3ms ±1ms ────────────────┤
//!   partitions        ├ isolate leader: 0.7 s ┤         ├ isolate leader: 0.6 s ┤
//!                                            ├ isolate leader: 0.8 s ┤
//!   restart                                      restart n4
//! ```
//!
//! On a single machine messages arrive almost instantly, so elections and membership changes rarely
//! race without added latency. A partition that lasts for seconds kills the connections and their
//! queued messages, so only brief partitions produce late deliveries.

use std::ops::RangeInclusive;

use rand::{RngExt, rngs::ChaCha8Rng, seq::IndexedRandom};

use super::{
    commands::{blocks_removal, numbered, planned},
    nearby::NearbyFaults,
    pace::MEMBERSHIP_REST_MS,
    spec::{FINAL_IDLE_MS, PlanSpec, Stream},
};
use crate::{
    fault::{FaultAction, FaultKind, ScheduledFault, Shape, Targets},
    node::Node,
    schedule::FaultPlan,
};

/// The possible latencies between nodes: none, or that of one rack, one city or one country.
const LATENCIES: [Option<&str>; 4] = [
    None,
    Some("packets all: delay 1ms"),
    Some("packets all: delay 3ms ±1ms"),
    Some("packets all: delay 8ms ±2ms"),
];

/// The duration of a brief partition: longer than most elections, but short enough for connections
/// to survive.
const PARTITION_MS: RangeInclusive<u64> = 500..=950;
/// The interval between brief partitions.
const PARTITION_INTERVAL_MS: RangeInclusive<u64> = 4000..=8000;
/// The overlap between isolating a leader and isolating its successor. The successor has only just
/// been elected when the old leader returns with its unreplicated entries.
const OVERLAP_MS: u64 = 50;
/// The minimum time between a brief partition and a fault that conflicts with it. A partition of
/// edges that are already blocked cannot be confirmed.
const CONFLICT_GAP_MS: u64 = 300;

/// The time allowed for a graceful restart.
const RESTART_MS: u64 = 1500;
/// The step size of the search for a fault-free interval.
const STEP_MS: u64 = 250;

/// Adds background faults to `schedule`: latency between nodes, brief leader partitions and one
/// graceful restart. A single-node cluster gets only the restart.
#[must_use]
pub fn with_background_faults(schedule: FaultPlan, spec: &PlanSpec) -> FaultPlan {
    let mut rng = spec.rng(Stream::Background);
    let mut faults = schedule.faults;
    let end_ms = spec.time_ms.saturating_sub(FINAL_IDLE_MS);
    let latency = LATENCIES.choose(&mut rng).copied().flatten();
    let has = |class| !spec.excludes(class);
    if spec.nodes > 1 {
        add_brief_partitions(&mut faults, end_ms, &mut rng);
    }
    if has(FaultKind::Stop) {
        add_restart(&mut faults, spec.nodes, end_ms, &mut rng);
    }
    if let Some(latency) = latency.filter(|_| spec.nodes > 1 && has(FaultKind::Packet)) {
        let latency: FaultAction = latency.parse().expect("the preset notation is valid");
        faults.push(planned(0, end_ms, latency));
    }
    numbered(faults)
}

/// Adds brief isolations of the leader at times when no other partition is active and no fault
/// needs a leader.
fn add_brief_partitions(faults: &mut Vec<ScheduledFault>, end_ms: u64, rng: &mut ChaCha8Rng) {
    let mut at_ms = rng.random_range(PARTITION_INTERVAL_MS) / 2;
    let (mut nearby, mut added) = (NearbyFaults::new(faults), Vec::new());
    while at_ms + 2 * PARTITION_MS.end() <= end_ms {
        let first_ms = rng.random_range(PARTITION_MS);
        let second_ms = if rng.random_ratio(1, 2) {
            rng.random_range(PARTITION_MS)
        } else {
            OVERLAP_MS
        };
        let for_ms = first_ms - OVERLAP_MS + second_ms;
        let has_conflict = nearby.at(at_ms).any(|fault| {
            let class = fault.fault.class();
            // Restoring the members only starts at the planned healing time.
            let rest_ms = match class {
                FaultKind::Membership => MEMBERSHIP_REST_MS,
                _ => CONFLICT_GAP_MS,
            };
            [
                FaultKind::Partition,
                FaultKind::Admin,
                FaultKind::Membership,
                FaultKind::PowerLoss,
                FaultKind::Stop,
            ]
            .contains(&class)
                && fault.at_ms < at_ms + for_ms + CONFLICT_GAP_MS
                && at_ms < fault.heal_ms() + rest_ms
        });
        if has_conflict {
            at_ms += STEP_MS;
            continue;
        }
        let isolation =
            |at_ms, for_ms| planned(at_ms, for_ms, FaultAction::Partition(Shape::IsolateLeader));
        added.push(isolation(at_ms, first_ms));
        if second_ms > OVERLAP_MS {
            added.push(isolation(at_ms + first_ms - OVERLAP_MS, second_ms));
        }
        at_ms += for_ms + rng.random_range(PARTITION_INTERVAL_MS);
    }
    faults.extend(added);
}

/// Adds a graceful restart in the first suitable interval after a random time.
fn add_restart(faults: &mut Vec<ScheduledFault>, nodes: u16, end_ms: u64, rng: &mut ChaCha8Rng) {
    let targets = if rng.random_ratio(1, 2) {
        Targets::Leader
    } else {
        Targets::one(Node(rng.random_range(1..=nodes)))
    };
    let mut at_ms = rng.random_range(0..=end_ms / 2);
    let mut nearby = NearbyFaults::new(faults);
    while at_ms + RESTART_MS <= end_ms {
        if !nearby.at(at_ms).any(|fault| blocks_removal(fault, at_ms)) {
            return faults.push(planned(at_ms, RESTART_MS, FaultAction::Restart(targets)));
        }
        at_ms += STEP_MS;
    }
}
