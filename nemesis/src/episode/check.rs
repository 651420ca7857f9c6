//! Validates episodes before they run: each step must be possible, and a correct cluster must be
//! able to survive the faults.
//!
//! An episode has a setup and several rounds of steps. Placeholders such as `$leader` are known
//! only at run time, so the checks use example nodes for them.

use std::collections::BTreeMap;

use super::round::{Episode, Round};
use crate::{
    fault::{ClusterModel, DiskFaultKind, FaultKind, FaultSpec, ScheduledFault, Targets},
    planner::atlas,
    schedule::FaultPlan,
    step::{BoundNames, EARLIER, Heal, Step, Template},
    terms::TermSettings,
};

/// The names and the faults of an episode's steps so far.
#[derive(Clone)]
pub(super) struct Checker<'a> {
    names: BoundNames<'a>,
    /// The current round, from 1. The setup is round 0.
    pub(super) round: usize,
    pub(super) faults: Vec<Injected>,
    /// The index in `faults` of the first one with each name.
    first_named: BTreeMap<String, usize>,
    /// The clock faults and membership changes that may still be active.
    exclusive: Vec<ExclusiveFault>,
}

/// A fault that a step injects.
#[derive(Clone)]
pub(super) struct Injected {
    pub(super) fault: FaultSpec,
    /// Whether its nodes are the same in every run.
    has_fixed_nodes: bool,
}

/// A fault that may still be active, and that cannot overlap another of its class.
#[derive(Clone)]
struct ExclusiveFault {
    class: FaultKind,
    is_proposal: bool,
    /// Its name, unless a later fault has taken that.
    name: Option<String>,
    round: usize,
    /// Whether it heals automatically, before the next round.
    is_timed: bool,
}

/// An earlier state of a [`Checker`]. Its size does not grow with the number of steps.
pub(super) struct Checkpoint<'a> {
    names: BoundNames<'a>,
    fault_count: usize,
    exclusive: Vec<ExclusiveFault>,
}

impl<'a> Checker<'a> {
    pub(super) fn new(model: &'a ClusterModel) -> Self {
        Self {
            names: BoundNames::new(model),
            round: 0,
            faults: Vec::new(),
            first_named: BTreeMap::new(),
            exclusive: Vec::new(),
        }
    }

    /// Checks all steps of `episode`.
    fn of(episode: &Episode, model: &'a ClusterModel) -> Result<Self, String> {
        let mut checker = Self::new(model);
        for round in episode.rounds.iter().filter(|round| round.terms.is_some()) {
            if !round.steps.is_empty() {
                return Err("a round has either `steps` or `terms`; remove one".to_owned());
            }
            TermSettings::check_topology(&model.topology)?;
        }

        let rounds = episode.rounds.iter().map(Round::possible_steps);
        for steps in [episode.setup.clone()].into_iter().chain(rounds) {
            for step in &steps {
                checker
                    .check_step(step)
                    .map_err(|why| match checker.round {
                        0 => format!("setup, `{step}`: {why}"),
                        round => format!("round {round}, `{step}`: {why}"),
                    })?;
            }
            checker.next_round();
        }
        Ok(checker)
    }

    pub(super) fn next_round(&mut self) {
        self.round += 1;
        self.exclusive.retain(|fault| !fault.is_timed);
    }

