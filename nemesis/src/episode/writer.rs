//! Writes one episode of a theme for one group of nodes: makes the theme's choices, and leaves out
//! the alternatives that the target does not support.
//!
//! A step such as `inject random network` draws its fault from a *deck*: a list of faults, the
//! *cards*, that is refilled when it is empty. An item's *place* is a hash of its path within the
//! theme.

mod generated;
mod leaderless;
mod requirements;

use std::collections::BTreeMap;

use rand::rngs::ChaCha8Rng;

use self::leaderless::without_leader_reports;
use super::{
    check::Checker,
    choice::{choose, is_empty_wait},
    deck::{Deck, Variety, variety},
    rotation::{Rotation, Turns},
    round::{Episode, Round},
    theme::{Item, Requirement, Theme},
};
use crate::{
    fault::{ClusterModel, FaultSpec},
    step::{Condition, Step, WaitLimit, fixed_nodes},
    text::spaced,
};

/// How often the choices within a line are drawn before the line counts as unsupported.
const DRAWS_MAX: usize = 8;
/// The places of the two roots of a theme.
const SETUP_PLACE: u64 = 1;
const STEPS_PLACE: u64 = 2;
/// The most rounds that an episode gets in order to play its cards, besides one per custom fault.
const ROUNDS_FOR_CARDS: usize = 30;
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

/// The system for which episodes are generated.
pub struct Subject<'a> {
    /// Its roles and declared faults.
    pub model: &'a ClusterModel,
    /// The groups on which a fault can have an effect.
    pub groups: Vec<&'a str>,
    /// The workloads among which an episode may choose.
    pub workloads: Vec<&'a str>,
    /// The value of each setting, for each of [`seeds_of_cycle`](super::rotation::seeds_of_cycle).
    pub settings: Vec<Vec<String>>,
    /// Whether anything replaces a leader that fails.
    pub has_failover: bool,
    /// Whether its nodes detect damaged files.
    pub detects_corruption: bool,
    /// Whether a node may exit when it is removed from the members.
    pub may_exit_when_removed: bool,
    /// Returns the reason why a fault is impossible in a group, if it is.
    pub obstacle: &'a dyn Fn(&FaultSpec, &str) -> Option<String>,
}

