//! Writes one round of a theme as the steps of a scenario, for `play`.

use crate::config::names;
use crate::plan::{Plan, themes};
use crate::target::Target;
use ordeal_nemesis::internal::{
    Budget, Control, FaultKind, Heal, Step, StepTime, TermSettings, Theme, WaitLimit,
};
use ordeal_nemesis::planner::atlas::CATCH_UP_MS;
use ordeal_nemesis::scenario::Condition;
use std::time::Duration;

/// The time after which a theme gives up on a wait that has no limit.
const PATIENCE: StepTime = StepTime::Elections(30);
/// The wait that stands for some operations if there is no workload.
const SOME_OPERATIONS: StepTime = StepTime::Elections(5);
/// The time that a scenario must leave between damage and any other fault.
const CATCH_UP: StepTime = StepTime::Fixed(Duration::from_millis(CATCH_UP_MS));

/// One round of a theme.
pub(crate) struct PlayedRound {
    /// The steps that are known in advance, including the setup.
    pub(crate) steps: Vec<Step>,
    /// The settings from which the remaining steps are generated, if there are any.
    pub(crate) terms: Option<TermSettings>,
}

impl Plan {
    /// Returns the setup and a round of the theme with this name or path. Each `turn` makes other
    /// choices.
    ///
    /// # Errors
    /// If there is no such theme, or it does not apply to the target.
    pub(crate) fn round_of(
        &self,
        theme: &str,
        turn: u64,
        target: &dyn Target,
    ) -> Result<PlayedRound, String> {
        let budget = Budget {
            time: None,
            is_limited: false,
            is_named: false,
            election: target.times().elect,
            restart: target.times().serve,
        };
        let mut varied = self.clone();
        varied.seed = self.seed.wrapping_add(turn);
        let packed = varied.pack_within(budget, &[self.find_theme(theme)?], target);
        if let Some((name, reason)) = packed.omitted.first_key_value() {
            return Err(format!("theme {name} does not apply here: {reason}"));
        }
        let episode = packed.episodes.into_iter().next().unwrap_or_default();
        let round = episode.rounds.into_iter().next().unwrap_or_default();
        let model = self.model();
        let has_damage = round
            .faults(&model)
            .any(|fault| fault.class() == FaultKind::Damage);
        let has_workload = self.capabilities().has_history;
        let steps = episode.setup.into_iter().chain(round.steps);
        let adapted = steps.filter_map(|step| for_scenario(step, has_workload));
        let margin = Vec::from_iter(has_damage.then_some(Step::Sleep(CATCH_UP)));
        Ok(PlayedRound {
            steps: [margin.clone(), adapted.collect(), margin].concat(),
            terms: round.terms,
        })
    }

    /// Returns the step of a scenario that has the effect of the generated `step`.
    pub(crate) fn adapt_generated(&self, step: Step) -> Option<Step> {
        for_scenario(step, self.capabilities().has_history)
    }

    fn find_theme(&self, word: &str) -> Result<Theme, String> {
        if names::is_path(word) {
            let theme = themes::read(word.as_ref()).map_err(|error| error.to_string())?;
            themes::check(&theme, &self.model()).map_err(|error| error.to_string())?;
            return Ok(theme);
        }
        let all = themes::built_in_themes();
        let known = all.iter().map(|theme| theme.name.as_str());
        let name = names::meant("theme", word, known).map_err(|error| error.to_string())?;
        let found = all.iter().find(|theme| theme.name == name);
        Ok(found.expect("`meant` returns a known name").clone())
    }
}

/// Returns the step that has the same effect in a scenario as `step` has in a first round.
fn for_scenario(step: Step, has_workload: bool) -> Option<Step> {
    match step {
        _ if !has_workload && counts_operations(&step) => Some(Step::Sleep(SOME_OPERATIONS)),
        Step::Heal(Heal::Named(name)) if name == "earlier" => None,
        Step::Wait {
            until,
            limit: WaitLimit::System,
        } => Some(Step::Wait {
            until,
            limit: WaitLimit::Or(PATIENCE),
        }),
        other => Some(other),
    }
}

pub(super) fn counts_operations(step: &Step) -> bool {
    let condition = match step {
        Step::Wait { until, .. } => until,
        Step::Expect { that, .. } => that,
        Step::Control(Control::Aim { .. }) => return true,
        _ => return false,
    };
    matches!(
        condition,
        Condition::Ok(..) | Condition::NoOk(_) | Condition::Serves(_)
    )
}