    pub(super) fn checkpoint(&self) -> Checkpoint<'a> {
        Checkpoint {
            names: self.names.clone(),
            fault_count: self.faults.len(),
            exclusive: self.exclusive.clone(),
        }
    }

    /// Discards the steps since `checkpoint`, which is from the current round.
    pub(super) fn restore(&mut self, checkpoint: Checkpoint<'a>) {
        self.names = checkpoint.names;
        self.exclusive = checkpoint.exclusive;
        self.faults.truncate(checkpoint.fault_count);
        self.first_named
            .retain(|_, index| *index < checkpoint.fault_count);
    }

    /// Checks `step`, and records its effect.
    pub(super) fn check_step(&mut self, step: &Step) -> Result<(), String> {
        match step {
            Step::Let { name, nodes } => self.names.bind(name, nodes),
            Step::Inject {
                fault: text,
                name,
                lasts,
            } => {
                let fault = self.names.fault(text)?;
                self.inject(fault, text, name.as_deref(), lasts.is_some())
            }
            Step::Admin(text) => {
                let command = self.names.command(text)?;
                self.inject(command, text, None, false)
            }
            Step::Control(control) => {
                for (text, fault) in self.names.control(control)? {
                    self.inject(fault, &text, None, false)?;
                }
                Ok(())
            }
            Step::Await(name) => self.check_injected(name),
            Step::Heal(heal) => self.heal(heal),
            Step::Wait { until, .. } => self.names.check_condition(until),
            Step::Expect { that, .. } => self.names.check_condition(that),
            Step::Sleep(_) | Step::Workload(_) => Ok(()),
        }
    }

    fn heal(&mut self, heal: &Heal) -> Result<(), String> {
        let current_round = self.round;
        match heal {
            // Within a round, `heal all` keeps the faults of the setup, which is round 0.
            Heal::All => self
                .exclusive
                .retain(|fault| fault.round == 0 && current_round > 0),
            Heal::Named(name) if name == EARLIER => {
                self.exclusive
                    .retain(|fault| !(1..current_round).contains(&fault.round));
            }
            Heal::Named(name) => {
                self.check_injected(name)?;
                self.exclusive
                    .retain(|fault| fault.name.as_ref() != Some(name));
            }
        }
        Ok(())
    }

    fn check_injected(&self, name: &str) -> Result<(), String> {
        if self.first_named.contains_key(name) {
            return Ok(());
        }
        Err(format!("no earlier step injects a fault named `{name}`"))
    }

    /// Records `fault`, which is written as `text`. Fails if it conflicts with an active one.
    fn inject(
        &mut self,
        fault: FaultSpec,
        text: &Template,
        name: Option<&str>,
        is_timed: bool,
    ) -> Result<(), String> {
        if name == Some(EARLIER) {
            return Err(format!("the name `{EARLIER}` is reserved; choose another"));
        }

        // Two exclusive faults of one class must not overlap, except for two `propose` faults.
        let class = fault.class();
        let is_proposal = fault.is_proposal();
        let conflicts = |earlier: &ExclusiveFault| {
            earlier.class == class && !(earlier.is_proposal && is_proposal)
        };
        if self.exclusive.iter().any(conflicts) {
            return Err(format!(
                "an earlier {class} fault may still be active, and healing one would undo the \
                 other; heal it first"
            ));
        }

        // A name refers to its latest fault, so an earlier one can no longer be healed by it.
        if let Some(name) = name {
            self.first_named
                .entry(name.to_owned())
                .or_insert(self.faults.len());
            for earlier in &mut self.exclusive {
                earlier.name.take_if(|taken| taken == name);
            }
        }
        if matches!(class, FaultKind::Clock | FaultKind::Membership) {
            self.exclusive.push(ExclusiveFault {
                class,
                is_proposal,
                name: name.map(str::to_owned),
                round: self.round,
                is_timed,
            });
        }

        let is_listed = matches!(fault.targets(), Some(Targets::Nodes(_)));
        let has_fixed_nodes = is_listed && !text.has_placeholder();
        self.faults.push(Injected {
            fault,
            has_fixed_nodes,
        });
        Ok(())
    }
}

fn check_episodes<'a>(
    episodes: &[Episode],
    model: &'a ClusterModel,
) -> Result<Vec<Checker<'a>>, String> {
    let each = (1..).zip(episodes).map(|(number, episode)| {
        let place = format!("episode {number} ({})", episode.theme);
        if episode.rounds.is_empty() {
            return Err(format!("{place} needs at least one round"));
        }
        Checker::of(episode, model).map_err(|why| format!("{place}, {why}"))
    });
    each.collect()
}

