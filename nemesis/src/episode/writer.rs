//! Generates one episode from a theme, for one group of nodes.
//!
//! A *theme* is a template of steps with choices, and an *episode* is several *rounds* of concrete
//! steps. The writer makes the choices, and skips alternatives that the target does not support.
//!
//! A step such as `inject random network` takes its fault from a [`Pool`], which is refilled when
//! it is empty. A *variety* is a kind of fault, together with its shape if it is a partition. An
//! item's *path hash* identifies its position within the theme.

use std::collections::BTreeMap;

use rand::{Rng, rngs::ChaCha8Rng};

use super::{
    check::Checker,
    choice::{choose, is_empty_wait},
    leaderless::{self, without_leader_reports},
    pairs::{Pairs, Pick},
    pool::{Pool, Variety, variety},
    rotation::{Rotation, Turns},
    round::{Episode, Round},
    subject::Subject,
    theme::{Item, Requirement, Theme},
};
use crate::{
    fault::FaultSpec,
    step::{Condition, Control, Step, WaitLimit, fixed_nodes},
    terms::{Move, TermSettings},
    text::spaced,
};

/// How often the choices within a line are made before the line counts as unsupported.
const ATTEMPTS_MAX: usize = 8;
/// The path hashes of the two roots of a theme.
const SETUP_PATH: u64 = 1;
const STEPS_PATH: u64 = 2;
/// The most rounds that an episode gets for the faults in its pools, besides one per custom fault.
const ROUNDS_FOR_POOLS: usize = 30;
/// The placeholders that select among the nodes of a group. A fault can omit their `$`.
const CHOSEN: [&str; 7] = [
    "leader",
    "follower",
    "followers",
    "one",
    "minority",
    "majority",
    "all",
];
/// The other words by which a fault selects among the nodes of a group.
const SELECTORS: [&str; 2] = ["ahead", "that"];

/// The steps that cause one election, and leave the cluster as it was.
const ONE_FAILOVER: [&str; 5] = [
    "let $old = $leader",
    "inject isolate $old",
    "wait leader is not $old",
    "heal all",
    "wait serves $all",
];

/// A generated episode.
pub(super) struct WrittenEpisode {
    pub(super) episode: Episode,
    /// The faults of its listed steps, with example nodes.
    pub(super) faults: Vec<FaultSpec>,
}

/// The identity of one `any` item.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct AnyKey {
    path: u64,
    alternatives: usize,
}

/// The state of the generation of one episode.
pub(super) struct Writer<'a> {
    subject: &'a Subject<'a>,
    group: &'a str,
    /// The number of earlier episodes of this theme, in this run and in those of lower seeds.
    turn: u64,
    rng: ChaCha8Rng,
    checker: Checker<'a>,
    /// The steps of the setup or round that is being written.
    steps: Vec<Step>,
    /// The earlier episodes of this theme, whose choices this one tries not to repeat.
    turns: Turns,
    /// For each `any` item, how often each alternative has been chosen.
    rotations: BTreeMap<AnyKey, Rotation>,
    /// The planned number of rounds.
    rounds: u64,
    /// The remaining faults of each pool, with the next one last.
    pools: BTreeMap<Pool, Vec<FaultSpec>>,
    /// The varieties that the plan has so far, or `None` if it need not include every variety.
    seen: Option<Vec<Variety>>,
    /// Whether the steps that are being written have a later alternative in a `first`.
    has_fallback: bool,
}

impl<'a> Writer<'a> {
    pub(super) fn new(
        subject: &'a Subject<'a>,
        group: &'a str,
        turn: u64,
        rng: ChaCha8Rng,
        seen: Option<Vec<Variety>>,
    ) -> Self {
        Self {
            subject,
            group,
            turn,
            rng,
            checker: Checker::new(subject.model),
            steps: Vec::new(),
            turns: Turns::new(turn, &subject.settings),
            rotations: BTreeMap::new(),
            rounds: 0,
            pools: BTreeMap::new(),
            seen,
            has_fallback: false,
        }
    }

