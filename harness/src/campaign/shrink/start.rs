//! Proposes short plans from which to shrink a run of episodes.
//!
//! A bug usually depends on lucky timing, so running its round once would seldom show it again, and
//! the whole plan takes minutes. The first plans therefore repeat that round, with all clients on
//! the workload that showed the bug.

use crate::plan::{ClosingSteps, Plan};
use crate::target::Targets;
use crate::time::clock::nanos;
use ordeal_nemesis::internal::EpisodeRecord;
use std::time::Duration;

/// The time for which a round is repeated.
const REPEATED_FOR: Duration = Duration::from_secs(15);
/// The most repetitions of a round.
const REPETITIONS_MAX: u64 = 10;
/// The number of a finding's occurrences whose rounds are tried.
const SUSPECTS_MAX: usize = 3;

/// One occurrence of a finding.
#[derive(Clone, Debug)]
pub(crate) struct Suspect {
    /// The id of its likely cause.
    pub(crate) fault: Option<u32>,
    /// The time at which it came about, in nanoseconds.
    pub(crate) time_ns: u64,
    /// The workload that showed it.
    pub(crate) workload: Option<String>,
}

/// Returns the plans to try, the most promising first, each with a description. The last is `plan`
/// itself. `played` has its episodes as they ran.
pub(crate) fn promising_plans(
    plan: &Plan,
    played: &[EpisodeRecord],
    suspects: &[Suspect],
    targets: &Targets,
) -> Vec<(String, Plan)> {
    let located = suspects.iter().filter_map(|suspect| {
        let (record, round) = locate(suspect, played)?;
        Some((suspect, record, round))
    });
    let located = Vec::from_iter(located.take(SUSPECTS_MAX));
    let mut plans = Vec::new();
    for &(suspect, record, round) in &located {
        let label = format!("round {} of {}, repeated", round + 1, record.theme);
        plans.extend(repeated(plan, record, round, suspect).map(|plan| (label, plan)));
    }
    if let Some((_, record, _)) = located.first() {
        let label = format!("the episode {}", record.theme);
        let alone = plan.with_only_episode(record.number);
        let shorter = alone.as_ref().and_then(without_unplayed_rounds);
        let candidate = shorter.or(alone.filter(|_| played.len() > 1));
        plans.extend(candidate.map(|plan| (label, plan)));
    }
    let mut distinct: Vec<(String, Plan)> = Vec::new();
    for (label, candidate) in plans {
        if candidate.can_be_run(targets) && distinct.iter().all(|(_, other)| *other != candidate) {
            distinct.push((label, candidate));
        }
    }
    distinct.push(("the original plan".to_owned(), plan.clone()));
    distinct
}

/// Removes the generated rounds that the run did not reach from a plan of one episode, if it has
/// any. Unlike the later rounds of other themes, they would not repeat the situation.
fn without_unplayed_rounds(alone: &Plan) -> Option<Plan> {
    let mut episode = alone.faults.episodes().first()?.clone();
    let first_unplayed = episode.rounds.iter().position(|it| it.terms.is_some())?;
    episode.rounds.truncate(first_unplayed);
    alone.with_episodes(vec![episode])
}

/// Returns the episode and the index of the round that has the cause of `suspect`, or else the last
/// one that began before it.
fn locate<'a>(
    suspect: &Suspect,
    played: &'a [EpisodeRecord],
) -> Option<(&'a EpisodeRecord, usize)> {
    let rounds = played.iter().flat_map(|record| {
        let numbered = record.rounds.iter().enumerate();
        numbered.map(move |(index, round)| (record, index, round))
    });
    let rounds = Vec::from_iter(rounds.filter(|(.., round)| !round.faults.is_empty()));
    let mut all = rounds.iter();
    let with_cause =
        all.find(|(.., round)| suspect.fault.is_some_and(|id| round.faults.contains(&id)));
    let preceding = || {
        rounds
            .iter()
            .rfind(|(.., round)| round.start_ns <= suspect.time_ns)
    };
    let (record, index, _) = with_cause.or_else(preceding)?;
    Some((record, *index))
}

/// Returns a plan that repeats the round with the index `round` of the episode `record`. If that
/// round needs the previous one, it repeats both.
fn repeated(plan: &Plan, record: &EpisodeRecord, round: usize, suspect: &Suspect) -> Option<Plan> {
    let mut alone = plan.with_only_episode(record.number)?;
    alone.phases.closing = ClosingSteps::default();
    let mut episode = alone.faults.episodes().first()?.clone();
    if plan.clients.workload.is_mix()
        && let Some(workload) = &suspect.workload
    {
        episode.workloads = vec![workload.clone()];
    }
    let rounds = std::mem::take(&mut episode.rounds);
    [round, round.saturating_sub(1)]
        .into_iter()
        .find_map(|first| {
            let unit = rounds.get(first..=round)?;
            let took_ns =
                (record.rounds[round].end_ns).saturating_sub(record.rounds[first].start_ns);
            let times = (nanos(REPEATED_FOR) / took_ns.max(1)).clamp(1, REPETITIONS_MAX);
            episode.rounds = (0..times).flat_map(|_| unit.iter().cloned()).collect();
            alone.with_episodes(vec![episode.clone()])
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{SECOND, plan};
    use ordeal_nemesis::internal::RoundRecord;

    #[test]
    fn generated_rounds_after_the_end_of_the_run_are_removed() {
        let rounds = "{ steps = ['inject kill n1', 'heal all'] }, { terms = { seed = 1 } }";
        let text = format!("nodes = 3; episode = [{{ theme = 'terms', round = [{rounds}] }}]");
        let original = plan(&text).unwrap();
        let shorter = without_unplayed_rounds(&original).unwrap();
        let played = &original.faults.episodes()[0].rounds[..1];
        assert_eq!(shorter.faults.episodes()[0].rounds, played);
        assert_eq!(without_unplayed_rounds(&shorter), None);
    }

    #[test]
    fn suspect_round_is_repeated_on_its_workload() {
        let plan = plan("nodes = 3").unwrap();
        let round = |id: u32| RoundRecord {
            start_ns: u64::from(id) * 3 * SECOND,
            end_ns: u64::from(id + 1) * 3 * SECOND,
            faults: vec![id],
            ..RoundRecord::default()
        };
        let episode = |number, rounds: [RoundRecord; 2]| EpisodeRecord {
            number,
            rounds: rounds.into(),
            ..EpisodeRecord::default()
        };
        let played = [
            episode(1, [round(1), round(2)]),
            episode(2, [round(3), round(4)]),
        ];
        let suspect = |fault, seconds| Suspect {
            fault,
            time_ns: seconds * SECOND,
            workload: Some("set".into()),
        };
        // The cause and the time lead to the same round.
        let suspects = [suspect(Some(4), 99), suspect(None, 13)];
        let plans = promising_plans(&plan, &played, &suspects, &Targets::default());
        let [(_, repeated), (_, alone), (_, whole)] = &plans[..] else {
            panic!("{plans:?}");
        };
        let original = &plan.faults.episodes()[1];
        let episode = &repeated.faults.episodes()[0];
        assert_eq!(episode.rounds, vec![original.rounds[1].clone(); 5]);
        assert_eq!(episode.workloads, ["set"]);
        assert_eq!((&alone.faults.episodes()[0], whole), (original, &plan));
    }
}
