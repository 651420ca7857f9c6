//! Schedules the faults that the random planner does not generate: a target's custom faults, admin
//! operations and upgrades, and the sweeps of crash points and file damage.
//!
//! These are the *declared* faults: they follow from what the target declares or supports, as the
//! [`ClusterModel`] describes it. The user selects them in `--nemesis`, by the name of a custom
//! fault or of one of the `BUILT_IN_NEMESES`.
//!
//! - [`declared_names`] lists the names that the target supports.
//! - [`named_bursts`] fills a given time with the faults of the selected names.
//! - [`declared_bursts`] takes no names, and has each declared fault once, except for the sweeps.
//!
//! The results are [`Burst`]s: groups of overlapping faults, each with the fault-free time after
//! it. A *sweep* repeats one kind of fault at many places. A *crash point* is the moment before or
//! after a disk operation.

use std::{collections::BTreeSet, ops::RangeInclusive};

use rand::{RngExt, SeedableRng, rngs::ChaCha8Rng};

use super::{
    groups::{Burst, in_turn},
    spec::Stream,
};
use crate::{
    backend::AdminCommandKind,
    fault::{ClusterModel, FaultSpec, Targets},
    text::spaced,
    topology::minority,
};

/// The time that a schedule allows for a custom fault, and for each restart of an upgrade.
const FAULT_MS: u64 = 2000;
/// The time for which an admin command counts as an active fault.
const COMMAND_MS: u64 = 1000;
/// The time for which a sweep waits for a crash point before it restarts the nodes.
const POINT_MS: u64 = 200;
/// The time from arming a crash point to the command that should lead to it, and from the crash to
/// the next point.
const POINT_REST_MS: u64 = 20;

/// The name of the sweep of crash points.
pub const CRASH_POINTS: &str = "crash-points";
/// The name of the sweep of damage to files.
const FILE_DAMAGE: &str = "file-damage";
/// The fault-free time after each declared fault.
const REST_MS: u64 = 500;

/// A nemesis that this file defines. Unlike a custom fault, it has the same name for every target.
struct BuiltInNemesis {
    /// The name in `--nemesis`.
    name: &'static str,
    summary: &'static str,
    /// Returns the faults for a seed, or none if the cluster does not support the nemesis.
    steps: fn(&ClusterModel, u64) -> Vec<Burst>,
}

const BUILT_IN_NEMESES: [BuiltInNemesis; 3] = [
    BuiltInNemesis {
        name: "upgrade",
        summary: "a rolling upgrade, if the target has an `upgrade` command",
        steps: upgrades,
    },
    BuiltInNemesis {
        name: CRASH_POINTS,
        summary: "kill or cut power at each kind of disk operation, on one node and on all",
        steps: crash_points,
    },
    BuiltInNemesis {
        name: FILE_DAMAGE,
        summary: "flip a bit in one file after another, or truncate it, on a minority of the nodes",
        steps: file_damage,
    },
];

/// Returns the name and a one-line description of each nemesis that this file defines.
pub fn built_in_summaries() -> impl Iterator<Item = (&'static str, &'static str)> {
    BUILT_IN_NEMESES
        .iter()
        .map(|nemesis| (nemesis.name, nemesis.summary))
}

/// Returns the names of the custom faults and built-in nemeses that `model` supports.
pub fn declared_names(model: &ClusterModel) -> Vec<&str> {
    let built_in = BUILT_IN_NEMESES
        .iter()
        .filter(|nemesis| !(nemesis.steps)(model, 0).is_empty());
    let custom = model.custom.keys().map(String::as_str);
    custom.chain(built_in.map(|nemesis| nemesis.name)).collect()
}

/// Returns true if the nemesis `name` is a sweep, which tests many cases in quick succession. It
/// ignores the fault interval, and starts over after its last step.
pub fn is_sweep(name: &str) -> bool {
    [CRASH_POINTS, FILE_DAMAGE].contains(&name)
}

