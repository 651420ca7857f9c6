//! Adds admin commands between faults, to cause elections and membership changes without a crash.
//!
//! ```text
//!   faults     ├── isolate n3 ──┤            ├── kill leader ──┤
//!   commands                      campaign n2, campaign n4        transfer, shrink n5
//! ```
//!
//! Randomized election timeouts make competing candidates rare. Admin commands produce them on
//! demand, and are placed in fault-free intervals so that each can be confirmed.

use rand::{RngExt, rngs::ChaCha8Rng};

use super::{
    nearby::NearbyFaults,
    pace::rest_ms,
    spec::{FINAL_IDLE_MS, PlanSpec, Stream},
};
use crate::{
    fault::{
        AdminFault, CommandTarget, FaultAction, FaultKind, FaultSpec, Follower, MemberChange,
        MemberFault, ScheduledFault, Targets,
    },
    node::Node,
    schedule::FaultPlan,
};

/// The duration of an admin command's fault window.
const FOR_MS: u64 = 1000;
/// The time for which a removed member stays out of the cluster.
const AWAY_MS: u64 = 1500;
/// The smallest cluster from which a member is removed. The rest can make progress even if one of
/// them is slow.
const MEMBERS_MIN: u16 = 4;
/// The time allowed for nodes to recover from the preceding fault.
const REST_MS: u64 = 500;
/// The interval between admin commands.
const INTERVAL_MS: std::ops::Range<u64> = 1500..4000;

/// Adds admin commands to the fault-free intervals of `schedule`. A single-node cluster gets none.
#[must_use]
pub fn with_admin_commands(schedule: FaultPlan, spec: &PlanSpec) -> FaultPlan {
    let mut rng = spec.rng(Stream::Commands);
    let mut faults = schedule.faults;
    let mut commands: Vec<ScheduledFault> = Vec::new();
    let mut at_ms = rng.random_range(INTERVAL_MS);
    let (mut nearby, mut is_first) = (NearbyFaults::new(&faults), true);
    while spec.nodes > 1 && at_ms + FOR_MS + FINAL_IDLE_MS <= spec.time_ms {
        let busy = nearby
            .at(at_ms)
            .filter(|fault| blocks_command(fault, at_ms));
        if let Some(over_ms) = busy.map(|fault| fault.heal_ms() + REST_MS).max() {
            at_ms = over_ms.max(at_ms + 1);
            continue;
        }
        let may_leave =
            spec.nodes >= MEMBERS_MIN && at_ms + AWAY_MS + FINAL_IDLE_MS <= spec.time_ms;
        let is_quiet = !nearby.at(at_ms).any(|fault| blocks_removal(fault, at_ms));
        let for_ms = if may_leave && is_quiet && (is_first || rng.random_ratio(1, 3)) {
            is_first = false;
            commands.push(planned(
                at_ms,
                AWAY_MS,
                random_removal(spec.nodes, &mut rng),
            ));
            AWAY_MS
        } else {
            let generated = random_commands(spec.nodes, &mut rng).into_iter();
            commands.extend(
                generated.map(|command| planned(at_ms, FOR_MS, FaultAction::Admin(command))),
            );
            FOR_MS
        };
        at_ms += for_ms + rng.random_range(INTERVAL_MS);
    }
    faults.extend(commands);
    numbered(faults)
}

/// Sorts `faults` by injection time and numbers them from 1.
pub(super) fn numbered(faults: Vec<ScheduledFault>) -> FaultPlan {
    FaultPlan { faults }.numbered()
}

/// Returns true if `fault` could prevent a command at `at_ms` from being accepted or confirmed.
fn blocks_command(fault: &ScheduledFault, at_ms: u64) -> bool {
    let is_near = fault.at_ms < at_ms + FOR_MS + REST_MS && at_ms < fault.heal_ms() + REST_MS;
    is_near && !is_harmless(fault)
}

fn is_harmless(fault: &ScheduledFault) -> bool {
    fault.fault.is_background_latency()
        || matches!(fault.fault.class(), FaultKind::Disk | FaultKind::Clock)
}

/// Returns true if `fault` makes it unsafe to take a node out at `at_ms`, because it is disruptive
/// and is active, has just healed, or starts before the node is back.
pub(super) fn blocks_removal(fault: &ScheduledFault, at_ms: u64) -> bool {
    let is_disruptive = fault.fault.hits_processes() || !is_harmless(fault);
    // A node that exits on a disk error is restarted only after healing, so it needs longer.
    let rest_ms = match fault.fault.class() {
        FaultKind::Disk => rest_ms(&fault.fault),
        _ => REST_MS,
    };
    let begins_before = at_ms + AWAY_MS + 2 * REST_MS;
    let is_near = fault.at_ms < begins_before && at_ms < fault.heal_ms() + rest_ms;
    is_disruptive && is_near
}

/// Generates a fault that removes one member and adds it back when healed.
fn random_removal(nodes: u16, rng: &mut ChaCha8Rng) -> FaultAction {
    let node = Node(rng.random_range(1..=nodes));
    let targets = if rng.random_ratio(1, 3) {
        Targets::Leader
    } else {
        Targets::one(node)
    };
    FaultAction::Member(MemberFault {
        change: MemberChange::Shrink(targets),
        asked: CommandTarget::Leader,
    })
}

/// Generates a step-down, a leadership transfer, or simultaneous campaigns on two nodes.
fn random_commands(nodes: u16, rng: &mut ChaCha8Rng) -> Vec<AdminFault> {
    match rng.random_range(0..4) {
        0 => vec![AdminFault::StepDown],
        1 => vec![AdminFault::Transfer {
            to: Follower::Any,
            asked: CommandTarget::Leader,
        }],
        _ => {
            let all = Node::shuffled(nodes, rng);
            let rivals = all.into_iter().take(2).map(Follower::Node);
            rivals.map(AdminFault::Campaign).collect()
        }
    }
}

pub(super) fn planned(at_ms: u64, for_ms: u64, fault: impl Into<FaultSpec>) -> ScheduledFault {
    ScheduledFault {
        id: 0,
        at_ms,
        for_ms,
        fault: fault.into(),
    }
}
