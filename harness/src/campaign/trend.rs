//! Compares the findings of a campaign with those of an earlier one.

use super::summary::{Group, Summary};
use crate::finding::signature::Signature;
use ordeal_checker::finding::Validity;
use std::fmt;

/// The relation of a finding to an earlier campaign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trend {
    New,
    Recurring,
}

impl fmt::Display for Trend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Trend::New => "new",
            Trend::Recurring => "recurring",
        })
    }
}

impl Group {
    /// Returns true if this is the finding with `symptom` in `target`.
    pub(crate) fn is(&self, target: &str, symptom: &Signature) -> bool {
        self.target == target && self.symptom == *symptom
    }

    /// Returns whether `baseline` had this finding.
    ///
    /// If a known entry covered the symptom then and none does now, it may be another bug. It then
    /// counts as recurring only if a whole signature is the same.
    pub(crate) fn trend(&self, baseline: &Summary) -> Trend {
        let is_same_bug = |old: &Group| {
            let mut signatures = self.signatures.keys();
            let is_no_longer_known = self.known.is_none() && old.known.is_some();
            !is_no_longer_known
                || signatures.any(|signature| old.signatures.contains_key(signature))
        };
        let mut alike = baseline
            .findings()
            .filter(|old| old.is(&self.target, &self.symptom));
        if alike.any(is_same_bug) {
            Trend::Recurring
        } else {
            Trend::New
        }
    }
}

impl Summary {
    /// Returns true if a run of `target` had a finding with exactly this `signature`.
    pub(crate) fn has_signature(&self, target: &str, signature: &Signature) -> bool {
        let mut own = self.findings().filter(|group| group.target == target);
        own.any(|group| group.signatures.contains_key(signature))
    }

    /// Returns the findings of `baseline` that this campaign lacks, although it tested their
    /// target.
    pub(crate) fn no_longer_seen<'a>(&self, baseline: &'a Summary) -> Vec<&'a Group> {
        let is_gone = |old: &&Group| {
            let rows = self.rows.iter().filter(|row| row.target == old.target);
            let mut exits = rows.flat_map(|row| &row.exits);
            let is_tested = exits.any(|exit| exit.validity() != Validity::Unknown);
            is_tested && !self.findings().any(|new| new.is(&old.target, &old.symptom))
        };
        baseline.findings().filter(is_gone).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::sample;

    #[test]
    fn findings_are_new_recurring_or_no_longer_seen() {
        let (cases, outcomes) = sample();
        // Run 2 has a stale read, and run 3 also a lost write.
        let [before, after] = [3, 4].map(|runs| Summary::of(&cases, &outcomes[..runs]));
        let trends = after
            .findings()
            .map(|group| format!("{} {}", group.trend(&before), group.symptom));
        let mut trends = Vec::from_iter(trends);
        trends.sort();
        assert_eq!(trends, ["new lost write", "recurring stale read"]);
        assert!(after.no_longer_seen(&before).is_empty());
        let gone = before.no_longer_seen(&after);
        assert_eq!(gone[0].symptom.to_string(), "lost write");
        let untested = Summary::of(&cases, &outcomes[1..2]);
        assert!(untested.no_longer_seen(&after).is_empty());
    }
}
