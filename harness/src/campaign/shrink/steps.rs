//! Removes steps from a scenario or from episodes, together with the steps that depend on them.
//!
//! Example: without `inject isolate $old as cut`, the steps `wait leader is not $old` and
//! `heal cut` are pointless, and then so is `let $old = $leader`.
//!
//! A step *disturbs* the cluster if it has a fault or an admin command.

use crate::config::span::Span;
use crate::plan::{Faults, Plan, Variants};
use ordeal_nemesis::internal::{Control, Episode, Heal, Round, Step, StepTime, WaitLimit};
use ordeal_nemesis::scenario::{Condition, Workload};
use std::collections::BTreeSet;
use std::mem::{replace, take};

/// The name by which `heal` refers to the faults of an episode's earlier rounds.
pub(super) const EARLIER: &str = "earlier";
/// The limit of a wait for the effect of a removed fault, if another fault may have that effect.
/// Three elections are a system's election timeout, until the run has measured one.
const DOUBTFUL_WAIT: WaitLimit = WaitLimit::Or(StepTime::Elections(30));

/// Returns true if the steps of `plan` may be changed. An `expect` step forbids that: without a
/// step that it relies on, it would fail on any target.
pub(super) fn are_editable(plan: &Plan) -> bool {
    let mut steps = plan.faults.all_steps();
    !steps.any(|step| matches!(step, Step::Expect { .. }))
}

/// Returns true if `step` can be removed for its own sake. The others only serve further steps.
pub(super) fn is_removable(step: &Step) -> bool {
    !matches!(
        step,
        Step::Let { .. } | Step::Heal(_) | Step::Workload(Workload::Resume)
    )
}

/// Returns the action of the fault that `step` has, such as `kill`.
pub(crate) fn action_of(step: &Step) -> String {
    match step {
        Step::Inject { fault, .. } | Step::Admin(fault) => action_in(&fault.to_string()),
        other => action_in(&other.to_string()),
    }
}

/// Returns the action in the `notation` of a fault, which is its first word.
pub(crate) fn action_in(notation: &str) -> String {
    notation.split(' ').next().unwrap_or_default().to_owned()
}

/// Returns `plan` without the steps that `is_removed` selects, given their index among all steps.
/// If that leaves nothing to do, the clients run for `idle_time` instead.
pub(super) fn without(
    plan: &Plan,
    is_removed: impl Fn(usize, &Step) -> bool,
    idle_time: Span,
) -> Option<Plan> {
    let mut index = 0;
    let mut is_removed = |step: &Step| {
        index += 1;
        is_removed(index - 1, step)
    };
    let idle = || {
        let mut idle = Variants::of(plan).without_faults(idle_time);
        // The closing steps may be the cause, so they are removed only by themselves.
        idle.phases.closing = plan.phases.closing;
        Some(idle)
    };

    let mut plan = plan.clone();
    if let Faults::Scenario(scenario) = &mut plan.faults {
        let steps = &mut scenario.script.steps;
        remove(std::slice::from_mut(steps), &mut is_removed);
        let acts = |step: &Step| step.disturbs() || matches!(step, Step::Control(_));
        return if steps.iter().any(acts) {
            Some(plan)
        } else {
            idle()
        };
    }

    let mut episodes = plan.faults.episodes().to_vec();
    for episode in &mut episodes {
        remove_from_episode(episode, &mut is_removed);
    }
    episodes.retain(|episode| !episode.rounds.is_empty());
    if episodes.is_empty() {
        return idle();
    }
    Variants::of(&plan).with_episodes(episodes).ok()
}

fn remove_from_episode(episode: &mut Episode, is_removed: &mut impl FnMut(&Step) -> bool) {
    let mut lists = vec![take(&mut episode.setup)];
    lists.extend(episode.rounds.iter_mut().map(|it| take(&mut it.steps)));
    remove(&mut lists, is_removed);

    episode.setup = lists.remove(0);
    for (round, steps) in episode.rounds.iter_mut().zip(lists) {
        round.steps = steps;
    }

    // An episode needs a round with a fault. If only its setup has one, that becomes the round.
    let has_round = episode.rounds.iter().any(Round::disturbs);
    if !has_round && episode.setup.iter().any(Step::disturbs) {
        episode.rounds = vec![Round::of(episode.steps().cloned().collect())];
        episode.setup.clear();
    }
    episode.rounds.retain(Round::disturbs);
}

