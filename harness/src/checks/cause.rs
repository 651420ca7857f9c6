//! Turns the anomalies of a run into incidents, and groups those by their workload and symptom.
//!
//! ```text
//!   anomalies ──by object──▶ Damage ──its window──▶ candidates ──evidence──▶ Incident ──▶ Group
//! ```
//!
//! Example: n3 returns the right value of a key at 3 s, and an old one at 6 s and 7 s. That is one
//! incident with one consequence. It came about from 3 s to 6 s, so a kill at 2 s is no suspect.
//!
//! `Damage` holds the anomalies of one object, such as a key. Its *window* is the time in which the
//! object must have gone wrong, and the *candidates* are the faults in effect during that time. An
//! *incident* is the form in which a verdict stores all that.
//!
//! An incident states only what the history and the faults' records prove. It names a cause if
//! evidence ties exactly one fault to it, and otherwise leaves the question to `ordeal shrink`.
//! Nothing here changes a result.

mod damage;
mod evidence;
mod scene;
#[cfg(test)]
mod tests;
mod traits;
mod witnesses;

pub(crate) use witnesses::Witnesses;

use crate::checks::diagnosis::Diagnosis;
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::axis::Axis;
use crate::finding::check::Check;
use crate::finding::details;
use crate::finding::facts::{Group, Incident, Window};
use crate::timeline::{Fault, Interval, Timeline};
use crate::verdict::{Exit, Verdict};
use damage::Damage;
use ordeal_checker::finding::Validity;
use ordeal_checker::history::Time;
use scene::Scene;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The importance of an incident. The least value is reported first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    validity: Reverse<Validity>,
    /// False only for a violated protocol invariant that precedes every anomaly that a client saw.
    /// That is the system's first wrong step, so it is reported first.
    follows_first_step: bool,
    /// Whether another axis decides the exit code.
    is_secondary: bool,
    /// Whether it is a failure to recover, which a crash can explain, or an unseen message, which
    /// may only be late.
    is_weak: bool,
}

/// A group, and the values that decide its position in a report.
struct RankedGroup {
    rank: Rank,
    /// Whether an earlier group of the same rank has the same kind of anomaly.
    repeats_kind: bool,
    group: Group,
}

/// Returns the groups of the anomalies of `verdict`, given their `diagnoses`, in reporting order.
///
/// The groups are ordered by their [`Rank`], and then by time. The first group of each kind
/// precedes the others, so that stale reads in ten workloads do not hide one lost write.
pub(crate) fn groups(
    verdict: &Verdict,
    diagnoses: &[Diagnosis<'_>],
    witnesses: &Witnesses,
    timeline: &Timeline,
) -> Vec<Group> {
    let faults = &Fault::joined(&timeline.faults);
    let damage = damage::by_object(diagnoses, witnesses, timeline);
    let first_noticed = first_noticed_by_a_client(&damage);
    let kinds_without_fault = kinds_before_every_fault(&damage, timeline);
    let knows_responders = verdict.knows_responders();

    let mut ranked = Vec::from_iter(damage.iter().map(|damage| {
        let mut incident = incident(damage, witnesses, faults, timeline, knows_responders);
        if let Some(scene) = &damage.scene
            && !kinds_without_fault.contains(damage.kind)
        {
            let candidates = with_ids(faults, &incident.candidates);
            let cause = |knows| evidence::cause(scene, &candidates, timeline.node_count, knows);
            incident.cause = cause(knows_responders);
            if incident.cause.is_none() && !knows_responders {
                incident.likely_cause = cause(true).map(|cause| cause.fault);
            }
        }
        (rank(damage, verdict, first_noticed), incident)
    }));
    ranked.sort_by_key(|(rank, incident)| (*rank, incident.time.unwrap_or(Time(u64::MAX))));

    // Within each rank, move the groups that repeat a kind behind the others.
    let mut seen_kinds = BTreeSet::new();
    let mut groups = Vec::new();
    for (rank, group) in group_alike(ranked) {
        let is_new_kind = seen_kinds.insert((rank, group.anomaly_kind()));
        groups.push(RankedGroup {
            rank,
            repeats_kind: !is_new_kind,
            group,
        });
    }
    groups.sort_by_key(|ranked| (ranked.rank, ranked.repeats_kind));
    groups.into_iter().map(|ranked| ranked.group).collect()
}

/// Returns the facts about `damage`, without a cause. In `faults`, repetitions are joined.
fn incident(
    damage: &Damage<'_>,
    witnesses: &Witnesses,
    faults: &[Fault],
    timeline: &Timeline,
    knows_responders: bool,
) -> Incident {
    let example = damage.example;
    let scene = damage.scene.as_ref();
    let window = scene.map(|scene| scene.window).or(step_window(example));
    let (mut candidates, mut nearest) = (Vec::new(), Vec::new());
    if let Some(window) = window {
        candidates = evidence::candidates(window.into(), faults, witnesses);
        let focus = scene.map_or(Interval::at(window.to), Scene::focus);
        let suspects = with_ids(faults, &candidates);
        nearest = evidence::nearest(&suspects, focus, window.into(), faults, timeline);
    }

    Incident {
        axis: example.axis,
        kind: example.anomaly.kind.clone(),
        symptom: Some(damage.kind.clone()),
        workload: example.finding.workload.clone(),
        example: example.position,
        is_consequence: example.kind != *damage.kind,
        fits_loss: damage.fits_loss,
        consequences: damage.consequences,
        write: example.writes.first().copied(),
        time: scene.map(|scene| scene.time).or(step_time(example)),
        window,
        candidates,
        nearest,
        likely_cause: None,
        cause: None,
        necessary: None,
        traits: (scene.map(|it| traits::of(it, faults, timeline, knows_responders)))
            .unwrap_or_default(),
        process: scene.and_then(|it| traits::answering_process(it, timeline)),
        statement: None,
    }
}

/// Returns the time of the protocol step that violated an invariant, if `diagnosis` is about one.
fn step_time(diagnosis: &Diagnosis<'_>) -> Option<Time> {
    details::time(diagnosis.anomaly).filter(|_| diagnosis.axis == Axis::Trace)
}

/// Returns the time from the step that a violated invariant contradicts until the wrong step.
fn step_window(diagnosis: &Diagnosis<'_>) -> Option<Window> {
    let to = step_time(diagnosis)?;
    let from = details::since(diagnosis.anomaly).map_or(to, |since| since.min(to));
    Some(Window { from, to })
}

fn with_ids<'a>(faults: &'a [Fault], ids: &[u32]) -> Vec<&'a Fault> {
    Vec::from_iter(faults.iter().filter(|fault| ids.contains(&fault.id)))
}

