//! Validates episodes before they run, with example nodes for their placeholders.

use super::step::{EARLIER, EXAMPLE_ELECTION, Episode, RoundStep, timed};
use crate::{
    fault::{ClusterModel, DiskFaultKind, FaultKind, FaultSpec, ScheduledFault, Targets},
    planner::atlas,
    scenario::{BoundNames, Heal, Step, Template},
    schedule::FaultPlan,
};

/// The names and the faults of an episode's steps so far.
#[derive(Clone)]
pub(super) struct Checker<'a> {
    names: BoundNames<'a>,
    /// The current round, from 1. The setup is round 0.
    pub(super) round: usize,
    pub(super) faults: Vec<Injected>,
}

/// A fault that a step injects.
#[derive(Clone)]
pub(super) struct Injected {
    pub(super) fault: FaultSpec,
    name: Option<String>,
    round: usize,
    /// Whether it may still be active.
    is_open: bool,
    /// Whether it ends by itself, before the next round.
    is_timed: bool,
    /// Whether its nodes are the same in every run.
    is_fixed: bool,
}

impl<'a> Checker<'a> {
    pub(super) fn new(model: &'a ClusterModel) -> Self {
        Self {
            names: BoundNames::new(model),
            round: 0,
            faults: Vec::new(),
        }
    }

    /// Checks all steps of `episode`.
    fn of(episode: &Episode, model: &'a ClusterModel) -> Result<Self, String> {
        let mut checker = Self::new(model);
        let rounds = episode.rounds.iter().map(|round| &round.steps);
        for steps in [&episode.setup].into_iter().chain(rounds) {
            for step in steps {
                checker.pass(step).map_err(|why| match checker.round {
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
        self.faults
            .iter_mut()
            .for_each(|it| it.is_open &= !it.is_timed);
    }

    /// Checks `step`, and takes note of its effect.
    pub(super) fn pass(&mut self, step: &RoundStep) -> Result<(), String> {
        match step {
            RoundStep::Act(Step::Let { name, nodes }) => self.names.bind(name, nodes),
            RoundStep::Act(Step::Inject { fault, name, lasts }) => {
                let spec = self.names.fault(&timed(fault, EXAMPLE_ELECTION))?;
                self.inject(spec, fault, name.as_deref(), lasts.is_some())
            }
            RoundStep::Act(Step::Admin(text)) => {
                self.inject(self.names.command(text)?, text, None, false)
            }
            RoundStep::Act(Step::Heal(heal)) => {
                let round = self.round;
                if let Heal::Named(name) = heal
                    && name != EARLIER
                {
                    let index = self.find(name)?;
                    self.faults[index].is_open = false;
                    return Ok(());
                }
                let last = if *heal == Heal::All { round + 1 } else { round };
                let first = usize::from(round > 0);
                let healed = self.faults.iter_mut();
                let healed = healed.filter(|it| (first..last).contains(&it.round));
                healed.for_each(|it| it.is_open = false);
                Ok(())
            }
            RoundStep::Await(name) => self.find(name).map(drop),
            RoundStep::Until(condition, _) => self.names.check_condition(condition),
            RoundStep::Act(_) | RoundStep::Pause(_) => Ok(()),
        }
    }

    /// Returns the index of the latest fault with this `name`.
    fn find(&self, name: &str) -> Result<usize, String> {
        let mut faults = self.faults.iter();
        let found = faults.rposition(|it| it.name.as_deref() == Some(name));
        found.ok_or_else(|| format!("no earlier step injects a fault named `{name}`"))
    }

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
        let class = fault.class();
        let mut open = self.faults.iter().filter(|it| it.is_open);
        if matches!(class, FaultKind::Clock | FaultKind::Membership)
            && open.any(|it| it.fault.class() == class)
        {
            return Err(format!(
                "an earlier {class} fault may still be active, and healing one would undo the \
                 other; heal it first"
            ));
        }
        let is_listed = matches!(fault.targets(), Some(Targets::Nodes(_)));
        self.faults.push(Injected {
            is_fixed: is_listed && text.names().next().is_none(),
            fault,
            name: name.map(str::to_owned),
            round: self.round,
            is_open: true,
            is_timed,
        });
        Ok(())
    }
}

fn checked<'a>(episodes: &[Episode], model: &'a ClusterModel) -> Result<Vec<Checker<'a>>, String> {
    let each = (1..).zip(episodes).map(|(number, episode)| {
        let place = format!("episode {number} ({})", episode.theme);
        if episode.rounds.is_empty() {
            return Err(format!("{place} needs at least one round"));
        }
        Checker::of(episode, model).map_err(|why| format!("{place}, {why}"))
    });
    each.collect()
}

fn as_plan(checked: &[Checker<'_>]) -> FaultPlan {
    let faults = checked.iter().flat_map(|checker| &checker.faults);
    let faults = (1..).zip(faults).map(|(id, one)| ScheduledFault {
        id,
        at_ms: id.into(),
        for_ms: 1,
        fault: one.fault.clone(),
    });
    FaultPlan {
        faults: faults.collect(),
    }
}

/// Returns the faults that `episodes` may inject, with example nodes for their placeholders.
///
/// # Errors
///
/// Fails with the place and the problem if a step is impossible in any run.
pub fn possible_faults(episodes: &[Episode], model: &ClusterModel) -> Result<FaultPlan, String> {
    checked(episodes, model).map(|checked| as_plan(&checked))
}

/// Returns the reason why a correct cluster might not survive `episodes`, if there is one. These
/// are the rules of the [`atlas`], except that the player replaces its margins of time by waiting
/// until all nodes have caught up.
pub fn unsurvivable(episodes: &[Episode], model: &ClusterModel) -> Option<String> {
    let checked = checked(episodes, model).ok()?;
    let has_damage = |checker: &&Checker<'_>| {
        let mut faults = checker.faults.iter();
        faults.any(|it| it.fault.class() == FaultKind::Damage)
    };
    let from_damage = checked.iter().skip_while(|checker| !has_damage(checker));
    let mut later = from_damage.flat_map(|it| &it.faults).map(|it| &it.fault);
    if let Some(fault) =
        later.find(|it| it.class() != FaultKind::Damage && !atlas::is_damage_safe(it))
    {
        return Some(format!(
            "`{fault}` is in or after an episode that damages a disk; move the damage to episodes \
             of its own at the end of a run without --time"
        ));
    }
    for Injected {
        fault, is_fixed, ..
    } in checked.iter().flat_map(|it| &it.faults)
    {
        let kind = fault.disk_fault_kind();
        if kind.is_some_and(|kind| kind.is_silent_loss() || kind == DiskFaultKind::ReadFlip) {
            return Some(format!(
                "`{fault}` can lose data that no other node has; remove it"
            ));
        }
        let destroys =
            fault.class() == FaultKind::Damage || kind == Some(DiskFaultKind::FsyncError);
        if destroys && !is_fixed {
            return Some(format!(
                "`{fault}` can destroy a disk, and its nodes may differ each time; name them, or \
                 use `$expendable` in a theme"
            ));
        }
    }
    let (destroyed, size) = as_plan(&checked).excess_damage(&model.topology)?;
    Some(format!(
        "the episodes can destroy {destroyed} of {size} disks"
    ))
}
