//! Finds the first illegal result of each object, and counts its later anomalies as consequences.
//!
//! An object is a key, an element of a collection without keys, or else a workload's whole state.
//!
//! The *scene* of an anomaly holds its operations, and the window of time in which the object must
//! have gone wrong. A *root* is a lost or duplicated write, which can explain other anomalies.

use super::scene::Scene;
use super::witnesses::{Witness, Witnesses};
use crate::checks::diagnosis::{Diagnosis, Subject, can_explain};
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::axis::Axis;
use crate::timeline::Timeline;
use ordeal_checker::finding::Validity;
use ordeal_checker::history::Time;
use std::collections::{BTreeMap, BTreeSet};

/// The time within which two missing writes are taken to be part of one rollback, in nanoseconds.
const ROLLBACK_NS: u64 = 1_000_000_000;

/// The anomalies of one object, or a single anomaly that has no object.
pub(super) struct Damage<'a> {
    pub(super) kind: &'a AnomalyKind,
    /// The anomaly that shows it most clearly.
    pub(super) example: &'a Diagnosis<'a>,
    pub(super) scene: Option<Scene<'a>>,
    /// Whether the loss of a write would explain it, although `kind` is no loss.
    pub(super) fits_loss: bool,
    /// The number of the other anomalies.
    pub(super) consequences: usize,
}

/// A workload, and the name of a key or an element in it.
type Object<'a> = (Option<&'a str>, String);

/// A violation in the history.
struct Violation<'a> {
    diagnosis: &'a Diagnosis<'a>,
    scene: Scene<'a>,
    objects: BTreeSet<Object<'a>>,
}

/// The order of violations. The least one of each object becomes its example.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Precedence {
    /// The end of the scene's window, at which a result showed the violation.
    noticed: Time,
    /// False for a loss or a duplicate, which thus precedes other anomalies that the same result
    /// shows. It is the most specific of them.
    is_indirect: bool,
    /// Among the others, consistency precedes durability, because it considers every operation.
    axis: Axis,
    time: Time,
}

/// Returns true if `diagnosis` is a violation that clients saw.
pub(super) fn has_object(diagnosis: &Diagnosis<'_>) -> bool {
    diagnosis.axis.is_about_history() && diagnosis.finding.validity == Validity::Invalid
}

/// Returns the damage that `diagnoses` show. Each of them is counted once.
pub(super) fn by_object<'a>(
    diagnoses: &'a [Diagnosis<'a>],
    witnesses: &'a Witnesses,
    timeline: &Timeline,
) -> Vec<Damage<'a>> {
    let mut all = Vec::new();
    let mut violations = Vec::new();
    for diagnosis in diagnoses {
        match Scene::of(diagnosis, witnesses, timeline) {
            Some(scene) if has_object(diagnosis) => violations.push(Violation {
                diagnosis,
                scene,
                objects: objects(diagnosis, witnesses),
            }),
            scene => all.push(Damage {
                kind: &diagnosis.kind,
                example: diagnosis,
                scene,
                fits_loss: false,
                consequences: 0,
            }),
        }
    }

    // The first violation of each object begins its damage, and the later ones are consequences.
    violations.sort_by_key(precedence);
    let mut roots = Vec::from_iter(&violations);
    roots.retain(|violation| is_loss_or_duplicate(violation));

    // For each damaged object, the position of its damage in `all`.
    let mut damaged: BTreeMap<&Object<'_>, usize> = BTreeMap::new();
    for violation in &violations {
        let objects = &violation.objects;
        match objects.iter().find_map(|object| damaged.get(object)) {
            Some(&position) => all[position].consequences += 1,
            None => {
                damaged.extend(objects.iter().map(|object| (object, all.len())));
                all.push(beginning_with(violation, &roots, witnesses));
            }
        }
    }
    all
}

fn precedence(violation: &Violation<'_>) -> Precedence {
    Precedence {
        noticed: violation.scene.window.to,
        is_indirect: !is_loss_or_duplicate(violation),
        axis: violation.diagnosis.axis,
        time: violation.scene.time,
    }
}

/// Returns true if `violation` can be the root cause of other violations.
fn is_loss_or_duplicate(violation: &Violation<'_>) -> bool {
    let kind = &violation.diagnosis.kind;
    kind.is_loss() || *kind == AnomalyKind::DuplicatedWrite
}

