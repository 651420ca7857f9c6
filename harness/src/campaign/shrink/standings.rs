//! All trials of a shrink, and what follows from their results: the best plan, and the faults that
//! it needs.

use super::candidate::{Candidate, PlannedFault};
use super::recurrence::{Coverage, Outcome};
use super::trial::{CONFIRMING_HITS, Score, Source, Trial, among_fastest, best_of};
use crate::campaign::rate::Rate;
use std::time::Duration;

/// The index of the trial of the original plan, up to its violation. It is the best until
/// another has recurred.
pub(super) const START: usize = 0;

/// What the user has asked for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Goal {
    /// The percentage of runs in which the finding must recur.
    pub(crate) rate: u8,
    /// The most runs that select a candidate, and the number that verify it.
    pub(crate) times: u32,
    pub(crate) budget: Option<Duration>,
}

impl Goal {
    /// Returns true if `rate` has too many misses to reach the goal.
    pub(super) fn is_missed_by(self, rate: Rate) -> bool {
        rate.reaches(self.rate, self.times) == Some(false)
    }

    fn is_reached_by(self, rate: Rate) -> bool {
        rate.reaches(self.rate, self.times) == Some(true)
    }
}

/// The trials so far. Other types refer to one by its index.
pub(crate) struct Standings {
    pub(super) goal: Goal,
    pub(super) trials: Vec<Trial>,
    /// The whole plan of the original run.
    pub(super) original: Candidate,
    /// The theme of the round that most likely caused the original violation.
    pub(super) original_theme: Option<String>,
    /// The coverage of that plan. If it is thin, so may the others be.
    pub(super) coverage: Coverage,
}

impl Standings {
    pub(crate) fn trial(&self, index: usize) -> &Trial {
        &self.trials[index]
    }

    /// Counts an attempt of the trial `index`.
    pub(super) fn count(
        &mut self,
        index: usize,
        is_verification: bool,
        outcome: &Outcome,
        took: Duration,
    ) {
        // The original run ended early, so this attempt is the first to show its plan's coverage.
        if index == START && self.coverage == Coverage::Unknown {
            match outcome {
                Outcome::Hit(_) => self.coverage = Coverage::Enough,
                Outcome::Thin(_) => {
                    self.coverage = Coverage::Thin;
                    self.trials
                        .iter_mut()
                        .for_each(Trial::count_thin_runs_as_hits);
                }
                _ => {}
            }
        }

        let is_hit = match outcome {
            Outcome::Hit(_) => true,
            Outcome::Thin(_) => self.coverage == Coverage::Thin,
            _ => false,
        };
        let attempts = self.trials[index].attempts(is_verification);
        attempts.count(outcome, is_hit, took);
    }

    // The best plan.

    /// Returns the index of the best trial so far, from which the search goes on.
    pub(crate) fn best(&self) -> usize {
        best_of(&self.scores(|index| self.is_eligible(index))).unwrap_or(START)
    }

    /// Returns the index of the best trial that has had any hit.
    pub(crate) fn closest(&self) -> usize {
        best_of(&self.scores(|index| self.trials[index].rate().hits > 0)).unwrap_or(START)
    }

    /// Returns the index of the best trial that has enough hits to be handed over, if any has.
    pub(crate) fn result(&self) -> Option<usize> {
        let is_proved = |index: usize| self.goal.is_reached_by(self.trials[index].rate());
        let is_confirmed = |index| self.has_enough_hits(index) && self.keeps_rate(index);

        let mut confirmed = self.scores(|index| is_confirmed(index) && self.is_eligible(index));
        if confirmed.is_empty() {
            confirmed = self.scores(is_confirmed);
        }
        let fastest = among_fastest(&confirmed);
        let mut proved = fastest.clone();
        proved.retain(|(index, _)| is_proved(*index));
        best_of(&proved).or_else(|| best_of(&fastest))
    }

    /// Returns true if the trial `index` would be the best, were it and its rivals confirmed.
    pub(super) fn may_win(&self, index: usize) -> bool {
        let rivals = (0..self.trials.len()).filter(|it| *it != index && self.is_eligible(*it));
        let mut scores = Vec::from_iter(rivals.map(|it| (it, self.trials[it].hoped_score())));
        scores.push((index, self.trials[index].hoped_score()));
        best_of(&scores) == Some(index)
    }

