//! Proposes the plans from which to shrink a run of episodes, the smallest first.
//!
//! ```text
//!   one round, few clients ─▶ the window's rounds, all clients ─▶ the episode ─▶ the whole plan
//! ```
//!
//! A bug usually depends on lucky timing, so running its round once would seldom show it again, and
//! the whole plan takes minutes. The first plans therefore repeat that round in one cluster, with
//! only the workload that showed the bug.
//!
//! An *episode* repeats one dangerous situation, its *theme*, in *rounds*. An *incident* is one
//! occurrence of the violation. Its *window* here is its round, and the adjacent rounds that have
//! one of the suspected faults.

use crate::config::span::Span;
use crate::plan::{ClosingSteps, Plan, Variants, can_be_run};
use crate::target::Targets;
use crate::time::clock::nanos;
use ordeal_nemesis::internal::{Episode, EpisodeRecord, RoundRecord};
use std::ops::RangeInclusive;

/// The time for which a round is repeated.
pub(super) const REPEATED_FOR: Span = Span::from_secs(15);
/// The most repetitions of a round.
const REPETITIONS_MAX: u64 = 10;
/// The number of different rounds that are tried alone.
const ROUNDS_MAX: usize = 3;
/// The most operations per second that a client of a small plan sends.
const RATE_PER_CLIENT_MAX: u32 = 40;

/// One incident of the violation, with the faults that may have caused it.
#[derive(Clone, Debug)]
pub(crate) struct Suspect {
    /// The ids of the faults that are proved to be its cause, or else of all that could be.
    pub(crate) faults: Vec<u32>,
    /// The time at which it occurred, in nanoseconds.
    pub(crate) time_ns: u64,
    /// The workload that showed it.
    pub(crate) workload: Option<String>,
}

/// A plan from which shrinking may start.
#[derive(Debug)]
pub(crate) struct Start {
    /// A description for the progress output.
    pub(crate) label: String,
    pub(crate) plan: Plan,
}

/// The round in which an incident occurred.
struct Location<'a> {
    suspect: &'a Suspect,
    episode: &'a EpisodeRecord,
    round: usize,
}

/// Returns the plans to try, the smallest first. The last is `plan` itself. `played` has its
/// episodes as they ran.
pub(crate) fn promising_plans(
    plan: &Plan,
    played: &[EpisodeRecord],
    suspects: &[Suspect],
    targets: &Targets,
) -> Vec<Start> {
    let mut starts: Vec<Start> = Vec::new();
    let mut add = |label: String, candidate: Option<Plan>| {
        if let Some(plan) = candidate
            && can_be_run(&plan, targets)
            && starts.iter().all(|other| other.plan != plan)
        {
            starts.push(Start { label, plan });
        }
    };

    // If no fault could have caused an incident, the bug may need none at all.
    let unprovoked = suspects.iter().find(|suspect| suspect.faults.is_empty());
    if let Some(suspect) = unprovoked
        && !played.is_empty()
    {
        let quiet = on_workload_of(suspect, Variants::of(plan).without_faults(REPEATED_FOR));
        add("no faults".to_owned(), Some(quiet));
    }

    let locations = locations(suspects, played);
    for (index, location) in locations.iter().enumerate() {
        let label = format!("round {} of {}", location.round + 1, location.episode.theme);
        let alone = location.repeated(plan, location.round..=location.round);
        add(
            format!("{label}, with few clients"),
            alone.map(with_few_clients),
        );

        // Only the first suspect gets this larger and slower plan.
        if index == 0 {
            let widened = location.repeated(plan, location.window());
            add(format!("{label} and its window, with all clients"), widened);
        }
    }

    if let Some(Location { episode, .. }) = locations.first() {
        let alone = Variants::of(plan).with_only_episode(episode.number);
        let shorter = alone.as_ref().and_then(without_unplayed_rounds);
        // If only one episode ran, a plan with all of that episode would save nothing.
        let candidate = shorter.or(alone.filter(|_| played.len() > 1));
        add(format!("the episode {}", episode.theme), candidate);
    }

    starts.push(Start {
        label: "the original plan".to_owned(),
        plan: plan.clone(),
    });
    starts
}

