//! Applies today's known findings to the runs that a resumed campaign has already finished.
//!
//! Known findings are the violations that the user has accepted in a `known.toml`. That file may
//! have changed since the runs finished, and it decides whether they fail the campaign.

use crate::campaign::{CaseOutcome, StoredCampaign};
use crate::evaluate::{identify_findings, open_with_findings};
use crate::finding::known::{Date, KnownEntry};
use crate::store::confined;
use std::collections::BTreeMap;

/// The known findings of each target, including those that have expired.
pub(super) type KnownByTarget = BTreeMap<String, Vec<KnownEntry>>;

/// Returns the outcomes of `stored`, updated for the `known` findings. A run with findings whose
/// directory was removed cannot be updated. It is left out, so the campaign repeats it.
pub(super) fn outcomes(stored: &StoredCampaign, known: &KnownByTarget) -> Vec<CaseOutcome> {
    let updated = |outcome: &CaseOutcome| {
        if outcome.findings.is_empty() {
            return Some(outcome.clone());
        }
        let path = confined::inside(&stored.directory, outcome.kept.as_ref()?).ok()?;
        let (opened, mut verdict) = open_with_findings(&path).ok()?;

        let target = &opened.evidence.plan.cluster.target;
        let mut entries = known.get(target)?.clone();
        entries.retain(|entry| !entry.has_expired(&Date::today()));
        identify_findings(&mut verdict, &opened.evidence, &entries);
        Some(outcome.with_verdict(&opened, &verdict))
    };
    stored.outcomes.iter().filter_map(updated).collect()
}
