//! Turns themes into the episodes of one run, with as many rounds as fit the run's time.
//!
//! A *theme* is a template for the steps of one dangerous situation. An *episode* repeats those
//! steps in several *rounds*. A *pass* has one episode of each theme, and a long run has several
//! passes. An *estimate* is a length predicted from the target's timeouts.

use std::{collections::BTreeMap, time::Duration};

use rand::{SeedableRng, rngs::ChaCha8Rng};

use super::{
    opening::begin_with_theme_of_seed,
    pool::{Variety, variety},
    round::Episode,
    subject::Subject,
    theme::{STEPS_MAX, Theme},
    writer::{Writer, WrittenEpisode},
};
use crate::step::{Condition, Control, Operations, Step, WaitLimit};

/// The estimate above which a theme of a default run gets fewer rounds.
const THEME_ESTIMATE_MAX: Duration = Duration::from_secs(20);
/// The estimate above which a theme gets fewer rounds although each has a situation of its own. It
/// is also the limit for all themes together if the user named them.
const ESTIMATE_MAX: Duration = Duration::from_secs(300);
/// The estimate to which themes that the user named are repeated.
const NAMED_ESTIMATE: Duration = Duration::from_secs(60);
/// The longest estimate of the episodes that are planned for a set time. A longer run repeats them.
const PLANNED_MAX: Duration = Duration::from_secs(1200);
/// The cluster size for which themes state their rounds. A round costs CPU time for each pair of
/// nodes, so a larger cluster gets fewer.
const DEFAULT_NODES: usize = 3;
/// The fewest rounds to which a required theme is reduced. The run is undecided unless one of its
/// rounds has its intended effect, and a single round could miss that by chance.
pub(super) const ROUNDS_MIN: usize = 2;
/// The mean number of terms in a generated round.
const ELECTIONS_PER_GENERATED_ROUND: u32 = 3;
/// The mean length of a `lag` step, in elections. Some write for ten, and others not at all.
const ELECTIONS_PER_LAG: u32 = 4;
/// The share of a theme's rounds that leaves none out.
const ALL_ROUNDS: f64 = 1.0;

/// The time that a run may take, and the target's timeouts from which it is estimated.
#[derive(Debug, Clone, Copy)]
pub struct Budget {
    /// The time to fill, or `None` for one episode of each theme.
    pub time: Option<Duration>,
    /// Whether a limit on the whole run may end it before its episodes do.
    pub is_limited: bool,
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
    let packer = Packer {
        themes,
        subject,
        budget,
        seed,
    };
    let mut packed = packer.write_in_order();

    let may_be_short = budget.time.is_some() || budget.is_limited;
    if may_be_short && !budget.is_named {
        begin_with_theme_of_seed(&mut packed.episodes, themes, subject, seed);
    }
    if subject.model.topology.sharding.is_some() {
        take_turns_of_shards(&mut packed.episodes, seed);
    }
    packed
}

/// Gives each episode the next shard, so that a theme acts on another one with each seed.
fn take_turns_of_shards(episodes: &mut [Episode], seed: u64) {
    // The seed's lowest byte selects the first shard. The index wraps around at run time.
    let [first, ..] = seed.to_le_bytes();
    for (episode, turn) in episodes.iter_mut().zip(u16::from(first)..) {
        episode.shard = Some(turn);
    }
}

/// The arguments of [`pack`].
struct Packer<'a> {
    themes: &'a [Theme],
    subject: &'a Subject<'a>,
    budget: Budget,
    seed: u64,
}

/// The position of an episode in a run, from which its random choices follow.
#[derive(Clone, Copy)]
struct Position {
    /// The number of earlier passes over the themes.
    pass: u64,
    /// The index of its theme.
    index: u64,
}

/// The sort key of an episode within its pass. The fields are in order of precedence.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    must_come_last: bool,
    /// Such an episode adds rounds in proportion to the time of the earlier ones, so it follows
    /// them.
    extends: bool,
    theme_index: u64,
}

