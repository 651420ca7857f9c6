//! Lists the faults that can have caused an anomaly, and names one of them if evidence ties it to
//! the anomaly. Two kinds of evidence count:
//!
//! - **A node answered without a majority.** Example: n3 is isolated from 5 s to 9 s, and returns
//!   a stale value at 7 s.
//! - **A fault destroyed the data that is missing.** Example: a write is acknowledged, all nodes
//!   lose power, and it is gone.
//!
//! A guess is often wrong, so no fault is named if the evidence points at two.

use super::scene::{Effect, Scene};
use super::witnesses::Witnesses;
use crate::finding::details;
use crate::finding::facts::{Cause, Link};
use crate::timeline::{Fault, Interval, Timeline};
use ordeal_checker::finding::Anomaly;
use ordeal_checker::history::Time;
use ordeal_nemesis::Shape;
use ordeal_nemesis::internal::{ActionSpec, majority};
use std::cmp::Reverse;
use std::path::Path;

/// The number of nearest candidates that reports list, and that of their companions.
const NEAREST_MAX: usize = 3;

/// Returns the ids of the `faults` that were in effect at some time in `window`.
pub(super) fn candidates(window: Interval, faults: &[Fault], witnesses: &Witnesses) -> Vec<u32> {
    let mut ids = Vec::new();
    for fault in faults.iter().filter(|fault| fault.may_have_disturbed()) {
        let Some(mut in_effect) = fault.acting() else {
            continue;
        };
        // A fault outlasts its heal: a restarted node first replays its log, for example. It is in
        // effect until each of its nodes has acknowledged a write again.
        let heal = in_effect.last();
        for node in &fault.targets {
            if let Some(served) = witnesses.next_served(*node, heal) {
                in_effect = in_effect.joined(Interval::at(served));
            }
        }

        if in_effect.overlaps(window) {
            ids.push(fault.id);
        }
    }
    ids
}

/// Returns the ids of the few faults that a report lists, starting with the one of `candidates`
/// that was active nearest to `focus`.
///
/// Faults act together. Example: a slow disk keeps a write from being durable, and a power loss
/// then destroys it. So the list also has the faults that share a round or a moment with the
/// nearest one, if they began within the incident's `window` or before it.
pub(super) fn nearest(
    candidates: &[&Fault],
    focus: Interval,
    window: Interval,
    faults: &[Fault],
    timeline: &Timeline,
) -> Vec<u32> {
    // Among the faults that were active during `focus`, the latest comes first.
    let by_distance = |fault: &&Fault| {
        let distance = fault.acting().map(|acting| acting.distance_to(focus));
        (distance, Reverse(fault.start()))
    };
    let mut listed = candidates.to_vec();
    listed.sort_by_key(by_distance);
    listed.truncate(NEAREST_MAX);
    let Some(&first) = listed.first() else {
        return Vec::new();
    };

    let round = timeline.rounds().find(|it| it.faults.contains(&first.id));
    let mut companions = Vec::new();
    for fault in faults.iter().filter(|fault| fault.may_have_disturbed()) {
        let Some(active) = fault.active() else {
            continue;
        };
        let shares_round = round.is_some_and(|round| round.faults.contains(&fault.id));
        let shares_moment = first.active().is_some_and(|it| it.overlaps(active));
        let is_listed = listed.iter().any(|other| other.id == fault.id);
        if (shares_round || shares_moment) && !is_listed && active.start <= window.last() {
            companions.push(fault);
        }
    }
    companions.sort_by_key(by_distance);
    companions.truncate(NEAREST_MAX);

    Vec::from_iter(listed.into_iter().chain(companions).map(|fault| fault.id))
}

