//! What a run says about where its violation came from, and about the time that its parts took.

use super::forecast::Timing;
use super::steps::action_in;
use crate::evidence::Evidence;
use crate::finding::facts::Incident;
use crate::plan::{Pacing, Plan};
use crate::timeline::{Fault, Timeline};
use crate::verdict::Verdict;
use ordeal_checker::history::Time;
use ordeal_checker::verdict::Validity;
use std::ops::RangeInclusive;
use std::time::Duration;

/// The most rounds that are suspected of having caused one violation.
const SUSPECTS_MAX: usize = 4;
/// The time at which a round that starts at zero is assumed to end, until a run has measured it.
const EXPECTED_ROUND_END: Time = Time(2_000_000_000);

/// The evidence of one run that has the sought finding.
#[derive(Clone, Debug, Default)]
pub(crate) struct Clues {
    /// The run's timing. Its main phase counts as one repetition, until a trial has divided it.
    pub(super) timing: Timing,
    /// The part of the overhead that a run with only one workload would need too.
    pub(super) least_overhead: Duration,
    /// The part of the main phase that had passed when the violation showed, or `None` if it showed
    /// only afterward.
    pub(super) seen_after: Option<Duration>,
    /// The shares of the plan that had begun at the start and at the end of the violation's window.
    pub(super) window: (f64, f64),
    /// The rounds that had begun by the end of that window, in order.
    pub(super) rounds: Vec<PlayedRound>,
    /// The ids of the faults that had begun by then.
    pub(super) begun_faults: Vec<u32>,
    /// The number of steps that had begun by then.
    pub(super) begun_steps: usize,
    /// The indexes in `rounds` of those that may have caused it, the likeliest first.
    pub(super) suspect_rounds: Vec<usize>,
    /// The ids of the faults that may have caused it, the likeliest first.
    pub(super) suspect_faults: Vec<u32>,
    /// The distinct actions of those faults, such as `kill`, in the same order.
    pub(super) suspect_actions: Vec<String>,
    /// The workload that showed it.
    pub(super) workload: Option<String>,
    /// The sentence with which the run's report states it.
    pub(super) statement: Option<String>,
    /// A fact in which it differs from the original, but which may vary between runs of one bug.
    pub(super) difference: Option<Difference>,
}

/// A reason to doubt that a recurrence is of the original bug.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Difference {
    /// A cut-off node answered only in the original.
    CutOff,
    /// The crash has the same message, but follows other lines. A node may log its peers and its
    /// settings as it starts, and a smaller plan changes those.
    LogEnd,
}

/// The part of its plan that a run has played, with or without the finding.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Played {
    /// The time until its verdict, by its own clock.
    pub(crate) took: Duration,
    /// The length of its main phase.
    pub(super) main: Duration,
    /// The share of the plan that has begun.
    pub(super) share: f64,
    /// Whether the run was stopped at a violation.
    pub(super) was_stopped: bool,
    /// Whether it has exercised enough to pass.
    pub(super) has_coverage: bool,
}

impl Played {
    pub(super) fn of(evidence: &Evidence, verdict: &Verdict) -> Self {
        let (plan, timeline) = (&evidence.plan, Timeline::of(evidence));
        let phases = timeline.phases;
        let share = share_at(phases.stopped, plan, &timeline, &played_rounds(evidence));
        Played {
            took: duration(evidence, verdict),
            main: between(phases.main, phases.stopped),
            share,
            was_stopped: plan.phases.stop_on_violation && evidence.record.interrupted.is_some(),
            has_coverage: verdict.coverage.validity == Validity::Valid,
        }
    }

    /// Returns the number of repetitions that have begun, if the plan has this many `repeats`.
    pub(super) fn repetitions(&self, repeats: u32) -> u32 {
        repetition_at(self.share, repeats)
    }
}

/// One execution of a round.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct PlayedRound {
    /// The index of its episode in the plan.
    pub(super) episode: usize,
    /// Its index in that episode.
    pub(super) round: usize,
    /// Its times. The first round includes the episode's setup, and the last its recovery.
    pub(super) start: Time,
    pub(super) end: Time,
    /// The length of its episode's setup.
    pub(super) setup: Duration,
}

impl PlayedRound {
    /// Returns a stand-in for this `round` of the first episode, which the run has not reached.
    pub(super) fn expected(round: usize) -> Self {
        PlayedRound {
            episode: 0,
            round,
            start: Time(0),
            end: EXPECTED_ROUND_END,
            setup: Duration::ZERO,
        }
    }

    pub(super) fn length(self) -> Duration {
        between(self.start, self.end)
    }
}

