//! What a run says about where its violation came from, and about the time that its parts took.

use super::steps::action_in;
use crate::evidence::Evidence;
use crate::finding::facts::Incident;
use crate::timeline::{Fault, Timeline};
use crate::verdict::Verdict;
use ordeal_checker::history::Time;
use std::time::Duration;

/// The most rounds that are suspected of having caused one violation.
const SUSPECTS_MAX: usize = 4;
/// The most repetitions that a plan gets before it has missed the finding.
pub(super) const REPEATS_MAX: u32 = 10;

/// The evidence of one run that has the sought finding.
#[derive(Clone, Debug, Default)]
pub(crate) struct Clues {
    /// The length of the main phase, in which faults are injected.
    pub(super) main: Duration,
    /// The length of the rest of the run.
    pub(super) overhead: Duration,
    /// The part of that which a run with only one workload would need too.
    pub(super) least_overhead: Duration,
    /// The part of the main phase that had passed when the violation showed, or `None` if it showed
    /// only afterward.
    pub(super) seen_after: Option<Duration>,
    /// The rounds that had begun by then, in order.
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
    /// Whether it differs from the original in a fact that may vary between the runs of one bug.
    pub(super) has_other_facts: bool,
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
            main,
            overhead,
            least_overhead,
            seen_after: (seen < phases.stopped).then(|| between(phases.main, seen)),
            rounds,
            begun_faults: begun_faults.map(|fault| fault.id).collect(),
            begun_steps: steps.filter(|step| step.during.start <= seen).count(),
            suspect_rounds,
            suspect_faults,
            suspect_actions,
            workload: incident.and_then(|it| it.workload.clone()),
            statement: incident.and_then(|it| it.statement.clone()),
            has_other_facts: false,
        }
    }

    /// Returns the fewest repetitions worth playing, if the run had this many `repeats`. Up to half
    /// of the overhead, they add little time to a run, and make it more reliable.
    pub(super) fn cheap_repeats(&self, repeats: u32) -> u32 {
        let mut counts = (1..=REPEATS_MAX).rev();
        let is_cheap = |count: &u32| self.main / repeats * *count <= self.least_overhead / 2;
        counts.find(is_cheap).unwrap_or(1)
    }

    /// Returns the duration of a run whose main phase is `factor` times as long as this one's.
    pub(super) fn scaled(&self, factor: f64) -> Duration {
        self.overhead + self.main.mul_f64(factor)
    }
}

/// Returns the time that a run took until its verdict, by its own clock.
pub(super) fn duration(evidence: &Evidence, verdict: &Verdict) -> Duration {
    let record = &evidence.record;
    let convergence_ms = record.convergence.map_or(0, |it| it.elapsed_ms);
    let converged = Duration::from_nanos(record.phases.stopped.0)
        .saturating_add(Duration::from_millis(convergence_ms));
    let end = converged.max(Duration::from_nanos(record.phases.recovered.0));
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
