//! Chooses the next attempt of a shrink, given the results so far. Attempts may overlap.
//!
//! Each free job gets the first of these that exists:
//!
//! 1. The most promising candidate that may still become the best, if the time that verifies the
//!    best remains afterward.
//! 2. A fresh run of the best, until it has had `--times`.
//! 3. A run of the best without one of its faults, which may prove that fault necessary.

use super::candidate::{Candidate, PlannedFault};
use super::guesses::{guesses, likeliest_round, likeliest_theme, until_violation};
use super::recurrence::{Original, Outcome};
use super::reductions::{Proposal, reductions};
use super::standings::{Goal, START, Standings, are_significant};
use super::trial::{CONFIRMING_HITS, Source, Trial};
use crate::campaign::rate::Rate;
use crate::config::span::Span;
use crate::plan::{Pacing, Plan};
use crate::target::Targets;
use std::time::Duration;

/// The multiple of the best plan's duration after which an attempt is cut short.
const CAP_FACTOR: u32 = 3;
/// The factor by which a plan that tests the need for a fault is longer than the best. That often
/// exposes a fault which only makes the finding more frequent.
const NEED_TEST_FACTOR: u32 = 2;
/// The misses of a plan's reductions after which it must recur once more, in case it was lucky.
const MISSES_PER_RETEST: u32 = 3;

/// One run of a candidate.
pub(crate) struct Attempt {
    /// The index of its trial.
    pub(crate) trial: usize,
    pub(crate) label: String,
    /// The limit on the time of its steps. Only a verification has none, so that it runs exactly
    /// the file that the user gets.
    pub(crate) cap: Option<Span>,
}

/// A candidate that could get the next attempt.
#[derive(Clone, Copy)]
enum Choice {
    /// That of the trial with this index.
    Trial(usize),
    /// The best trial's untried change with this index.
    Untried(usize),
}

/// The state of the search.
pub(crate) struct Search<'a> {
    pub(crate) standings: Standings,
    targets: &'a Targets,
    /// The duration beyond which no plan gets more repetitions.
    longest: Duration,
}

impl<'a> Search<'a> {
    /// Starts from `plan`, whose run had the `original` finding.
    pub(crate) fn new(plan: &Plan, original: &Original, goal: Goal, targets: &'a Targets) -> Self {
        let clues = &original.clues;

        // Only a complete run shows whether its plan exercises enough to pass without the bug.
        let mut whole = Candidate::of(plan.clone());
        whole.plan.phases.stop_on_violation = false;
        let unchanged = Proposal::new("the whole plan", clues.scaled(1.0), |it| Some(it.clone()));

        let cut = until_violation(&whole, clues);
        let mut start = match cut.apply(&whole).filter(|it| it.can_be_run(None, targets)) {
            Some(shorter) => Trial::new(shorter, &cut, Source::Guess),
            None => Trial::new(whole.clone(), &unchanged, Source::Guess),
        };

        // What followed the violation cannot have caused it, so the search starts here.
        let mut own_clues = clues.clone();
        own_clues.main = start.duration().saturating_sub(clues.overhead);
        start.untried = reductions(&start.candidate, &own_clues);
        start.clues = Some(own_clues);

        let standings = Standings {
            goal,
            trials: vec![start],
            original: whole.clone(),
            original_theme: likeliest_theme(plan, clues).map(str::to_owned),
            coverage: original.coverage,
        };
        let mut search = Search {
            standings,
            targets,
            longest: clues.scaled(1.0).saturating_mul(CAP_FACTOR),
        };

        for guess in guesses(plan, clues) {
            search.add(&guess, &whole, START, Source::Guess);
        }
        search.add(&unchanged, &whole, START, Source::WholePlan);
        let later = original.later_clues.iter();
        for guess in later.filter_map(|it| likeliest_round(plan, it)) {
            search.add(&guess, &whole, START, Source::LaterIncident);
        }
        search
    }

