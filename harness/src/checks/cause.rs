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
use crate::finding::facts::Group;
use crate::verdict::{Exit, Verdict};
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
/// consequences. The first group of each kind precedes the others, so that a hundred stale reads do
/// not hide one lost write. Otherwise, the groups are in order of time.
pub(crate) fn groups(
    verdict: &Verdict,
    diagnoses: &[Diagnosis<'_>],
    witnesses: &Witnesses,
    course: &Course<'_>,
) -> Vec<Group> {
    let mut groups = BTreeMap::new();
    let is_violated = verdict.exit() == Exit::Violated;
    for (position, diagnosis) in diagnoses.iter().enumerate() {
        // A consequence has the kind, the time and the cause of the anomaly that it follows from.
        let root = diagnosis.root.map_or(diagnosis, |index| &diagnoses[index]);
        let scene = Scene::of(root, witnesses, course, verdict.knows_responders());
        let cause = scene
            .as_ref()
            .and_then(|scene| evidence::cause(scene, course));
        let time = scene.map(|scene| match cause {
            Some((_, began)) => began.max(scene.from),
            None => scene.time,
        });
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
        let rank = (Reverse(finding.validity), is_secondary, is_weak);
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
