//! Validates the steps that the user enters in a session, and turns them into a scenario that can
//! be replayed.
//!
//! The user can also play one round of a theme, which is a dangerous situation from default runs.
//! Its steps are written for episodes, so they are adapted to the rules of a scenario first.

use crate::config::names;
use crate::config::span::Span;
use crate::plan::fault_support::FaultSupport;
use crate::plan::faults::Faults;
use crate::plan::generation::EpisodePacker;
use crate::plan::phases::TIME_MAX;
use crate::plan::scenario::Scenario;
use crate::plan::{Plan, files, themes};
use crate::target::Target;
use ordeal_nemesis::internal::{
    Control, FaultKind, Heal, Step, StepTime, TermSettings, Theme, WaitLimit,
};
use ordeal_nemesis::planner::atlas::CATCH_UP_MS;
use ordeal_nemesis::scenario::Condition;
use std::time::Duration;

/// The timeout of a theme's wait that has no limit.
const WAIT_TIMEOUT: StepTime = StepTime::Elections(30);
/// The wait that replaces a wait for operations if there is no workload.
const SOME_OPERATIONS: StepTime = StepTime::Elections(5);
/// The time that a scenario must leave between damage and any other fault.
const CATCH_UP: StepTime = StepTime::Fixed(Duration::from_millis(CATCH_UP_MS));

/// The planner of the steps of a session in progress.
pub(crate) struct SessionPlanner<'a> {
    /// The plan with which the session started.
    plan: &'a Plan,
    target: &'a dyn Target,
}

/// One round of a theme.
pub(crate) struct PlayedRound {
    /// The steps that are known in advance, including the setup.
    pub(crate) steps: Vec<Step>,
    /// The settings of the generator that steers the elections of this round, if it has one. Its
    /// steps depend on the results, and so follow during the run.
    pub(crate) terms: Option<TermSettings>,
}

impl<'a> SessionPlanner<'a> {
    pub(crate) fn new(plan: &'a Plan, target: &'a dyn Target) -> Self {
        SessionPlanner { plan, target }
    }

    /// Returns the plan that repeats the session's `steps`.
    ///
    /// # Errors
    /// If the last step would be invalid in a scenario, or needs more than the session has.
    pub(crate) fn with_steps(&self, steps: Vec<Step>) -> Result<Plan, String> {
        let needs_clients = steps.last().is_some_and(involves_operations);
        if needs_clients && !self.plan.capabilities().has_history {
            return Err("this step involves operations, so it needs a --workload".to_owned());
        }

        // The steps are validated without a time limit, and then determine one.
        let mut plan = self.plan.clone();
        plan.phases.time = TIME_MAX;
        let scenario = Scenario::of_session(steps, &plan)?;
        plan.phases.time = Span(scenario.longest(self.target.times().elect)).min(TIME_MAX);
        let faults = scenario.possible(&plan.cluster.model());
        plan.faults = Faults::Scenario(scenario);

        let support = FaultSupport::new(self.plan, self.target);
        if let Some(latest) = faults.faults.last()
            && let Some(reason) = support.obstacle_in_every_group(&latest.fault)
        {
            return Err(format!("cannot inject `{}`: {reason}", latest.fault));
        }

        let nodes = self.plan.cluster.nodes;
        let available = self.plan.processes();
        let needed = nodes + faults.spares(nodes);
        if needed > available {
            return Err(format!(
                "n{needed} does not exist; this session has nodes and spares up to n{available}"
            ));
        }
        Ok(plan)
    }

    /// Returns the setup and a round of the theme with this name or path. Each `turn` makes
    /// different random choices.
    ///
    /// # Errors
    /// If there is no such theme, or it does not apply to the target.
    pub(crate) fn round_of(&self, theme: &str, turn: u64) -> Result<PlayedRound, String> {
        let theme = self.find_theme(theme)?;
        let seed = self.plan.seed.wrapping_add(turn);
        let packed = EpisodePacker::new(self.plan, self.target).pack_one(theme, seed);
        if let Some((name, reason)) = packed.omitted.first_key_value() {
            return Err(format!("theme {name} does not apply here: {reason}"));
        }

        let episode = packed.episodes.into_iter().next().unwrap_or_default();
        let round = episode.rounds.into_iter().next().unwrap_or_default();
        let model = self.plan.cluster.model();
        let has_damage = round
            .faults(&model)
            .any(|fault| fault.class() == FaultKind::Damage);

        let written = episode.setup.into_iter().chain(round.steps);
        let mut steps = Vec::from_iter(written.filter_map(|step| self.adapt(step)));
        // A scenario is invalid if damage to a node's data is too close to another fault, so such a
        // round waits before and after its steps.
        if has_damage {
            steps.insert(0, Step::Sleep(CATCH_UP));
            steps.push(Step::Sleep(CATCH_UP));
        }
        Ok(PlayedRound {
            steps,
            terms: round.terms,
        })
    }

    /// Returns the step that has the same effect in a scenario as `step` has in the first round of
    /// an episode, or `None` if it has no effect there.
    pub(crate) fn adapt(&self, step: Step) -> Option<Step> {
        if involves_operations(&step) && !self.plan.capabilities().has_history {
            return Some(Step::Sleep(SOME_OPERATIONS));
        }
        match step {
            // `heal earlier` heals the faults of earlier rounds, and a single round has none.
            Step::Heal(Heal::Named(name)) if name == "earlier" => None,
            // In an episode, this wait lasts as long as the system needs. A scenario needs a limit.
            Step::Wait {
                until,
                limit: WaitLimit::System,
            } => Some(Step::Wait {
                until,
                limit: WaitLimit::Or(WAIT_TIMEOUT),
            }),
            other => Some(other),
        }
    }

    fn find_theme(&self, name_or_path: &str) -> Result<Theme, String> {
        if names::is_path(name_or_path) {
            let theme =
                files::read_theme(name_or_path.as_ref()).map_err(|error| error.to_string())?;
            themes::check(&theme, &self.plan.cluster.model()).map_err(|error| error.to_string())?;
            return Ok(theme);
        }

        let all = themes::built_in_themes();
        let known = all.iter().map(|theme| theme.name.as_str());
        let name = names::meant("theme", name_or_path, known).map_err(|error| error.to_string())?;
        let found = all.iter().find(|theme| theme.name == name);
        Ok(found.expect("`meant` returns a known name").clone())
    }
}

/// Returns true if `step` counts or aims the clients' operations.
fn involves_operations(step: &Step) -> bool {
    let condition = match step {
        Step::Wait { until, .. } => until,
        Step::Expect { that, .. } => that,
        Step::Control(Control::Aim { .. } | Control::Lag(_)) => return true,
        _ => return false,
    };
    matches!(
        condition,
        Condition::Ok(..) | Condition::NoOk(_) | Condition::Serves(_)
    )
}