    /// Starts an attempt that can end within `time_left`, if any is useful now. `jobs` attempts run
    /// at a time.
    pub(crate) fn next(&mut self, time_left: Option<Duration>, jobs: u16) -> Option<Attempt> {
        let time_left = time_left.unwrap_or(Duration::MAX);
        let best = self.standings.best();

        let for_search = time_left.saturating_sub(self.reserve(best, jobs));
        if let Some(index) = self.most_promising(best, for_search) {
            return Some(self.start(index, Some(self.cap(index, best))));
        }

        if self.lacks_verification(best) && self.trial(best).duration() <= time_left {
            return Some(self.start(best, None));
        }

        let index = self.next_need_test(best, time_left)?;
        Some(self.start(index, Some(self.cap(index, best))))
    }

    /// Ends `attempt` with its outcome and duration, or without if it was canceled.
    pub(crate) fn record(&mut self, attempt: &Attempt, result: Option<(Outcome, Duration)>) {
        let (index, is_verification) = (attempt.trial, attempt.cap.is_none());
        self.standings.trials[index]
            .attempts(is_verification)
            .active -= 1;
        let Some((outcome, took)) = result else {
            return;
        };

        self.standings.count(index, is_verification, &outcome, took);
        if let Outcome::Hit(clues) | Outcome::Thin(clues) = outcome {
            self.standings.trials[index].learn_from(*clues);
        }

        // A plan that shows the finding only sometimes, or exercises too little, may only need
        // more repetitions.
        let trial = self.trial(index);
        let Rate { hits, runs } = trial.rate();
        let is_rare = hits < runs && (hits > 0 || trial.source == Source::Longer);
        if is_rare || self.standings.is_too_thin(trial) {
            let (candidate, longer) = (trial.candidate.clone(), trial.twice_as_long());
            if longer.duration <= self.longest {
                self.add(&longer, &candidate, index, Source::Longer);
            }
        }
    }

    /// Returns true if an attempt is in progress whose result may still matter.
    pub(crate) fn is_waiting(&self) -> bool {
        let best = self.standings.best();
        let mut trials = self.standings.trials.iter().enumerate();
        trials.any(|(index, trial)| {
            let is_active = trial.selection.active + trial.verification.active > 0;
            let tests_best = matches!(trial.source, Source::NeedTest(tested, _) if tested == best);
            is_active && (index == best || tests_best || self.standings.may_win(index))
        })
    }

    fn trial(&self, index: usize) -> &Trial {
        self.standings.trial(index)
    }

    fn start(&mut self, index: usize, cap: Option<Span>) -> Attempt {
        let trial = &mut self.standings.trials[index];
        trial.attempts(cap.is_none()).active += 1;
        Attempt {
            trial: index,
            label: cap.map_or("the best plan", |_| &trial.label).to_owned(),
            cap,
        }
    }

    // The division of the time.

    /// Returns the cap for the trial `index`. Until some plan works, a longer one may be needed.
    fn cap(&self, index: usize, best: usize) -> Span {
        let mut needed = self.trial(best).duration();
        if !self.standings.is_eligible(best) {
            needed = needed.max(self.trial(index).duration());
        }
        let cap = needed.saturating_mul(CAP_FACTOR);
        Span::from_secs(cap.as_secs().saturating_add(1))
    }

    /// Returns the time to keep for verifying the trial `best`, and another if that one fails.
    fn reserve(&self, best: usize, jobs: u16) -> Duration {
        let Goal { times, budget, .. } = self.standings.goal;
        let duration = self.trial(best).duration();
        let most = budget.map_or(Duration::MAX, |budget| budget / 3);
        if duration > most || !self.standings.is_eligible(best) {
            // A verification would hardly succeed, so the time is better spent on the search.
            return Duration::ZERO;
        }

        let turns = times.div_ceil(jobs.max(1).into());
        let plans = if self.lacks_verification(best) { 2 } else { 1 };
        duration.saturating_mul(plans * turns).min(most)
    }