/// Returns `plan` with its list of episodes doubled, if it has any.
pub(crate) fn played_twice(plan: &Plan) -> Option<Plan> {
    match plan.faults.episodes() {
        [] => None,
        episodes => Variants::of(plan)
            .with_episodes([episodes, episodes].concat())
            .ok(),
    }
}

/// Shortens a plan of one episode by the generated rounds that the run did not reach. Returns
/// `None` if there are none.
///
/// A generated round has only `terms`, the settings for its steps, until it runs. It would get new
/// steps, and so would not repeat the situation that showed the bug.
fn without_unplayed_rounds(alone: &Plan) -> Option<Plan> {
    let mut episode = alone.faults.episodes().first()?.clone();
    let first_unplayed = episode.rounds.iter().position(|it| it.terms.is_some())?;
    episode.rounds.truncate(first_unplayed);
    Variants::of(alone).with_episodes(vec![episode]).ok()
}

/// Returns the first few different rounds of `suspects`.
fn locations<'a>(suspects: &'a [Suspect], played: &'a [EpisodeRecord]) -> Vec<Location<'a>> {
    let mut locations: Vec<Location<'a>> = Vec::new();
    for location in suspects.iter().filter_map(|it| Location::of(it, played)) {
        let place = |it: &Location<'_>| (it.episode.number, it.round);
        if locations.iter().all(|it| place(it) != place(&location)) {
            locations.push(location);
        }
    }

    locations.truncate(ROUNDS_MAX);
    locations
}

impl Suspect {
    fn has_fault_in(&self, round: &RoundRecord) -> bool {
        round.faults.iter().any(|id| self.faults.contains(id))
    }
}

impl<'a> Location<'a> {
    /// Returns the round that is nearest to the time of `suspect`, preferably one with its faults.
    fn of(suspect: &'a Suspect, played: &'a [EpisodeRecord]) -> Option<Self> {
        let all = played.iter().flat_map(|episode| {
            (0..episode.rounds.len()).map(move |round| Location {
                suspect,
                episode,
                round,
            })
        });
        let started = all.filter(|location| !location.record().faults.is_empty());

        started.min_by_key(|location| {
            let round = location.record();
            let lacks_suspect_fault = !suspect.has_fault_in(round);
            let until_start_ns = round.start_ns.saturating_sub(suspect.time_ns);
            let since_end_ns = suspect.time_ns.saturating_sub(round.end_ns);
            (lacks_suspect_fault, until_start_ns.max(since_end_ns))
        })
    }

    fn record(&self) -> &RoundRecord {
        &self.episode.rounds[self.round]
    }

    /// Returns the round, and those of its two neighbors that have faults of the incident.
    fn window(&self) -> RangeInclusive<usize> {
        let is_included = |index: &usize| {
            let round = self.episode.rounds.get(*index);
            round.is_some_and(|round| self.suspect.has_fault_in(round))
        };
        let first = self.round.checked_sub(1).filter(is_included);
        let last = Some(self.round + 1).filter(is_included);
        first.unwrap_or(self.round)..=last.unwrap_or(self.round)
    }

    /// Returns a plan that repeats `rounds` for about [`REPEATED_FOR`]. Each repetition is an
    /// episode of its own, and so has fresh keys.
    fn repeated(&self, plan: &Plan, rounds: RangeInclusive<usize>) -> Option<Plan> {
        let mut alone = Variants::of(plan).with_only_episode(self.episode.number)?;
        alone.phases.closing = ClosingSteps::default();
        let original = alone.faults.episodes().first()?.clone();
        let focused = on_workload_of(self.suspect, alone);

        let (first, last) = rounds.into_inner();
        let repeat_from = |first: usize| {
            let mut episode = Episode {
                rounds: original.rounds.get(first..=last)?.to_vec(),
                ..original.clone()
            };
            if !focused.clients.workload.is_mix() {
                episode.workloads.clear();
            }

            let played = &self.episode.rounds;
            let took_ns = played[last].end_ns.saturating_sub(played[first].start_ns);
            let times = (nanos(REPEATED_FOR.0) / took_ns.max(1)).clamp(1, REPETITIONS_MAX);
            let episodes = (0..times).map(|_| episode.clone()).collect();
            Variants::of(&focused).with_episodes(episodes).ok()
        };
        // If that plan is invalid, the rounds may depend on the previous one, so include it.
        repeat_from(first).or_else(|| repeat_from(first.saturating_sub(1)))
    }
}