    /// Returns an episode with at least `rounds` rounds, or the reason why the theme does not
    /// apply.
    pub(super) fn episode(
        mut self,
        theme: &Theme,
        rounds: usize,
    ) -> Result<WrittenEpisode, String> {
        for requirement in &theme.requires {
            self.subject.require(*requirement, self.group)?;
        }

        self.rounds = rounds as u64;
        let workloads = self.choose_workloads(theme);
        self.write_items(&theme.setup, SETUP_PATH)?;
        let setup = std::mem::take(&mut self.steps);

        let is_generated = theme.generator.is_some();
        let rounds = if is_generated {
            self.generated_rounds(rounds, theme.extends)?
        } else {
            self.listed_rounds(theme, rounds)?
        };
        let episode = Episode {
            theme: theme.name.clone(),
            required: self.subject.must_count(theme, self.group),
            workloads,
            traffic: theme.traffic,
            shard: None,
            setup,
            rounds,
        };

        // In generated rounds, no fault is certain to occur.
        let faults = if is_generated {
            Vec::new()
        } else {
            let injected = self.checker.faults.into_iter();
            injected.map(|injected| injected.fault).collect()
        };
        Ok(WrittenEpisode { episode, faults })
    }

    /// Writes `count` rounds of `theme`, and more while the pools have faults that must occur. If
    /// there is time for all rounds of a theme with `pairs`, it also gets those that they need.
    fn listed_rounds(&mut self, theme: &Theme, count: usize) -> Result<Vec<Round>, String> {
        let mut pairs = theme.pairs.then(|| Pairs::new(&theme.choices()));
        let mut rounds = Vec::new();
        loop {
            self.checker.next_round();
            match &mut pairs {
                Some(pairs) => self.write_paired_items(&theme.steps, pairs)?,
                None => self.write_items(&theme.steps, STEPS_PATH)?,
            }
            let lacks_pairs = count == theme.rounds
                && rounds.len() < 2 * count
                && pairs.as_ref().is_some_and(|pairs| !pairs.are_complete());
            let is_last = rounds.len() + 1 >= count && !self.has_pending_faults() && !lacks_pairs;

            // Every round needs a wait without a time limit, which follows the system's pace and
            // detects an outage. In the last round, it must wait for a write. Add such a wait if it
            // is missing.
            let checks_service = |step: &Step| match step {
                Step::Wait {
                    until,
                    limit: WaitLimit::System,
                } => !is_last || matches!(until, Condition::Ok(..)),
                _ => false,
            };
            if !self.steps.iter().any(checks_service) {
                self.write_line("wait ok 1")?;
            }

            let steps = std::mem::take(&mut self.steps);
            rounds.push(Round::of(steps));
            if is_last {
                return Ok(rounds);
            }
        }
    }

    /// Plans `count` rounds whose steps are generated during the run. The generator's optional
    /// actions (*moves*) are limited to those for which an example step can be written.
    fn generated_rounds(&mut self, count: usize, extends: bool) -> Result<Vec<Round>, String> {
        TermSettings::check_topology(&self.subject.model.topology)?;
        self.write_line(TermSettings::ESSENTIAL)?;

        let mut moves = Vec::new();
        for optional in Move::ALL {
            let is_supported = self.write_line(optional.example()).is_ok();
            if is_supported {
                moves.push(optional);
            }
        }
        // A removed member may exit before the others learn that its removal is committed. They are
        // a majority without one node, but could wait forever for a second one.
        if self.subject.may_exit_when_removed {
            moves.retain(|optional| *optional != Move::RemoveSeveral);
        }

        let mut rounds = Vec::new();
        for number in 1..=count {
            rounds.push(Round::generated(TermSettings {
                seed: self.rng.next_u32(),
                moves: moves.clone(),
                extends: extends && number == count,
            }));
        }
        Ok(rounds)
    }

    /// Returns the steps by which a run measures an election, or the reason why the group has none.
    pub(super) fn measured_election(mut self) -> Result<Vec<Step>, String> {
        self.subject.require(Requirement::Failover, self.group)?;
        for line in ONE_FAILOVER {
            self.write_line(line)?;
        }
        Ok(self.steps)
    }

