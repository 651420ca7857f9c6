//! Compares the findings of a campaign with those of an earlier one.

use super::summary::{Group, Summary};
use crate::finding::signature::Signature;
use ordeal_checker::finding::Validity;
use std::collections::BTreeSet;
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

/// The significance of a finding's absence from a later campaign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Absence {
    /// Every run that had the finding was repeated, with a definite result.
    NoLongerSeen,
    NotRetested,
}

impl Absence {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Absence::NoLongerSeen => "no longer seen",
            Absence::NotRetested => "not retested",
        }
    }
}

impl Group {
    /// Returns true if this is the finding with `symptom` in `target`.
    pub(crate) fn is(&self, target: &str, symptom: &Signature) -> bool {
        self.target == target && (self.symptom.repeats(symptom) || symptom.repeats(&self.symptom))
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

    /// Returns the findings of `baseline` that this campaign lacks, and their significance.
    pub(crate) fn absences<'a>(&self, baseline: &'a Summary) -> Vec<(&'a Group, Absence)> {
        // The hash of a plan changes with the files of its target, so only the names are compared.
        let runs = self.runs.iter();
        let decided = runs.filter(|run| run.ended().validity() != Validity::Unknown);
        let decided = BTreeSet::from_iter(decided.map(|run| &run.case));
        let absence = |old: &'a Group| {
            if old.runs.iter().all(|run| decided.contains(&run.case)) {
                (old, Absence::NoLongerSeen)
            } else {
                (old, Absence::NotRetested)
            }
        };

        let is_absent =
            |old: &&Group| !self.findings().any(|new| new.is(&old.target, &old.symptom));
        baseline.findings().filter(is_absent).map(absence).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::{CaseOutcome, sample};

    #[test]
    fn findings_are_new_or_recurring() {
        let (cases, outcomes) = sample();
        // Run 2 has a stale read, and run 3 also a lost write.
        let [before, after] = [3, 4].map(|runs| Summary::of(&cases, &outcomes[..runs]));
        let trends = after
            .findings()
            .map(|group| format!("{} {}", group.trend(&before), group.symptom));
        let mut trends = Vec::from_iter(trends);
        trends.sort();
        assert_eq!(trends, ["new lost write", "recurring stale read"]);
        assert!(after.absences(&before).is_empty());
    }

    #[test]
    fn finding_is_no_longer_seen_only_if_its_run_was_repeated() {
        let (cases, outcomes) = sample();
        let baseline = Summary::of(&cases, &outcomes);
        // Only run 3 has a lost write.
        let absence = |exit_of_repetition: Option<u8>| {
            let mut repeated = outcomes[..3].to_vec();
            repeated.extend(exit_of_repetition.map(|exit| CaseOutcome {
                exit,
                findings: Vec::new(),
                ..outcomes[3].clone()
            }));
            let absences = Summary::of(&cases, &repeated).absences(&baseline);
            let labels = absences.iter();
            Vec::from_iter(labels.map(|(old, why)| format!("{}: {}", why.label(), old.symptom)))
        };

        assert_eq!(absence(Some(0)), ["no longer seen: lost write"]);
        for exit in [None, Some(2), Some(70)] {
            assert_eq!(absence(exit), ["not retested: lost write"], "{exit:?}");
        }
    }
}
