//! Chooses the next attempt of a shrink, given the results so far. Attempts may overlap.
//!
//! Each free job gets the first of these that exists:
//!
//! 1. The most promising candidate that may still become the best, if the time that verifies the
//!    best remains afterward.
//! 2. A fresh run of the best, until it has had `--times`.
//! 3. A run of the best without one of its faults, which may prove that fault necessary.

use super::candidate::{Candidate, PlannedFault};
use super::clues::Clues;
use super::guesses::{guesses, likeliest_theme, until_violation};
use super::recurrence::{Original, Outcome};
use super::reductions::{Proposal, reductions};
use super::trial::{CONFIRMING_HITS, Trial, best_of};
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
/// The index of the trial of the original plan, up to its violation.
const START: usize = 0;

/// What the user has asked for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Goal {
    /// The percentage of runs in which the finding must recur.
    pub(crate) rate: u8,
    /// The most runs that select a candidate, and the number that verify it.
    pub(crate) times: u32,
    pub(crate) budget: Option<Duration>,
}

/// One run of a candidate.
pub(crate) struct Attempt {
    /// The index of its trial.
    pub(crate) trial: usize,
    pub(crate) label: String,
    /// The limit on the time of its steps. A verification has none, so that it runs exactly the
    /// file that the user gets.
    pub(crate) cap: Option<Span>,
    is_verification: bool,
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
    goal: Goal,
    targets: &'a Targets,
    trials: Vec<Trial>,
    /// The theme of the round that most likely caused the original violation.
    original_theme: Option<String>,
}

impl<'a> Search<'a> {
    /// Starts from `plan`, whose run had the `original` finding.
    pub(crate) fn new(plan: &Plan, original: &Original, goal: Goal, targets: &'a Targets) -> Self {
        Search::with_clues(plan, &original.clues, goal, targets)
    }

    pub(super) fn with_clues(plan: &Plan, clues: &Clues, goal: Goal, targets: &'a Targets) -> Self {
        // Only a complete run shows whether its plan exercises enough to pass without the bug.
        let mut whole = Candidate::of(plan.clone());
        whole.plan.phases.stop_on_violation = false;

        let cut = until_violation(&whole, clues);
        let shorter = cut.apply(&whole).filter(|it| it.can_be_run(None, targets));
        let mut start = match shorter {
            Some(shorter) => Trial::new(shorter, cut.label, cut.duration),
            None => Trial::new(whole.clone(), "the whole plan".into(), clues.scaled(1.0)),
        };

        // What followed the violation cannot have caused it, so the original run is a hit.
        let mut own_clues = clues.clone();
        own_clues.main = start.estimate.saturating_sub(clues.overhead);
        start.untried = reductions(&start.candidate, &own_clues);
        let hit = Outcome::Hit(Box::default());
        start.selection.count(&hit, start.estimate);
        start.clues = Some(own_clues);

        let mut search = Search {
            goal,
            targets,
            trials: vec![start],
            original_theme: likeliest_theme(plan, clues).map(str::to_owned),
        };
        for guess in guesses(&whole.plan, clues) {
            search.add(&guess, &whole, START);
        }
        search
    }

    // The next attempt.

    /// Starts an attempt that can end within `time_left`, if any is useful now. `jobs` attempts run
    /// at a time.
    pub(crate) fn next(&mut self, time_left: Option<Duration>, jobs: u16) -> Option<Attempt> {
        let time_left = time_left.unwrap_or(Duration::MAX);
        let best = self.best();

        let for_search = time_left.saturating_sub(self.reserve(best, jobs));
        if let Some(index) = self.most_promising(best, for_search) {
            return Some(self.start(index, Some(self.cap(best))));
        }

        let trial = &self.trials[best];
        if self.lacks_verification(trial) && trial.duration() <= time_left {
            return Some(self.start(best, None));
        }

        let index = self.next_need_test(best, time_left)?;
        Some(self.start(index, Some(self.cap(best))))
    }