    /// Returns the workloads that get most requests: the first of the theme's that the run has, and
    /// one other. With more, each would get too few operations.
    fn choose_workloads(&mut self, theme: &Theme) -> Vec<String> {
        let mut names = theme.workloads.clone();
        names.retain(|name| self.subject.workloads.contains(&name.as_str()));
        if names.len() > 2 {
            let other = 1 + self.turns.choose_setting(names.len() - 1);
            names.swap(1, other);
            names.truncate(2);
        }
        names
    }

    /// Writes `items` in order. `path` is the path hash of their parent.
    fn write_items(&mut self, items: &[Item], path: u64) -> Result<(), String> {
        for (index, item) in (1..).zip(items) {
            self.write_item(item, child_path(path, index))?;
        }
        Ok(())
    }

    /// Writes the `items` of a round, whose choices complete as many `pairs` as they can.
    fn write_paired_items(&mut self, items: &[Item], pairs: &mut Pairs) -> Result<(), String> {
        pairs.begin_round();
        let mut choice = 0;
        for (index, item) in (1..).zip(items) {
            let path = child_path(STEPS_PATH, index);
            if let Item::Any { any } = item {
                self.write_paired_choice(any, path, choice, pairs)?;
                choice += 1;
            } else {
                self.write_item(item, path)?;
            }
        }
        Ok(())
    }

    /// Writes the most useful alternative of `any` that the target supports.
    fn write_paired_choice(
        &mut self,
        any: &[Item],
        path: u64,
        choice: usize,
        pairs: &mut Pairs,
    ) -> Result<(), String> {
        self.first_success(any.len(), |writer, _| {
            let candidates = pairs.most_useful(choice);
            if candidates.is_empty() {
                return Err("the target supports no alternative of a choice".to_owned());
            }
            let (rotation, turns) = writer.rotation(path, any.len());
            let alternative = rotation.choose_among(turns, &candidates);

            let result = writer.write_item(&any[alternative], child_path(path, alternative as u64));
            let pick = Pick {
                choice,
                alternative,
            };
            match result {
                Ok(()) => pairs.play(pick),
                Err(_) => pairs.rule_out(pick),
            }
            result
        })
    }

    fn write_item(&mut self, item: &Item, path: u64) -> Result<(), String> {
        match item {
            Item::Line(line) => self.write_line(line),
            Item::All(items) => self.write_items(items, path),
            Item::Repeat { repeat, steps } => {
                (0..repeat.get()).try_for_each(|_| self.write_items(steps, path))
            }
            Item::Times { times, repeat } => {
                let mut lines = (0..times.get()).flat_map(|_| repeat);
                lines.try_for_each(|line| self.write_line(line))
            }
            Item::First { first } => self.first_success(first.len(), |writer, index| {
                let outer_fallback = writer.has_fallback;
                writer.has_fallback |= index + 1 < first.len();
                let result = writer.write_item(&first[index], child_path(path, index as u64));
                writer.has_fallback = outer_fallback;
                result
            }),
            // The rotation may repeat an alternative before it has offered all others. Twice as
            // many attempts as alternatives are sure to reach each one.
            Item::Any { any } => self.first_success(2 * any.len(), |writer, _| {
                let (rotation, turns) = writer.rotation(path, any.len());
                let index = rotation.choose(turns);
                writer.write_item(&any[index], child_path(path, index as u64))
            }),
        }
    }

    /// Calls `write` with the index of each attempt until it succeeds, and discards the steps of
    /// the other attempts. Fails with the first reason.
    fn first_success(
        &mut self,
        attempts: usize,
        mut write: impl FnMut(&mut Self, usize) -> Result<(), String>,
    ) -> Result<(), String> {
        let mut first_reason = None;
        for attempt in 0..attempts {
            let checkpoint = self.checker.checkpoint();
            let length = self.steps.len();
            let Err(reason) = write(self, attempt) else {
                return Ok(());
            };

            first_reason.get_or_insert(reason);
            self.checker.restore(checkpoint);
            self.steps.truncate(length);
        }
        Err(first_reason.unwrap_or_else(|| "a choice has no alternatives".to_owned()))
    }