    fn lacks_verification(&self, index: usize) -> bool {
        let (goal, attempts) = (self.standings.goal, self.trial(index).verification);
        attempts.started() < goal.times && !goal.is_missed_by(attempts.rate)
    }

    // The candidates that may become the best.

    /// Returns the index of the trial that deserves the next attempt, which must fit into `time`.
    fn most_promising(&mut self, best: usize, time: Duration) -> Option<usize> {
        let reduction = Source::Reduction(best);
        let mut choices = Vec::new();
        for (index, trial) in self.standings.trials.iter().enumerate() {
            if trial.duration() <= time && self.needs_attempt(index, best) {
                // A first hit is confirmed before anything else, because the search builds on it.
                let promise = match trial.rate() {
                    Rate { hits: 1, runs: 1 } => Some(f64::INFINITY),
                    _ => self.promise(&trial.label, &trial.source, trial.duration()),
                };
                choices.extend(promise.zip(Some(Choice::Trial(index))));
            }
        }
        for (index, proposal) in self.trial(best).untried.iter().enumerate() {
            if proposal.duration <= time {
                let promise = self.promise(&proposal.label, &reduction, proposal.duration);
                choices.extend(promise.zip(Some(Choice::Untried(index))));
            }
        }
        choices.sort_by(|(one, _), (other, _)| other.total_cmp(one));

        let base = self.trial(best).candidate.clone();
        let mut untried = Vec::from_iter(self.standings.trials[best].untried.drain(..).map(Some));
        let chosen = choices.into_iter().find_map(|(_, choice)| {
            let index = match choice {
                Choice::Trial(index) => index,
                Choice::Untried(index) => {
                    self.add(&untried[index].take()?, &base, best, reduction.clone())?
                }
            };
            (self.needs_attempt(index, best) && self.fits_cap(index, best)).then_some(index)
        });
        self.standings.trials[best].untried = untried.into_iter().flatten().collect();
        chosen
    }

    /// Returns false if the trial `index` is a scenario whose fixed waits exceed its cap.
    fn fits_cap(&self, index: usize, best: usize) -> bool {
        let cap = Some(self.cap(index, best));
        self.trial(index).candidate.can_be_run(cap, self.targets)
    }

    /// Returns the hits per second that the change `label` promises after its results on any plan,
    /// or `None` if it has missed too often. An untried change starts with half a hit, so misses
    /// give all changes the same time.
    fn promise(&self, label: &str, source: &Source, duration: Duration) -> Option<f64> {
        let mut rate = Rate::default();
        let mut started = 0;
        for trial in self.standings.trials.iter().filter(|it| it.label == label) {
            rate = rate + trial.selection.rate;
            started += trial.selection.started();
        }
        if rate.hits == 0 && self.standings.goal.is_missed_by(rate) {
            return None;
        }
        let chance = (f64::from(rate.hits) + 0.5) / f64::from(started + 1);
        Some(chance * self.trust_in(source) / duration.as_secs_f64())
    }

    /// Returns the factor for the promise of the candidates of `source`. If a plan's reductions
    /// keep missing, that plan was probably lucky, and other candidates deserve the time.
    fn trust_in(&self, source: &Source) -> f64 {
        match source {
            Source::Longer => 2.0,
            Source::Guess | Source::WholePlan | Source::NeedTest(..) => 1.0,
            Source::LaterIncident => 0.5,
            Source::Reduction(parent) => {
                let Rate { hits, runs } = self.rate_of_reductions(*parent);
                (f64::from(2 * hits + 1) / f64::from(runs + 1)).min(1.0)
            }
        }
    }

    fn rate_of_reductions(&self, parent: usize) -> Rate {
        let trials = self.standings.trials.iter();
        let reductions = trials.filter(|it| it.source == Source::Reduction(parent));
        reductions.fold(Rate::default(), |sum, trial| sum + trial.rate())
    }

