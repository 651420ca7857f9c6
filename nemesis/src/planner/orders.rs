//! An administrator at work while faults come and go: elections that nobody's crash has asked for.
//!
//! ```text
//!   faults   ├── isolate n3 ──┤            ├── kill leader ──┤
//!   orders                        campaign n2, campaign n4        transfer, shrink n5
//! ```
//!
//! Two that want to lead at once are rare by chance: timeouts are drawn so that one is first. With
//! orders they meet in every run, in the calm between faults, where each of them can be proven.

use rand::{RngExt, rngs::ChaCha8Rng};

use super::{
    pace::rest_ms,
    spec::{CALM_MS, PlanSpec, Stream},
};
use crate::{
    fault::{
        Addressee, AdminFault, Fault, FaultClass, Follower, MemberChange, MemberFault, Targets,
    },
    node::Node,
    schedule::{PlannedFault, Schedule},
};

/// So long an order is waited for.
const FOR_MS: u64 = 1000;
/// So long a member stays away, …
const AWAY_MS: u64 = 1500;
/// … of a cluster that has as many: the others go on even if one of them is slow.
const MEMBERS_MIN: u16 = 4;
/// Whoever was hit last has come back after so long.
const REST_MS: u64 = 500;
/// From one order to the next.
const APART_MS: std::ops::Range<u64> = 1500..4000;

/// The schedule with an administrator's orders in its calm times. Elections need two nodes.
#[must_use]
pub fn with_orders(schedule: Schedule, spec: &PlanSpec) -> Schedule {
    let mut rng = spec.rng(Stream::Orders);
    let mut faults = schedule.faults;
    let mut orders: Vec<PlannedFault> = Vec::new();
    let mut at_ms = rng.random_range(APART_MS);
    while spec.nodes > 1 && at_ms + FOR_MS + CALM_MS <= spec.time_ms {
        let busy = faults.iter().filter(|fault| is_in_the_way(fault, at_ms));
        if let Some(over_ms) = busy.map(|fault| fault.heal_ms() + REST_MS).max() {
            at_ms = over_ms.max(at_ms + 1);
            continue;
        }
        let may_leave = spec.nodes >= MEMBERS_MIN && at_ms + AWAY_MS + CALM_MS <= spec.time_ms;
        let is_calm = !faults.iter().any(|fault| hinders_leaving(fault, at_ms));
        let is_first = !orders
            .iter()
            .any(|order| matches!(order.fault, Fault::Member(_)));
        let for_ms = if may_leave && is_calm && (is_first || rng.random_ratio(1, 3)) {
            orders.push(planned(at_ms, AWAY_MS, leave(spec.nodes, &mut rng)));
            AWAY_MS
        } else {
            let drawn = order(spec.nodes, &mut rng).into_iter();
            orders.extend(drawn.map(|order| planned(at_ms, FOR_MS, Fault::Admin(order))));
            FOR_MS
        };
        at_ms += for_ms + rng.random_range(APART_MS);
    }
    faults.extend(orders);
    numbered(faults)
}

/// A schedule of these, in the order of their times.
pub(super) fn numbered(mut faults: Vec<PlannedFault>) -> Schedule {
    faults.sort_by_key(|fault| fault.at_ms);
    for (id, fault) in (1..).zip(&mut faults) {
        fault.id = id;
    }
    Schedule { faults }
}

/// Whether a fault keeps an order at that time from being taken, or from being proven.
fn is_in_the_way(fault: &PlannedFault, at_ms: u64) -> bool {
    let is_near = fault.at_ms < at_ms + FOR_MS + REST_MS && at_ms < fault.heal_ms() + REST_MS;
    is_near && !is_harmless(fault)
}

fn is_harmless(fault: &PlannedFault) -> bool {
    fault.fault.is_distance() || matches!(fault.fault.class(), FaultClass::Disk | FaultClass::Clock)
}

/// Whether one that a member's absence would be too much for is there, or was just now, or comes
/// before that member is back.
pub(super) fn hinders_leaving(fault: &PlannedFault, at_ms: u64) -> bool {
    let is_grave = fault.fault.hits_processes() || !is_harmless(fault);
    // Who ends itself for its disk is started again once that is well.
    let rest_ms = match fault.fault.class() {
        FaultClass::Disk => rest_ms(&fault.fault),
        _ => REST_MS,
    };
    let begins_before = at_ms + AWAY_MS + 2 * REST_MS;
    let is_near = fault.at_ms < begins_before && at_ms < fault.heal_ms() + rest_ms;
    is_grave && is_near
}

/// One member leaves, and joins again.
fn leave(nodes: u16, rng: &mut ChaCha8Rng) -> Fault {
    let who = Node(rng.random_range(1..=nodes));
    let who = if rng.random_ratio(1, 3) {
        Targets::Leader
    } else {
        Targets::one(who)
    };
    Fault::Member(MemberFault {
        change: MemberChange::Shrink(who),
        asked: Addressee::Leader,
    })
}

/// One order, or two nodes that are to lead at once.
fn order(nodes: u16, rng: &mut ChaCha8Rng) -> Vec<AdminFault> {
    match rng.random_range(0..4) {
        0 => vec![AdminFault::StepDown],
        1 => vec![AdminFault::Transfer {
            to: Follower::Any,
            asked: Addressee::Leader,
        }],
        _ => {
            let all = Node::shuffled(nodes, rng);
            let rivals = all.into_iter().take(2).map(Follower::Node);
            rivals.map(AdminFault::Campaign).collect()
        }
    }
}

pub(super) fn planned(at_ms: u64, for_ms: u64, fault: Fault) -> PlannedFault {
    PlannedFault {
        id: 0,
        at_ms,
        for_ms,
        fault,
    }
}
