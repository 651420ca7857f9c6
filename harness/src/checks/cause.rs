//! Groups the anomalies of a run by their workload, their kind and their likely cause.
//!
//! ```text
//!   anomaly ──its operations──▶ Scene ──the faults' evidence──▶ Cause ──▶ Group
//! ```
//!
//! A cause rests on observations from outside the nodes, so it is a suspicion and not a proof. It
//! never changes a result.

mod evidence;
mod scene;
#[cfg(test)]
mod tests;
mod witnesses;

pub(crate) use evidence::is_background;
pub(crate) use witnesses::Witnesses;

use crate::checks::diagnosis::Diagnosis;
use crate::evidence::Observation;
use crate::evidence::fault_view::FaultView;
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::axis::Axis;
use crate::finding::check::Check;
use crate::finding::details;
use crate::finding::facts::Group;
use crate::verdict::{Exit, Verdict};
use ordeal_checker::finding::Validity;
use ordeal_checker::history::Time;
use scene::Scene;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The faults and status changes of a run.
pub(crate) struct Course<'a> {
    pub(crate) faults: &'a [FaultView],
    pub(crate) observations: &'a [Observation],
    /// The number of nodes, without spares.
    pub(crate) nodes: usize,
}

/// Returns the groups of the anomalies of `verdict`, given their `diagnoses`, in reporting order.
///
/// Violations precede undecided results, and those that decide the exit code precede their
/// consequences. A wrong step comes first, unless a client saw an anomaly before it. The first
/// group of each kind precedes the others, so that a hundred stale reads do not hide one lost
/// write. Otherwise, the groups are in order of time.
pub(crate) fn groups(
    verdict: &Verdict,
    diagnoses: &[Diagnosis<'_>],
    witnesses: &Witnesses,
    course: &Course<'_>,
) -> Vec<Group> {
    let mut groups = BTreeMap::new();
    let is_violated = verdict.exit() == Exit::Violated;

    // A consequence has the kind, the time and the cause of the anomaly that it follows from.
    let root_of = |position: usize| &diagnoses[diagnoses[position].root.unwrap_or(position)];
    let scene_of = |position| {
        let knows_responders = verdict.knows_responders();
        Scene::of(root_of(position), witnesses, course, knows_responders)
    };
    let scenes = Vec::from_iter((0..diagnoses.len()).map(scene_of));
    let first_noticed = first_noticed_by_a_client(diagnoses, &scenes);

    for (position, (diagnosis, scene)) in diagnoses.iter().zip(scenes).enumerate() {
        let root = root_of(position);
        let step_time = details::time(diagnosis.anomaly).filter(|_| diagnosis.axis == Axis::Trace);
        let cause = scene
            .as_ref()
            .and_then(|scene| evidence::cause(scene, course));
        let time = scene.map(|scene| match cause {
            Some((_, began)) => began.max(scene.from),
            None => scene.time,
        });
        let time = time.or(step_time);
        let axis = diagnosis.axis;
        let finding = diagnosis.finding;
        let group = Group {
            axis,
            kind: diagnosis.anomaly.kind.clone(),
            symptom: Some(root.kind.clone()),
            workload: finding.workload.clone(),
            is_consequence: diagnosis.root.is_some(),
            count: 0,
            example: diagnosis.position,
            write: root.writes.first().copied(),
            time,
            cause: cause.map(|(cause, _)| cause),
        };
        let is_secondary = axis == Axis::Coverage || axis == Axis::Progress && is_violated;
        // A crash explains a failure to recover, and an unseen message may only be late.
        let is_weak = group.is_consequence
            || Check::Recovery.produced(finding)
            || root.kind == AnomalyKind::UnseenMessage;
        let is_first_step = step_time.is_some_and(|step| first_noticed.is_none_or(|it| step <= it));
        let rank = (
            Reverse(finding.validity),
            !is_first_step,
            is_secondary,
            is_weak,
        );
        let order = (rank, time.unwrap_or(Time(u64::MAX)), position);
        let fault = group.cause.map(|cause| cause.fault);
        let key = (rank, axis, diagnosis.position.0, &root.kind, fault);
        // The earliest anomaly of a group is its example. The others only add to the count.
        let (first_order, first) = groups.entry(key).or_insert_with(|| (order, group.clone()));
        if order < *first_order {
            let count = first.count;
            *first_order = order;
            *first = Group { count, ..group };
        }
        first.count += 1;
    }
    let mut groups = Vec::from_iter(groups.into_values());
    groups.sort_by_key(|(order, _)| *order);
    let mut seen_kinds = BTreeSet::new();
    let ranked = groups.into_iter().map(|((rank, ..), group)| {
        let is_repeated = !seen_kinds.insert((rank, group.anomaly_kind()));
        ((rank, is_repeated), group)
    });
    let mut ranked = Vec::from_iter(ranked);
    ranked.sort_by_key(|(order, _)| *order);
    ranked.into_iter().map(|(_, group)| group).collect()
}

/// Returns when a client first saw a violation. What the nodes report does not count: their logs
/// and their events are read with different delays, so those times give no order.
fn first_noticed_by_a_client(
    diagnoses: &[Diagnosis<'_>],
    scenes: &[Option<Scene<'_>>],
) -> Option<Time> {
    diagnoses
        .iter()
        .zip(scenes)
        .filter(|(it, _)| it.finding.validity == Validity::Invalid)
        .filter(|(it, _)| matches!(it.axis, Axis::Consistency | Axis::Durability))
        .filter_map(|(_, scene)| Some(scene.as_ref()?.to))
        .min()
}