/// The state of the generation of one episode.
pub(super) struct Writer<'a> {
    subject: &'a Subject<'a>,
    group: &'a str,
    /// The number of earlier episodes of this theme, in this run and in those of lower seeds.
    turn: u64,
    rng: ChaCha8Rng,
    checker: Checker<'a>,
    steps: Vec<Step>,
    turns: Turns,
    /// The state of each `any`, by its place in the theme and its number of alternatives.
    rotations: BTreeMap<(u64, usize), Rotation>,
    rounds: u64,
    /// The remaining faults of each deck, with the next one last.
    decks: BTreeMap<Deck, Vec<FaultSpec>>,
    /// The varieties of faults that the plan has so far, if it must have all.
    seen: Option<Vec<Variety>>,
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
            decks: BTreeMap::new(),
            seen,
        }
    }

    /// Returns an episode with at least `rounds` rounds and its faults, or the reason why the theme
    /// does not apply.
    pub(super) fn episode(
        mut self,
        theme: &Theme,
        rounds: usize,
    ) -> Result<(Episode, Vec<FaultSpec>), String> {
        for requirement in &theme.requires {
            self.require(*requirement)?;
        }
        self.rounds = rounds as u64;
        let workloads = self.choose_workloads(theme);
        self.write_items(&theme.setup, SETUP_PLACE)?;
        let mut episode = Episode {
            theme: theme.name.clone(),
            required: self.must_count(theme),
            workloads,
            traffic: theme.traffic,
            shard: None,
            setup: std::mem::take(&mut self.steps),
            rounds: Vec::new(),
        };
        if theme.generator.is_some() {
            episode.rounds = self.generated_rounds(rounds, theme.extends)?;
            // No fault is certain to occur.
            return Ok((episode, Vec::new()));
        }
        let mut is_last = false;
        while !is_last {
            self.checker.next_round();
            self.write_items(&theme.steps, STEPS_PLACE)?;
            is_last = episode.rounds.len() + 1 >= rounds && !self.has_cards_to_play();
            // Every round must wait for the system, and the last one for an answered write.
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
            episode.rounds.push(Round::of(steps));
        }
        let faults = self
            .checker
            .faults
            .into_iter()
            .map(|injected| injected.fault);
        Ok((episode, faults.collect()))
    }

    /// Returns the steps by which a run measures an election, or the reason why the group has none.
    pub(super) fn measured_election(mut self) -> Result<Vec<Step>, String> {
        self.require(Requirement::Failover)?;
        for line in ONE_FAILOVER {
            self.write_line(line)?;
        }
        Ok(self.steps)
    }

    /// Returns the theme's best workload and one other. More would dilute each of them.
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

    /// Writes `items` in order. `place` identifies their position in the theme.
    fn write_items(&mut self, items: &[Item], place: u64) -> Result<(), String> {
        let mut items = (1..).zip(items);
        items.try_for_each(|(index, item)| self.write_item(item, child_place(place, index)))
    }

    fn write_item(&mut self, item: &Item, place: u64) -> Result<(), String> {
        match item {
            Item::Line(line) => self.write_line(line),
            Item::All(items) => self.write_items(items, place),
            Item::Repeat { repeat, steps } => {
                (0..repeat.get()).try_for_each(|_| self.write_items(steps, place))
            }
            Item::Times { times, repeat } => {
                let mut lines = (0..times.get()).flat_map(|_| repeat);
                lines.try_for_each(|line| self.write_line(line))
            }
            Item::First { first } => self.first_success(first.len(), |writer, index| {
                writer.write_item(&first[index], child_place(place, index as u64))
            }),
            // Two blocks of turns contain every alternative, wherever they begin.
            Item::Any { any } => self.first_success(2 * any.len(), |writer, _| {
                let index = writer.next_alternative(place, any.len());
                writer.write_item(&any[index], child_place(place, index as u64))
            }),
        }
    }

    /// Calls `write` with the index of each attempt until it succeeds, and discards the steps of
    /// the other attempts. Fails with the first reason.
    fn first_success(
        &mut self,
        attempts: usize,
        write: impl Fn(&mut Self, usize) -> Result<(), String>,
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

    /// Returns the least played of the `count` alternatives at `place`.
    fn next_alternative(&mut self, place: u64, count: usize) -> usize {
        let resume = || Rotation::resume(&self.turns, place, count, self.rounds);
        let rotation = self.rotations.entry((place, count)).or_insert_with(resume);
        rotation.choose(&self.turns)
    }

    fn write_line(&mut self, line: &str) -> Result<(), String> {
        let mut result = Ok(());
        let draws = if line.contains('{') { DRAWS_MAX } else { 1 };
        for _ in 0..draws {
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

    /// Adds the step `text`, unless the target cannot have it.
    fn push(&mut self, text: &str) -> Result<(), String> {
        let text = match text.strip_prefix("inject ").and_then(Deck::split) {
            Some((deck, rest)) => format!("inject {}{rest}", self.draw(deck)?),
            None if is_empty_wait(text) => return Ok(()),
            None if self.subject.model.topology.has_leader => self.adapt_to_group(text)?,
            None => self.adapt_to_group(&leaderless::among_equals(text))?,
        };
        let mut step = text.parse()?;
        let topology = &self.subject.model.topology;
        if !topology.has_leader {
            leaderless::require_no_election(&step)?;
        } else if !topology.reports_leader(self.group) {
            step = without_leader_reports(step, topology.serves_clients(self.group))?;
        }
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

    /// Replaces the placeholders for fixed nodes, and limits the others to the group.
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

    /// Returns the next fault of a deck. Varieties that the plan lacks come first.
    fn draw(&mut self, deck: Deck) -> Result<FaultSpec, String> {
        let model = self.subject.model;
        let mut cards = self.decks.remove(&deck).unwrap_or_default();
        if cards.is_empty() {
            cards = deck.cards(model, self.group, self.turn, &mut self.rng);
            cards.retain(|fault| {
                let group = model
                    .topology
                    .group(fault.scope.as_deref().or(Some(self.group)));
                (self.subject.obstacle)(fault, group).is_none()
                    && model.parse(&fault.to_string()).is_ok()
            });
        }
        if deck.is_random() {
            cards.sort_by_key(|fault| self.is_unseen(fault));
        }
        let next = cards.pop();
        self.decks.insert(deck, cards);
        next.ok_or_else(|| format!("the target supports no {} fault", deck.name()))
    }

    fn is_unseen(&self, fault: &FaultSpec) -> bool {
        self.seen
            .as_ref()
            .is_some_and(|seen| !seen.contains(&variety(fault)))
    }

    /// Returns true if a declared fault, or a variety that the plan lacks, has not had its turn.
    fn has_cards_to_play(&self) -> bool {
        let has_cards = self.decks.iter().any(|(deck, cards)| {
            cards
                .iter()
                .any(|fault| !deck.is_random() || self.is_unseen(fault))
        });
        // A theme may draw a card and then discard the alternative, so a deck may never run out.
        let rounds_max = ROUNDS_FOR_CARDS + self.subject.model.custom.len();
        has_cards && self.checker.round < rounds_max
    }
}

/// Returns the place of the item `index` within the item at `place`.
fn child_place(place: u64, index: u64) -> u64 {
    place.wrapping_mul(1021).wrapping_add(index)
}
