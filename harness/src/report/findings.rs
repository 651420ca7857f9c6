//! The lines of a verdict that name its distinct findings, and mark the known ones.
//!
//! A finding is *known* if an entry in `known.toml` accepts it, and *new* otherwise. Its *symptom*
//! says what went wrong, such as a stale read, regardless of the workload and the cause.

use crate::finding::signature::Signature;
use crate::verdict::{DistinctFinding, Verdict};
use std::collections::{BTreeMap, BTreeSet};

/// The number of symptoms that [`listed_briefly`] names.
const BRIEF_SYMPTOMS_MAX: usize = 3;

/// Returns the labeled remarks on the findings of `verdict`, and on its limit.
pub(super) fn notes(verdict: &Verdict) -> Vec<(&'static str, String)> {
    let (known, new): (Vec<_>, Vec<_>) = verdict
        .findings
        .iter()
        .partition(|finding| finding.known.is_some());
    let has_several_symptoms = new
        .iter()
        .any(|finding| finding.signature.symptom() != new[0].signature.symptom());
    let mut notes = Vec::new();
    // The new findings are listed to set them apart from known ones, or if they have several
    // symptoms. A single symptom needs no list.
    if !known.is_empty() && !new.is_empty() {
        notes.push(("not known", listed(&new)));
    } else if has_several_symptoms {
        notes.push(("findings", listed(&new)));
    }

    let mut by_reason: BTreeMap<String, Vec<&DistinctFinding>> = BTreeMap::new();
    for finding in known {
        let reason = finding.known.iter().map(ToString::to_string).collect();
        by_reason.entry(reason).or_default().push(finding);
    }
    for (reason, findings) in by_reason {
        notes.push(("known", format!("{} ({reason})", listed(&findings))));
    }

    // An entry is too broad if it accepts a finding only through a less exact message.
    let advice = BTreeSet::from_iter(verdict.findings.iter().filter_map(|finding| {
        let entry = finding.known.as_ref()?;
        entry.narrowing(&finding.signature)
    }));
    notes.extend(advice.into_iter().map(|advice| ("too broad", advice)));

    // A near miss says how a new finding differs from an entry that almost accepts it.
    let near_misses =
        BTreeSet::from_iter(new.iter().filter_map(|finding| finding.near_miss.clone()));
    notes.extend(near_misses.into_iter().map(|text| ("near miss", text)));
    if let Some(limit) = verdict.limit {
        let enough = verdict.sufficient_limit;
        let advice =
            enough.map_or_else(String::new, |it| format!("; --limit {it} should be enough"));
        let text = format!("{limit} left no time for the whole plan{advice}");
        notes.push(("limit", text));
    }
    notes
}

/// Lists each symptom once, with its workloads: `stale read in append, register; lost write in
/// set`.
fn listed(findings: &[&DistinctFinding]) -> String {
    symptoms(findings).join("; ")
}

/// Lists the first symptoms like [`listed`], and counts the others.
pub(super) fn listed_briefly(findings: &[&DistinctFinding]) -> String {
    let mut symptoms = symptoms(findings);
    if symptoms.len() > BRIEF_SYMPTOMS_MAX {
        let others = symptoms.split_off(BRIEF_SYMPTOMS_MAX);
        symptoms.push(format!("and {} more", others.len()));
    }
    symptoms.join("; ")
}

/// Describes each distinct symptom with its workloads, in the order of first occurrence.
fn symptoms(findings: &[&DistinctFinding]) -> Vec<String> {
    let mut symptoms: Vec<(Signature, Vec<&str>)> = Vec::new();
    for DistinctFinding { signature, .. } in findings {
        let symptom = signature.symptom();
        let position = symptoms.iter().position(|(other, _)| *other == symptom);
        let index = position.unwrap_or(symptoms.len());
        if position.is_none() {
            symptoms.push((symptom, Vec::new()));
        }

        let (_, workloads) = &mut symptoms[index];
        if let Some(workload) = signature.workload.as_deref()
            && !workloads.contains(&workload)
        {
            workloads.push(workload);
        }
    }

    let each = symptoms.into_iter().map(|(symptom, workloads)| {
        if workloads.is_empty() {
            symptom.to_string()
        } else {
            format!("{symptom} in {}", workloads.join(", "))
        }
    });
    each.collect()
}
