//! The `[scenario]` table of a plan: a script of steps with an expected exit code.

use super::Plan;
use super::error::PlanError;
use crate::verdict::Exit;
use ordeal_checker::render::counted;
use ordeal_nemesis::internal::{ClusterModel, FaultPlan, Step, StepList, WrittenStep};
use ordeal_nemesis::planner::Nemesis;
use ordeal_nemesis::planner::atlas::{self, CATCH_UP_MS};
use ordeal_nemesis::scenario::{ScriptError, StepPair};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;
use toml::Spanned;

/// The maximum number of steps in a scenario.
pub(super) const STEPS_MAX: usize = 1000;
/// The time allowed for a scenario's injections and heals, in addition to its waits.
const SLACK: Duration = Duration::from_secs(60);

/// A scenario that has been validated against its plan.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Scenario {
    /// The scenario's name in reports.
    pub(crate) name: String,
    /// A one-line description of the behavior that the scenario demonstrates.
    pub(crate) summary: String,
    /// The exit code that a run of the scenario is expected to have, if it states one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) exit: Option<u8>,
    /// The steps, in order of execution.
    #[serde(rename = "step")]
    pub(crate) script: StepList,
}

impl Scenario {
    /// Validates the `steps` of a session like those of a file. The error has no position, because
    /// all steps but the last have passed before.
    pub(super) fn of_session(steps: Vec<Step>, plan: &Plan) -> Result<Self, String> {
        if steps.len() > STEPS_MAX {
            return Err(format!(
                "a session may have {STEPS_MAX} steps and pauses; `quit` and start another"
            ));
        }

        // `fit_to_plan` repeats these two checks, but its errors have a position.
        let model = plan.cluster.model();
        let mut script = StepList::new(steps);
        script
            .fix_nodes(&model.topology)
            .map_err(|error| error.why)?;
        script.check_in(&model).map_err(|error| error.why)?;

        Ok(Scenario {
            name: "session".to_owned(),
            summary: "the steps of a session, and the pauses between them".to_owned(),
            exit: None,
            script: fit_to_plan(script, plan).map_err(|problem| problem.message)?,
        })
    }

    /// Returns the time that the steps of a session may take, on a target with this `election`
    /// timeout.
    pub(super) fn longest(&self, election: Duration) -> Duration {
        // `SLACK` covers the injections and heals of a typical scenario. A session may have many
        // more, so each step adds one second.
        let actions = Duration::from_secs(self.script.steps.len() as u64);
        self.script.longest(election) + actions + SLACK
    }

    /// Returns the faults that the scenario may inject, with example nodes for its variables.
    pub(super) fn possible(&self, model: &ClusterModel) -> FaultPlan {
        self.script
            .check_in(model)
            .expect("the scenario was validated with its plan")
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let steps = counted(self.script.steps.len(), "step");
        write!(f, "{}: {steps}", self.name)?;
        self.exit
            .map_or(Ok(()), |exit| write!(f, ", expected exit code {exit}"))
    }
}

/// A scenario as parsed, before validation.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ScenarioDraft {
    name: String,
    pub(super) summary: String,
    exit: Option<Spanned<u8>>,
    /// The line number of `exit`.
    #[serde(skip)]
    exit_line: usize,
    #[serde(default)]
    step: Vec<Spanned<WrittenStep>>,
    #[serde(skip)]
    origin: Origin,
}

/// The location of a list of steps in its file.
#[derive(Clone, Debug, Default, PartialEq)]
struct Origin {
    file: String,
    /// The line number of each step.
    lines: Vec<usize>,
}

/// An error in a scenario.
struct Problem {
    /// The number of the step to point at, from 1.
    step: usize,
    message: String,
}

impl Problem {
    fn in_step(step: usize, why: impl fmt::Display) -> Self {
        Problem {
            step,
            message: format!("step {step}: {why}"),
        }
    }

    fn in_scenario(message: String) -> Self {
        Problem { step: 1, message }
    }
}

impl From<ScriptError> for Problem {
    fn from(error: ScriptError) -> Self {
        Problem {
            step: error.step,
            message: error.to_string(),
        }
    }
}

impl Origin {
    fn line(&self, step: usize) -> usize {
        self.lines.get(step - 1).copied().unwrap_or(1)
    }

    fn error(&self, Problem { step, message }: Problem) -> PlanError {
        self.error_at(self.line(step), &message)
    }

    fn error_at(&self, line: usize, message: &str) -> PlanError {
        PlanError::Invalid(format!("{}, line {line}: {message}", self.file))
    }
}

impl ScenarioDraft {
    /// Returns the expected exit code, or 0 if none is stated.
    pub(super) fn exit(&self) -> u8 {
        self.exit.as_ref().map_or(0, |exit| *exit.get_ref())
    }

    /// Records the line numbers of `exit` and of each step in `text`, the contents of `file`.
    pub(super) fn locate(&mut self, file: &str, text: &str) {
        let line_ends = Vec::from_iter(text.match_indices('\n').map(|(offset, _)| offset));
        let line_at = |offset: usize| 1 + line_ends.partition_point(|end| *end < offset);
        self.exit_line = self
            .exit
            .as_ref()
            .map_or(1, |exit| line_at(exit.span().start));
        let lines = self.step.iter().map(|step| line_at(step.span().start));
        self.origin = Origin {
            file: file.to_owned(),
            lines: lines.collect(),
        };
    }