    /// Returns true if an attempt is in progress whose result may still matter.
    pub(crate) fn is_waiting(&self) -> bool {
        let best = self.best();
        self.trials.iter().enumerate().any(|(index, trial)| {
            let is_active = trial.selection.active + trial.verification.active > 0;
            is_active && (index == best || trial.tests_need_of == Some(best) || self.may_win(index))
        })
    }

    fn start(&mut self, index: usize, cap: Option<Span>) -> Attempt {
        let trial = &mut self.trials[index];
        let is_verification = cap.is_none();
        let label = if is_verification {
            trial.verification.active += 1;
            "the best plan".to_owned()
        } else {
            trial.selection.active += 1;
            trial.label.clone()
        };
        Attempt {
            trial: index,
            label,
            cap,
            is_verification,
        }
    }

    fn cap(&self, best: usize) -> Span {
        let cap = self.trials[best].duration().saturating_mul(CAP_FACTOR);
        Span::from_secs(cap.as_secs().saturating_add(1))
    }

    /// Returns the time to keep for verifying the trial `best`, and another if that one fails.
    fn reserve(&self, best: usize, jobs: u16) -> Duration {
        let trial = &self.trials[best];
        let most = self.goal.budget.map_or(Duration::MAX, |budget| budget / 3);
        if trial.duration() > most {
            // This plan cannot be verified, so the time is better spent on finding a shorter one.
            return Duration::ZERO;
        }
        let turns = self.goal.times.div_ceil(jobs.max(1).into());
        let plans = if self.lacks_verification(trial) { 2 } else { 1 };
        trial.duration().saturating_mul(plans * turns).min(most)
    }

    fn lacks_verification(&self, trial: &Trial) -> bool {
        trial.rate().hits > 0
            && trial.verification.started() < self.goal.times
            && !self.has_missed_rate(trial.verification.rate)
    }

    /// Returns the index of the trial that deserves the next attempt, which must fit into `time`.
    fn most_promising(&mut self, best: usize, time: Duration) -> Option<usize> {
        let cap = self.cap(best);
        let mut choices = Vec::new();
        for (index, trial) in self.trials.iter().enumerate() {
            if trial.duration() <= time && self.needs_attempt(index, best) {
                let promise = self.promise(&trial.label, trial.duration());
                choices.extend(promise.zip(Some(Choice::Trial(index))));
            }
        }
        for (index, proposal) in self.trials[best].untried.iter().enumerate() {
            if proposal.duration <= time {
                let promise = self.promise(&proposal.label, proposal.duration);
                choices.extend(promise.zip(Some(Choice::Untried(index))));
            }
        }
        choices.sort_by(|(one, _), (other, _)| other.total_cmp(one));

        let mut untried = Vec::from_iter(self.trials[best].untried.drain(..).map(Some));
        let candidate = self.trials[best].candidate.clone();
        let chosen = choices.into_iter().find_map(|(_, choice)| {
            let index = match choice {
                Choice::Trial(index) => index,
                Choice::Untried(index) => self.add(&untried[index].take()?, &candidate, best)?,
            };
            // A scenario is invalid if its fixed waits exceed the cap.
            let fits = || (self.trials[index].candidate).can_be_run(Some(cap), self.targets);
            (self.needs_attempt(index, best) && fits()).then_some(index)
        });
        self.trials[best].untried = untried.into_iter().flatten().collect();
        chosen
    }

    /// Returns the hits per second that the change `label` promises after its results on any plan,
    /// or `None` if it has missed too often. An untried change starts with half a hit, so misses
    /// give all changes the same time.
    fn promise(&self, label: &str, duration: Duration) -> Option<f64> {
        let mut rate = Rate::default();
        let mut started = 0;
        for trial in self.trials.iter().filter(|trial| trial.label == label) {
            rate = rate + trial.selection.rate;
            started += trial.selection.started();
        }
        if rate.hits == 0 && self.has_missed_rate(rate) {
            return None;
        }
        let chance = (f64::from(rate.hits) + 0.5) / f64::from(started + 1);
        Some(chance / duration.as_secs_f64())
    }