impl Clues {
    /// Reads the clues to `incident`, which is the violation's first occurrence if it is known.
    pub(super) fn of(evidence: &Evidence, verdict: &Verdict, incident: Option<&Incident>) -> Self {
        let timeline = Timeline::of(evidence);
        let phases = timeline.phases;
        let window = incident.and_then(|it| it.window);
        let time = incident.and_then(|it| it.time);
        let seen = window.map(|it| it.to).or(time).unwrap_or(phases.recovered);

        let mut rounds = played_rounds(evidence);
        let share_at = |time| share_at(time, &evidence.plan, &timeline, &rounds);
        let earliest = window.map(|it| it.from).or(time).unwrap_or(phases.main);

        // A violation that shows only after the faults, without a window, may be from any of them.
        let is_dated = window.is_some() || earliest < phases.stopped;
        let window_shares = (f64::from(is_dated) * share_at(earliest), share_at(seen));

        rounds.retain(|round| round.start <= seen);
        let has_begun = |fault: &&Fault| {
            let start = fault.began.or(fault.start());
            start.is_some_and(|start| start <= seen)
        };
        let begun_faults = timeline.faults.iter().filter(has_begun);

        let mut suspect_faults = Vec::new();
        if let Some(incident) = incident {
            suspect_faults = [incident.proven_faults(), incident.nearest.clone()].concat();
        }

        // The window begins where the offending entry was written, or the object was last right.
        let fault_starts = suspect_faults.iter().map(|id| timeline.fault(*id)?.start());
        let moments = fault_starts.chain([time, window.map(|it| it.from), Some(seen)]);
        let mut suspect_rounds = Vec::new();
        for moment in moments.flatten() {
            let round = rounds.iter().rposition(|round| round.start <= moment);
            suspect_rounds.extend(round.filter(|it| !suspect_rounds.contains(it)));
        }
        suspect_rounds.truncate(SUSPECTS_MAX);

        let mut suspect_actions = Vec::new();
        for fault in suspect_faults.iter().filter_map(|id| timeline.fault(*id)) {
            let action = action_in(&fault.spec.to_string());
            if !suspect_actions.contains(&action) {
                suspect_actions.push(action);
            }
        }

        let main = between(phases.main, phases.stopped);
        let overhead = duration(evidence, verdict).saturating_sub(main);
        let least_overhead = if evidence.plan.clients.workload.is_mix() {
            let start = between(Time(0), phases.first_write);
            let recovery = Duration::from_millis(verdict.timing.recovery_ms.unwrap_or(0));
            overhead.min(start + evidence.plan.phases.warm_up.0 + recovery)
        } else {
            overhead
        };

        let steps = timeline.steps.iter();
        Clues {
            timing: Timing {
                repetition: main,
                overhead,
            },
            least_overhead,
            window: window_shares,
            seen_after: (seen < phases.stopped).then(|| between(phases.main, seen)),
            rounds,
            begun_faults: begun_faults.map(|fault| fault.id).collect(),
            begun_steps: steps.filter(|step| step.during.start <= seen).count(),
            suspect_rounds,
            suspect_faults,
            suspect_actions,
            workload: incident.and_then(|it| it.workload.clone()),
            statement: incident.and_then(|it| it.statement.clone()),
            difference: None,
        }
    }

    /// Returns the repetitions that may have caused the violation, if the plan has this many.
    pub(super) fn causing_repetitions(&self, repeats: u32) -> RangeInclusive<u32> {
        let (first, last) = self.window;
        repetition_at(first.min(last), repeats)..=repetition_at(last, repeats)
    }

    /// Returns the timing of this plan with only one workload.
    pub(super) fn timing_of_one_workload(&self) -> Timing {
        Timing {
            overhead: self.least_overhead.min(self.timing.overhead),
            ..self.timing
        }
    }
}

/// Returns the share of `plan` that had begun at `time`, in a run that has played these `rounds`.
fn share_at(time: Time, plan: &Plan, timeline: &Timeline, rounds: &[PlayedRound]) -> f64 {
    let share = |begun: usize, all: usize| begun as f64 / all.max(1) as f64;
    let share = match plan.faults.pacing() {
        Pacing::Rounds => {
            let begun = rounds.iter().filter(|round| round.start <= time);
            share(begun.count(), plan.faults.rounds())
        }
        Pacing::Steps => {
            let begun = timeline.steps.iter().filter(|it| it.during.start <= time);
            share(begun.count(), plan.faults.steps().len())
        }
        Pacing::Clock => between(timeline.phases.main, time).div_duration_f64(plan.phases.time.0),
    };
    share.min(1.0)
}

/// Returns the number, from 1, of the repetition that is playing once this `share` has begun.
fn repetition_at(share: f64, repeats: u32) -> u32 {
    let has_reached = |number: &u32| f64::from(*number) / f64::from(repeats) >= share;
    (1..repeats).find(has_reached).unwrap_or(repeats)
}

/// Returns the time that a run took until its verdict, by its own clock.
fn duration(evidence: &Evidence, verdict: &Verdict) -> Duration {
    let record = &evidence.record;
    let convergence_ms = record.convergence.map_or(0, |it| it.elapsed_ms);
    let converged = Duration::from_nanos(record.phases.stopped.0)
        .saturating_add(Duration::from_millis(convergence_ms));

    // No phase records the wait for a single leader, or the final reads.
    let last_seen = record.machine_load.last_reading().unwrap_or_default();
    let last_seen = last_seen.max(record.phases.recovered);
    let end = converged.max(Duration::from_nanos(last_seen.0));
    end.saturating_add(Duration::from_millis(verdict.timing.checking_ms))
}

fn played_rounds(evidence: &Evidence) -> Vec<PlayedRound> {
    let planned = evidence.plan.faults.episodes();
    let mut rounds = Vec::new();
    for record in &evidence.record.episodes {
        let episode = record.number.wrapping_sub(1);
        let planned_count = planned.get(episode).map_or(0, |it| it.rounds.len());

        // An episode that ended in its setup has no record of a round.
        let count = record.rounds.len().max(1).min(planned_count);
        let mut start = Time(record.start_ns);
        let first_fault = record.rounds.first().map_or(0, |first| first.start_ns);
        let has_setup = planned.get(episode).is_some_and(|it| !it.setup.is_empty());
        let setup = between(start, Time(first_fault)) * u32::from(has_setup);

        for round in 0..count {
            let is_last = round + 1 == count;
            let end = Time(if is_last {
                record.end_ns
            } else {
                record.rounds[round].end_ns
            });
            rounds.push(PlayedRound {
                episode,
                round,
                start,
                end,
                setup,
            });
            start = end;
        }
    }
    rounds
}

fn between(start: Time, end: Time) -> Duration {
    Duration::from_nanos(end.0.saturating_sub(start.0))
}