fn rank(damage: &Damage<'_>, verdict: &Verdict, first_noticed: Option<Time>) -> Rank {
    let Diagnosis { axis, finding, .. } = *damage.example;
    let is_violated = verdict.exit() == Exit::Violated;
    let precedes_clients = |step: Time| first_noticed.is_none_or(|noticed| step <= noticed);

    Rank {
        validity: Reverse(finding.validity),
        follows_first_step: !step_time(damage.example).is_some_and(precedes_clients),
        is_secondary: axis == Axis::Coverage || axis == Axis::Progress && is_violated,
        is_weak: Check::Recovery.produced(finding) || *damage.kind == AnomalyKind::UnseenMessage,
    }
}

/// Groups the `ranked` incidents, and keeps their order.
fn group_alike(ranked: Vec<(Rank, Incident)>) -> Vec<(Rank, Group)> {
    let mut positions = BTreeMap::new();
    let mut lists: Vec<(Rank, Vec<Incident>)> = Vec::new();
    for (rank, incident) in ranked {
        // Incidents of different checks stay apart, except on the axes of consistency and
        // durability, which can show the same symptom. `example.0` is the index of the check's
        // finding.
        let check =
            (!incident.axis.is_about_history()).then_some((incident.axis, incident.example.0));
        let key = (
            rank,
            check,
            incident.workload.clone(),
            incident.anomaly_kind(),
        );

        let position = *positions.entry(key).or_insert(lists.len());
        if position == lists.len() {
            lists.push((rank, Vec::new()));
        }
        lists[position].1.push(incident);
    }

    let group = |(rank, incidents)| Some((rank, Group::of(incidents)?));
    lists.into_iter().filter_map(group).collect()
}

/// Returns the kinds that occurred before the first fault, so that no fault is their cause.
fn kinds_before_every_fault<'a>(
    damage: &[Damage<'a>],
    timeline: &Timeline,
) -> BTreeSet<&'a AnomalyKind> {
    let first_fault = timeline.faults.iter().filter_map(Fault::start).min();
    let is_early = |damage: &&Damage<'_>| {
        (damage.scene.iter()).any(|scene| Some(scene.window.to) < first_fault)
    };
    damage.iter().filter(is_early).map(|it| it.kind).collect()
}

/// Returns when a client first saw a violation. What the nodes report does not count: their logs
/// and their events are read with different delays, so those times give no order.
fn first_noticed_by_a_client(damage: &[Damage<'_>]) -> Option<Time> {
    let seen = damage.iter().filter(|it| damage::has_object(it.example));
    seen.filter_map(|it| Some(it.scene.as_ref()?.window.to))
        .min()
}