    /// Returns true if another attempt would help to decide whether the trial `index` is the best.
    fn needs_attempt(&self, index: usize, best: usize) -> bool {
        let trial = &self.trials[index];
        let attempts = trial.selection;
        let is_open = attempts.rate.hits + attempts.active < CONFIRMING_HITS
            && attempts.started() < self.goal.times
            && trial.verification.started() == 0
            && !trial.was_thin()
            && !self.has_missed_rate(attempts.rate);
        is_open && (index == best || self.may_win(index))
    }

    /// Returns true if the trial `index` would be the best, were it and its rivals confirmed.
    fn may_win(&self, index: usize) -> bool {
        let others = self.trials.iter().enumerate();
        let rivals = others.filter(|(other, it)| *other != index && self.is_eligible(it));
        let mut scores = Vec::from_iter(rivals.map(|(other, it)| (other, it.hoped_score())));
        scores.push((index, self.trials[index].hoped_score()));
        best_of(&scores) == Some(index)
    }

    /// Returns the index of a trial that lacks one fault of `best`, and needs another attempt.
    fn next_need_test(&mut self, best: usize, time: Duration) -> Option<usize> {
        // Do not start tests that have too few runs to prove anything.
        let times = self.goal.times;
        let rate = self.trials[best].rate();
        let pending = self.trials[best].verification.active;
        let hoped = rate
            + Rate {
                hits: pending,
                runs: pending,
            };
        if !are_significant(times, hoped) || self.trials[best].duration() > time {
            return None;
        }

        for fault in self.trials[best].candidate.faults() {
            if self.has_recurred_without(&fault) {
                continue;
            }
            let Some(index) = self
                .need_test(best, &fault)
                .or_else(|| self.add_need_test(best, fault))
            else {
                continue;
            };
            let test = &self.trials[index];
            let attempts = test.selection;
            let may_prove = attempts.absent == attempts.rate.runs && attempts.started() < times;
            if may_prove && test.duration() <= time {
                return Some(index);
            }
        }
        None
    }

    fn add_need_test(&mut self, best: usize, fault: PlannedFault) -> Option<usize> {
        let trial = &self.trials[best];
        let clues = trial.clues.as_ref()?;
        let longer = (trial.candidate).with_repeats(trial.candidate.repeats * NEED_TEST_FACTOR);

        let mut proposal = Proposal::without(&trial.candidate, fault, clues);
        proposal.label += ", for longer";
        proposal.duration = clues.scaled(NEED_TEST_FACTOR.into());
        let candidate = proposal.apply(&longer)?;
        if !candidate.can_be_run(Some(self.cap(best)), self.targets) {
            return None;
        }

        let index = self.push(candidate, &proposal, best);
        self.trials[index].tests_need_of = Some(best);
        Some(index)
    }

    /// Adds a trial of `base` with the change `proposal`, unless that is invalid or has a trial.
    fn add(&mut self, proposal: &Proposal, base: &Candidate, parent: usize) -> Option<usize> {
        let candidate = proposal.apply(base)?;
        let is_new = self.trials.iter().all(|it| it.candidate != candidate);
        (is_new && candidate.can_be_run(None, self.targets))
            .then(|| self.push(candidate, proposal, parent))
    }

    fn push(&mut self, candidate: Candidate, proposal: &Proposal, parent: usize) -> usize {
        let mut trial = Trial::new(candidate, proposal.label.clone(), proposal.duration);
        trial.removed.clone_from(&proposal.removed);
        if trial.candidate.plan.faults.pacing() == Pacing::Steps {
            trial.themes.clone_from(&self.trials[parent].themes);
        }
        self.trials.push(trial);
        self.trials.len() - 1
    }

    // The results.

    /// Ends `attempt` with its outcome and duration, or without if it was canceled.
    pub(crate) fn record(&mut self, attempt: &Attempt, result: Option<(Outcome, Duration)>) {
        let trial = &mut self.trials[attempt.trial];
        let attempts = if attempt.is_verification {
            &mut trial.verification
        } else {
            &mut trial.selection
        };
        attempts.active -= 1;
        let Some((outcome, took)) = result else {
            return;
        };
        attempts.count(&outcome, took);

        if let Outcome::Hit(clues) = outcome {
            trial.learn_from(*clues);
        }

        // A plan that shows the finding only sometimes, or exercises too little, may only need
        // more repetitions.
        let Rate { hits, runs } = trial.rate();
        if trial.was_thin() || (1..runs).contains(&hits) {
            let (candidate, longer) = (trial.candidate.clone(), trial.twice_as_long());
            self.add(&longer, &candidate, attempt.trial);
        }
    }

