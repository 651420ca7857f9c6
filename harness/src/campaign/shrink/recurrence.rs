//! Decides whether a run shows the same bug as the original.
//!
//! Example: the original has a stale read at a leader that was cut off. A stale read at a follower
//! has the same *symptom*, but is probably another bug, so it is no recurrence.

use super::clues::{self, Clues};
use crate::campaign::replay::Tally;
use crate::evidence::Evidence;
use crate::finding::facts::{Group, Incident};
use crate::finding::signature::Signature;
use crate::verdict::Verdict;
use ordeal_checker::verdict::Validity;
use std::time::Duration;

/// The finding that a shrink looks for, as its original run shows it.
pub(crate) struct Original {
    symptom: Signature,
    /// The occurrence that the run's report leads with.
    incident: Option<Incident>,
    /// Whether a plan must exercise enough to pass once the bug is fixed. A plan cannot be held to
    /// that if even the original did not.
    needs_coverage: bool,
    pub(super) clues: Clues,
}

/// The meaning of one attempt.
#[derive(Clone, Debug)]
pub(crate) enum Outcome {
    /// The finding recurred.
    Hit(Box<Clues>),
    /// It recurred, but the run was cut short, or exercised too little to pass without the bug.
    Thin,
    /// Its symptom recurred, with other facts.
    Different,
    /// The run was complete, and did not have it.
    Absent,
    /// The run was cut short or tested too little, so its lack of the finding proves nothing.
    Undecided,
}

impl Original {
    pub(crate) fn of(symptom: &Signature, evidence: &Evidence, verdict: &Verdict) -> Self {
        let incident = incidents(verdict, symptom).first().copied();
        Original {
            symptom: symptom.clone(),
            incident: incident.cloned(),
            needs_coverage: !is_thin(verdict),
            clues: Clues::of(evidence, verdict, incident),
        }
    }

    /// Returns the outcome of an attempt and its duration, or `None` if a signal ended it.
    pub(crate) fn judge(
        &self,
        evidence: &Evidence,
        verdict: &Verdict,
    ) -> Option<(Outcome, Duration)> {
        let tally = Tally::of(verdict, &self.symptom);
        let was_capped = evidence.record.is_time_up && !evidence.plan.faults.fills_time();
        let own = incidents(verdict, &self.symptom);
        let alike = own.iter().copied().find(|it| self.is_like(it));

        let outcome = if verdict.signal.is_some() {
            return None;
        } else if tally.rate.hits == 0 && (was_capped || tally.undecided > 0) {
            Outcome::Undecided
        } else if tally.rate.hits == 0 {
            Outcome::Absent
        } else if alike.is_none() && !own.is_empty() {
            Outcome::Different
        } else if was_capped || (self.needs_coverage && is_thin(verdict)) {
            Outcome::Thin
        } else {
            Outcome::Hit(Box::new(Clues::of(evidence, verdict, alike)))
        };
        Some((outcome, clues::duration(evidence, verdict)))
    }

    /// Returns true if no stable fact of `other` contradicts the original incident.
    fn is_like(&self, other: &Incident) -> bool {
        let Some(own) = &self.incident else {
            return true;
        };
        let traits = own.traits.clone().stable_for(&self.symptom.kind);
        let has_other_cause = (own.cause.as_ref().zip(other.cause.as_ref()))
            .is_some_and(|(own, other)| own.link != other.link);
        !traits.contradicts(&other.traits) && !has_other_cause
    }
}

/// Returns the incidents of the kind of `symptom`. The first is that of its finding.
fn incidents<'a>(verdict: &'a Verdict, symptom: &Signature) -> Vec<&'a Incident> {
    let all = verdict.groups.iter().flat_map(Group::incidents);
    let mut own = Vec::from_iter(all.filter(|it| it.anomaly_kind() == symptom.kind));

    // Crashes with different messages share a group, so only their times identify them.
    let mut findings = verdict.findings.iter();
    if let Some(finding) = findings.find(|it| it.signature.repeats(symptom)) {
        own.sort_by_key(|incident| incident.time != finding.time);
    }
    own
}

/// Returns true if the run exercised too little, although no stop, crash or outage kept it from
/// doing more.
fn is_thin(verdict: &Verdict) -> bool {
    verdict.coverage.validity != Validity::Valid
        && verdict.progress.validity != Validity::Invalid
        && verdict.interrupted.is_none()
}