    fn scores(&self, is_allowed: impl Fn(usize) -> bool) -> Vec<(usize, Score)> {
        let allowed = (0..self.trials.len()).filter(|index| is_allowed(*index));
        allowed.map(|it| (it, self.trials[it].score())).collect()
    }

    /// Returns true if the trial `index` can be the best.
    ///
    /// Of many candidates with a rare bug, some have one hit by luck. One hit therefore suffices
    /// only for the reduction of a plan that has never missed, and only until the first miss.
    pub(super) fn is_eligible(&self, index: usize) -> bool {
        let has_not_missed = |index: usize| {
            let Rate { hits, runs } = self.trials[index].rate();
            hits > 0 && hits == runs
        };
        let has_reliable_parent = match self.trials[index].source {
            Source::Reduction(parent) => self.has_enough_hits(parent) && has_not_missed(parent),
            _ => false,
        };

        (self.has_enough_hits(index) || (has_reliable_parent && has_not_missed(index)))
            && self.keeps_rate(index)
            && !self.is_too_thin(&self.trials[index])
    }

    fn has_enough_hits(&self, index: usize) -> bool {
        let rate = self.trials[index].rate();
        rate.hits >= CONFIRMING_HITS || self.goal.is_reached_by(rate)
    }

    /// Returns true if `trial` might not pass once the bug is fixed, unlike the original plan.
    pub(super) fn is_too_thin(&self, trial: &Trial) -> bool {
        trial.was_thin() && self.coverage != Coverage::Thin
    }

    /// Returns true if the trial `index` has the required rate, and has not failed a verification.
    fn keeps_rate(&self, index: usize) -> bool {
        let Rate { hits, runs } = self.trials[index].rate();
        hits * 100 >= runs * u32::from(self.goal.rate)
            && !self.goal.is_missed_by(self.trials[index].verification.rate)
    }

    // What can be said of a plan.

    /// Returns the rate to report for the trial `index`, and whether it is from a full set of fresh
    /// runs. Otherwise it includes those that selected the plan, and may be too high.
    pub(crate) fn reported_rate(&self, index: usize) -> (Rate, bool) {
        let fresh = self.trials[index].verification.rate;
        if fresh.runs >= self.goal.times {
            (fresh, true)
        } else {
            (self.trials[index].rate(), false)
        }
    }

    /// Returns true if the trial `index` is smaller than the original, or has fewer repetitions.
    pub(crate) fn is_reduced(&self, index: usize) -> bool {
        let trial = &self.trials[index];
        (trial.size, trial.candidate.repeats) < (self.original.size(), self.original.repeats)
    }

    /// Returns the theme of the original violation, if the trial `index` has none of its rounds.
    pub(crate) fn lost_theme(&self, index: usize) -> Option<&str> {
        let themes = &self.trials[index].themes;
        (self.original_theme.as_deref()).filter(|theme| !themes.contains(*theme))
    }

    /// Returns the faults of the trial `index`, each with whether it has proved necessary.
    pub(crate) fn faults(&self, index: usize) -> Vec<(PlannedFault, bool)> {
        let trial = &self.trials[index];
        let is_necessary = |fault: &PlannedFault| {
            let test = self.need_test(index, fault);
            let absent = test.map_or(0, |test| self.trials[test].selection.absent);
            absent >= self.goal.times
                && are_significant(absent, trial.rate())
                && !self.has_recurred_without(fault)
        };
        let faults = trial.candidate.faults().into_iter();
        faults.map(|it| (it.clone(), is_necessary(&it))).collect()
    }

    /// Returns the index of the trial that tests whether the trial `index` needs `fault`.
    pub(super) fn need_test(&self, index: usize, fault: &PlannedFault) -> Option<usize> {
        let source = Source::NeedTest(index, fault.clone());
        self.trials.iter().position(|trial| trial.source == source)
    }

    pub(super) fn has_recurred_without(&self, fault: &PlannedFault) -> bool {
        let has_finding = |trial: &&Trial| trial.rate().hits > 0 || trial.was_thin();
        let mut with_finding = self.trials.iter().filter(has_finding);
        with_finding.any(|trial| !trial.candidate.faults().contains(fault))
    }
}

/// Returns true if this many `absences` without a fault differ significantly from the `rate` with
/// that fault.
pub(super) fn are_significant(absences: u32, rate: Rate) -> bool {
    let needed = rate.absences_needed(1);
    needed.is_some_and(|needed| absences >= needed)
}