/// Lists the faults of `checkers` as a plan. Its times are placeholders that only keep the order.
fn as_plan(checkers: &[Checker<'_>]) -> FaultPlan {
    let faults = (1..)
        .zip(all_faults(checkers))
        .map(|(id, injected)| ScheduledFault {
            id,
            at_ms: id.into(),
            for_ms: 1,
            fault: injected.fault.clone(),
        });
    FaultPlan {
        faults: faults.collect(),
    }
}

/// The faults of some episodes.
#[derive(Debug)]
pub struct PossibleFaults {
    /// All that they may inject, with example nodes for their placeholders.
    pub faults: FaultPlan,
    /// The reason why a correct cluster might not survive them, if there is one.
    pub unsurvivable: Option<String>,
}

/// Returns the faults of `episodes`. If they `repeat`, the first follows the last.
///
/// # Errors
///
/// Fails with the place and the problem if a step is impossible in any run.
pub fn possible_faults(
    episodes: &[Episode],
    repeat: bool,
    model: &ClusterModel,
) -> Result<PossibleFaults, String> {
    let mut checkers = check_episodes(episodes, model)?;
    let faults = as_plan(&checkers);
    if repeat {
        // Append the first episode, to check that it is also safe after the last one.
        checkers.extend(checkers.first().cloned());
    }
    let unsurvivable = unsurvivable(&checkers, model);
    Ok(PossibleFaults {
        faults,
        unsurvivable,
    })
}

/// Returns the reason why a correct cluster might lose data under the faults, if there is one.
///
/// The rules are those for schedules, in [`atlas`]. Its minimum times between faults do not apply,
/// because the engine instead waits for all nodes to catch up before it damages a disk.
fn unsurvivable(checkers: &[Checker<'_>], model: &ClusterModel) -> Option<String> {
    fault_after_damage(checkers)
        .or_else(|| all_faults(checkers).find_map(uncontrolled_data_loss))
        .or_else(|| {
            let (destroyed, size) = as_plan(checkers).excess_damage(&model.topology)?;
            Some(format!(
                "the episodes can destroy {destroyed} of {size} disks"
            ))
        })
}

fn all_faults<'c>(checkers: &'c [Checker<'_>]) -> impl Iterator<Item = &'c Injected> {
    checkers.iter().flat_map(|checker| &checker.faults)
}

/// Describes the first fault that is unsafe in or after an episode that damages a disk.
fn fault_after_damage(checkers: &[Checker<'_>]) -> Option<String> {
    let is_damage = |fault: &FaultSpec| fault.class() == FaultKind::Damage;
    let has_damage = |checker: &Checker<'_>| {
        let mut faults = checker.faults.iter();
        faults.any(|injected| is_damage(&injected.fault))
    };
    let first_with_damage = checkers.iter().position(has_damage)?;

    let mut later = all_faults(&checkers[first_with_damage..]).map(|injected| &injected.fault);
    let fault = later.find(|fault| !is_damage(fault) && !atlas::is_damage_safe(fault))?;
    Some(format!(
        "`{fault}` is in or after an episode that damages a disk; move the damage to episodes of \
         its own at the end of a run without --time"
    ))
}

/// Describes `injected` if the data that it can lose is not limited to known disks.
fn uncontrolled_data_loss(injected: &Injected) -> Option<String> {
    let fault = &injected.fault;
    let kind = fault.disk_fault_kind();
    if kind.is_some_and(|kind| kind.is_silent_loss() || kind == DiskFaultKind::ReadFlip) {
        return Some(format!(
            "`{fault}` can lose data that no other node has; remove it"
        ));
    }

    let destroys = fault.class() == FaultKind::Damage || kind == Some(DiskFaultKind::FsyncError);
    if destroys && !injected.has_fixed_nodes {
        return Some(format!(
            "`{fault}` can destroy a disk, and its nodes may differ each time; name them, or use \
             `$expendable` in a theme"
        ));
    }
    None
}
