//! Chooses the next attempt of a shrink, given the results so far. Attempts may overlap.
//!
//! Each free job gets the first of these that exists:
//!
//! 1. A run of the best plan to its end, if none has shown that it tests enough.
//! 2. The most promising candidate that may still become the best, if the time that verifies the
//!    best remains afterward.
//! 3. A fresh run of the best, until it has had `--times`.
//! 4. A run of the best without one of its faults, which may prove that fault necessary.

use super::candidate::{Candidate, PlannedFault};
use super::chance::Chance;
use super::clues::Clues;
use super::forecast::Forecast;
use super::guesses::{guesses, likeliest_round, likeliest_theme, until_violation};
use super::recurrence::{Coverage, Observation, Original};
use super::reductions::{Proposal, reductions};
use super::standings::{
    CONFIRMING_HITS, Goal, NEED_TEST_FACTOR, START, Standings, are_significant,
};
use super::trial::{Run, Source, Trial};
use crate::campaign::rate::Rate;
use crate::config::span::Span;
use crate::plan::{Pacing, Plan};
use crate::target::Targets;
use std::time::Duration;

/// The multiple of the best plan's duration after which an attempt is cut short.
const CAP_FACTOR: u32 = 3;
/// The attempts after which a change without a hit is given up. Each is longer than the last, so
/// their number says nothing about the rate that the plan could reach.
const MISSES_MAX: u32 = 4;
/// The time that a plan may always fill with repetitions, even if the original run was lucky.
const LONGEST_MIN: Duration = Duration::from_secs(30);
/// The most repetitions of a plan.
const REPEATS_MAX: u32 = 64;

/// One run of a candidate.
pub(crate) struct Attempt {
    /// The index of its trial.
    pub(crate) trial: usize,
    pub(crate) label: String,
    pub(crate) candidate: Candidate,
    /// The limit on the time of its steps. Only a verification has none, so that it runs exactly
    /// the file that the user gets.
    pub(crate) cap: Option<Span>,
    run: Run,
}

impl Attempt {
    /// Returns the limit on its whole run. The cap does not cover the wait for a recovery, which a
    /// changed plan can make endless, and which a busy machine extends.
    pub(crate) fn limit(&self) -> Option<Span> {
        let recovery = self.candidate.plan.phases.recovery_bound.0;
        let steps_and_rest = self.cap?.0.saturating_mul(2);
        Some(Span(steps_and_rest.saturating_add(recovery)))
    }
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
        let whole = Candidate::of(plan.clone());
        let once = whole.played(1, false);
        let mut clues = original.clues.clone();
        let cause = clues.causing_repetitions(whole.repeats);
        let mut search = Search {
            targets,
            longest: LONGEST_MIN.max(clues.timing.of(1).saturating_mul(CAP_FACTOR)),
            standings: Standings {
                goal,
                trials: Vec::new(),
                original: whole.clone(),
                original_theme: likeliest_theme(plan, &clues).map(str::to_owned),
                coverage: original.coverage,
                stops: Rate::default(),
            },
        };
        clues.timing.repetition /= original.played.repetitions(whole.repeats);

        // What followed the violation cannot have caused it, so the search starts without that.
        let unchanged = Proposal::new("the whole plan", clues.timing, |it| Some(it.clone()));
        let mut cut = until_violation(&clues);
        cut.label.insert_str(0, "the original plan ");
        let is_usable = |it: &Candidate| *cause.end() == 1 && it.can_be_run(None, targets);
        let (start, change) = match cut.apply(&once).filter(is_usable) {
            Some(shorter) => (shorter, &cut),
            None => (once.clone(), &unchanged),
        };
        let mut forecast = Forecast {
            chance: Chance::unknown().after_hit(&cause),
            timing: change.timing,
            stops: true,
            saved_share: 0.0,
        };
        search.push(start, change, Source::Guess, forecast);
        let start = &mut search.standings.trials[START];
        let own_clues = Clues {
            timing: start.forecast.timing,
            ..clues.clone()
        };
        start.untried = reductions(&start.candidate, &own_clues);

