//! Ranks the faults of a run by the evidence that connects them with one anomaly.

use super::Course;
use super::scene::{Effect, Scene};
use crate::evidence::fault_view::{FaultStatus, FaultView, TimeInterval};
use crate::finding::facts::{Cause, Link};
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::{ActionSpec, majority};
use ordeal_nemesis::{PacketEffect, Scope, Shape, Targets};
use std::cmp::Reverse;

/// The time for which a cluster may still be reacting to a fault that has ended, in nanoseconds.
const RECENT_NS: u64 = 3_000_000_000;

/// Returns the fault that stands out in `scene` and its start, if one does.
pub(super) fn cause(scene: &Scene<'_>, course: &Course<'_>) -> Option<(Cause, Time)> {
    let suspects = suspects(scene, course);
    let best_until = |until| best(&suspects, scene, until, course.nodes);
    let at_least = |link, until| best_until(until).filter(|(cause, _)| cause.link >= link);
    // `scene.until` is too early if a transaction only seems to have survived, because it was
    // overwritten. So a later fault counts too, given stronger evidence.
    let later = || at_least(Link::Removed, scene.to);
    at_least(Link::Active, scene.until)
        .or_else(later)
        .or_else(|| best_until(scene.until))
}

/// Returns the faults that can have the effect of `scene`.
fn suspects<'a>(scene: &Scene<'_>, course: &Course<'a>) -> Vec<&'a FaultView> {
    let mut suspects = Vec::from_iter(course.faults);
    suspects.retain(|fault| fault.status != FaultStatus::NoEffect && !is_background(fault));
    if scene.effect != Effect::Loss {
        return suspects;
    }
    // Cutting off its client cannot undo a write that was acknowledged.
    suspects.retain(|fault| !cuts_only_clients(fault));
    let has_destroyed = |fault: &&FaultView| {
        fault.window(Time(u64::MAX)).is_some_and(|window| {
            window.0 <= scene.to && link(fault, window, scene, course.nodes) == Link::Destroyed
        })
    };
    if suspects.iter().any(has_destroyed) {
        suspects.retain(|fault| can_lose_writes(fault, course));
    }
    suspects
}

fn cuts_only_clients(fault: &FaultView) -> bool {
    matches!(
        fault.what.action,
        ActionSpec::Partition(Shape::ClientCut(_))
    )
}

/// Returns true if `fault` can lose an acknowledged write: by destroying it, by ending a process
/// that has it in memory, or by letting a node take over that lacks it.
fn can_lose_writes(fault: &FaultView, course: &Course<'_>) -> bool {
    let has_erased = !fault.lost_data.is_empty() || !fault.restarted.is_empty();
    has_erased || removes(fault) && !has_kept_leader(fault, course)
}

/// Returns true if a node led when `fault` began, and no other took over in reaction to it.
fn has_kept_leader(fault: &FaultView, course: &Course<'_>) -> bool {
    let Some((start, end)) = fault.window(Time(u64::MAX)) else {
        return false;
    };
    let leaders = course
        .observations
        .iter()
        .filter(|seen| seen.role == "leader");
    let Some(leader) = leaders.clone().rfind(|seen| seen.time <= start) else {
        return false;
    };
    let reaction = start.0..=end.0.saturating_add(RECENT_NS);
    let mut later = leaders.filter(|seen| reaction.contains(&seen.time.0));
    later.all(|seen| seen.node == leader.node)
}

/// Returns the best of the `suspects` that began by `until`. Of equals, that is one that removes
/// nodes, and then the one nearest to the first operation.
fn best(
    suspects: &[&FaultView],
    scene: &Scene<'_>,
    until: Time,
    nodes: usize,
) -> Option<(Cause, Time)> {
    let linked = suspects.iter().filter_map(|fault| {
        let window @ (start, end) = fault.window(Time(u64::MAX))?;
        let is_near = start <= until && end.0.saturating_add(RECENT_NS) >= scene.from.0;
        let link = is_near.then(|| link(fault, window, scene, nodes))?;
        let gap = scene.from.clamp(start, end).0.abs_diff(scene.from.0);
        Some((link, removes(fault), Reverse(gap), start, fault.id))
    });
    let linked = Vec::from_iter(linked);
    let &(link, _, _, start, fault) = linked.iter().max()?;
    // A fault that hit none of the involved nodes is named only if it is the sole candidate.
    (link > Link::Elsewhere || linked.len() == 1).then_some((Cause { fault, link }, start))
}

/// Returns true if `fault` only adds latency to the whole network. That widens races, but a network
/// without faults has latency too.
pub(crate) fn is_background(fault: &FaultView) -> bool {
    matches!(&fault.what.action, ActionSpec::Packets(packets)
        if packets.scope == Scope::Around(Targets::All)
            && packets.shaping.effects().eq([PacketEffect::Delay]))
}

/// Returns true if `fault` stops its nodes or cuts them off.
fn removes(fault: &FaultView) -> bool {
    use ActionSpec::{Chase, Gate, Hold, Partition, Pause};
    let cuts = matches!(
        fault.what.action,
        Partition(_) | Chase(_) | Gate(_) | Hold(_) | Pause(_)
    );
    cuts || !fault.restarted.is_empty()
}

/// Returns the strongest connection between `scene` and `fault`, which was active during `window`
/// in a cluster of `nodes` nodes.
fn link(fault: &FaultView, window: TimeInterval, scene: &Scene<'_>, nodes: usize) -> Link {
    let (start, end) = window;
    let is_involved = |node: &String| scene.nodes.is_empty() || scene.nodes.contains(&**node);
    let is_majority = |some: &[String]| some.len() >= majority(nodes);
    let hits_scene = fault.nodes.iter().any(is_involved);
    let is_answered = |&(node, invoked, completed): &(&str, Time, Time)| {
        start <= invoked && completed <= end && fault.nodes.iter().any(|affected| affected == node)
    };
    let restarts_observer = fault
        .restarted
        .iter()
        .any(|restarted| scene.observer == Some(restarted));
    // A node finds damaged data at its start, and so fails only after the fault has ended.
    let has_failed_after_restart = restarts_observer && scene.effect == Effect::NodeFailure;
    if end < scene.from && !has_failed_after_restart {
        return if hits_scene {
            Link::Preceded
        } else {
            Link::Elsewhere
        };
    }
    let interrupts_write =
        scene.effect == Effect::Duplicate && (scene.from..=scene.until).contains(&start);
    if leaves_majority(&fault.what.action, nodes) && scene.answers.iter().any(is_answered) {
        Link::AnsweredAlone
    } else if fault.lost_data.iter().any(is_involved) || is_majority(&fault.lost_data) {
        Link::Destroyed
    } else if is_majority(&fault.restarted) {
        Link::StoppedMajority
    } else if restarts_observer {
        Link::Restarted
    } else if hits_scene && removes(fault) && interrupts_write {
        Link::Interrupted
    } else if hits_scene && removes(fault) {
        Link::Removed
    } else if hits_scene {
        Link::Active
    } else {
        Link::Elsewhere
    }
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
