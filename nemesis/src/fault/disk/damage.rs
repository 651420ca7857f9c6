//! Injection of disk damage. The fault is confirmed if at least one stored byte changed.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use super::DamageFault;
use crate::{
    aim::Aim,
    disk::Disks,
    fault::Damage,
    fault::injection::{
        Failures, FaultContext, FaultResult, HealTimer, Injection, Pending, Restarter,
        at_least_one_ended, each,
    },
    node::Node,
    process::{Lifecycle, State},
    proof::{Confirmation, DamagedNode, Killed},
    text::spaced,
};

/// The maximum age of the status poll from which the current leader is known.
const OBSERVATION_AGE_MAX: Duration = Duration::from_millis(300);

/// The time that a leader gets to bring the undamaged nodes up to date.
const CATCH_UP_TIME: Duration = Duration::from_millis(500);

/// Kills the target nodes, damages their files and starts them again. Healing undoes the damage
/// only on a node that does not keep running with it.
pub(crate) fn inject(pending: Injection<'_, Pending>, fault: &DamageFault) -> FaultResult {
    let context = pending.context;
    let nodes = &pending.targets.nodes;
    let processes = context.processes()?;
    let disks = context.disks()?;

    let action = format!("damage the disk of {}: {}", spaced(nodes), fault.damage);
    let announced = pending.announce(nodes, &action);
    let had_leader = context.current_leader().is_some();
    let kills = each(nodes, |node| processes.kill(node));
    let (killed, mut failures) = at_least_one_ended(kills)?;
    let mut damaged = damage_each(context, disks, killed, fault.damage, &mut failures);

    let mut active = announced.activate();
    if let Some(place) = damaged.place {
        active.record_place(place);
    }
    if had_leader {
        await_catch_up(context, &active.timer, nodes);
    }

    // The nodes run on their damaged disks for the rest of the fault.
    for node in &damaged.nodes {
        match processes.start(node.killed.node) {
            // Recording the process as a hit lets the fault explain its exit.
            Ok(pid) if node.damaged.bytes > 0 => active.hits().record(node.killed.node, pid),
            Ok(_) => {}
            Err(error) => failures.push(error),
        }
    }
    let has_effect = damaged.nodes.iter().any(|node| node.damaged.bytes > 0);
    if has_effect {
        active.confirm(&Confirmation::Damaged {
            nodes: damaged.nodes.clone(),
        });
    }

    active.await_healing();
    for node in &mut damaged.nodes {
        if let Err(reason) = recover(context, processes, disks, node) {
            let state = processes.state(node.killed.node);
            failures.note_healed(matches!(state, State::Running { .. }));
            failures.push(reason);
        }
    }

    let proof = Confirmation::Damaged {
        nodes: damaged.nodes,
    };
    Ok(failures.confirm_if(has_effect, proof, "no stored byte changed"))
}

/// The damage that one fault has done.
#[derive(Default)]
struct DamagedDisks {
    nodes: Vec<DamagedNode>,
    /// The files and the region that were damaged, if the fault has an aim such as `in wal/* tail`.
    place: Option<Aim>,
}

/// Applies `damage` to the disk of each of the `killed` processes.
fn damage_each(
    context: FaultContext<'_>,
    disks: &dyn Disks,
    killed: Vec<Killed>,
    damage: Damage,
    failures: &mut Failures,
) -> DamagedDisks {
    let mut all = DamagedDisks::default();
    for killed in killed {
        let node = killed.node;
        let seed = context.seed_of(node);

        // An aim may leave the files or the region open. The choice made on the first disk is
        // reused for the others, so that all nodes are damaged in the same kind of place.
        let result = match all.place.as_ref().or(context.fault().aim.as_ref()) {
            None => disks.damage(node, damage, seed),
            Some(aim) => match disks.damage_at(node, (damage, aim), seed) {
                Ok((damaged, place)) => {
                    all.place = Some(place);
                    Ok(damaged)
                }
                Err(error) => Err(error),
            },
        };
        if let Err(error) = &result {
            failures.push(error);
        }

        all.nodes.push(DamagedNode {
            killed,
            damaged: result.unwrap_or_default(),
            refused: false,
        });
    }
    all
}

/// Keeps the `damaged` nodes down until the other nodes have a leader and have had time to catch
/// up, or until it is time to heal. A damaged node that came back sooner could elect a lagging node
/// that also lacks the lost entries (see [`crate::planner::atlas`]).
fn await_catch_up(context: FaultContext<'_>, timer: &HealTimer<'_>, damaged: &BTreeSet<Node>) {
    let killed_at = Instant::now();
    let mut led_since: Option<Instant> = None;
    while !timer.is_over() {
        let leader = context.current_leader();
        let has_leader = leader.is_some_and(|node| !damaged.contains(&node));

        match led_since {
            _ if !has_leader => led_since = None,
            Some(since) if since.elapsed() >= CATCH_UP_TIME => return,
            // Until then, the known leader may come from a poll that predates the kill.
            None if killed_at.elapsed() >= OBSERVATION_AGE_MAX => led_since = Some(Instant::now()),
            Some(_) | None => {}
        }
        context.wait_to_poll();
    }
}

/// Waits until the node of `record` serves on its damaged disk and keeps running. If it does not,
/// undoes the damage and restarts it.
fn recover(
    context: FaultContext<'_>,
    processes: &dyn Lifecycle,
    disks: &dyn Disks,
    record: &mut DamagedNode,
) -> Result<(), String> {
    let restarter = Restarter::new(context, processes);
    let node = record.killed.node;

    if let State::Running { pid } = processes.state(node)
        && let Ok(successor) = restarter.await_serving(node, pid, Instant::now())
    {
        let has_exited = restarter.await_exit(node, context.driver.timeouts.refusal);
        if !has_exited {
            record.killed.successor = Some(successor);
            return Ok(());
        }
    }

    // The node exited or did not serve, which is a correct response to a damaged disk.
    record.refused = true;
    if matches!(processes.state(node), State::Running { .. }) {
        processes.kill(node).map_err(|error| error.to_string())?;
    }
    disks.repair(node).map_err(|error| error.to_string())?;
    record.killed.successor = Some(restarter.start_one(node)?);
    Ok(())
}
