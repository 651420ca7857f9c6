//! The coverage rule: a round counts if its fault was confirmed, and operations of the relevant
//! kinds were answered between its first fault and its end.

use super::service::ServiceCoverage;
use crate::evidence::Evidence;
use crate::facts::{EpisodeCount, EpisodeCoverage};
use crate::verdict::EPISODES;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_nemesis::internal::{Episode, Halt, RoundRecord, Traffic};
use ordeal_workloads::Kind;

/// Returns a finding that is unknown unless each required episode has a round that counts. An
/// episode that `--time` cut off is not required, but some round must count in any case.
pub(super) fn finding(evidence: &Evidence, service: &ServiceCoverage<'_>) -> Finding {
    let (planned, record) = (&evidence.plan.episodes, &evidence.record);
    // A delay only widens the window for another fault, unless the round has no other.
    let is_confirmed = |round: &RoundRecord| {
        let faults = record
            .faults
            .iter()
            .filter(|it| round.faults.contains(&it.planned.id));
        let main =
            faults.max_by_key(|it| (!it.planned.fault.only_delays(), it.effect.is_installed()));
        main.is_some_and(|it| it.effect.is_installed())
    };
    let is_stop = |halt| matches!(halt, Some(Halt::Stopped | Halt::Silent));
    let last = record.episodes.last();
    let has_history = evidence.plan.capabilities().has_history;
    let counts = |episode: &Episode, round: &RoundRecord| {
        let is_relevant = |kind: &Kind| *kind == Kind::Write || episode.traffic == Traffic::Reads;
        let mut kinds = service.kinds.clone();
        kinds.retain(|kind| is_relevant(kind) || service.kinds.len() == 1);
        let tally = service.periods.starting_at(round.start_ns);
        is_confirmed(round)
            && (!has_history || tally.is_some_and(|it| it.unanswered(&kinds, 0).is_empty()))
    };
    let episodes = (1..).zip(planned.list()).map(|(number, episode)| {
        let mut runs = record.episodes.iter().filter(|it| it.number == number);
        let rounds = runs.clone().flat_map(|it| &it.rounds);
        let has_ended = runs.any(|it| !is_stop(it.halt));
        let is_time_up = last.is_some_and(|it| is_stop(it.halt));
        let is_cut_off =
            planned.fills_time() && is_time_up && record.interrupted.is_none() && !has_ended;
        EpisodeCount {
            theme: episode.theme.clone(),
            required: episode.required && !is_cut_off,
            rounds: rounds.clone().count(),
            counted: rounds.filter(|round| counts(episode, round)).count(),
        }
    });
    let silent = last.filter(|it| it.halt == Some(Halt::Silent) && planned.availability.is_some());
    let facts = EpisodeCoverage {
        episodes: episodes.collect(),
        ended_in_outage: silent.is_some(),
        omitted_themes: planned.omitted_themes.clone(),
    };
    let is_covered =
        facts.missing().next().is_none() && facts.counted() > 0 && !facts.ended_in_outage;
    let validity = if is_covered {
        Validity::Valid
    } else {
        Validity::Unknown
    };
    Finding::new(EPISODES, validity, &facts)
}
