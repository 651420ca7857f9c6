//! Divides a run into *rounds*, which are single attempts at a fault situation.
//!
//! Example: an episode kills the leader in eight rounds. It has tested that situation if, in at
//! least one of them, the kill was confirmed and a write succeeded.
//!
//! A round *counts* if its main faults were confirmed and clients got answers around them. A
//! *series* holds the rounds with one subject, and a required series needs a round that counts.
//!
//! Episodes, which each repeat the situation of one *theme*, record their rounds. A schedule or a
//! scenario has none, so each of its faults is taken as a round, and so is each long period in
//! which its faults left the cluster able to serve.

use super::rule::{Round, Series, is_certain, lacking};
use super::service::ServiceCoverage;
use super::tally::{SAMPLE, Tally};
use crate::finding::check::Check;
use crate::finding::facts::{EpisodeCount, EpisodeCoverage, SteeredElections};
use crate::plan::Pacing;
use crate::timeline::{Fault, Interval, PlayedEpisode, PlayedRound, Run, later};
use ordeal_checker::finding::{Finding, Validity};
use ordeal_nemesis::internal::{FaultKind, Halt, Traffic};
use ordeal_workloads::Kind;
use std::collections::BTreeSet;

/// Returns a round of `faults`, around which the operations of `tally` were sent.
///
/// `is_relevant` receives a kind of operation and the number that were sent, and says whether the
/// round needs an answer to that kind.
fn round_of<'a>(
    service: &ServiceCoverage<'a>,
    faults: impl Iterator<Item = &'a Fault>,
    tally: &Tally,
    is_relevant: impl Fn(Kind, u64) -> bool,
) -> Round<'a> {
    let mut unanswered = tally.unanswered(&service.kinds);
    unanswered.retain(|shortfall| is_relevant(shortfall.kind, shortfall.invoked));
    Round {
        faults: faults.collect(),
        unanswered,
    }
}

/// Returns a series for each episode.
///
/// An episode is not required if a time limit cut it off, if an optional repetition of its
/// theme counts instead, or if an outage ended it.
pub(super) fn episodes<'a>(service: &ServiceCoverage<'a>) -> Vec<Series<'a, &'a str>> {
    let Run { plan, timeline } = service.run;
    let has_time_limit = plan.faults.fills_time() || timeline.ending.limit.is_some();
    let is_time_up = has_time_limit
        && !timeline.is_interrupted()
        && (timeline.episodes.last()).is_some_and(PlayedEpisode::was_stopped);

    let mut all = Vec::new();
    for (number, episode) in (1..).zip(plan.faults.episodes()) {
        // A run with `--time` may have played the episode several times.
        let executions = Vec::from_iter(timeline.episodes.iter().filter(|it| it.number == number));
        let is_cut_off = is_time_up && executions.iter().all(|it| it.was_stopped());

        let mut rounds = Vec::new();
        for execution in executions {
            for (played, planned) in execution.rounds.iter().zip(&episode.rounds) {
                let fault_count = planned.fault_count();
                rounds.push(played_round(service, played, fault_count, episode.traffic));
            }
        }
        all.push(Series {
            subject: episode.theme.as_str(),
            rounds,
            is_required: episode.required && !is_cut_off,
        });
    }

    accept_repetitions(&mut all);
    accept_outages(&mut all, &timeline.episodes);
    all
}

/// Returns the round for one that was `played`, and whose plan has `fault_count` faults.
fn played_round<'a>(
    service: &ServiceCoverage<'a>,
    played: &PlayedRound,
    fault_count: usize,
    traffic: Traffic,
) -> Round<'a> {
    // An incomplete round gets no faults, so it cannot count.
    let is_complete = played.faults.len() >= fault_count && !played.is_incomplete;
    let faults = service.run.timeline.faults.iter();
    let faults = faults.filter(|fault| is_complete && played.faults.contains(&fault.id));

    // A round needs an answered write. It needs an answered read if the workload sends nothing
    // else, or if the theme is about reads.
    let needs_every_kind = service.kinds.len() == 1 || traffic == Traffic::Reads;
    let tally = service.periods.starting_at(played.during.start);
    round_of(service, faults, &tally, |kind, _| {
        kind == Kind::Write || needs_every_kind
    })
}

/// Returns a series for each class of faults, in which each fault is a round.
///
/// The faults of a schedule overlap and do not wait for clients, so all rounds are judged by the
/// same operations. A kind that was rarely sent may lack an answer by chance, so it needs one only
/// if nothing at all was answered.
pub(super) fn classes<'a>(service: &ServiceCoverage<'a>) -> Vec<Series<'a, FaultKind>> {
    let faults = &service.run.timeline.faults;
    let around = service.around();
    let classes = BTreeSet::from_iter(faults.iter().map(Fault::class));
    let is_silent = around.unanswered(&service.kinds).len() == service.kinds.len();
    let is_relevant = |_, sent| is_silent || sent >= SAMPLE;

    let all = classes.into_iter().map(|class| {
        let own = faults.iter().filter(|fault| fault.class() == class);
        let round = |fault| round_of(service, [fault].into_iter(), &around, is_relevant);
        Series {
            subject: class,
            is_required: own.clone().all(|fault| is_required(service.run, fault)),
            rounds: own.map(round).collect(),
        }
    });
    all.collect()
}

