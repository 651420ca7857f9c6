//! The attempts at one candidate, and the rule that says which of several candidates is the best.
//!
//! Example: a plan of 5 s shows the finding in half of its runs, and one of 8 s in all. Their
//! expected times are 10 s and 8 s. Those are similar, so the one with fewer faults is better.

use super::candidate::{Candidate, PlannedFault, Size};
use super::clues::Clues;
use super::guesses::{guesses, until_violation};
use super::recurrence::Outcome;
use super::reductions::{Proposal, reductions};
use crate::campaign::rate::Rate;
use std::collections::BTreeSet;
use std::time::Duration;

/// The hits after which a candidate needs no further attempts, unless it is verified.
pub(super) const CONFIRMING_HITS: u32 = 2;
/// An expected time is similar to a shorter one up to this factor.
const SIMILAR_FACTOR: f64 = 1.5;
/// The time that is added to each duration, because a change of the machine's load alone can make
/// a short run take that much longer.
const NOISE: Duration = Duration::from_secs(2);

/// The text between the label of a change and the number of repetitions that it was given later.
const LONGER_MARK: &str = ", played ";

/// A candidate, and the results of its attempts.
pub(crate) struct Trial {
    pub(crate) candidate: Candidate,
    /// The change that has led to it.
    pub(super) label: String,
    pub(super) source: Source,
    /// The themes from whose rounds its steps come.
    pub(super) themes: BTreeSet<String>,
    pub(super) size: Size,
    /// The duration of an attempt, until one has ended.
    estimate: Duration,
    /// The attempts that selected it, which may have been lucky.
    pub(super) selection: Attempts,
    /// The fresh attempts that verify it.
    pub(super) verification: Attempts,
    /// The clues of its latest hit.
    pub(super) clues: Option<Clues>,
    /// The changes to it that have not been tried.
    pub(super) untried: Vec<Proposal>,
}

/// The reason why a candidate is tried.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Source {
    /// The original violation suggests it.
    Guess,
    /// It has more repetitions than a plan that has shown the finding, but not reliably.
    Longer,
    /// A later incident of the original run suggests it, which may be another bug.
    LaterIncident,
    /// It is the original plan, in case its part up to the violation does not suffice.
    WholePlan,
    /// It is a smaller version of the trial with this index.
    Reduction(usize),
    /// It tests whether the trial with this index needs this fault.
    NeedTest(usize, PlannedFault),
}

/// The results of some attempts.
#[derive(Clone, Copy, Default)]
pub(super) struct Attempts {
    /// The hits among all that have ended.
    pub(super) rate: Rate,
    /// The number that had the finding, but could not have passed without it.
    thin: u32,
    /// The number that were complete, and lacked it.
    pub(super) absent: u32,
    /// The number that have not ended.
    pub(super) active: u32,
    took: Duration,
}

impl Attempts {
    pub(super) fn count(&mut self, outcome: &Outcome, is_hit: bool, took: Duration) {
        self.rate.count(is_hit);
        self.thin += u32::from(matches!(outcome, Outcome::Thin(_)));
        self.absent += u32::from(matches!(outcome, Outcome::Absent));
        self.took = self.took.saturating_add(took);
    }

    pub(super) fn started(self) -> u32 {
        self.rate.runs + self.active
    }
}

impl Trial {
    pub(super) fn new(candidate: Candidate, proposal: &Proposal, source: Source) -> Self {
        let episodes = candidate.plan.faults.episodes().iter();
        Trial {
            themes: episodes.map(|episode| episode.theme.clone()).collect(),
            size: candidate.size(),
            candidate,
            label: proposal.label.clone(),
            source,
            estimate: proposal.duration,
            selection: Attempts::default(),
            verification: Attempts::default(),
            clues: None,
            untried: Vec::new(),
        }
    }

    /// Returns the hits among all its attempts.
    pub(crate) fn rate(&self) -> Rate {
        self.selection.rate + self.verification.rate
    }

    /// Returns true if an attempt had the finding, but could not have passed without it.
    pub(crate) fn was_thin(&self) -> bool {
        self.selection.thin + self.verification.thin > 0
    }

