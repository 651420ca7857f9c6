//! The `[scenario]` table of a plan: a script of steps with an expected exit code.

use super::{Plan, PlanError};
use crate::verdict::Exit;
use ordeal_checker::render::counted;
use ordeal_nemesis::internal::{ClusterModel, FaultPlan};
use ordeal_nemesis::planner::Nemesis;
use ordeal_nemesis::planner::atlas::{self, CATCH_UP_MS};
use ordeal_nemesis::scenario::{Condition, Script, Step, StepDraft};
use serde::{Deserialize, Serialize, de};
use std::fmt;
use std::time::Duration;
use toml::Spanned;

/// A scenario that has been validated against its plan.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Scenario {
    /// The scenario's name in reports.
    pub(crate) name: String,
    /// A one-line description of the behavior that the scenario demonstrates.
    pub(crate) summary: String,
    /// The exit code that a run of the scenario is expected to have.
    #[serde(default)]
    pub(crate) exit: u8,
    /// The steps, in order of execution.
    #[serde(rename = "step")]
    pub(crate) script: Script,
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let steps = counted(self.script.steps.len(), "step");
        write!(
            f,
            "{}: {steps}, expected exit code {}",
            self.name, self.exit
        )
    }
}

/// A scenario as parsed, before validation.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ScenarioDraft {
    name: String,
    pub(super) summary: String,
    #[serde(default)]
    pub(super) exit: u8,
    #[serde(default)]
    step: Vec<Spanned<WrittenStep>>,
    /// The name of the source file and the line number of each step, for error messages.
    #[serde(skip)]
    origin: (String, Vec<usize>),
}

/// A step that is written as a table, or on one line as in a theme.
#[derive(Clone, Debug, PartialEq)]
struct WrittenStep(StepDraft);

impl<'de> Deserialize<'de> for WrittenStep {
    fn deserialize<D: de::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Forms;
        impl<'de> de::Visitor<'de> for Forms {
            type Value = StepDraft;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a step, as a table or a line")
            }

            fn visit_str<E: de::Error>(self, line: &str) -> Result<StepDraft, E> {
                StepDraft::from_line(line).map_err(E::custom)
            }

            fn visit_map<M: de::MapAccess<'de>>(self, map: M) -> Result<StepDraft, M::Error> {
                StepDraft::deserialize(de::value::MapAccessDeserializer::new(map))
            }
        }
        from.deserialize_any(Forms).map(WrittenStep)
    }
}

/// The maximum number of steps in a scenario.
const STEPS_MAX: usize = 1000;

impl ScenarioDraft {
    /// Records the line number of each step in `text`, the contents of `file`.
    pub(super) fn locate(&mut self, file: &str, text: &str) {
        let line = |at: usize| 1 + text.bytes().take(at).filter(|byte| *byte == b'\n').count();
        let lines = self.step.iter().map(|step| line(step.span().start));
        self.origin = (file.to_owned(), lines.collect());
    }

    /// Validates the scenario against `plan`. `faults` is the number of its `[[fault]]` tables,
    /// which must be 0.
    ///
    /// # Errors
    /// The first problem, with its line number.
    pub(super) fn check(self, plan: &Plan, faults: usize) -> Result<Scenario, PlanError> {
        if plan.injection.nemesis != Nemesis::None {
            return Err(PlanError::ScenarioConflict("a nemesis"));
        }
        if faults > 0 {
            return Err(PlanError::ScenarioConflict("[[fault]] tables"));
        }
        let (model, unsurvivable) = (plan.model(), plan.injection.unsurvivable);
        let (file, lines) = self.origin;
        let error = |step, message| located(&file, &lines, step, message);
        if self.exit > Exit::NoProgress.code() {
            let message = format!("exit must be 0, 1, 2 or 3, got {}", self.exit);
            return Err(error(0, message));
        }
        if self.step.len() > STEPS_MAX {
            return Err(error(STEPS_MAX, too_long(self.step.len())));
        }
        let steps = (1..).zip(self.step).map(|(number, step)| {
            let problem = |message| error(number, format!("step {number}: {message}"));
            step.into_inner().0.expand(STEPS_MAX).map_err(problem)
        });
        let steps = steps.collect::<Result<Vec<_>, _>>()?;
        // From here on, steps are numbered as they run, and a repeated one has its block's line.
        let lines = steps
            .iter()
            .zip(&lines)
            .map(|(steps, line)| vec![*line; steps.len()]);
        let (lines, steps) = (lines.flatten().collect::<Vec<_>>(), steps.concat());
        let error = |step, message| located(&file, &lines, step, message);
        if steps.len() > STEPS_MAX {
            return Err(error(STEPS_MAX, too_long(steps.len())));
        }
        let script = Script { steps };
        if let Err(problem) = script.check_in(&model) {
            return Err(error(problem.step, problem.to_string()));
        }
        if let Some((step, problem)) = model
            .topology
            .groups()
            .into_iter()
            .find_map(|group| first_unsurvivable_step(&script, &model, group))
            .filter(|_| !unsurvivable)
        {
            return Err(error(step, format!("step {step}: {problem}")));
        }
        if let Some(close) = script.too_close_in(&model).filter(|_| !unsurvivable) {
            let [(step, data_loss), (other_step, other)] = close;
            let message = too_close((step, &data_loss), (other_step, &other));
            return Err(error(step, message));
        }
        let (time, least) = (plan.phases.time.0, least(&script));
        if time < least {
            let message = format!(
                "the scenario's waits take {least:?}, but the plan's time is only {time:?}"
            );
            return Err(error(0, message));
        }
        Ok(Scenario {
            name: self.name,
            summary: self.summary,
            exit: self.exit,
            script,
        })
    }
}