/// Returns a series for each period in which faults were held for at least an election timeout, and
/// left the cluster able to serve. That was enough time to fail over, so clients need answers in
/// each one. Episodes have no such series, because they wait for answers themselves.
pub(super) fn held<'a>(service: &ServiceCoverage<'a>) -> Vec<Series<'a, Interval>> {
    let Run { plan, timeline } = service.run;
    if plan.faults.pacing() == Pacing::Rounds {
        return Vec::new();
    }

    let mut all = Vec::new();
    for (period, tally) in &service.periods.0 {
        if period.length() < plan.cluster.election_timeout() {
            continue;
        }
        let mut disruptions = timeline.disruptions();
        let first = disruptions.find(|(_, held)| held.contains(period.start));
        let faults = first.map(|(fault, _)| fault).into_iter();
        all.push(Series {
            subject: *period,
            is_required: true,
            rounds: vec![round_of(service, faults, tally, |_, sent| sent >= SAMPLE)],
        });
    }
    all
}

/// Returns the `episodes` finding.
pub(super) fn finding(service: &ServiceCoverage<'_>) -> Finding {
    let Run { plan, timeline } = service.run;
    let planned = &plan.faults;
    let all = episodes(service);
    let counts = all.iter().map(|series| EpisodeCount {
        theme: series.subject.to_owned(),
        required: series.is_required,
        rounds: series.rounds.len(),
        counted: series.rounds.iter().filter(|round| round.counts()).count(),
    });

    let halt = timeline.last_halt();
    let elections = timeline.rounds().flat_map(|round| round.elections.clone());
    let facts = EpisodeCoverage {
        episodes: counts.collect(),
        ended_in_outage: halt == Some(Halt::Silent) && planned.availability().is_some(),
        omitted_themes: planned.omitted_themes(),
        steered_elections: SteeredElections::of(&Vec::from_iter(elections)),
    };

    let validity = match lacking(&all, Round::counts).next() {
        None if !facts.ended_in_outage => Validity::Valid,
        _ => Validity::Unknown,
    };
    Check::Episodes.finding(validity, &facts)
}

/// Makes an episode that does not count optional, if an optional repetition of its theme counts.
fn accept_repetitions(episodes: &mut [Series<'_, &str>]) {
    let counts = |series: &Series<'_, &str>| series.rounds.iter().any(Round::counts);
    let repetitions = episodes
        .iter()
        .filter(|series| !series.is_required && counts(series));
    let tested = BTreeSet::from_iter(repetitions.map(|series| series.subject));
    for series in episodes {
        if !counts(series) && tested.contains(series.subject) {
            series.is_required = false;
        }
    }
}

/// Makes the `episodes` optional that an outage ended, because they held their faults for as long
/// as any run would. If that applies to half of the required episodes or more, none is changed.
fn accept_outages(episodes: &mut [Series<'_, &str>], played: &[PlayedEpisode]) {
    let has_outage = |number| {
        let mut executions = played.iter().filter(|it| it.number == number);
        executions.any(|it| it.outage.is_some() && !it.needed_clock_restart)
    };
    let required = (1..).zip(episodes).filter(|(_, series)| series.is_required);
    // The episodes that ended in an outage before any of their rounds counted, and the others.
    let (excused, others): (Vec<_>, Vec<_>) = required.partition(|(number, series)| {
        has_outage(*number) && !series.rounds.iter().any(Round::counts)
    });

    if excused.len() < others.len() {
        for (_, series) in excused {
            series.is_required = false;
        }
    }
}

/// Returns true if the plan requires `fault` to be confirmed.
///
/// Episodes require rounds instead of single faults. In a schedule, a fault is required if the user
/// named its class, or else if it was bound to take effect and `--time` did not cut it off.
fn is_required(Run { plan, timeline }: Run<'_>, fault: &Fault) -> bool {
    if plan.faults.pacing() == Pacing::Rounds {
        return false;
    }

    let class = fault.class();
    if !plan.injection.nemesis.is_combined() {
        // The user named the classes. However, the sweep over crash points adds admin commands and
        // custom faults only to make the nodes reach more points, so those are not required.
        let is_auxiliary = plan.injection.nemesis.is_sweep()
            && matches!(class, FaultKind::Admin | FaultKind::Custom);
        return !is_auxiliary;
    }

    // A combined nemesis, such as `mixed`, has chosen the classes itself.
    let planned_end = later(timeline.phases.main, plan.phases.time.0);
    if fault.had_no_time || fault.held.is_some_and(|held| held.last() >= planned_end) {
        return false; // `--time` cut it off.
    }
    if class == FaultKind::Disk && plan.cluster.topology().roles.len() > 1 {
        return false; // A role such as a proxy may never use its disk.
    }
    // A fault that waits for a trigger may never start.
    is_certain(class) && fault.spec.trigger.is_none()
}
