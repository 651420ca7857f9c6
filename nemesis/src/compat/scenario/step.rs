//! A scenario's step as it was released in the stable API, and its conversions to and from the
//! current type. It has only fixed times, and lacks later additions such as `await` and `or`.

use std::{fmt, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{
    scenario::script::DEFAULT_TIMEOUT,
    step::{
        Condition, Heal, Step as Current, StepDraft, StepError, StepTime, Template, WaitLimit,
        Workload,
    },
};

/// One step of a scenario.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "StepDraft", try_from = "StepDraft")]
pub enum Step {
    /// Binds `$name` to a set of nodes for the following steps.
    Let {
        /// The name, without the `$`.
        name: String,
        /// The nodes, resolved when the step runs.
        nodes: Template,
    },
    /// Injects a fault.
    Inject {
        /// The fault's notation, which may contain `$names`.
        fault: Template,
        /// The name by which a `heal` step can refer to the fault.
        name: Option<String>,
        /// The time after which the fault heals automatically. If `None`, it lasts until a `heal`
        /// step or the end of the scenario.
        lasts: Option<Duration>,
    },
    /// Sends an admin command.
    Admin(Template),
    /// Heals faults that earlier steps injected.
    Heal(Heal),
    /// Waits until a condition holds. A timeout ends the scenario.
    Wait {
        /// The condition to wait for.
        until: Condition,
        /// The timeout.
        within: Duration,
    },
    /// Asserts that a condition holds. A failure is reported as a finding.
    Expect {
        /// The expected condition.
        that: Condition,
        /// The time allowed for the condition to become true. If `None`, it must hold immediately.
        within: Option<Duration>,
        /// The time for which the condition must keep holding.
        lasts: Option<Duration>,
    },
    /// Pauses or resumes the clients.
    Workload(Workload),
}

impl Step {
    pub(super) fn current(&self) -> Current {
        match self.clone() {
            Self::Let { name, nodes } => Current::Let { name, nodes },
            Self::Inject { fault, name, lasts } => Current::Inject {
                fault,
                name,
                lasts: lasts.map(StepTime::Fixed),
            },
            Self::Admin(command) => Current::Admin(command),
            Self::Heal(heal) => Current::Heal(heal),
            // Waiting for time to pass is a plain sleep, unless the timeout would come first.
            Self::Wait {
                until: Condition::Passed(time),
                within,
            } if within >= time => Current::Sleep(StepTime::Fixed(time)),
            Self::Wait { until, within } => Current::Wait {
                until,
                limit: WaitLimit::Within(StepTime::Fixed(within)),
            },
            Self::Expect {
                that,
                within,
                lasts,
            } => Current::Expect {
                that,
                within: within.map(StepTime::Fixed),
                lasts: lasts.map(StepTime::Fixed),
            },
            Self::Workload(change) => Current::Workload(change),
        }
    }

    /// Converts `step`, unless it uses a later addition to the language.
    pub(super) fn released(step: Current) -> Result<Self, StepError> {
        let too_new = StepError::Condition(format!("`{step}` works only in the `ordeal` program"));
        let fixed = |time: StepTime| time.fixed().ok_or_else(|| too_new.clone());
        Ok(match step {
            Current::Let { name, nodes } => Self::Let { name, nodes },
            Current::Inject { fault, name, lasts } => Self::Inject {
                fault,
                name,
                lasts: lasts.map(fixed).transpose()?,
            },
            Current::Admin(command) => Self::Admin(command),
            Current::Await(_) | Current::Control(_) => return Err(too_new),
            Current::Heal(heal) => Self::Heal(heal),
            // A released wait needs a timeout, so give it one that cannot expire first.
            Current::Sleep(time) => Self::Wait {
                until: Condition::Passed(fixed(time)?),
                within: fixed(time)? * 2,
            },
            Current::Wait { until, limit } => {
                let within = match limit {
                    WaitLimit::System => DEFAULT_TIMEOUT,
                    WaitLimit::Within(time) => fixed(time)?,
                    WaitLimit::Or(_) => return Err(too_new),
                };
                Self::Wait { until, within }
            }
            Current::Expect {
                that,
                within,
                lasts,
            } => Self::Expect {
                that,
                within: within.map(fixed).transpose()?,
                lasts: lasts.map(fixed).transpose()?,
            },
            Current::Workload(change) => Self::Workload(change),
        })
    }
}

impl StepDraft {
    /// Validates the draft and converts it into a step.
    ///
    /// # Errors
    ///
    /// Fails if the keys or values do not form a valid step.
    pub fn step(self) -> Result<Step, StepError> {
        self.try_into()
    }

    /// Converts the draft into one step or, if it has `repeat`, into the steps of all rounds.
    ///
    /// # Errors
    ///
    /// Fails if a step is invalid, or if there would be more than `limit`.
    pub fn expand(self, limit: usize) -> Result<Vec<Step>, StepError> {
        self.into_steps(limit)?
            .into_iter()
            .map(Step::released)
            .collect()
    }
}

impl TryFrom<StepDraft> for Step {
    type Error = StepError;

    fn try_from(draft: StepDraft) -> Result<Self, StepError> {
        Self::released(draft.try_into()?)
    }
}

impl From<Step> for StepDraft {
    fn from(step: Step) -> Self {
        step.current().into()
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.current().fmt(f)
    }
}