impl Packer<'_> {
    /// Generates as many episodes and rounds as suit the budget, in the order of the themes.
    fn write_in_order(&self) -> Packed {
        let budget = self.budget;
        let mut packed = self.write_pass(0, |_| ALL_ROUNDS);
        if budget.time.is_none() && !budget.is_named {
            return self.shorten_default_run(&packed.episodes);
        }

        // Leave out the time for the rounds that are added during the run.
        let listed_time = budget
            .time
            .map(|time| time / extension_factor(&packed.episodes));
        // A fast system needs only half of the estimate, so plan for twice the time.
        let wanted = listed_time.map(|time| (2 * time).min(PLANNED_MAX));
        // The share of each theme's rounds for which there is time.
        let share = wanted
            .unwrap_or(ESTIMATE_MAX)
            .div_duration_f64(self.estimate(&packed.episodes));
        if share < ALL_ROUNDS {
            return self.write_pass(0, |_| share);
        }
        self.fill(&mut packed.episodes, wanted.unwrap_or(NAMED_ESTIMATE));
        packed
    }

    fn estimate(&self, episodes: &[Episode]) -> Duration {
        estimate(episodes, self.budget.election, self.budget.restart)
    }

    /// Rewrites the `episodes` of a run without a set time, with fewer rounds of those that are too
    /// long. Cheap rounds thus stay, however slow the elections are. Some situations of the
    /// themes for protocol events need five nodes, so a larger cluster keeps all their rounds. It
    /// also keeps those in which a node lags. A theme with pairs needs a round for each pair.
    fn shorten_default_run(&self, episodes: &[Episode]) -> Packed {
        let estimate_of = |theme: &Theme| {
            let own = episodes.iter().find(|episode| episode.theme == theme.name);
            self.estimate(own.map_or(&[], std::slice::from_ref))
        };
        let nodes = self.subject.model.topology.count();
        // The cost of a round grows with the square of the cluster's size; see `DEFAULT_NODES`.
        let share_max = ratio(DEFAULT_NODES, nodes.into()).powi(2);

        self.write_pass(0, |theme| {
            if theme.pairs {
                ALL_ROUNDS
            } else if theme.for_events || theme.has_line("lag ") {
                ESTIMATE_MAX.div_duration_f64(estimate_of(theme))
            } else {
                THEME_ESTIMATE_MAX
                    .div_duration_f64(estimate_of(theme))
                    .min(share_max)
            }
        })
    }

    /// Adds optional episodes until the estimate of all `episodes` is `wanted`.
    fn fill(&self, episodes: &mut Vec<Episode>, wanted: Duration) {
        let mut steps = steps_in_rounds(episodes);
        let mut length = self.estimate(episodes);
        let mut pass = 0;

        while (1..STEPS_MAX).contains(&steps) && length < wanted {
            pass += 1;
            let more = self.write_pass(pass, |_| ALL_ROUNDS).episodes;
            if more.is_empty() {
                break;
            }

            steps += steps_in_rounds(&more);
            length += self.estimate(&more);
            episodes.extend(more.into_iter().map(|episode| Episode {
                required: false,
                ..episode
            }));
        }
    }

    /// Generates one episode of each theme, with its `share` of its rounds.
    fn write_pass(&self, pass: u64, share: impl Fn(&Theme) -> f64) -> Packed {
        // Themes with random faults are written last, so that they can add the varieties (kinds of
        // fault and shapes of partition) that the others lack. `seen` collects the varieties so
        // far.
        let mut themes = Vec::from_iter((0_u64..).zip(self.themes));
        themes.sort_by_key(|(_, theme)| theme.has_line("inject random"));

        let mut seen = Vec::new();
        let mut written = BTreeMap::new();
        let mut omitted = BTreeMap::new();
        for (index, theme) in themes {
            let result = self.write(theme, Position { pass, index }, share(theme), &seen);
            let WrittenEpisode {
                mut episode,
                faults,
            } = match result {
                Ok(written) => written,
                Err(reason) => {
                    omitted.insert(theme.name.clone(), reason);
                    continue;
                }
            };
            episode.required |= self.budget.is_named;

            // Faults that wait for a protocol event do not count as seen. The event may never
            // happen, and stalling one thread there does not test what a pause of the node does.
            let certain = faults.iter().filter(|fault| !fault.holds_event());
            for variety in certain.map(variety) {
                if !seen.contains(&variety) {
                    seen.push(variety);
                }
            }

            let rank = Rank {
                must_come_last: theme.must_come_last(),
                extends: theme.extends,
                theme_index: index,
            };
            written.insert(rank, episode);
        }

        Packed {
            episodes: written.into_values().collect(),
            omitted,
        }
    }

    /// Writes an episode with `share` of the rounds of `theme`, for the first group of nodes that
    /// the theme applies to. Fails with a reason if there is none.
    fn write(
        &self,
        theme: &Theme,
        position: Position,
        share: f64,
        seen: &[Variety],
    ) -> Result<WrittenEpisode, String> {
        let themes_repeat = self.budget.time.is_some() || self.budget.is_named;
        if theme.must_come_last() && themes_repeat && self.themes.len() > 1 {
            return Err("it must come last, so it cannot repeat among other themes".to_owned());
        }

        // The turn rotates the theme's groups and alternatives. Seed 1 begins with turn 0, and each
        // later seed or pass is one turn further.
        let turn = self.seed.wrapping_sub(1).wrapping_add(position.pass);
        let mut result = Err("no fault can affect any group of nodes".to_owned());
        for group in self.groups_for(theme, turn.wrapping_add(position.index)) {
            let mut rng = ChaCha8Rng::seed_from_u64(self.seed);
            // Each episode has its own random stream, so that its choices do not shift the others'.
            rng.set_stream(position.pass << 32 | position.index);
            // Only a run without a set time must have every variety of fault.
            let seen = self.budget.time.is_none().then(|| seen.to_vec());

            let writer = Writer::new(self.subject, group, turn, rng, seen);
            result = writer.episode(theme, reduced_rounds(theme, share));
            if result.is_ok() {
                break;
            }
        }
        result
    }

    /// Returns the groups in the order in which `theme` tries them. It rotates with `turn`.
    fn groups_for(&self, theme: &Theme, turn: u64) -> Vec<&str> {
        let mut groups = self.subject.groups.clone();
        let first = turn % groups.len().max(1) as u64;
        groups.rotate_left(usize::try_from(first).expect("the remainder is less than a length"));

        // A group that reports no leader may have no elections, so it is the last choice.
        let topology = &self.subject.model.topology;
        if theme.needs_election() {
            groups.sort_by_key(|group| !topology.reports_leader(group));
        }
        // A run must fail over a group that stores data. The other themes may all act on groups
        // that only coordinate, so a required theme prefers the data groups.
        if theme.needs_election() && theme.required {
            let data_groups = topology.data_groups_with_failover();
            groups.sort_by_key(|group| !data_groups.contains(group));
        }
        groups
    }
}