/// Removes the selected steps from `lists`, which follow each other and share their names.
fn remove(lists: &mut [Vec<Step>], is_removed: &mut impl FnMut(&Step) -> bool) {
    let mut remainder = Remainder::default();
    for steps in lists.iter_mut() {
        steps.retain_mut(|step| {
            if is_removed(step) {
                remainder.remove(step);
                return false;
            }
            remainder.keep(step)
        });
    }
    without_unused_names(lists);
}

/// The faults and holds that remain at some point of a list of steps.
#[derive(Default)]
struct Remainder {
    /// The faults that may be active, each with its name if it has one.
    active: Vec<Option<String>>,
    /// The names whose latest fault was removed.
    removed_names: BTreeSet<String>,
    /// Whether the latest fault was removed.
    lacks_latest: bool,
    /// Whether the clients are held.
    is_held: bool,
}

impl Remainder {
    fn remove(&mut self, step: &Step) {
        self.lacks_latest |= step.disturbs();
        if let Step::Inject { name, .. } = step {
            self.removed_names.extend(name.clone());
        }
    }

    /// Adapts `step` to the remaining faults. Returns false if it has become pointless.
    fn keep(&mut self, step: &mut Step) -> bool {
        if step.disturbs() {
            let name = match step {
                Step::Inject { name, .. } => name.clone(),
                _ => None,
            };
            self.removed_names.retain(|it| Some(it) != name.as_ref());
            self.active.push(name);
            self.lacks_latest = false;
            return true;
        }

        let has_faults = !self.active.is_empty();
        match step {
            Step::Await(name) => !self.removed_names.contains(name),
            Step::Heal(Heal::Named(name)) if self.removed_names.contains(name) => false,
            Step::Heal(Heal::Named(name)) => {
                self.active.retain(|it| it.as_ref() != Some(name));
                true
            }
            Step::Heal(Heal::All) => {
                self.active.clear();
                has_faults
            }
            Step::Wait { until, limit } if self.lacks_latest && needs_fault(until) => {
                if !matches!(limit, WaitLimit::Or(_)) {
                    *limit = DOUBTFUL_WAIT;
                }
                has_faults
            }
            Step::Control(Control::Lag(_) | Control::Release { .. } | Control::Drop(_)) => {
                has_faults
            }
            Step::Workload(change) => {
                let was_held = replace(&mut self.is_held, *change == Workload::Hold);
                was_held != self.is_held
            }
            _ => true,
        }
    }
}

/// Returns true if a healthy cluster does not reach `condition` by itself.
fn needs_fault(condition: &Condition) -> bool {
    use Condition::{Down, Installed, LeaderIs, LeaderIsNot, Leads, NoLeader, Silent};
    matches!(
        condition,
        NoLeader | LeaderIs(_) | LeaderIsNot(_) | Leads(_) | Silent(_) | Down(_) | Installed(_)
    )
}

/// Removes the `let` steps, and the names of faults, to which no later step of `lists` refers.
pub(super) fn without_unused_names(lists: &mut [Vec<Step>]) {
    let mut used_nodes = BTreeSet::new();
    let mut used_faults = BTreeSet::new();
    for steps in lists.iter_mut().rev() {
        steps.reverse();
        steps.retain_mut(|step| {
            let text = match step {
                Step::Let { name, .. } if !used_nodes.contains(name) => return false,
                Step::Let { name, nodes } => {
                    used_nodes.remove(name);
                    nodes.to_string()
                }
                Step::Inject { fault, name, .. } => {
                    name.take_if(|name| !used_faults.remove(name));
                    fault.to_string()
                }
                Step::Await(name) | Step::Heal(Heal::Named(name)) => {
                    used_faults.insert(name.clone());
                    return true;
                }
                other => other.to_string(),
            };
            used_nodes.extend(variables(&text));
            true
        });
        steps.reverse();
    }
}

/// Returns the names that follow a `$` in `text`.
fn variables(text: &str) -> impl Iterator<Item = String> {
    let is_of_name = |letter: &char| letter.is_alphanumeric() || matches!(letter, '-' | '_');
    let starts = text.split('$').skip(1);
    starts.map(move |rest| rest.chars().take_while(is_of_name).collect())
}