    pub(crate) fn trial(&self, index: usize) -> &Trial {
        &self.trials[index]
    }

    /// Returns the index of the best trial so far, however few its attempts.
    pub(crate) fn best(&self) -> usize {
        let with_hits = || self.best_among(|trial| trial.rate().hits > 0);
        let eligible = self.best_among(|trial| self.is_eligible(trial));
        eligible.or_else(with_hits).unwrap_or(START)
    }

    /// Returns the index of the best trial that has enough hits to be handed over, if any has.
    pub(crate) fn result(&self) -> Option<usize> {
        let Goal { rate, times, .. } = self.goal;
        let has_enough_hits = |trial: &Trial| {
            self.keeps_rate(trial) && self.own_rate(trial).reaches(rate, times) == Some(true)
        };
        let never_thin = self.best_among(|trial| has_enough_hits(trial) && !trial.was_thin());
        never_thin.or_else(|| self.best_among(has_enough_hits))
    }

    fn best_among(&self, is_allowed: impl Fn(&Trial) -> bool) -> Option<usize> {
        let eligible = self
            .trials
            .iter()
            .enumerate()
            .filter(|(_, it)| is_allowed(it));
        best_of(&Vec::from_iter(
            eligible.map(|(index, it)| (index, it.score())),
        ))
    }

    fn is_eligible(&self, trial: &Trial) -> bool {
        self.keeps_rate(trial) && !trial.was_thin()
    }

    /// Returns true if `trial` has the required rate so far, and has not failed its verification.
    fn keeps_rate(&self, trial: &Trial) -> bool {
        let Rate { hits, runs } = trial.rate();
        hits > 0
            && hits * 100 >= runs * u32::from(self.goal.rate)
            && !self.has_missed_rate(trial.verification.rate)
    }

    fn has_missed_rate(&self, rate: Rate) -> bool {
        rate.reaches(self.goal.rate, self.goal.times) == Some(false)
    }

    /// Returns the hits among the attempts of `trial`, without the original run.
    fn own_rate(&self, trial: &Trial) -> Rate {
        let original = u32::from(std::ptr::eq(trial, &raw const self.trials[START]));
        let Rate { hits, runs } = trial.rate();
        Rate {
            hits: hits - original,
            runs: runs - original,
        }
    }

    /// Returns the rate to report for the trial `index`, and whether it is from a full set of fresh
    /// runs. Otherwise it includes those that selected the plan, and may be too high.
    pub(crate) fn reported_rate(&self, index: usize) -> (Rate, bool) {
        let trial = &self.trials[index];
        if trial.verification.rate.runs >= self.goal.times {
            (trial.verification.rate, true)
        } else {
            (self.own_rate(trial), false)
        }
    }

    /// Returns true if the trial `index` is smaller than the original up to its violation.
    pub(crate) fn is_reduced(&self, index: usize) -> bool {
        self.trials[index].size < self.trials[START].size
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

    fn need_test(&self, index: usize, fault: &PlannedFault) -> Option<usize> {
        let mut trials = self.trials.iter();
        trials.position(|it| it.tests_need_of == Some(index) && it.removed.as_ref() == Some(fault))
    }

    fn has_recurred_without(&self, fault: &PlannedFault) -> bool {
        let mut trials = self.trials.iter();
        trials.any(|it| it.removed.as_ref() == Some(fault) && it.selection.with_finding > 0)
    }
}

/// Returns true if this many `absences` in a test of a fault's need differ significantly from the
/// `rate` with the fault.
fn are_significant(absences: u32, rate: Rate) -> bool {
    let needed = rate.absences_needed(1);
    needed.is_some_and(|needed| absences * NEED_TEST_FACTOR >= needed)
}
