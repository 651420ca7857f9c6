//! Ranks the faults of a run by the evidence that connects them with one anomaly.

use super::Course;
use super::scene::Scene;
use crate::facts::{Cause, Link};
use crate::fault_view::{FaultStatus, FaultView, TimeInterval};
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::{FaultAction, majority};
use ordeal_nemesis::{PacketEffect, Scope, Shape, Targets};
use std::cmp::Reverse;

/// The time for which a cluster may still be reacting to a fault that has ended, in nanoseconds.
const RECENT_NS: u64 = 3_000_000_000;

/// Returns the fault that stands out in `scene` and its start, if one does.
pub(super) fn cause(scene: &Scene<'_>, course: &Course<'_>) -> Option<(Cause, Time)> {
    let strong = |until| best(scene, until, course).filter(|it| it.0.link >= Link::Active);
    // A transaction that only seems to have survived, because it was overwritten, is a false bound.
    let later = || strong(scene.to).filter(|it| it.0.link >= Link::Removed);
    strong(scene.until)
        .or_else(later)
        .or_else(|| best(scene, scene.until, course))
}

/// Returns the best of the faults that began by `until`. Of equals, that is one that removes nodes,
/// and then the one nearest to the first operation.
fn best(scene: &Scene<'_>, until: Time, course: &Course<'_>) -> Option<(Cause, Time)> {
    let faults = course.faults.iter();
    let faults = faults.filter(|it| it.status != FaultStatus::NoEffect && !is_background(it));
    let linked = faults.filter_map(|fault| {
        let window @ (start, end) = fault.window(Time(u64::MAX))?;
        let is_near = start <= until && end.0.saturating_add(RECENT_NS) >= scene.from.0;
        let link = is_near.then(|| link(fault, window, scene, course.nodes))?;
        let gap = scene.from.clamp(start, end).0.abs_diff(scene.from.0);
        Some((link, removes(fault), Reverse(gap), start, fault.id))
    });
    let linked = Vec::from_iter(linked);
    let &(link, _, _, start, fault) = linked.iter().max()?;
    (link > Link::Elsewhere || linked.len() == 1).then_some((Cause { fault, link }, start))
}

/// Returns true if `fault` only adds latency to the whole network. That widens races, but a network
/// without faults has latency too.
fn is_background(fault: &FaultView) -> bool {
    matches!(&fault.what.action, FaultAction::Packets(packets)
        if packets.scope == Scope::Around(Targets::All)
            && packets.shaping.effects().eq([PacketEffect::Delay]))
}

/// Returns true if `fault` stops its nodes or cuts them off.
fn removes(fault: &FaultView) -> bool {
    use FaultAction::{Chase, Hold, Partition, Pause};
    let cuts = matches!(
        fault.what.action,
        Partition(_) | Chase(_) | Hold(_) | Pause(_)
    );
    cuts || !fault.restarted.is_empty()
}

fn link(fault: &FaultView, (start, end): TimeInterval, scene: &Scene<'_>, nodes: usize) -> Link {
    let is_involved = |node: &String| scene.nodes.is_empty() || scene.nodes.contains(&**node);
    let is_majority = |some: &[String]| some.len() >= majority(nodes);
    let is_hit = fault.nodes.iter().any(is_involved);
    let is_answered = |&(node, invoked, completed): &(&str, Time, Time)| {
        start <= invoked && completed <= end && fault.nodes.iter().any(|it| it == node)
    };
    let has_restarted = fault.restarted.iter().any(|it| scene.observer == Some(it));
    // A node finds damaged data at its start, and so fails only after the fault has ended.
    if end < scene.from && !(has_restarted && scene.is_from_node) {
        return if is_hit {
            Link::Preceded
        } else {
            Link::Elsewhere
        };
    }
    if leaves_majority(&fault.what.action, nodes) && scene.answers.iter().any(is_answered) {
        Link::AnsweredAlone
    } else if fault.lost_data.iter().any(is_involved) || is_majority(&fault.lost_data) {
        Link::Destroyed
    } else if is_majority(&fault.restarted) {
        Link::StoppedMajority
    } else if has_restarted {
        Link::Restarted
    } else if is_hit && removes(fault) {
        Link::Removed
    } else if is_hit {
        Link::Active
    } else {
        Link::Elsewhere
    }
}

/// Returns true if `fault` separates its smaller side from a majority of all `nodes`.
pub(super) fn leaves_majority(fault: &FaultAction, nodes: usize) -> bool {
    let other_side = match fault {
        FaultAction::Partition(Shape::Isolate(_) | Shape::IsolateLeader) => nodes.saturating_sub(1),
        FaultAction::Partition(Shape::Halves { left, right }) => left.len().max(right.len()),
        _ => 0,
    };
    other_side >= majority(nodes).max(1)
}
