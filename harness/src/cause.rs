//! Groups the anomalies of a run by their kind and their likely cause.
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

pub(crate) use scene::{Witnesses, is_loss};

use crate::evidence::Observation;
use crate::facts::Group;
use crate::fault_view::FaultView;
use crate::verdict::{Exit, RECOVERY, Verdict};
use ordeal_checker::history::Time;
use ordeal_checker::verdict::Validity;
use scene::Scene;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The faults and status changes of a run.
pub(crate) struct Course<'a> {
    pub(crate) faults: &'a [FaultView],
    pub(crate) observations: &'a [Observation],
    /// The number of nodes, without spares.
    pub(crate) nodes: usize,
}

/// Returns the groups of the anomalies of `verdict`, in reporting order.
///
/// Violations precede undecided results, and those that decide the exit code precede symptoms. The
/// others are in order of time. Anomalies of valid findings are omitted.
pub(crate) fn groups(verdict: &Verdict, witnesses: &Witnesses, course: &Course<'_>) -> Vec<Group> {
    let mut groups = BTreeMap::new();
    let is_violated = verdict.exit() == Exit::Violated;
    let findings = verdict.all_axes().flat_map(|(name, axis)| {
        let numbered = axis.findings.iter().enumerate();
        numbered.map(move |(index, finding)| (name, index, finding))
    });
    let failed = findings.filter(|(.., finding)| finding.validity > Validity::Valid);
    for (position, (axis, index, finding)) in failed.enumerate() {
        let is_secondary = axis == "coverage" || axis == "progress" && is_violated;
        for (number, anomaly) in finding.anomalies.iter().enumerate() {
            let scene = Scene::of(anomaly, witnesses, course, verdict.knows_responders());
            let cause = scene.as_ref().and_then(|it| evidence::cause(it, course));
            let time = scene.map(|scene| match cause {
                Some((_, began)) => began.max(scene.from),
                None => scene.time,
            });
            // A crash explains a failure to recover, and an unseen message may only be late.
            let is_weak = finding.check == RECOVERY || anomaly.kind == "unseen";
            let rank = (Reverse(finding.validity), is_secondary, is_weak);
            let order = (rank, time.unwrap_or(Time(u64::MAX)), position, number);
            let group = Group {
                axis: axis.to_owned(),
                kind: anomaly.kind.clone(),
                count: 0,
                example: (index, number),
                time,
                cause: cause.map(|(cause, _)| cause),
            };
            let key = (rank, axis, &anomaly.kind, group.cause.map(|it| it.fault));
            let first = groups.entry(key).or_insert_with(|| (order, group.clone()));
            if order < first.0 {
                let count = first.1.count;
                *first = (order, Group { count, ..group });
            }
            first.1.count += 1;
        }
    }
    let mut groups = Vec::from_iter(groups.into_values());
    groups.sort_by_key(|(order, _)| *order);
    groups.into_iter().map(|(_, group)| group).collect()
}