    /// Returns the default `time` for a plan with this scenario: the longest that its steps may
    /// take, on a target with this `election` timeout.
    pub(super) fn longest(&self, election: Duration) -> Duration {
        match self.expand() {
            Ok((script, _)) => script.longest(election) + SLACK,
            // `check` reports the problem.
            Err(_) => SLACK,
        }
    }

    /// Validates the scenario against `plan`. `faults` is the number of its `[[fault]]` tables,
    /// which must be 0.
    ///
    /// # Errors
    /// The first problem, with its line number.
    pub(super) fn check(&self, plan: &Plan, faults: usize) -> Result<Scenario, PlanError> {
        if plan.injection.nemesis != Nemesis::None {
            return Err(PlanError::ScenarioConflict("a nemesis"));
        }
        if faults > 0 {
            return Err(PlanError::ScenarioConflict("[[fault]] tables"));
        }

        let exit = self.exit();
        if exit > Exit::NoProgress.code() {
            let message = format!("exit must be 0, 1, 2 or 3, got {exit}");
            return Err(self.origin.error_at(self.exit_line, &message));
        }

        let (script, origin) = self
            .expand()
            .map_err(|problem| self.origin.error(problem))?;
        let script = fit_to_plan(script, plan).map_err(|problem| origin.error(problem))?;
        Ok(Scenario {
            name: self.name.clone(),
            summary: self.summary.clone(),
            exit: self.exit.clone().map(Spanned::into_inner),
            script,
        })
    }

    /// Unrolls the blocks of repeated steps. Returns the steps as they will run, and the line of
    /// each. A step from such a block has the line of the block.
    fn expand(&self) -> Result<(StepList, Origin), Problem> {
        let mut steps = Vec::new();
        let mut lines = Vec::new();
        for (number, written) in (1..).zip(&self.step) {
            let expanded = written.get_ref().clone().expand(STEPS_MAX);
            steps.extend(expanded.map_err(|why| Problem::in_step(number, why))?);
            lines.resize(steps.len(), self.origin.line(number));
            if steps.len() > STEPS_MAX {
                let unexpanded = self.step.len() - number;
                let count = steps.len() + unexpanded;
                let message = format!("a scenario may have at most {STEPS_MAX} steps, got {count}");
                return Err(Problem {
                    step: number,
                    message,
                });
            }
        }
        let file = self.origin.file.clone();
        Ok((StepList::new(steps), Origin { file, lines }))
    }
}

/// Checks that `script` suits the cluster and the time of `plan`, and that a correct cluster
/// survives it. Returns it with the variables that depend only on the cluster, such as `$spare`,
/// replaced by their nodes.
fn fit_to_plan(mut script: StepList, plan: &Plan) -> Result<StepList, Problem> {
    let model = plan.cluster.model();
    script.fix_nodes(&model.topology)?;
    script.check_in(&model)?;
    script.check_workload_runs()?;

    if !plan.injection.unsurvivable {
        for group in model.topology.groups() {
            check_destroyed_disks(&script, &model, group)?;
        }
        if let Some(pair) = script.too_close_in(&model) {
            return Err(too_close(pair));
        }
    }

    let time = plan.phases.time.0;
    let shortest = script.shortest();
    if time < shortest {
        return Err(Problem::in_scenario(format!(
            "the scenario's waits take {shortest:?}, but the plan's time is only {time:?}"
        )));
    }
    Ok(script)
}

/// Fails at the first step by which `script` has destroyed more disks than `group` tolerates.
fn check_destroyed_disks(
    script: &StepList,
    model: &ClusterModel,
    group: &str,
) -> Result<(), Problem> {
    let nodes = model.topology.size(group);
    let tolerated = atlas::max_expendable(nodes);
    let disks_by_step = script.destroys_in(model, group);
    let total: usize = disks_by_step.iter().map(|(_, disks)| disks).sum();

    let mut so_far = 0;
    for (step, disks) in disks_by_step {
        so_far += disks;
        if so_far > tolerated {
            let error = PlanError::Unsurvivable {
                destroyed: total.min(usize::from(nodes)),
                nodes,
                tolerated,
            };
            return Err(Problem::in_step(step, error));
        }
    }
    Ok(())
}

/// Describes a step that loses data too close in time to another fault.
fn too_close(pair: StepPair) -> Problem {
    let [(step, data_loss), (other_step, other)] = pair;
    let seconds = CATCH_UP_MS / 1000;
    let message = format!(
        "step {step} (`{data_loss}`) makes a node lose acknowledged data that other nodes may not \
         have because of step {other_step} (`{other}`); no fault that stops, slows or partitions \
         nodes may be active within {seconds} s of such a loss. Heal that fault and add `wait = \
         \"{seconds}s\"` (a wait for a condition may end immediately), or set `unsurvivable = \
         true`"
    );
    Problem { step, message }
}