/// Returns the whole number that is nearest to `share` of the theme's rounds, within its minimum.
fn reduced_rounds(theme: &Theme, share: f64) -> usize {
    // Round to the nearest number without converting a float: find the smallest `rounds` for which
    // (rounds + 1/2) / theme.rounds > share.
    let is_within_half_a_round = |rounds: &usize| ratio(2 * rounds + 1, 2 * theme.rounds) > share;
    match (1..theme.rounds).find(is_within_half_a_round) {
        Some(rounds) if theme.required => rounds.max(ROUNDS_MIN),
        Some(rounds) => rounds,
        None => theme.rounds,
    }
}

fn steps_in_rounds(episodes: &[Episode]) -> usize {
    let rounds = episodes.iter().flat_map(|episode| &episode.rounds);
    rounds.map(|round| round.possible_steps().len()).sum()
}

#[allow(clippy::cast_precision_loss, reason = "themes have few rounds")]
pub(super) fn ratio(part: usize, whole: usize) -> f64 {
    part as f64 / whole as f64
}

/// Returns the factor by which rounds that are added during the run lengthen `episodes`. They may
/// take as long as all others together, and [`estimate`] omits them.
pub fn extension_factor(episodes: &[Episode]) -> u32 {
    if episodes.iter().any(Episode::extends) {
        2
    } else {
        1
    }
}

/// Estimates the time that `episodes` take on a system with these timeouts. Systems differ in how
/// much of a timeout they need, so a run scales this by its measured pace.
pub fn estimate(episodes: &[Episode], election: Duration, restart: Duration) -> Duration {
    // Convert the timeouts to the times that an election and a restart are assumed to take.
    let election = election / 3;
    let restart = restart / 20;

    let cost = |step: &Step| estimate_step(step, election, restart);

    let rounds = episodes.iter().flat_map(|episode| &episode.rounds);
    let lengths = rounds.map(|round| match round.terms {
        Some(_) => ELECTIONS_PER_GENERATED_ROUND * election,
        None => round.steps.iter().map(cost).sum(),
    });
    let recoveries = episodes.iter().map(|_| restart);
    lengths.chain(recoveries).sum()
}

/// Estimates the time of `step`, given the typical lengths of an `election` and a `restart`.
/// The fractions are rough guesses, for example that a wait takes half of its time limit.
fn estimate_step(step: &Step, election: Duration, restart: Duration) -> Duration {
    match step {
        Step::Wait { until, limit } => match limit {
            WaitLimit::System if matches!(until, Condition::LeaderIsNot(_)) => election,
            WaitLimit::System => election / 3,
            WaitLimit::Within(time) | WaitLimit::Or(time) => time.length(election) / 2,
        },
        Step::Expect { within, lasts, .. } => {
            let within = within.map_or(Duration::ZERO, |time| time.length(election));
            let lasts = lasts.map_or(Duration::ZERO, |time| time.length(election));
            within / 2 + lasts
        }
        Step::Admin(_) => election / 3,
        Step::Control(Control::Election { .. }) => election,
        Step::Control(Control::Lag(_)) => ELECTIONS_PER_LAG * election,
        // Themes aim a single read at a node that is cut off, so it tends to stay pending.
        Step::Control(Control::Aim {
            operations: Operations::Read,
            ..
        }) => election * 2 / 3,
        Step::Control(_) => election / 10,
        Step::Sleep(time) => time.length(election),
        Step::Await(_) | Step::Heal(_) => restart / 2,
        Step::Let { .. } | Step::Inject { .. } | Step::Workload(_) => Duration::ZERO,
    }
}
