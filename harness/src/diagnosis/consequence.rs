//! Links each anomaly that involves a lost or duplicated write to the anomaly of that write.
//!
//! One lost append also makes later reads stale, orders incompatible and dependencies cyclic. Which
//! of those a run shows is a matter of timing, so they must not count as findings of their own.
//! An anomaly is linked only if it names that write or its element. Sharing a key is not enough.

use super::Diagnosis;
use super::excerpt::Excerpt;
use super::subject::{Subject, written_elements};
use crate::anomaly_kind::AnomalyKind;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Sets the `root` of each of `diagnoses` that follows from another.
pub(super) fn link(diagnoses: &mut [Diagnosis<'_>], excerpt: &Excerpt) {
    // The index of the first diagnosis about each write, and about each element.
    let (mut by_write, mut by_element) = (BTreeMap::new(), BTreeMap::new());
    for (index, diagnosis) in diagnoses.iter().enumerate() {
        for write in &diagnosis.writes {
            by_write.entry(*write).or_insert(index);
            let elements = excerpt.invocation(*write).map(written_elements);
            for (key, element) in elements.unwrap_or_default() {
                let name = element_name(diagnosis, key, element);
                by_element.entry(name).or_insert(index);
            }
        }
    }
    for index in 0..diagnoses.len() {
        let diagnosis = &diagnoses[index];
        let mut roots = Vec::new();
        // If a proof names the write that was missed, the other operations are incidental.
        let named = match &diagnosis.missed {
            Some(missed) if is_write(*missed, diagnosis, excerpt) => std::slice::from_ref(missed),
            _ => &diagnosis.anomaly.events[..],
        };
        roots.extend(named.iter().filter_map(|event| by_write.get(event)));
        let subject = Subject::of(diagnosis.anomaly);
        if let [key] = &subject.keys[..] {
            let names = subject.elements.iter();
            let names = names.map(|element| element_name(diagnosis, key, element));
            roots.extend(names.filter_map(|name| by_element.get(&name)));
        }
        let mut roots = roots.into_iter().copied();
        let root = roots.find(|root| can_explain(&diagnoses[*root].kind, &diagnosis.kind));
        diagnoses[index].root = root;
    }
}

/// Returns true if `event`, which is on the key of `diagnosis`, is not the invocation of a read.
fn is_write(event: u64, diagnosis: &Diagnosis<'_>, excerpt: &Excerpt) -> bool {
    let mut operations = excerpt.on_key(diagnosis.anomaly).iter();
    operations.any(|one| one.invocation.index == event && one.invocation.f != "read")
}

/// Returns a text that identifies `element` at `key` in the workload of `diagnosis`.
fn element_name(diagnosis: &Diagnosis<'_>, key: &Value, element: &Value) -> String {
    json!([diagnosis.finding.workload, key, element]).to_string()
}

/// Returns true if a write of the kind `root`, a loss or a duplicate, can make an anomaly of `kind`
/// appear.
fn can_explain(root: &AnomalyKind, kind: &AnomalyKind) -> bool {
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