/// Returns each custom fault, admin command and step of an upgrade. The first step of the upgrade
/// comes first and its other steps last, so that the faults between them hit mixed versions.
pub fn declared_bursts(model: &ClusterModel, seed: u64) -> Vec<Burst> {
    let mut bursts = upgrades(model, seed);
    let custom_faults = model
        .custom
        .keys()
        .filter_map(|name| custom(model, name, FAULT_MS));
    let after_first_step = bursts.len().min(1);
    bursts.splice(
        after_first_step..after_first_step,
        custom_faults.chain(admin_operations(model, seed)),
    );
    bursts
}

/// Returns about `time_ms` of bursts for `names`, which are custom faults or built-in nemeses,
/// and take turns. `duration_ms` is the range for the duration of a custom fault, and `interval_ms`
/// for the time after a fault that is not part of a sweep.
pub fn named_bursts(
    model: &ClusterModel,
    names: &BTreeSet<String>,
    (duration_ms, interval_ms): (RangeInclusive<u64>, RangeInclusive<u64>),
    time_ms: u64,
    seed: u64,
) -> Vec<Burst> {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    rng.set_stream(Stream::Declared as u64);

    let mut bursts = Vec::new();
    let mut total_ms = 0;
    for turn in 0.. {
        let count_before = bursts.len();
        for name in names {
            let built_in = BUILT_IN_NEMESES.iter().find(|nemesis| nemesis.name == name);
            let next = match built_in.map(|nemesis| (nemesis.steps)(model, seed)) {
                Some(steps) if is_sweep(name) => steps.into_iter().cycle().nth(turn),
                Some(steps) => steps.into_iter().nth(turn),
                None => custom(model, name, rng.random_range(duration_ms.clone())),
            };

            if let Some(mut burst) = next {
                if !is_sweep(name) {
                    // The burst already ends with `REST_MS`, which counts toward the interval.
                    let interval_ms = rng.random_range(interval_ms.clone());
                    burst.length_ms += interval_ms.saturating_sub(REST_MS);
                }
                total_ms += burst.length_ms;
                bursts.push(burst);
            }
        }

        if bursts.len() == count_before || total_ms >= time_ms {
            break;
        }
    }
    bursts
}

/// Returns the fault `text` as a burst, or `None` if it does not apply to the cluster.
fn burst(model: &ClusterModel, text: &str, for_ms: u64) -> Option<Burst> {
    let fault: FaultSpec = model.parse(text).ok()?;
    fault.check_nodes(0, &model.topology).ok()?;
    let is_supported = fault
        .admin_kind()
        .is_none_or(|kind| model.admin.contains(&kind));
    is_supported.then(|| Burst::single(fault, for_ms, REST_MS))
}

/// Returns the custom fault `name` on the nodes that its declaration selects.
fn custom(model: &ClusterModel, name: &str, for_ms: u64) -> Option<Burst> {
    let nodes = &model.custom.get(name)?.nodes;
    // A small role may have no minority and no followers, so fall back to one node.
    let chosen = |nodes: &str| burst(model, &format!("custom {name} {nodes}"), for_ms);
    chosen(nodes).or_else(|| chosen("one"))
}

/// Returns crashes at crash points that the run has not tested yet, of one node and of all.
///
/// Odd seeds kill and even seeds cut the power. A run does not mix the two, because a data loss
/// that the target permits for one would hide a bug in its handling of the other.
fn crash_points(model: &ClusterModel, seed: u64) -> Vec<Burst> {
    let crash = if seed % 2 == 1 { "kill" } else { "power-loss" };
    let at_point = |nodes: &str, for_ms| {
        let mut burst = burst(model, &format!("{crash} {nodes} at new-point"), for_ms)?;
        burst.length_ms = for_ms + POINT_REST_MS;
        Some(burst)
    };

    // Some points occur only during a command. `that` is the first node to reach a point.
    let commands = commands_to_interrupt(model).into_iter();
    let during_commands = commands.map(|command| {
        let mut crash = at_point("that", COMMAND_MS)?;
        crash.overlay(&command, POINT_REST_MS);
        Some(crash)
    });

    let all_nodes = match model.topology.roles.len() {
        1 => "all".to_owned(),
        _ => format!("all of {}", model.topology.group(None)),
    };
    let crash_of_all = if model.topology.count() > 1 {
        at_point(&all_nodes, POINT_MS)
    } else {
        None
    };

    during_commands
        .chain([at_point("that", POINT_MS), crash_of_all])
        .flatten()
        .collect()
}