    /// Returns the rotation of the `count` alternatives at `path`, and the turns that it needs.
    fn rotation(&mut self, path: u64, count: usize) -> (&mut Rotation, &Turns) {
        let resume = || Rotation::resume(&self.turns, path, count, self.rounds);
        let key = AnyKey {
            path,
            alternatives: count,
        };
        let rotation = self.rotations.entry(key).or_insert_with(resume);
        (rotation, &self.turns)
    }

    /// Writes `line`, and repeats its random choices if the target does not support the result.
    fn write_line(&mut self, line: &str) -> Result<(), String> {
        let mut result = Ok(());
        let attempts = if line.contains('{') { ATTEMPTS_MAX } else { 1 };
        for _ in 0..attempts {
            let text = choose(line, &mut self.rng)?;
            let checkpoint = self.checker.checkpoint();
            result = self.push(&text);
            if result.is_ok() {
                break;
            }
            self.checker.restore(checkpoint);
        }
        result
    }

    /// Adds the step `text`. Fails with the reason if the target does not support it.
    fn push(&mut self, text: &str) -> Result<(), String> {
        // Take the fault from its pool, or else adapt the placeholders to the target.
        let text = match text.strip_prefix("inject ").and_then(Pool::split) {
            Some((pool, rest)) => format!("inject {}{rest}", self.next_fault(pool)?),
            None if is_empty_wait(text) => return Ok(()),
            None if self.subject.model.topology.has_leader => self.adapt_to_group(text)?,
            None => self.adapt_to_group(&leaderless::among_equals(text))?,
        };

        // Reject or replace the conditions about a leader that this group cannot show.
        let mut step: Step = text.parse()?;
        let topology = &self.subject.model.topology;
        if self.has_fallback && needs_new_leader(&step) {
            // If nothing replaces a leader, such a step only times out. The fallback is better.
            self.subject.require(Requirement::Election, self.group)?;
        }
        if !topology.has_leader {
            leaderless::require_no_election(&step)?;
        } else if !topology.reports_leader(self.group) {
            step = without_leader_reports(step, topology.serves_clients(self.group))?;
        }

        // Checking the step appends its faults to the checker's list. Each must be possible here.
        let earlier_faults = self.checker.faults.len();
        self.checker
            .check_step(&step)
            .map_err(|why| format!("`{text}`: {why}"))?;
        for injected in &self.checker.faults[earlier_faults..] {
            if !topology.has_leader && injected.fault.needs_leader() {
                return Err(leaderless::NO_LEADER.to_owned());
            }
            if let Some(reason) = (self.subject.obstacle)(&injected.fault, self.group) {
                return Err(reason);
            }
            if self.is_unseen(&injected.fault)
                && let Some(seen) = &mut self.seen
            {
                seen.push(variety(&injected.fault));
            }
        }
        self.steps.push(step);
        Ok(())
    }

    /// Replaces `$spare`, `$spares` and `$expendable` in `text` by their nodes. If the cluster has
    /// several roles, also limits words such as `$leader` to the group, as `$leader of GROUP`.
    fn adapt_to_group(&self, text: &str) -> Result<String, String> {
        let topology = &self.subject.model.topology;
        let is_fault = text.starts_with("inject ") || text.starts_with("admin ");

        let mut words = text.split_whitespace().peekable();
        let mut adapted = Vec::new();
        while let Some(word) = words.next() {
            let bare = word.trim_end_matches([':', ',']);
            let punctuation = &word[bare.len()..];
            let placeholder = bare.strip_prefix('$');
            let is_chosen = match placeholder {
                Some(name) => CHOSEN.contains(&name),
                None => is_fault && (CHOSEN.contains(&bare) || SELECTORS.contains(&bare)),
            };
            let needs_scope = topology.roles.len() > 1 && words.peek() != Some(&"of");

            if let Some(name) = placeholder
                && let Some(nodes) = fixed_nodes(name, topology, self.group)?
            {
                adapted.push(nodes + punctuation);
            } else if is_chosen && needs_scope {
                adapted.push(format!("{bare} of {}{punctuation}", self.group));
            } else {
                adapted.push(word.to_owned());
            }
        }
        Ok(spaced(adapted))
    }