    /// Returns true if another attempt would help to decide whether the trial `index` is the best.
    fn needs_attempt(&self, index: usize, best: usize) -> bool {
        let (goal, trial) = (self.standings.goal, self.trial(index));
        let attempts = trial.selection;
        let Rate { hits, runs } = self.rate_of_reductions(index);
        let hits_wanted = CONFIRMING_HITS + (runs - hits) / MISSES_PER_RETEST;
        let is_open = attempts.rate.hits + attempts.active < hits_wanted
            && attempts.started() < goal.times
            && trial.verification.started() == 0
            && !self.standings.is_too_thin(trial)
            && !goal.is_missed_by(attempts.rate);

        // Some candidates are only substitutes for others that have failed.
        let start = self.trial(START);
        let is_wanted = match trial.source {
            Source::LaterIncident => best == START,
            Source::WholePlan => start.was_thin() || goal.is_missed_by(start.rate()),
            _ => true,
        };

        // The estimate of a duration may be wrong, so each smaller version of the best gets a run.
        let is_untried = trial.source == Source::Reduction(best)
            && attempts.started() == 0
            && trial.size < self.trial(best).size;
        is_open && (index == best || is_untried || (is_wanted && self.standings.may_win(index)))
    }

    /// Adds a trial of `base` with the change `proposal`, unless that is invalid or has a trial.
    /// `base` is the candidate of the trial `parent`, or the whole plan.
    fn add(
        &mut self,
        proposal: &Proposal,
        base: &Candidate,
        parent: usize,
        source: Source,
    ) -> Option<usize> {
        let candidate = proposal.apply(base)?;
        let is_new = self
            .standings
            .trials
            .iter()
            .all(|it| it.candidate != candidate);
        let is_needed = is_new || matches!(source, Source::NeedTest(..));
        if !is_needed || !candidate.can_be_run(None, self.targets) {
            return None;
        }

        let mut trial = Trial::new(candidate, proposal, source);
        if trial.candidate.plan.faults.pacing() == Pacing::Steps {
            trial.themes.clone_from(&self.trial(parent).themes);
        }
        self.standings.trials.push(trial);
        Some(self.standings.trials.len() - 1)
    }

    // The tests of which faults the best plan needs.

    /// Returns the index of a trial that lacks one fault of `best`, and needs another attempt.
    fn next_need_test(&mut self, best: usize, time: Duration) -> Option<usize> {
        // Do not start tests that cannot prove anything, even if the verification succeeds.
        let times = self.standings.goal.times;
        let trial = self.trial(best);
        let runs = trial.verification.active;
        if !are_significant(times, trial.rate() + Rate { hits: runs, runs })
            || trial.duration() > time
        {
            return None;
        }

        trial.candidate.faults().into_iter().find_map(|fault| {
            if self.standings.has_recurred_without(&fault) {
                return None;
            }
            let existing = self.standings.need_test(best, &fault);
            let index = existing.or_else(|| self.add_need_test(best, fault))?;

            let attempts = self.trial(index).selection;
            let may_prove = attempts.absent == attempts.rate.runs && attempts.started() < times;
            let fits = self.trial(index).duration() <= time && self.fits_cap(index, best);
            (may_prove && fits).then_some(index)
        })
    }

    fn add_need_test(&mut self, best: usize, fault: PlannedFault) -> Option<usize> {
        let Trial {
            candidate, clues, ..
        } = self.trial(best);
        let clues = clues.as_ref()?;
        let longer = candidate.with_repeats(candidate.repeats * NEED_TEST_FACTOR);

        let mut proposal = Proposal::without(candidate, fault.clone(), clues);
        proposal.label += ", for longer";
        proposal.duration = clues.scaled(NEED_TEST_FACTOR.into());
        self.add(&proposal, &longer, best, Source::NeedTest(best, fault))
    }
}