/// Returns each custom fault that stops no node, and a compaction or else a snapshot if the target
/// supports one.
fn commands_to_interrupt(model: &ClusterModel) -> Vec<Burst> {
    let mut commands = Vec::new();
    for (name, fault) in &model.custom {
        if !fault.may_stop {
            commands.extend(custom(model, name, POINT_MS));
        }
    }

    let mut compactions = ["compact leader", "snapshot leader"].into_iter();
    commands.extend(compactions.find_map(|text| burst(model, text, POINT_MS)));
    commands
}

/// Returns a bit flip and a truncation in any class of files, on a minority of the default group.
fn file_damage(model: &ClusterModel, seed: u64) -> Vec<Burst> {
    let members = model.topology.members(Some(model.topology.group(None)));
    // A group that has no minority gets one node, which the plan then rejects as unsurvivable.
    let targets = if members.len() > 2 {
        Targets::Minority
    } else {
        Targets::One
    };
    let nodes = spaced(targets.among(&members, None, seed));
    let aimed = |damage| format!("damage {nodes}: {damage} in any-file");
    let faults = ["bit-flip 1", "truncate"].map(aimed);
    let bursts = faults.iter().map(|text| burst(model, text, COMMAND_MS));
    bursts.flatten().collect()
}

/// Returns the upgrade steps of all roles that can be upgraded, with the roles taking turns.
fn upgrades(model: &ClusterModel, _: u64) -> Vec<Burst> {
    let roles = model.upgrades.keys();
    in_turn(roles.map(|role| upgrade_steps(model, role)).collect())
}

/// Returns an upgrade of a minority of `role`, then of the rest, and then a downgrade of one node.
fn upgrade_steps(model: &ClusterModel, role: &str) -> Vec<Burst> {
    let count = model.topology.members(Some(role)).len();
    let first_count = minority(count).max(1);
    let scope = match model.topology.roles.len() {
        1 => String::new(),
        _ => format!(" of {role}"),
    };
    let first_step = if count > 2 {
        "upgrade minority"
    } else {
        "upgrade one"
    };
    // Each step has its notation and the number of nodes that it restarts.
    let steps = [
        (first_step, first_count),
        ("upgrade all", count - first_count),
        ("downgrade one", 1),
    ];
    let steps = steps.into_iter().filter(|(_, restarts)| *restarts > 0);
    let step =
        |(text, restarts)| burst(model, &format!("{text}{scope}"), FAULT_MS * restarts as u64);
    steps.filter_map(step).collect()
}

/// Returns one fault for each supported kind of admin command. The seed varies the membership
/// change.
fn admin_operations(model: &ClusterModel, seed: u64) -> Vec<Burst> {
    let topology = &model.topology;
    let size = topology.members(Some(topology.admin_group())).len();
    let spare = topology.count() + 1;
    let change = match seed % 3 {
        0 if size > 2 => format!("replace one -> n{spare}"),
        1 if size > 2 => "shrink one".to_owned(),
        _ => format!("grow n{spare}"),
    };
    let has_compact = model.admin.contains(&AdminCommandKind::Compact);
    // Each command has the condition under which it applies. A compaction includes a snapshot.
    let commands = [
        (size > 1, "transfer any"),
        (true, "step-down"),
        (size > 1, "campaign any"),
        (!has_compact, "snapshot leader"),
        (true, "compact leader"),
    ];
    let commands = commands.into_iter().filter(|(applies, _)| *applies);
    let commands = commands.map(|(_, text)| burst(model, text, COMMAND_MS));
    let change = burst(model, &change, FAULT_MS);
    commands.chain([change]).flatten().collect()
}
