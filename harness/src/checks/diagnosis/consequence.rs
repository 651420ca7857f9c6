//! Links each anomaly that a lost or duplicated write explains to the anomaly of that write.
//!
//! One lost append also makes later reads stale, orders incompatible and dependencies cyclic. Which
//! of those a run shows is a matter of timing, so they must not count as findings of their own.

use super::Diagnosis;
use super::excerpt::Excerpt;
use super::subject::{Subject, written_elements};
use crate::finding::anomaly_kind::AnomalyKind;
use ordeal_checker::history::Time;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The time within which two missing writes are taken to be part of one rollback, in nanoseconds.
const ROLLBACK_NS: u64 = 1_000_000_000;

/// Sets the `root` of each of `diagnoses` that follows from another.
pub(super) fn link(diagnoses: &mut [Diagnosis<'_>], excerpt: &Excerpt) {
    let roots = Roots::of(diagnoses, excerpt);
    for index in 0..diagnoses.len() {
        let diagnosis = &diagnoses[index];
        let mut candidates = roots.named_by(diagnosis, excerpt);
        candidates.extend(roots.on_key_of(diagnosis, diagnoses));
        candidates.extend(
            diagnosis
                .possibly_lost_at
                .and_then(|time| roots.lost_near(time)),
        );
        let explains = |root: &usize| can_explain(&diagnoses[*root].kind, &diagnosis.kind);
        let root = candidates.into_iter().find(explains);
        diagnoses[index].root = root;
    }
}

/// The index of the first diagnosis of a loss or a duplicate, by what it is about.
#[derive(Default)]
struct Roots {
    by_write: BTreeMap<u64, usize>,
    by_element: BTreeMap<String, usize>,
    by_key: BTreeMap<String, usize>,
    /// Only losses, by the time at which their write was invoked.
    by_time: BTreeMap<Time, usize>,
}

impl Roots {
    fn of(diagnoses: &[Diagnosis<'_>], excerpt: &Excerpt) -> Self {
        let mut roots = Roots::default();
        for (index, diagnosis) in diagnoses.iter().enumerate() {
            let is_loss = diagnosis.kind.is_loss();
            if is_loss || diagnosis.kind == AnomalyKind::DuplicatedWrite {
                roots.by_key.entry(key_name(diagnosis)).or_insert(index);
            }
            for write in &diagnosis.writes {
                roots.by_write.entry(*write).or_insert(index);
                let Some(invocation) = excerpt.invocation(*write) else {
                    continue;
                };
                for (key, element) in written_elements(invocation) {
                    let name = element_name(diagnosis, key, element);
                    roots.by_element.entry(name).or_insert(index);
                }
                if is_loss {
                    roots.by_time.entry(invocation.time).or_insert(index);
                }
            }
        }
        roots
    }

    /// Returns the roots whose write or element the anomaly of `diagnosis` names.
    fn named_by(&self, diagnosis: &Diagnosis<'_>, excerpt: &Excerpt) -> Vec<usize> {
        // If a proof names the write that was missed, the other operations are incidental.
        let events = match &diagnosis.missed {
            Some(missed) if is_write(*missed, diagnosis, excerpt) => std::slice::from_ref(missed),
            _ => &diagnosis.anomaly.events[..],
        };
        let by_write = events.iter().filter_map(|event| self.by_write.get(event));
        let mut roots = Vec::from_iter(by_write.copied());
        let subject = Subject::of(diagnosis.anomaly);
        if let [key] = &subject.keys[..] {
            for element in &subject.elements {
                roots.extend(self.by_element.get(&element_name(diagnosis, key, element)));
            }
        }
        roots
    }

    /// Returns a root that alone makes the key of `diagnosis` non-linearizable, unless a proof
    /// shows that the anomaly is about another write.
    fn on_key_of(&self, diagnosis: &Diagnosis<'_>, diagnoses: &[Diagnosis<'_>]) -> Option<usize> {
        let root = *self.by_key.get(&key_name(diagnosis))?;
        let is_about_key = diagnosis.anomaly.key.is_some()
            && AnomalyKind::named(&diagnosis.anomaly.kind) == AnomalyKind::NotLinearizable;
        let is_other_write = diagnosis.missed.is_some() && !diagnoses[root].writes.is_empty();
        (is_about_key && !is_other_write).then_some(root)
    }

    /// Returns the loss of a write of any workload that was invoked close to `time`.
    ///
    /// The final reads of a register miss a loss that a later write has covered. That such a write
    /// was lost together with others is an inference, but the only alternative is a second bug that
    /// struck in the same second and left the same traces.
    fn lost_near(&self, time: Time) -> Option<usize> {
        let from = Time(time.0.saturating_sub(ROLLBACK_NS));
        let to = Time(time.0.saturating_add(ROLLBACK_NS));
        let losses = self.by_time.range(from..=to);
        let nearest = losses.min_by_key(|(invoked, _)| invoked.0.abs_diff(time.0));
        nearest.map(|(_, root)| *root)
    }
}

/// Returns a text that identifies the key of the anomaly of `diagnosis` in its workload.
fn key_name(diagnosis: &Diagnosis<'_>) -> String {
    json!([diagnosis.finding.workload, diagnosis.anomaly.key]).to_string()
}

/// Returns true if `event`, which is on the key of `diagnosis`, is not the invocation of a read.
fn is_write(event: u64, diagnosis: &Diagnosis<'_>, excerpt: &Excerpt) -> bool {
    let mut operations = excerpt.on_key(diagnosis.anomaly).iter();
    operations
        .any(|operation| operation.invocation.index == event && operation.invocation.f != "read")
}

/// Returns a text that identifies `element` at `key` in the workload of `diagnosis`.
fn element_name(diagnosis: &Diagnosis<'_>, key: &Value, element: &Value) -> String {
    json!([diagnosis.finding.workload, key, element]).to_string()
}

/// Returns true if a write of the kind `root`, a loss or a duplicate, can make an anomaly of `kind`
/// appear.
pub(super) fn can_explain(root: &AnomalyKind, kind: &AnomalyKind) -> bool {
    match kind {
        _ if kind.is_loss() => false,
        AnomalyKind::DuplicatedWrite
        | AnomalyKind::ReadOfFailedWrite
        | AnomalyKind::ReadOfUnwrittenValue
        | AnomalyKind::Undecided => false,
        // A transaction that is executed again sees the writes of its first execution.
        AnomalyKind::FutureRead | AnomalyKind::InternalInconsistency => {
            *root == AnomalyKind::DuplicatedWrite
        }
        _ => true,
    }
}