/// If `plan` runs a mix of workloads, keeps only the one that showed `suspect`. This also shortens
/// the final reads.
fn on_workload_of(suspect: &Suspect, mut plan: Plan) -> Plan {
    let mut components = plan.clients.components().into_iter();
    let own = components.find(|it| Some(it.as_str()) == suspect.workload.as_deref());

    if let Some(workload) = own.filter(|_| plan.clients.workload.is_mix()) {
        plan.clients.workload = workload;
        plan.clients.mix = None;
        plan.checks.guarantees.select(&[workload]);

        // Remove the read-only clients if this workload has no operations for them.
        let (any_seed, any_worker) = (0, 0);
        if plan.load().read_generator(any_seed, any_worker).is_none() {
            plan.clients.readers = 0;
        }
    }
    plan
}

/// Keeps at most one client of each role for each node that serves requests.
fn with_few_clients(mut plan: Plan) -> Plan {
    let serving = u32::from(plan.cluster.topology().serving_count());
    let clients = &mut plan.clients;
    for count in [
        &mut clients.concurrency,
        &mut clients.long_timeout_clients,
        &mut clients.readers,
    ] {
        *count = serving.min(*count);
    }

    let rate_max = RATE_PER_CLIENT_MAX * clients.worker_count().max(1);
    clients.rate = clients.rate.min(rate_max);
    plan
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{SECOND, plan};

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
    fn every_workload_of_a_mix_can_run_alone() {
        let mix = plan("nodes = 3").unwrap();
        for workload in mix.clients.components() {
            let suspect = Suspect {
                faults: Vec::new(),
                time_ns: 0,
                workload: Some(workload.to_string()),
            };
            let alone = on_workload_of(&suspect, Variants::of(&mix).without_faults(REPEATED_FOR));
            assert_eq!(alone.clients.workload, workload);
            assert!(can_be_run(&alone, &Targets::default()), "{workload}");
        }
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
        let suspect = |faults: &[u32], seconds| Suspect {
            faults: faults.to_vec(),
            time_ns: seconds * SECOND,
            workload: Some("append".into()),
        };

        // Both have the same round, but the window of the first also has the one before.
        let suspects = [suspect(&[3, 4], 13), suspect(&[4], 99)];
        let plans = promising_plans(&plan, &played, &suspects, &Targets::default());
        let plans = Vec::from_iter(plans.into_iter().map(|start| start.plan));
        let [small, wider, alone, whole] = &plans[..] else {
            panic!("{plans:?}");
        };

        let original = &plan.faults.episodes()[1];
        let rounds =
            |plan: &Plan| Vec::from_iter(plan.faults.episodes().iter().map(|it| it.rounds.clone()));
        assert_eq!(rounds(small), vec![&original.rounds[1..2]; 5]);
        assert_eq!(rounds(wider), vec![&original.rounds[0..2]; 2]);
        assert_eq!(
            (small.workload_name(), wider.workload_name()),
            ("append", "append")
        );
        assert!(
            small.clients.worker_count() <= 9
                && wider.clients.worker_count() == plan.clients.worker_count()
        );
        assert_eq!((&alone.faults.episodes()[0], whole), (original, &plan));

        // An incident without candidates is first tried without faults.
        let plans = promising_plans(&plan, &played, &[suspect(&[], 0)], &Targets::default());
        assert!(plans[0].plan.classes().is_empty() && plans[0].plan.workload_name() == "append");
    }
}
