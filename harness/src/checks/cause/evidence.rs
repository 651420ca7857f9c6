//! Lists the faults that can have caused an incident, and names one if evidence ties it to that.
//!
//! An *incident* is the first anomaly of one object. Its *window* is the time in which the object
//! must have gone wrong, and its *scene* adds the operations involved. Two kinds of evidence count:
//! a node answered while a partition had cut it off, or a fault destroyed the data that is missing.

use super::Course;
use super::damage::Damage;
use super::scene::{Effect, Scene};
use super::witnesses::{Witness, Witnesses};
use crate::evidence::fault_view::{FaultView, TimeInterval};
use crate::finding::facts::{Cause, Incident, Link, Window};
use ordeal_checker::history::Time;
use ordeal_nemesis::Shape;
use ordeal_nemesis::internal::{ActionSpec, majority};
use std::path::Path;

/// Returns the ids of the faults that were in effect at any time during `window`.
///
/// A fault outlasts its heal: it is in effect until each of its nodes has acknowledged a write.
pub(super) fn candidates(window: Window, witnesses: &Witnesses, course: &Course<'_>) -> Vec<u32> {
    let is_in_effect = |fault: &&FaultView| {
        let Some((start, healed)) = interval(fault) else {
            return false;
        };
        let recoveries =
            (fault.nodes.iter()).filter_map(|node| witnesses.next_served(node, healed));
        start <= window.to && recoveries.fold(healed, Time::max) >= window.from
    };

    let effective = (course.faults.iter()).filter(|fault| fault.may_have_disturbed());
    effective.filter(is_in_effect).map(|it| it.id).collect()
}

/// Returns the only candidate of `incident` that evidence ties to its `damage`, if there is one.
///
/// A partition can be blamed only if the history `knows_responders`: it names the node that
/// answered each operation, and not only the node to which the operation was sent.
pub(super) fn cause(
    damage: &Damage<'_>,
    incident: &Incident,
    course: &Course<'_>,
    knows_responders: bool,
) -> Option<Cause> {
    let scene = damage.scene.as_ref()?;
    let faults = course.faults.iter();
    let candidates = Vec::from_iter(faults.filter(|it| incident.candidates.contains(&it.id)));

    let partitions = (candidates.iter().copied())
        .filter(|fault| knows_responders && was_answered_alone(scene, fault, course.nodes))
        .map(|fault| (fault, Link::AnsweredAlone));
    let destructions = destroyers(scene, &candidates, course.nodes).into_iter();
    let mut tied = partitions.chain(destructions.map(|fault| (fault, Link::Destroyed)));

    let (fault, link) = tied.next()?;
    let is_only_one = tied.next().is_none();
    is_only_one.then_some(Cause {
        fault: fault.id,
        link,
    })
}

/// Returns the period in which `fault` was active. That of an unhealed fault never ends.
fn interval(fault: &FaultView) -> Option<TimeInterval> {
    fault.window(Time(u64::MAX))
}

/// Returns true if a node received and answered one of the operations of `scene` while `fault`
/// separated it from a majority of all `nodes`.
pub(super) fn was_answered_alone(scene: &Scene<'_>, fault: &FaultView, nodes: usize) -> bool {
    let Some((start, end)) = interval(fault) else {
        return false;
    };
    let is_alone = |operation: &&Witness| {
        let is_cut_off = (operation.node.iter()).any(|node| fault.nodes.contains(node));
        operation.is_ok && is_cut_off && start <= operation.invoked && operation.completed <= end
    };
    leaves_majority(&fault.what.action, nodes) && scene.operations.iter().any(is_alone)
}

/// Returns the `candidates` that destroyed the data whose absence `scene` shows.
///
/// No record shows which bytes held a write, so the evidence is indirect:
///
/// - A power loss drops the latest writes. It is blamed for a lost write if no later write survived
///   until it began, no other fault removed nodes, and it hit a majority of all `nodes`. If it hit
///   fewer, the others may have had a copy.
/// - A node that fails after a restart may have hit older damage. A fault is blamed only if the
///   node's output names a file that the fault changed.
fn destroyers<'a>(
    scene: &Scene<'_>,
    candidates: &[&'a FaultView],
    nodes: usize,
) -> Vec<&'a FaultView> {
    let mut faults = candidates.to_vec();
    match scene.effect {
        Effect::Conflict => faults.clear(),
        Effect::Loss { next_survivor } => {
            faults.retain(|fault| removes_nodes(fault) && fault.installed <= Some(next_survivor));
            let is_only_fault = faults.len() == 1;
            faults.retain(|fault| is_only_fault && !fault.lost_data.is_empty());
            faults.retain(|fault| fault.nodes.len() >= majority(nodes));
        }
        Effect::Failure(anomaly) => {
            let output = anomaly.details.to_string();
            faults.retain(|fault| fault.lost_data.iter().any(|it| anomaly.nodes.contains(it)));
            faults.retain(|fault| fault.lost_files.iter().any(|it| names_file(&output, it)));
        }
    }

    // A fault can only have destroyed what was written or served before it.
    faults.retain(|fault| fault.installed >= Some(scene.began));
    faults
}

/// Returns true if `text` has a path that ends with `file`. A plain word is not a path.
fn names_file(text: &str, file: &str) -> bool {
    let words = text.split(|it: char| it.is_whitespace() || "\"'`\\()[]=,:;".contains(it));
    let mut paths = words.map(|it| it.trim_end_matches('.'));
    paths.any(|path| path.contains(['/', '.']) && Path::new(path).ends_with(file))
}

/// Returns true if `fault` stops its nodes or cuts them off from their peers.
fn removes_nodes(fault: &FaultView) -> bool {
    fault.what.action.cuts_off_nodes() || !fault.restarted.is_empty()
}

/// Returns true if `fault` separates its smaller side from a majority of all `nodes`.
pub(super) fn leaves_majority(fault: &ActionSpec, nodes: usize) -> bool {
    let other_side = match fault {
        ActionSpec::Partition(Shape::Isolate(_) | Shape::IsolateLeader) => nodes.saturating_sub(1),
        ActionSpec::Partition(Shape::Halves { left, right }) => left.len().max(right.len()),
        _ => 0,
    };
    other_side >= majority(nodes).max(1)
}