    /// Returns the next fault of a pool. Varieties that the plan lacks come first.
    fn next_fault(&mut self, pool: Pool) -> Result<FaultSpec, String> {
        let model = self.subject.model;
        let mut faults = self.pools.remove(&pool).unwrap_or_default();
        if faults.is_empty() {
            faults = pool.faults(model, self.group, self.turn, &mut self.rng);
            // Keep the faults that the target supports, and that can be written as a step.
            faults.retain(|fault| {
                let group = model
                    .topology
                    .group(fault.scope.as_deref().or(Some(self.group)));
                (self.subject.obstacle)(fault, group).is_none()
                    && model.parse(&fault.to_string()).is_ok()
            });
        }

        if pool.is_random() {
            // Unseen varieties sort last, so they are popped first.
            faults.sort_by_key(|fault| self.is_unseen(fault));
        }
        let next = faults.pop();
        self.pools.insert(pool, faults);
        next.ok_or_else(|| format!("the target supports no {} fault", pool.name()))
    }

    /// Returns true if the plan must have every variety, and lacks that of `fault`.
    fn is_unseen(&self, fault: &FaultSpec) -> bool {
        self.seen
            .as_ref()
            .is_some_and(|seen| !seen.contains(&variety(fault)))
    }

    /// Returns true if a declared fault, or a variety that the plan lacks, has not been used yet.
    fn has_pending_faults(&self) -> bool {
        let has_faults = self.pools.iter().any(|(pool, faults)| {
            faults
                .iter()
                .any(|fault| !pool.is_random() || self.is_unseen(fault))
        });
        // A theme may take a fault and then discard the alternative, so a pool may never run out.
        let rounds_max = ROUNDS_FOR_POOLS + self.subject.model.custom.len();
        has_faults && self.checker.round < rounds_max
    }
}

fn needs_new_leader(step: &Step) -> bool {
    matches!(step.condition(), Some(Condition::LeaderIsNot(_)))
        || matches!(step, Step::Control(Control::Election { .. }))
}

/// Returns the path hash of the item `index` within the item at `path`.
fn child_path(path: u64, index: u64) -> u64 {
    // A polynomial hash. The factor is an arbitrary prime, but changing it changes the plans.
    path.wrapping_mul(1021).wrapping_add(index)
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;
    use crate::{fault::ClusterModel, topology::Topology};

    /// Returns the first step of an episode with these `steps`, for a cluster of `count` nodes.
    fn first_step(steps: &str, count: u16) -> Result<String, String> {
        let theme = format!("name = 'x'\nsummary = 'y'\nrounds = 1\nsteps = [{steps}]");
        let theme: Theme = toml::from_str(&theme).unwrap();
        let model = ClusterModel::new(Topology::uniform(count));
        theme.check(&model).unwrap();

        let subject = Subject {
            model: &model,
            groups: model.topology.groups(),
            workloads: Vec::new(),
            settings: Vec::new(),
            has_failover: true,
            detects_corruption: false,
            may_exit_when_removed: false,
            obstacle: &|_, _| None,
        };
        let rng = ChaCha8Rng::seed_from_u64(1);
        let writer = Writer::new(&subject, subject.groups[0], 0, rng, None);
        let written = writer.episode(&theme, 1)?;
        Ok(written.episode.rounds[0].steps[0].to_string())
    }

    #[test]
    fn alternative_is_used_only_if_its_nodes_exist() {
        let steps = "{ first = ['inject kill n5', 'inject kill n2'] }";
        assert_eq!(first_step(steps, 5).unwrap(), "inject kill n5");
        assert_eq!(first_step(steps, 3).unwrap(), "inject kill n2");
    }

    #[test]
    fn missing_node_without_an_alternative_is_reported() {
        let reason = first_step("{ any = ['inject kill n5'] }", 3).unwrap_err();
        assert!(reason.contains("n5 does not exist"), "{reason}");
    }
}