/// Returns the damage whose first illegal result is `first`. If one of the lost or duplicated
/// writes in `roots` explains that result, the damage has the kind of that write.
fn beginning_with<'a>(
    first: &Violation<'a>,
    roots: &[&Violation<'a>],
    witnesses: &Witnesses,
) -> Damage<'a> {
    let mut damage = Damage {
        kind: &first.diagnosis.kind,
        example: first.diagnosis,
        scene: Some(first.scene.clone()),
        fits_loss: false,
        consequences: 0,
    };

    // Take the kind of the earliest root on the same object that can explain `first`, or else that
    // of a loss at the same time. Without either, only note whether a loss would fit.
    let explaining = roots.iter().filter(|root| {
        can_explain(&root.diagnosis.kind, &first.diagnosis.kind)
            && root.scene.began.min(root.scene.window.from) <= first.scene.window.to
    });
    let same_object = (explaining.clone()).filter(|root| !root.objects.is_disjoint(&first.objects));
    if let Some(root) = same_object.min_by_key(|root| root.scene.began) {
        damage.kind = &root.diagnosis.kind;
        damage.scene = Some(root.scene.first_seen_in(&first.scene));
    } else if let Some((write, root)) = rolled_back_write(first, roots, witnesses) {
        damage.kind = &root.diagnosis.kind;
        damage.scene = Some(Scene {
            culprit: Some(write),
            ..first.scene.clone()
        });
    } else if !is_loss_or_duplicate(first) {
        damage.fits_loss = !vanished_writes(first, witnesses).is_empty();
    }
    damage
}

/// Returns a write of `violation` that no read has returned since, and one of `roots` that was lost
/// in the same second.
///
/// The final reads miss a loss that a later write has overwritten. That such a write was lost
/// together with others is an inference, but the only alternative is a second bug that had the same
/// effect in the same second.
fn rolled_back_write<'a, 'r>(
    violation: &Violation<'a>,
    roots: &[&'r Violation<'a>],
    witnesses: &Witnesses,
) -> Option<(&'a Witness, &'r Violation<'a>)> {
    let losses = (roots.iter()).filter(|it| it.diagnosis.kind == AnomalyKind::LostWrite);
    vanished_writes(violation, witnesses)
        .into_iter()
        .find_map(|write| {
            let is_close = |root: &&&Violation<'_>| {
                write.invoked.0.abs_diff(root.scene.began.0) <= ROLLBACK_NS
            };
            Some((write, *losses.clone().find(is_close)?))
        })
}

/// Returns the writes whose loss would explain `violation`, and that no read has returned since.
fn vanished_writes<'a>(violation: &Violation<'a>, witnesses: &Witnesses) -> Vec<&'a Witness> {
    let diagnosis = violation.diagnosis;
    let is_gone = |write: &&Witness| match &diagnosis.proved_by[..] {
        _ if diagnosis.kind.is_loss() => diagnosis.writes.contains(&write.index),
        _ if !can_explain(&AnomalyKind::LostWrite, &diagnosis.kind) => false,
        // Without a proof, any write of the anomaly may be the lost one.
        [] => witnesses.may_be_lost(write, violation.scene.window.to),
        // A proof ends with the operation that the illegal result missed.
        [.., missed] => diagnosis.fits_rollback && write.index == *missed,
    };
    Vec::from_iter(violation.scene.operations.iter().copied().filter(is_gone))
}

/// Returns the objects whose state `diagnosis` shows to be wrong.
fn objects<'a>(diagnosis: &'a Diagnosis<'a>, witnesses: &Witnesses) -> BTreeSet<Object<'a>> {
    let Subject { keys, elements } = Subject::of(diagnosis.anomaly);
    let mut names = Vec::from_iter(keys.iter().map(ToString::to_string));

    // The checks write the key 7 as `k7`.
    let own_key = diagnosis.anomaly.key.as_deref();
    names.extend(own_key.map(|key| key.strip_prefix('k').unwrap_or(key).to_owned()));

    // A transaction is lost or duplicated on all of its keys.
    let writes = diagnosis.writes.iter().filter_map(|it| witnesses.get(*it));
    let written_keys = writes
        .flat_map(|write| &write.written)
        .filter_map(|it| it.key);
    names.extend(written_keys.map(|key| key.to_string()));

    if names.is_empty() {
        names.extend(elements.iter().map(ToString::to_string));
    }
    // The empty name stands for the workload's whole state.
    if names.is_empty() {
        names.push(String::new());
    }

    let workload = diagnosis.finding.workload.as_deref();
    names.into_iter().map(|name| (workload, name)).collect()
}
