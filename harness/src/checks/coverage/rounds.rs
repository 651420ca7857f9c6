//! Divides a run into *rounds*, which are single attempts at a fault situation.
//!
//! A round *counts* if its main faults were confirmed and clients got answers around them. A
//! *series* holds the rounds with one subject, and a required series needs a round that counts.
//!
//! Episodes, which each repeat the situation of one *theme*, record their rounds. A schedule or a
//! scenario has none, so each of its faults is taken as a round, and so is each long period in
//! which its faults left the cluster able to serve.

use super::majority::{IntervalNs, confirmed};
use super::rule::{Round, Series, is_certain, lacking};
use super::service::ServiceCoverage;
use super::tally::{SAMPLE, Tally};
use super::timing::is_unstarted;
use crate::evidence::Evidence;
use crate::finding::check::Check;
use crate::finding::facts::{EpisodeCount, EpisodeCoverage, SteeredElections};
use crate::plan::Pacing;
use crate::time::clock::nanos;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_nemesis::internal::{EpisodeRecord, FaultKind, FaultReport, Halt, Traffic};
use ordeal_workloads::Kind;
use std::collections::BTreeSet;

/// Returns a round of `faults`, around which the operations of `tally` were sent.
///
/// `is_relevant` receives a kind of operation and the number that were sent, and says whether the
/// round needs an answer to that kind.
fn round_of<'a>(
    service: &ServiceCoverage<'a>,
    faults: impl Iterator<Item = &'a FaultReport>,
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
    let planned = &service.evidence.plan.faults;
    let record = &service.evidence.record;
    // These two halts mean that the run ended during the episode, and not that the episode failed.
    let is_stop = |halt| matches!(halt, Some(Halt::Stopped | Halt::Silent));
    let is_time_up = (planned.fills_time() || record.limit.is_some())
        && record.interrupted.is_none()
        && record
            .episodes
            .last()
            .is_some_and(|last| is_stop(last.halt));

    let all = (1..).zip(planned.episodes()).map(|(number, episode)| {
        // The records of the episode, one for each time that it was played.
        let mut runs = record.episodes.iter().filter(|run| run.number == number);
        let round_pairs = runs
            .clone()
            .flat_map(|run| run.rounds.iter().zip(&episode.rounds));

        // A round needs an answered write. It needs an answered read if the workload sends nothing
        // else, or if the theme is about reads.
        let needs_every_kind = service.kinds.len() == 1 || episode.traffic == Traffic::Reads;
        let rounds = round_pairs.map(|(executed, round)| {
            // An incomplete round gets no faults, so it cannot count.
            let is_complete =
                executed.faults.len() >= round.fault_count() && !executed.is_incomplete;
            let is_own =
                |fault: &&FaultReport| is_complete && executed.faults.contains(&fault.planned.id);
            let faults = record.faults.iter().filter(is_own);
            let tally = service.periods.starting_at(executed.start_ns);
            round_of(service, faults, &tally, |kind, _| {
                kind == Kind::Write || needs_every_kind
            })
        });
        Series {
            subject: episode.theme.as_str(),
            rounds: rounds.collect(),
            is_required: episode.required && (!is_time_up || runs.any(|run| !is_stop(run.halt))),
        }
    });

    let mut all = Vec::from_iter(all);
    accept_repetitions(&mut all);
    accept_outages(&mut all, &record.episodes);
    all
}

/// Returns a series for each class of faults, in which each fault is a round.
///
/// The faults of a schedule overlap and do not wait for clients, so all rounds are judged by the
/// same operations. A kind that was rarely sent may lack an answer by chance, so it needs one only
/// if nothing at all was answered.
pub(super) fn classes<'a>(service: &ServiceCoverage<'a>) -> Vec<Series<'a, FaultKind>> {
    let faults = &service.evidence.record.faults;
    let around = service.around();
    let classes = BTreeSet::from_iter(faults.iter().map(|fault| fault.planned.fault.class()));
    let is_silent = around.unanswered(&service.kinds).len() == service.kinds.len();
    let is_relevant = |_, sent| is_silent || sent >= SAMPLE;

    let all = classes.into_iter().map(|class| {
        let own = faults
            .iter()
            .filter(|fault| fault.planned.fault.class() == class);
        let round = |fault| round_of(service, [fault].into_iter(), &around, is_relevant);
        Series {
            subject: class,
            is_required: own
                .clone()
                .all(|fault| is_required(service.evidence, fault)),
            rounds: own.map(round).collect(),
        }
    });
    all.collect()
}

