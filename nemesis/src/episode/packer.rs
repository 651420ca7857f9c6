//! The packer, which turns themes into the episodes of one run, and owns its budget of time.

use std::{collections::BTreeMap, time::Duration};

use rand::{SeedableRng, rngs::ChaCha8Rng};

use super::{
    deck::variety,
    step::{Episode, RoundStep},
    theme::{STEPS_MAX, Theme, choose},
    writer::{Subject, Writer, is_empty_wait, split_deck},
};
use crate::scenario::{Condition, Step};

/// The estimate above which a run without a set time gets fewer rounds of each theme.
const ESTIMATE_MAX: Duration = Duration::from_secs(300);
/// The estimate to which themes that the user named are repeated.
const NAMED_ESTIMATE: Duration = Duration::from_secs(60);
/// The longest estimate of the episodes that are planned for a set time. A longer run repeats them.
const PLANNED_MAX: Duration = Duration::from_secs(1200);
/// The cluster size for which themes state their rounds. A round costs CPU time for each pair of
/// nodes, so a larger cluster gets fewer.
const USUAL_NODES: usize = 3;
/// The fewest rounds to which a required theme is reduced. One could fail to count by chance.
pub(super) const ROUNDS_MIN: usize = 2;

/// The time that a run may take, and the target's timeouts from which it is estimated.
#[derive(Debug, Clone, Copy)]
pub struct Budget {
    /// The time to fill, or `None` for one episode of each theme.
    pub time: Option<Duration>,
    /// Whether the user named the themes, so that each is required.
    pub is_named: bool,
    /// The target's election timeout.
    pub election: Duration,
    /// The target's restart timeout.
    pub restart: Duration,
}

/// The episodes of a run.
#[derive(Debug, Default)]
pub struct Packed {
    /// The episodes, in order.
    pub episodes: Vec<Episode>,
    /// The themes that have no episode, each with the reason.
    pub omitted: BTreeMap<String, String>,
}

/// Generates episodes from `themes`, which are in order of value. The same arguments always give
/// the same episodes.
pub fn pack(themes: &[Theme], subject: &Subject<'_>, budget: Budget, seed: u64) -> Packed {
    let length = |packed: &Packed| estimate(&packed.episodes, budget.election, budget.restart);
    // A fast system takes half of the estimate.
    let wanted = budget.time.map(|time| (2 * time).min(PLANNED_MAX));
    let mut packed = pass(themes, subject, budget, (seed, 0), 1.0);
    let mut share = wanted
        .unwrap_or(ESTIMATE_MAX)
        .div_duration_f64(length(&packed));
    if wanted.is_none() && !budget.is_named {
        let nodes = subject.model.topology.count();
        share = share.min(ratio(USUAL_NODES, nodes.into()).powi(2));
    }
    if share < 1.0 {
        return pass(themes, subject, budget, (seed, 0), share);
    }
    let wanted = wanted.or(budget.is_named.then_some(NAMED_ESTIMATE));
    let mut number = 0;
    let steps = |packed: &Packed| {
        let rounds = packed.episodes.iter().flat_map(|it| &it.rounds);
        rounds.map(|it| it.steps.len()).sum()
    };
    while (1..STEPS_MAX).contains(&steps(&packed)) && Some(length(&packed)) < wanted {
        number += 1;
        let more = pass(themes, subject, budget, (seed, number), 1.0).episodes;
        if more.is_empty() {
            break;
        }
        let optional = |episode| Episode {
            required: false,
            ..episode
        };
        packed.episodes.extend(more.into_iter().map(optional));
    }
    packed
}

/// Generates one episode of each theme, with this `share` of its rounds.
fn pass(
    themes: &[Theme],
    subject: &Subject<'_>,
    budget: Budget,
    (seed, number): (u64, u64),
    share: f64,
) -> Packed {
    let has = |theme: &Theme, start| theme.lines().any(|line| line.starts_with(start));
    // Random faults are drawn last, so that they can add the varieties that the others lack.
    let mut themes = Vec::from_iter((0_u64..).zip(themes));
    themes.sort_by_key(|(_, theme)| has(theme, "inject random"));
    let (mut seen, mut written, mut packed) = (Vec::new(), BTreeMap::new(), Packed::default());
    for &(index, theme) in &themes {
        // A node may notice damage only at a later start, and is then right to stop.
        let is_last = has(theme, "inject damage");
        let nearest = (1..theme.rounds).find(|it| ratio(2 * it + 1, 2 * theme.rounds) > share);
        let least = if theme.required { ROUNDS_MIN } else { 1 };
        let rounds = nearest.map_or(theme.rounds, |it| it.max(least));
        let turn = seed.wrapping_sub(1).wrapping_add(number);
        let mut result = Err("it must come last, so it cannot repeat among other themes".into());
        let mut groups = subject.groups.clone();
        let first = turn.wrapping_add(index) % groups.len().max(1) as u64;
        groups.rotate_left(usize::try_from(first).expect("the remainder is less than a length"));
        groups
            .retain(|_| !is_last || budget.time.is_none() && !budget.is_named || themes.len() == 1);
        for group in groups {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            rng.set_stream(number << 32 | index);
            let seen = budget.time.is_none().then(|| seen.clone());
            result = Writer::new((subject, group), (turn, rng), seen).episode(theme, rounds);
            if result.is_ok() {
                break;
            }
        }
        match result {
            Ok((mut episode, faults)) => {
                episode.required |= budget.is_named;
                seen.extend(faults.iter().map(variety));
                written.insert((is_last, index), episode);
            }
            Err(reason) => drop(packed.omitted.insert(theme.name.clone(), reason)),
        }
    }
    packed.episodes = written.into_values().collect();
    packed
}

#[allow(clippy::cast_precision_loss, reason = "themes have few rounds")]
fn ratio(part: usize, whole: usize) -> f64 {
    part as f64 / whole as f64
}

/// Estimates the time that `episodes` take on a system with these timeouts. Systems differ in how
/// much of a timeout they need, so the real time is usually within half of the estimate.
pub fn estimate(episodes: &[Episode], election: Duration, restart: Duration) -> Duration {
    let (election, restart) = (election / 3, restart / 20);
    let cost = |step: &RoundStep| match step {
        RoundStep::Until(Condition::LeaderIsNot(_), None) => election,
        RoundStep::Until(_, None) | RoundStep::Act(Step::Admin(_)) => election / 3,
        RoundStep::Until(_, Some(limit)) => limit.length(election) / 2,
        RoundStep::Pause(pause) => pause.length(election),
        RoundStep::Await(_) | RoundStep::Act(Step::Heal(_)) => restart / 2,
        RoundStep::Act(_) => Duration::ZERO,
    };
    let rounds = episodes.iter().flat_map(|episode| &episode.rounds);
    let steps = rounds.flat_map(|round| &round.steps).map(cost);
    steps.chain(episodes.iter().map(|_| restart)).sum()
}

impl Theme {
    /// Checks everything about the theme that does not depend on the target.
    ///
    /// # Errors
    ///
    /// Fails with the problem, including a mistake in an alternative that is rarely chosen.
    pub fn check(&self) -> Result<(), String> {
        self.check_keys()?;
        let rng = &mut ChaCha8Rng::seed_from_u64(0);
        for line in self.lines().flat_map(|line| [line; 8]) {
            let line = choose(line, rng)?;
            let is_deck = line.strip_prefix("inject ").and_then(split_deck).is_some();
            if !is_deck && !is_empty_wait(&line) {
                line.parse::<RoundStep>()?.example_fault().transpose()?;
            }
        }
        Ok(())
    }
}