/// Returns the only one of `candidates` that evidence ties to the anomaly of `scene`, in a cluster
/// of `node_count` nodes.
///
/// A partition can be blamed only if the history `knows_responders`: it names the node that
/// answered each operation. Otherwise the client may have turned to a node on the other side.
pub(super) fn cause(
    scene: &Scene<'_>,
    candidates: &[&Fault],
    node_count: usize,
    knows_responders: bool,
) -> Option<Cause> {
    let mut tied = Vec::new();
    for fault in candidates {
        if knows_responders && was_answered_alone(scene, fault, node_count) {
            tied.push((fault.id, Link::AnsweredAlone));
        }
    }

    let destroyers = match scene.effect {
        Effect::Conflict => Vec::new(),
        Effect::Loss { next_survivor } => {
            Vec::from_iter(destroyer_of_write(candidates, next_survivor, node_count))
        }
        Effect::Failure(anomaly) => destroyers_of_files(candidates, anomaly),
    };
    for fault in destroyers {
        // A fault can only have destroyed what was written or served before it.
        if fault.start().is_some_and(|start| start >= scene.began) {
            tied.push((fault.id, Link::Destroyed));
        }
    }

    let [(fault, link)] = &tied[..] else {
        return None;
    };
    Some(Cause {
        fault: *fault,
        link: link.clone(),
    })
}

/// Returns true if a node received and answered one of the operations of `scene` while `fault`
/// separated it from a majority of the `node_count` nodes.
pub(super) fn was_answered_alone(scene: &Scene<'_>, fault: &Fault, node_count: usize) -> bool {
    let Some(active) = fault.active() else {
        return false;
    };
    if !leaves_majority(&fault.as_injected.action, node_count) {
        return false;
    }

    scene.operations.iter().any(|operation| {
        let is_cut_off = operation.node.is_some_and(|it| fault.targets.contains(&it));
        operation.is_ok && is_cut_off && active.covers(operation.during())
    })
}

/// Returns the fault that destroyed a lost write. `next_survivor` is the time of the next similar
/// write that was not lost.
///
/// No record shows which bytes held the write. But a power loss drops only the latest writes, so
/// one that began after a later write had survived is not to blame.
fn destroyer_of_write<'a>(
    candidates: &[&'a Fault],
    next_survivor: Time,
    node_count: usize,
) -> Option<&'a Fault> {
    let mut suspects = candidates.to_vec();
    suspects.retain(|fault| fault.start().is_some_and(|start| start <= next_survivor));
    suspects.retain(|fault| removes_nodes(fault));

    // If a second fault also removed nodes, either may be the cause.
    let [fault] = suspects[..] else {
        return None;
    };
    if fault.lost_data.is_empty() {
        return None; // It destroyed nothing, as with a kill or a partition.
    }
    if fault.targets.len() < majority(node_count) {
        return None; // Another node may have had a copy.
    }
    Some(fault)
}

/// Returns the faults that destroyed data in a file which the failed node's output names.
///
/// A node that fails after a restart may have hit older damage, so the restart alone is no proof.
fn destroyers_of_files<'a>(candidates: &[&'a Fault], failure: &Anomaly) -> Vec<&'a Fault> {
    let failed_nodes = details::nodes(failure);
    let output = failure.details.to_string();

    let mut destroyers = candidates.to_vec();
    destroyers.retain(|fault| fault.lost_data.iter().any(|it| failed_nodes.contains(it)));
    destroyers.retain(|fault| fault.lost_files.iter().any(|it| names_file(&output, it)));
    destroyers
}

/// Returns true if `text` has a path that ends with `file`. A plain word is not a path.
fn names_file(text: &str, file: &str) -> bool {
    let words = text.split(|it: char| it.is_whitespace() || "\"'`\\()[]=,:;".contains(it));
    let mut paths = words.map(|it| it.trim_end_matches('.'));
    paths.any(|path| path.contains(['/', '.']) && Path::new(path).ends_with(file))
}

/// Returns true if `fault` stops its nodes or cuts them off from their peers.
fn removes_nodes(fault: &Fault) -> bool {
    fault.as_injected.action.cuts_off_nodes() || !fault.restarted.is_empty()
}

/// Returns true if `fault` separates its smaller side from a majority of the `node_count` nodes.
pub(super) fn leaves_majority(fault: &ActionSpec, node_count: usize) -> bool {
    let other_side = match fault {
        ActionSpec::Partition(Shape::Isolate(_) | Shape::IsolateLeader) => {
            node_count.saturating_sub(1)
        }
        ActionSpec::Partition(Shape::Halves { left, right }) => left.len().max(right.len()),
        // In a ring, a bridge or a one-way partition, every node still hears from some other.
        _ => 0,
    };
    other_side >= majority(node_count).max(1)
}