/// Returns the error `message` for the step number `step`, whose line in `file` is in `lines`.
fn located(file: &str, lines: &[usize], step: usize, message: impl fmt::Display) -> PlanError {
    let line = lines.get(step.saturating_sub(1)).copied().unwrap_or(1);
    PlanError::Invalid(format!("{file}, line {line}: {message}"))
}

fn too_long(steps: usize) -> String {
    format!("a scenario may have at most {STEPS_MAX} steps, got {steps}")
}

/// Returns the first step at which the script has destroyed more disks than `group` tolerates,
/// and an error with the total for the whole script.
fn first_unsurvivable_step(
    script: &Script,
    model: &ClusterModel,
    group: &str,
) -> Option<(usize, PlanError)> {
    let nodes = model.topology.size(group);
    let tolerated = atlas::max_expendable(nodes);
    let destroys = script.destroys_in(model, group);
    let total: usize = destroys.iter().map(|(_, disks)| disks).sum();
    let mut so_far = 0;
    let (step, _) = destroys.into_iter().find(|(_, disks)| {
        so_far += disks;
        so_far > tolerated
    })?;
    let problem = PlanError::Unsurvivable {
        destroyed: total.min(usize::from(nodes)),
        nodes,
        tolerated,
    };
    Some((step, problem))
}

fn too_close((step, data_loss): (usize, &str), (other_step, other): (usize, &str)) -> String {
    let seconds = CATCH_UP_MS / 1000;
    format!(
        "step {step} (`{data_loss}`) makes a node lose acknowledged data that other nodes may not \
         have because of step {other_step} (`{other}`); no fault that stops, slows or partitions \
         nodes may be active within {seconds} s of such a loss. Heal that fault and add `wait = \
         \"{seconds}s\"` (a wait for a condition may end immediately), or set `unsurvivable = \
         true`"
    )
}

/// Returns the total of the script's timed waits. A wait for a condition may take no time.
fn least(script: &Script) -> Duration {
    let waits = script.steps.iter().map(|step| match step {
        Step::Wait {
            until: Condition::Passed(time),
            ..
        } => *time,
        _ => Duration::ZERO,
    });
    waits.sum()
}

/// The time allowed for a scenario's injections and heals, in addition to its waits.
const SLACK: Duration = Duration::from_secs(60);

impl Scenario {
    /// Returns the faults that the scenario may inject, with example nodes for its variables.
    pub(super) fn possible(&self, model: &ClusterModel) -> FaultPlan {
        self.script
            .check_in(model)
            .expect("the scenario was validated with its plan")
    }

    /// Returns a lower bound on the scenario's duration: the total of its timed waits.
    pub(crate) fn least(&self) -> Duration {
        least(&self.script)
    }
}

impl ScenarioDraft {
    /// Returns the default `time` for a plan with this scenario: the longest that its steps may
    /// take.
    pub(super) fn longest(&self) -> Duration {
        // Invalid steps are skipped here and reported by `check`.
        let steps = self
            .step
            .iter()
            .filter_map(|step| step.get_ref().0.clone().expand(STEPS_MAX).ok());
        let steps = steps.flatten().collect();
        Script { steps }.longest() + SLACK
    }
}