        // The original run says little about how often one of its rounds has the finding. It counts
        // only for a guess that keeps all that preceded the violation.
        let first = guesses(plan, &clues).into_iter();
        let later = original.later_clues.iter();
        let later = later.filter_map(|it| likeliest_round(plan, it));
        let all = first.map(|it| (it, Source::Guess));
        let all = all.chain(later.map(|it| (it, Source::LaterIncident)));
        for (rank, (guess, source)) in (0_u32..).zip(all) {
            forecast.chance = if guess.keeps_cause {
                Chance::unknown().after_hit(&cause)
            } else {
                Chance::unknown().possible_with(2.0 / f64::from(rank + 4))
            };
            search.add(&guess, &once, START, source, forecast);
        }
        forecast.chance = Chance::unknown().after_hit(&cause);
        search.add(&unchanged, &once, START, Source::WholePlan, forecast);
        search
    }

    /// Starts an attempt that can end within `time_left`, if any is useful now. `jobs` attempts run
    /// at a time.
    pub(crate) fn next(&mut self, time_left: Option<Duration>, jobs: u16) -> Option<Attempt> {
        let time_left = time_left.unwrap_or(Duration::MAX);
        let best = self.standings.best();
        let repeats = self.standings.repeats(best);

        if self.lacks_complete_run(best) && self.full_duration(best) <= time_left {
            return Some(self.start(best, repeats, false));
        }

        let for_search = time_left.saturating_sub(self.reserve(best, jobs));
        if let Some((index, repeats)) = self.most_promising(best, for_search) {
            // Only a complete run can show whether the original plan tests enough.
            let is_probe = index == START
                && self.standings.coverage == Coverage::Unknown
                && self.trial(START).active.iter().all(|run| run.may_stop);
            return Some(self.start(index, repeats, !is_probe));
        }

        let duration = self.standings.forecast(best).duration(repeats);
        if self.lacks_verification(best) && duration <= time_left {
            return Some(self.start_verification(best));
        }

        let repeats = repeats * NEED_TEST_FACTOR;
        let index = self.next_need_test(best, repeats, time_left)?;
        Some(self.start(index, repeats, true))
    }

    /// Ends `attempt` with what it has shown, or with nothing if it was canceled.
    pub(crate) fn record(&mut self, attempt: &Attempt, observation: Option<Observation>) {
        self.standings.end(attempt.trial, attempt.run, observation);
    }

    /// Returns true if an attempt is in progress whose result may still matter.
    pub(crate) fn is_waiting(&self) -> bool {
        let best = self.standings.best();
        let mut trials = self.standings.trials.iter().enumerate();
        trials.any(|(index, trial)| {
            let tests_best = matches!(trial.source, Source::NeedTest(tested, _) if tested == best);
            !trial.active.is_empty()
                && (index == best || tests_best || self.standings.may_win(index))
        })
    }

    fn trial(&self, index: usize) -> &Trial {
        self.standings.trial(index)
    }

    fn start(&mut self, index: usize, repeats: u32, may_stop: bool) -> Attempt {
        let run = Run {
            repeats,
            may_stop: may_stop && self.standings.may_stop(index),
            is_verification: false,
        };
        let cap = Some(self.cap(index, repeats));

        let trial = &mut self.standings.trials[index];
        trial.active.push(run);
        Attempt {
            trial: index,
            label: match repeats {
                1 => trial.label.clone(),
                _ => format!("{}, played {repeats} times", trial.label),
            },
            candidate: trial.candidate.played(repeats, run.may_stop),
            cap,
            run,
        }
    }

    fn start_verification(&mut self, index: usize) -> Attempt {
        let candidate = self.standings.plan(index);
        let run = Run {
            repeats: candidate.repeats,
            may_stop: candidate.plan.phases.stop_on_violation,
            is_verification: true,
        };

        let trial = &mut self.standings.trials[index];
        trial.verified = Some(candidate.clone());
        trial.active.push(run);
        Attempt {
            trial: index,
            label: "the best plan".to_owned(),
            candidate,
            cap: None,
            run,
        }
    }

    // The division of the time.

    /// Returns the duration of the plan of the trial `index`, if it plays all its repetitions.
    fn full_duration(&self, index: usize) -> Duration {
        let timing = self.trial(index).forecast.timing;
        timing.of(self.standings.repeats(index))
    }

    /// Returns the cap for the trial `index`. Until some plan works, a longer one may be needed.
    fn cap(&self, index: usize, repeats: u32) -> Span {
        let best = self.standings.best();
        let needed = if self.standings.is_eligible(best) {
            self.full_duration(best)
        } else {
            let own = self.trial(index).forecast.timing.of(repeats);
            own.max(self.full_duration(best))
        };
        let cap = needed.saturating_mul(CAP_FACTOR);
        Span::from_secs(cap.as_secs().saturating_add(1))
    }

    /// Returns false if the trial `index` cannot have this many `repeats`, or is a scenario whose
    /// fixed waits would exceed its cap.
    fn can_be_run(&self, index: usize, repeats: u32) -> bool {
        let candidate = self.trial(index).candidate.played(repeats, false);
        candidate.can_be_run(Some(self.cap(index, repeats)), self.targets)
    }

    /// Returns the time to keep for verifying the trial `best`, and another if that one fails.
    fn reserve(&self, best: usize, jobs: u16) -> Duration {
        let Goal { times, budget, .. } = self.standings.goal;
        let duration = self.full_duration(best);
        let most = budget.map_or(Duration::MAX, |budget| budget / 3);
        if duration > most || !self.standings.is_eligible(best) {
            // A verification would hardly succeed, so the time is better spent on the search.
            return Duration::ZERO;
        }

        let turns = times.div_ceil(jobs.max(1).into());
        let plans = if self.lacks_verification(best) { 2 } else { 1 };
        duration.saturating_mul(plans * turns).min(most)
    }

    fn lacks_complete_run(&self, index: usize) -> bool {
        let trial = self.trial(index);
        self.standings.is_eligible(index)
            && self.standings.may_stop(index)
            && !trial.has_shown_coverage(self.standings.repeats(index))
            && trial.active.iter().all(|run| run.may_stop)
            && trial.started() <= self.standings.goal.times
    }

    fn lacks_verification(&self, index: usize) -> bool {
        let (goal, trial) = (self.standings.goal, self.trial(index));
        let fresh = trial.fresh_rate();
        self.standings.is_eligible(index) && fresh.runs + trial.active_verifications() < goal.times
    }

    // The candidates that may become the best.

    /// Returns the index of the trial that deserves the next attempt, and the repetitions of that
    /// attempt. It must fit into `time`.
    fn most_promising(&mut self, best: usize, time: Duration) -> Option<(usize, u32)> {
        let is_worth_reducing = self.is_worth_reducing(best);
        let needs_its_load = self.needs_its_load(best);
        let mut choices = Vec::new();
        for index in (0..self.standings.trials.len()).filter(|it| self.needs_attempt(*it, best)) {
            let (forecast, repeats) = self.next_run(index, best, time);
            if forecast.duration(repeats) <= time {
                choices.push((forecast.promise(repeats), Choice::Trial(index)));
            }
        }
        let untried = self.trial(best).untried.iter().enumerate();
        let is_offered = |it: &Proposal| is_worth_reducing && !(it.lowers_load && needs_its_load);
        for (index, proposal) in untried.filter(|(_, it)| is_offered(it)) {
            let forecast = self.forecast_of(proposal, best);
            let repeats = self.first_hit_repeats(&forecast, REPEATS_MAX, best, time);
            if forecast.duration(repeats) <= time && !self.has_failed(&proposal.label) {
                choices.push((forecast.promise(repeats), Choice::Untried(index)));
            }
        }
        choices.sort_by(|(one, _), (other, _)| other.total_cmp(one));

        let base = self.trial(best).candidate.clone();
        let mut untried = Vec::from_iter(self.standings.trials[best].untried.drain(..).map(Some));
        let chosen = choices.into_iter().find_map(|(_, choice)| {
            let index = match choice {
                Choice::Trial(index) => index,
                Choice::Untried(index) => {
                    let proposal = untried[index].take()?;
                    let forecast = self.forecast_of(&proposal, best);
                    self.add(&proposal, &base, best, Source::Reduction(best), forecast)?
                }
            };
            let (_, repeats) = self.next_run(index, best, time);
            let is_useful = self.needs_attempt(index, best) && self.can_be_run(index, repeats);
            is_useful.then_some((index, repeats))
        });
        self.standings.trials[best].untried = untried.into_iter().flatten().collect();
        chosen
    }

    /// Returns the forecast and the repetitions for the next attempt of the trial `index`. That
    /// attempt is needed only if the active ones miss, so the forecast assumes that they do.
    fn next_run(&self, index: usize, best: usize, time: Duration) -> (Forecast, u32) {
        let (trial, mut forecast) = (self.trial(index), self.standings.forecast(index));
        for run in &trial.active {
            forecast.chance = forecast.chance.after_miss(run.repeats);
        }
        let repeats = match trial.rate().hits {
            0 => self.first_hit_repeats(&forecast, trial.repeats_max, best, time),
            _ => self.standings.repeats(index),
        };
        (forecast, repeats)
    }

    /// Returns the repetitions for a plan that has had no hit. Its run must fit into `time`, and
    /// need not be longer than one of the trial `best`.
    fn first_hit_repeats(&self, of: &Forecast, limit: u32, best: usize, mut time: Duration) -> u32 {
        if self.standings.is_eligible(best) {
            time = time.min(self.full_duration(best));
        }
        of.most_promising_repeats(of.timing.repeats_within(time, limit))
    }

    /// Returns the forecast for the trial `parent` with the change `proposal`. Most changes are as
    /// likely to keep the finding as to lose it, unless they have been tried on another plan.
    fn forecast_of(&self, proposal: &Proposal, parent: usize) -> Forecast {
        let mut trials = self.standings.trials.iter();
        let earlier = trials.rfind(|it| it.label == proposal.label && it.rate().runs > 0);
        let possibility = match earlier {
            _ if proposal.keeps_cause => 1.0,
            Some(earlier) => earlier.forecast.chance.possibility(),
            None => 0.5,
        };

        let of_parent = self.standings.forecast(parent);
        Forecast {
            chance: of_parent.chance.after_change().possible_with(possibility),
            timing: proposal.timing,
            stops: of_parent.stops,
            saved_share: 0.0,
        }
    }

    /// Returns false if neither the trial `best` nor its first few reductions have had a hit. It is
    /// then the original plan, which has hundreds more.
    fn is_worth_reducing(&self, best: usize) -> bool {
        let trials = self.standings.trials.iter();
        let tried = trials.filter(|it| it.source == Source::Reduction(best));
        self.standings.is_eligible(best) || tried.count() < self.standings.goal.times as usize
    }

    /// Returns true if the trial `best` has no faults, and most of its repetitions miss. Only its
    /// requests can then expose the bug, so a version with fewer clients could win only by luck.
    fn needs_its_load(&self, best: usize) -> bool {
        let trial = self.trial(best);
        trial.candidate.faults().is_empty() && trial.forecast.chance.within(1) < 0.5
    }

    /// Returns true if the change `label` has had no hit on any plan, and too many misses.
    fn has_failed(&self, label: &str) -> bool {
        let alike = self.standings.trials.iter().filter(|it| it.label == label);
        let rate = alike.fold(Rate::default(), |sum, trial| sum + trial.rate());
        rate.hits == 0 && rate.runs >= MISSES_MAX.min(self.standings.goal.times)
    }

    /// Returns true if another attempt would help to decide whether the trial `index` is the best.
    fn needs_attempt(&self, index: usize, best: usize) -> bool {
        let (goal, trial) = (self.standings.goal, self.trial(index));
        let Rate { hits, runs } = trial.rate();
        let is_open = hits + (trial.started() - runs) < CONFIRMING_HITS
            && trial.started() < goal.times
            && trial.verified.is_none()
            && !self.standings.is_too_thin(index)
            && !self.has_failed(&trial.label);

        // Some candidates are only substitutes for others that have failed.
        let is_wanted = match trial.source {
            Source::LaterIncident => best == START,
            Source::WholePlan => {
                let mut trials = self.standings.trials.iter();
                self.standings.is_too_thin(START)
                    || self.has_failed(&self.trial(START).label)
                    || trials.any(|it| goal.is_missed_by(it.fresh_rate()))
            }
            Source::NeedTest(..) => hits > 0,
            Source::Guess | Source::Reduction(_) => true,
        };

        // The estimate of a duration may be wrong, so each smaller version of the best gets a run.
        let is_untried = trial.source == Source::Reduction(best)
            && trial.started() == 0
            && trial.size < self.trial(best).size;

        // Until some plan has had the finding, any that has it is a gain.
        let may_win = || !self.standings.is_eligible(best) || self.standings.may_win(index);
        is_open && (index == best || is_untried || (is_wanted && may_win()))
    }

    /// Adds a trial of `base` with the change `proposal`, unless that is invalid or has a trial.
    /// `base` is the candidate of the trial `parent`, or the whole plan.
    fn add(
        &mut self,
        proposal: &Proposal,
        base: &Candidate,
        parent: usize,
        source: Source,
        forecast: Forecast,
    ) -> Option<usize> {
        let candidate = proposal.apply(base)?;
        let mut trials = self.standings.trials.iter();
        let is_needed =
            matches!(source, Source::NeedTest(..)) || trials.all(|it| it.candidate != candidate);
        if !is_needed || !candidate.can_be_run(None, self.targets) {
            return None;
        }

        let is_scenario = candidate.plan.faults.pacing() == Pacing::Steps;
        let index = self.push(candidate, proposal, source, forecast);
        if is_scenario {
            self.standings.trials[index].themes = self.trial(parent).themes.clone();
        }
        Some(index)
    }

    fn push(&mut self, plan: Candidate, change: &Proposal, source: Source, of: Forecast) -> usize {
        // A schedule lasts as long as it says, however early a run of it has had the finding.
        let mut timing = change.timing;
        if plan.plan.faults.pacing() == Pacing::Clock {
            timing.repetition = plan.plan.phases.time.0;
        }

        // Some steps cannot be repeated at will, such as those that add a node.
        let mut repeats_max = timing.repeats_within(self.longest, REPEATS_MAX);
        while repeats_max > 1
            && !plan
                .played(repeats_max, false)
                .can_be_run(None, self.targets)
        {
            repeats_max /= 2;
        }

        let (label, forecast) = (change.label.clone(), Forecast { timing, ..of });
        let trials = &mut self.standings.trials;
        trials.push(Trial::new(plan, label, source, forecast, repeats_max));
        trials.len() - 1
    }

    // The tests of which faults the best plan needs.

    /// Returns the index of a trial that lacks one fault of `best`, and needs another attempt with
    /// this many `repeats`.
    fn next_need_test(&mut self, best: usize, repeats: u32, time: Duration) -> Option<usize> {
        // Do not start tests that cannot prove anything, even if the verification succeeds.
        let times = self.standings.goal.times;
        let trial = self.trial(best);
        let runs = trial.active_verifications();
        let hoped = trial.rate_with(self.standings.repeats(best)) + Rate { hits: runs, runs };
        if !are_significant(times, hoped) || trial.forecast.timing.of(repeats) > time {
            return None;
        }

        trial.candidate.faults().into_iter().find_map(|fault| {
            if self.standings.has_recurred_without(&fault) {
                return None;
            }
            let existing = self.standings.need_test(best, &fault);
            let index = existing.or_else(|| self.add_need_test(best, fault))?;

            let test = self.trial(index);
            let may_prove = test.may_prove_absence(repeats, times);
            let fits = test.forecast.timing.of(repeats) <= time;
            (may_prove && fits && self.can_be_run(index, repeats)).then_some(index)
        })
    }

    fn add_need_test(&mut self, best: usize, fault: PlannedFault) -> Option<usize> {
        let trial = self.trial(best);
        let mut proposal =
            Proposal::without(trial.forecast.timing, &trial.candidate, fault.clone());
        let forecast = self.forecast_of(&proposal, best);
        proposal.label += ", for longer";

        let base = trial.candidate.clone();
        self.add(
            &proposal,
            &base,
            best,
            Source::NeedTest(best, fault),
            forecast,
        )
    }
}