/// Returns a series for each period in which faults were held for at least an election timeout, and
/// left the cluster able to serve. That was enough time to fail over, so clients need answers in
/// each one. Episodes have no such series, because they wait for answers themselves.
pub(super) fn held<'a>(service: &ServiceCoverage<'a>) -> Vec<Series<'a, IntervalNs>> {
    let plan = &service.evidence.plan;
    let record = &service.evidence.record;
    if plan.faults.pacing() == Pacing::Rounds {
        return Vec::new();
    }
    let is_long = |(from, to): IntervalNs| to - from >= nanos(plan.cluster.election_timeout());
    let long = service.periods.0.iter();
    let long = long.filter(|(period, _)| is_long(*period));

    let all = long.map(|(period, tally)| {
        let mut faults = confirmed(&record.faults);
        let fault = faults.find(|(_, (from, to))| (*from..=*to).contains(&period.0));
        let round = round_of(
            service,
            fault.map(|(report, _)| report).into_iter(),
            tally,
            |_, sent| sent >= SAMPLE,
        );
        Series {
            subject: *period,
            is_required: true,
            rounds: vec![round],
        }
    });
    all.collect()
}

/// Returns the `episodes` finding.
pub(super) fn finding(service: &ServiceCoverage<'_>) -> Finding {
    let planned = &service.evidence.plan.faults;
    let all = episodes(service);
    let counts = all.iter().map(|series| EpisodeCount {
        theme: series.subject.to_owned(),
        required: series.is_required,
        rounds: series.rounds.len(),
        counted: series.rounds.iter().filter(|round| round.counts()).count(),
    });

    let halt = service
        .evidence
        .record
        .episodes
        .last()
        .and_then(|last| last.halt);
    let facts = EpisodeCoverage {
        episodes: counts.collect(),
        ended_in_outage: halt == Some(Halt::Silent) && planned.availability().is_some(),
        omitted_themes: planned.omitted_themes(),
        steered_elections: SteeredElections::of(&service.evidence.record.episodes),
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
fn accept_outages(episodes: &mut [Series<'_, &str>], records: &[EpisodeRecord]) {
    let has_outage = |number| {
        let mut runs = records.iter();
        runs.any(|run| run.number == number && run.outage.is_some() && !run.needed_clock_restart)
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
fn is_required(evidence: &Evidence, fault: &FaultReport) -> bool {
    let plan = &evidence.plan;
    let record = &evidence.record;
    let spec = &fault.planned.fault;
    if plan.faults.pacing() == Pacing::Rounds {
        return false;
    }

    let class = spec.class();
    if !plan.injection.nemesis.is_combined() {
        // The user named the classes. However, the sweep over crash points adds admin commands and
        // custom faults only to make the nodes reach more points, so those are not required.
        let is_auxiliary = plan.injection.nemesis.is_sweep()
            && matches!(class, FaultKind::Admin | FaultKind::Custom);
        return !is_auxiliary;
    }

    // A combined nemesis, such as `mixed`, has chosen the classes itself.
    let planned_end_ns = record
        .phases
        .main
        .0
        .saturating_add(nanos(plan.phases.time.0));
    let is_cut_off = fault.window_ns.is_some_and(|(_, to)| to >= planned_end_ns)
        || is_unstarted(evidence, fault);
    // A role such as a proxy may never use its disk.
    let may_have_idle_disk = class == FaultKind::Disk && plan.cluster.topology().roles.len() > 1;
    let must_take_effect = is_certain(class) && spec.trigger.is_none() && !may_have_idle_disk;
    must_take_effect && !is_cut_off
}
