//! Proposes the narrowest entries that cover the findings of some runs, and that other seeds will
//! not outgrow.
//!
//! Across seeds, the parts of a bug's signature behave differently:
//!
//! - The kind and the message stay the same, so an entry has them.
//! - The likely cause varies, because many faults can trigger one bug.
//! - The workload varies, because each seed pairs the workloads with other faults. An entry names
//!   it only if no other workload seems able to show the bug.
//! - The side effects vary, so an entry covers all of them.

use super::{KnownEntry, side_effects};
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::signature::Signature;
use std::collections::{BTreeMap, BTreeSet};

/// The number of runs that must all show a symptom in the same workload of a mix, before it counts
/// as a property of that workload. If only half of all runs did, five would agree by 3% chance.
const AGREEING_RUNS_MIN: usize = 5;

/// A finding of one run.
#[derive(Clone, Debug)]
pub(crate) struct Observed {
    /// A value that distinguishes the run from others.
    pub(crate) run: usize,
    pub(crate) target: String,
    /// Whether the run had several workloads.
    pub(crate) is_mix: bool,
    pub(crate) signature: Signature,
}

/// Returns one entry for each target and symptom of `observed`, with the signatures that it covers.
/// The entries have the reason, the link, the expiry date and the log pattern of `template`.
pub(crate) fn propose(
    observed: &[Observed],
    template: &KnownEntry,
) -> Vec<(KnownEntry, BTreeSet<Signature>)> {
    let mut by_symptom: BTreeMap<_, Vec<&Observed>> = BTreeMap::new();
    for finding in observed {
        let key = (&finding.target, finding.signature.symptom());
        by_symptom.entry(key).or_default().push(finding);
    }
    by_symptom.retain(|_, alike| {
        !alike
            .iter()
            .all(|observation| is_explained(observation, observed))
    });
    let proposals = by_symptom.into_iter().map(|((target, symptom), alike)| {
        let entry = KnownEntry {
            side_effects: !side_effects(&symptom.kind).is_empty(),
            kind: symptom.kind,
            target: Some(target.clone()),
            message: symptom.message,
            workload: stable_workloads(&alike),
            ..template.clone()
        };
        let signatures = alike.iter().map(|finding| finding.signature.clone());
        (entry, signatures.collect())
    });
    proposals.collect()
}

/// Returns true if `finding` says only that no order explains a history, and is a side effect of
/// another finding of its run and workload. An entry of its own would hide almost any new bug.
fn is_explained(finding: &Observed, observed: &[Observed]) -> bool {
    use AnomalyKind::{NotLinearizable, NotSequential, NotSerializable};
    let Signature { kind, workload, .. } = &finding.signature;
    let explains = |other: &Observed| {
        (other.run, &other.signature.workload) == (finding.run, workload)
            && side_effects(&other.signature.kind).contains(kind)
    };
    [NotLinearizable, NotSequential, NotSerializable].contains(kind)
        && observed.iter().any(explains)
}

/// Returns the workloads to which the findings `alike` are confined, or none if there may be more.
fn stable_workloads(alike: &[&Observed]) -> Vec<String> {
    let workloads = alike
        .iter()
        .map(|observation| observation.signature.workload.clone());
    let Some(workloads) = workloads.collect::<Option<BTreeSet<String>>>() else {
        return Vec::new();
    };
    let runs = BTreeSet::from_iter(alike.iter().map(|observation| observation.run));
    let had_no_choice = alike.iter().all(|observation| !observation.is_mix);
    let runs_agree = workloads.len() == 1 && runs.len() >= AGREEING_RUNS_MIN;
    if had_no_choice || runs_agree {
        workloads.into_iter().collect()
    } else {
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the workloads of the entry for stale reads, of which each run has one.
    fn narrowed(is_mix: bool, workloads: &[&str]) -> Vec<String> {
        let observed = workloads.iter().enumerate().map(|(run, name)| Observed {
            run,
            target: "kv".into(),
            is_mix,
            signature: Signature {
                workload: Some((*name).into()),
                cause: Some("partition".into()),
                ..Signature::of_kind(AnomalyKind::StaleRead)
            },
        });
        let template = KnownEntry::new(AnomalyKind::Crash, "r");
        let mut proposals = propose(&Vec::from_iter(observed), &template);
        let (entry, _) = proposals.pop().unwrap();
        assert!(proposals.is_empty() && entry.cause.is_empty());
        assert_eq!(entry.kind, AnomalyKind::StaleRead);
        entry.workload
    }

    #[test]
    fn undiagnosed_anomaly_gets_an_entry_only_if_nothing_explains_it() {
        let entries = |run_of_undiagnosed| {
            let finding = |run, kind| Observed {
                run,
                target: "kv".into(),
                is_mix: true,
                signature: Signature::of_kind(kind),
            };
            let observed = [
                finding(0, AnomalyKind::StaleRead),
                finding(run_of_undiagnosed, AnomalyKind::NotLinearizable),
            ];
            propose(&observed, &KnownEntry::new(AnomalyKind::Crash, "r")).len()
        };
        assert_eq!((entries(0), entries(1)), (1, 2));
    }

    #[test]
    fn entry_names_a_workload_only_if_seeds_cannot_change_it() {
        assert_eq!(narrowed(false, &["set"]), ["set"]);
        assert_eq!(narrowed(true, &["set"; 5]), ["set"]);
        assert!(narrowed(true, &["set"; 4]).is_empty());
        assert!(narrowed(true, &["set", "set", "set", "set", "append"]).is_empty());
    }
}