    /// Makes hits of those attempts, which have counted as misses so far.
    pub(super) fn count_thin_runs_as_hits(&mut self) {
        for attempts in [&mut self.selection, &mut self.verification] {
            attempts.rate.hits += attempts.thin;
        }
    }

    pub(super) fn attempts(&mut self, of_verification: bool) -> &mut Attempts {
        if of_verification {
            &mut self.verification
        } else {
            &mut self.selection
        }
    }

    /// Returns true if its latest hit had other facts than the original, though no stable ones.
    pub(crate) fn has_other_facts(&self) -> bool {
        self.clues.as_ref().is_some_and(|it| it.has_other_facts)
    }

    /// Returns the mean duration of an attempt.
    pub(crate) fn duration(&self) -> Duration {
        let took = self.selection.took.saturating_add(self.verification.took);
        took.checked_div(self.rate().runs).unwrap_or(self.estimate)
    }

    /// Adds the changes that the `clues` of a hit suggest. The first hit adds all reductions.
    pub(super) fn learn_from(&mut self, clues: Clues) {
        let candidate = &self.candidate;
        self.untried.insert(0, until_violation(candidate, &clues));

        let faults = &candidate.plan.faults;
        if faults.rounds() + faults.scheduled().len() > 1 {
            self.untried.extend(guesses(&candidate.plan, &clues));
        }
        if self.clues.is_none() {
            self.untried.extend(reductions(candidate, &clues));
        }
        self.clues = Some(clues);
    }

    /// Proposes twice its repetitions.
    pub(super) fn twice_as_long(&self) -> Proposal {
        let main = self.clues.as_ref().map_or(self.duration(), |it| it.main);
        let change = self.label.split(LONGER_MARK).next().unwrap_or_default();
        let repeats = self.candidate.repeats.saturating_mul(2);
        let label = format!("{change}{LONGER_MARK}{repeats} times");
        let unchanged = Proposal::new(label, self.duration() + main, |plan| Some(plan.clone()));
        unchanged.with_repeats(repeats)
    }

    /// Returns the sentence with which the report of its latest hit states the finding.
    pub(crate) fn statement(&self) -> Option<&str> {
        self.clues.as_ref()?.statement.as_deref()
    }

    pub(super) fn score(&self) -> Score {
        self.score_at(self.rate())
    }

    /// Returns the score that it would have if its next attempts confirmed it.
    pub(super) fn hoped_score(&self) -> Score {
        let hits = CONFIRMING_HITS.saturating_sub(self.rate().hits);
        self.score_at(self.rate() + Rate { hits, runs: hits })
    }

    fn score_at(&self, rate: Rate) -> Score {
        // Laplace's rule of succession, so that one hit in one attempt is no certainty.
        let chance = f64::from(rate.hits + 1) / f64::from(rate.runs + 2);
        Score {
            size: self.size,
            chance,
            expected_seconds: (self.duration() + NOISE).as_secs_f64() / chance,
        }
    }
}

/// The values by which trials are compared.
#[derive(Clone, Copy, Debug)]
pub(super) struct Score {
    size: Size,
    /// The estimated probability of a hit.
    chance: f64,
    expected_seconds: f64,
}

/// Returns those of `scores` whose expected time is similar to the shortest.
pub(super) fn among_fastest(scores: &[(usize, Score)]) -> Vec<(usize, Score)> {
    let times = scores.iter().map(|(_, score)| score.expected_seconds);
    let limit = times.fold(f64::INFINITY, f64::min) * SIMILAR_FACTOR;
    let similar = scores.iter().filter(|(_, it)| it.expected_seconds <= limit);
    similar.copied().collect()
}

/// Returns the index that the best of `scores` has. Among the fastest, that is the smallest, and
/// then the most reliable, and then the first.
pub(super) fn best_of(scores: &[(usize, Score)]) -> Option<usize> {
    let best = among_fastest(scores)
        .into_iter()
        .min_by(|(_, one), (_, other)| {
            let by_size = one.size.cmp(&other.size);
            by_size.then(other.chance.total_cmp(&one.chance))
        });
    best.map(|(index, _)| index)
}
