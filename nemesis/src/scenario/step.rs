//! Scenario steps and their representation in a plan file.

use std::{fmt, time::Duration};

use serde::{Deserialize, Serialize};

use super::{
    condition::{Condition, ConditionError},
    duration,
    template::{Template, TemplateError, is_name, is_role},
};

/// The default timeout of a `wait` step.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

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

/// The faults that a `heal` step heals.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Heal {
    /// All active faults.
    All,
    /// The fault that was given this name with `as`.
    Named(String),
}

/// An instruction to pause or resume the client workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Workload {
    /// Clients start no new operations.
    Hold,
    /// Clients continue with new operations.
    Resume,
}

/// An error in the keys or values of a single step.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StepError {
    /// The step has no action key, or more than one.
    #[error("a step needs exactly one of let, inject, admin, heal, wait, expect and workload; {0}")]
    Kind(String),
    /// The step has a key that its action does not use.
    #[error("`{key}` is not allowed in `{step}` steps")]
    Key {
        /// The unexpected key.
        key: &'static str,
        /// The step's action.
        step: &'static str,
    },
    /// The step lacks a key that its action requires.
    #[error("`{step}` steps require the key `{key}`")]
    Missing {
        /// The missing key.
        key: &'static str,
        /// The step's action.
        step: &'static str,
    },
    /// A duration is malformed or out of range.
    #[error(
        "invalid duration {key} = \"{text}\"; expected a value like 500ms, 2s or 1m, up to an hour"
    )]
    Time {
        /// The key that holds the duration.
        key: &'static str,
        /// The rejected value.
        text: String,
    },
    /// A name for nodes or for a fault is invalid.
    #[error("invalid name {key} = \"{name}\": {why}")]
    Name {
        /// The key that holds the name.
        key: &'static str,
        /// The rejected name.
        name: String,
        /// The rule that the name breaks.
        why: &'static str,
    },
    /// The `is` value of a `let` step is not a list of nodes.
    #[error("invalid node list is = \"{text}\": {why}")]
    Nodes {
        /// The rejected value.
        text: String,
        /// The problem with the value.
        why: String,
    },
    /// The condition is valid, but cannot be used in this step.
    #[error("{0}")]
    Condition(String),
    /// The condition could not be parsed.
    #[error(transparent)]
    NoCondition(#[from] ConditionError),
    /// A value contains an invalid `$name`.
    #[error(transparent)]
    Template(#[from] TemplateError),
}

/// An unvalidated step as it appears in a plan file. Deserializing into this type lets the caller
/// report which step of a file is invalid.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StepDraft {
    #[serde(rename = "let", skip_serializing_if = "Option::is_none")]
    pub(super) bind: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) is: Option<Template>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) inject: Option<Template>,
    #[serde(rename = "as", skip_serializing_if = "Option::is_none")]
    pub(super) name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) admin: Option<Template>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) heal: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) wait: Option<Condition>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) expect: Option<Condition>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) workload: Option<Workload>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) within: Option<String>,
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub(super) lasts: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    repeat: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    steps: Option<Vec<StepDraft>>,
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
    pub fn expand(mut self, limit: usize) -> Result<Vec<Step>, StepError> {
        let missing = |key, step| Err(StepError::Missing { key, step });
        let (rounds, drafts) = match (self.repeat.take(), self.steps.take()) {
            (None, None) => return Ok(vec![self.step()?]),
            (None, Some(_)) => return missing("repeat", "steps"),
            (Some(_), None) => return missing("steps", "repeat"),
            (Some(rounds), Some(drafts)) => (rounds, drafts),
        };
        let invalid = |why: String| Err(StepError::Condition(why));
        if self != Self::default() {
            return invalid("a `repeat` step has only the keys `repeat` and `steps`".to_owned());
        }
        let body = drafts.into_iter().map(|draft| draft.expand(limit));
        let body = body.collect::<Result<Vec<_>, _>>()?.concat();
        let count = rounds.saturating_mul(body.len());
        if !(1..=limit).contains(&count) {
            return invalid(format!(
                "`repeat` must result in 1 to {limit} steps, got {count}"
            ));
        }
        let earlier = (1..rounds).flat_map(|round| with_numbered_faults(&body, round));
        Ok(earlier.chain(body.iter().cloned()).collect())
    }

    fn kind(&self) -> Result<&'static str, StepError> {
        let kinds = [
            ("let", self.bind.is_some()),
            ("inject", self.inject.is_some()),
            ("admin", self.admin.is_some()),
            ("heal", self.heal.is_some()),
            ("wait", self.wait.is_some()),
            ("expect", self.expect.is_some()),
            ("workload", self.workload.is_some()),
        ];
        let given = kinds.into_iter().filter_map(|(key, is)| is.then_some(key));
        let found = match given.collect::<Vec<_>>().as_slice() {
            [one] => return Ok(one),
            [] => "none".to_owned(),
            several => several.join(" and "),
        };
        Err(StepError::Kind(format!("found {found}")))
    }

    /// Rejects keys that the action `step` does not use.
    fn reject_unused_keys(&self, step: &'static str) -> Result<(), StepError> {
        let keys = [
            ("is", self.is.is_some(), &["let"][..]),
            ("as", self.name.is_some(), &["inject"]),
            ("repeat", self.repeat.is_some(), &[]),
            ("steps", self.steps.is_some(), &[]),
            ("within", self.within.is_some(), &["wait", "expect"]),
            ("for", self.lasts.is_some(), &["inject", "expect"]),
        ];
        for (key, is_given, steps) in keys {
            if is_given && !steps.contains(&step) {
                return Err(StepError::Key { key, step });
            }
        }
        Ok(())
    }
}

impl TryFrom<StepDraft> for Step {
    type Error = StepError;

    fn try_from(draft: StepDraft) -> Result<Self, StepError> {
        let kind = draft.kind()?;
        draft.reject_unused_keys(kind)?;
        let within = time("within", draft.within)?;
        let lasts = time("for", draft.lasts)?;
        if let Some(name) = draft.bind {
            return bind(name, draft.is);
        }
        if let Some(fault) = draft.inject {
            let name = draft
                .name
                .map(|name| validate_name("as", name))
                .transpose()?;
            return Ok(Self::Inject { fault, name, lasts });
        }
        if let Some(command) = draft.admin {
            return Ok(Self::Admin(command));
        }
        if let Some(name) = draft.heal {
            return Ok(Self::Heal(match name.as_str() {
                "all" => Heal::All,
                _ => Heal::Named(validate_name("heal", name)?),
            }));
        }
        if let Some(until) = draft.wait {
            return wait(until, within);
        }
        if let Some(that) = draft.expect {
            return expect(that, within, lasts);
        }
        let workload = draft.workload.expect("`kind` found exactly one action");
        Ok(Self::Workload(workload))
    }
}

/// Returns `steps` with `round` appended to the fault names that they define, which must be unique.
fn with_numbered_faults(steps: &[Step], round: usize) -> Vec<Step> {
    let defines = |wanted: &String| {
        let mut all = steps.iter();
        all.any(|step| matches!(step, Step::Inject { name: Some(name), .. } if name == wanted))
    };
    let mut numbered = steps.to_vec();
    for step in &mut numbered {
        if let Step::Inject {
            name: Some(name), ..
        }
        | Step::Heal(Heal::Named(name)) = step
            && defines(name)
        {
            *name = format!("{name}-round-{round}");
        }
    }
    numbered
}

fn bind(name: String, is: Option<Template>) -> Result<Step, StepError> {
    let name = validate_name("let", name)?;
    if is_role(&name) {
        let why = "it is a built-in role";
        return Err(StepError::Name {
            key: "let",
            name,
            why,
        });
    }
    let nodes = is.ok_or(StepError::Missing {
        key: "is",
        step: "let",
    })?;
    if let Some(why) = nodes.node_list_error() {
        let text = nodes.to_string();
        return Err(StepError::Nodes { text, why });
    }
    Ok(Step::Let { name, nodes })
}

fn wait(until: Condition, within: Option<Duration>) -> Result<Step, StepError> {
    let within = match (&until, within) {
        (Condition::Passed(_), Some(_)) => {
            return Err(StepError::Key {
                key: "within",
                step: "wait = DURATION",
            });
        }
        (Condition::Passed(time), None) => *time * 2,
        (_, within) => within.unwrap_or(DEFAULT_TIMEOUT),
    };
    Ok(Step::Wait { until, within })
}

fn expect(
    that: Condition,
    within: Option<Duration>,
    lasts: Option<Duration>,
) -> Result<Step, StepError> {
    if matches!(that, Condition::Passed(_)) {
        let why = "`expect` needs a condition that can fail; use `wait` for a duration";
        return Err(StepError::Condition(why.to_owned()));
    }
    if that.is_cumulative() && within.is_none() && lasts.is_none() {
        let why =
            format!("`{that}` counts from the start of the step, so it needs `within` or `for`");
        return Err(StepError::Condition(why));
    }
    if matches!(that, Condition::NoOk(_) | Condition::TermSame) && lasts.is_none() {
        let why = format!("`{that}` always holds at the start of a step, so it needs `for`");
        return Err(StepError::Condition(why));
    }
    Ok(Step::Expect {
        that,
        within,
        lasts,
    })
}

fn time(key: &'static str, text: Option<String>) -> Result<Option<Duration>, StepError> {
    let read = |text: String| duration::parse(&text).ok_or(StepError::Time { key, text });
    text.map(read).transpose()
}

fn validate_name(key: &'static str, name: String) -> Result<String, StepError> {
    if is_name(&name) && name != "all" {
        return Ok(name);
    }
    let why = "use lowercase letters, digits and `-`, starting with a letter; `all` is reserved";
    Err(StepError::Name { key, name, why })
}

impl From<Step> for StepDraft {
    fn from(step: Step) -> Self {
        let print = |time: Option<Duration>| time.map(duration::print);
        let mut draft = StepDraft::default();
        match step {
            Step::Let { name, nodes } => (draft.bind, draft.is) = (Some(name), Some(nodes)),
            Step::Inject { fault, name, lasts } => {
                (draft.inject, draft.name, draft.lasts) = (Some(fault), name, print(lasts));
            }
            Step::Admin(command) => draft.admin = Some(command),
            Step::Heal(Heal::All) => draft.heal = Some("all".to_owned()),
            Step::Heal(Heal::Named(name)) => draft.heal = Some(name),
            Step::Wait { until, within } => {
                let is_time = matches!(until, Condition::Passed(_));
                draft.within = (!is_time).then(|| duration::print(within));
                draft.wait = Some(until);
            }
            Step::Expect {
                that,
                within,
                lasts,
            } => {
                (draft.within, draft.lasts) = (print(within), print(lasts));
                draft.expect = Some(that);
            }
            Step::Workload(workload) => draft.workload = Some(workload),
        }
        draft
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let clause = |word: &str, time: Option<Duration>| {
            time.map_or(String::new(), |time| {
                format!(" {word} {}", duration::print(time))
            })
        };
        match self {
            Self::Let { name, nodes } => write!(f, "let ${name} = {nodes}"),
            Self::Inject { fault, name, lasts } => {
                write!(f, "inject {fault}{}", clause("for", *lasts))?;
                name.iter().try_for_each(|name| write!(f, " as {name}"))
            }
            Self::Admin(command) => write!(f, "admin {command}"),
            Self::Heal(Heal::All) => f.write_str("heal all"),
            Self::Heal(Heal::Named(name)) => write!(f, "heal {name}"),
            Self::Wait { until, within } => match until {
                Condition::Passed(_) => write!(f, "wait {until}"),
                _ => write!(f, "wait until {until} within {}", duration::print(*within)),
            },
            Self::Expect {
                that,
                within,
                lasts,
            } => {
                let (within, lasts) = (clause("within", *within), clause("for", *lasts));
                write!(f, "expect {that}{within}{lasts}")
            }
            Self::Workload(Workload::Hold) => f.write_str("hold the workload"),
            Self::Workload(Workload::Resume) => f.write_str("resume the workload"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Step, String> {
        toml::from_str(text).map_err(|error| error.message().to_owned())
    }

    #[test]
    fn step_round_trips_through_toml() {
        let lines = [
            "let = \"old\"\nis = \"$leader\"\n",
            "inject = \"kill $old\"\nas = \"crash\"\nfor = \"2s\"\n",
            "admin = \"transfer $follower\"\n",
            "heal = \"all\"\n",
            "heal = \"crash\"\n",
            "wait = \"2s\"\n",
            "wait = \"leader is not $old\"\nwithin = \"5s\"\n",
            "expect = \"leader is $new\"\nwithin = \"1s\"\nfor = \"2s\"\n",
            "workload = \"hold\"\n",
        ]
        .map(|text| {
            let step = read(text).unwrap();
            assert_eq!(toml::to_string(&step).unwrap(), text);
            format!("{text:?} => {step}")
        });
        insta::assert_snapshot!(lines.join("\n"));
    }

    #[test]
    fn rejects_invalid_steps() {
        let lines = [
            "",
            "heal = 'all'\nwait = '1s'",
            "heal = 'all'\nfor = '1s'",
            "let = 'old'",
            "let = 'leader'\nis = 'n1'",
            "let = 'old'\nis = 'the boss'",
            "let = 'Old'\nis = 'n1'",
            "wait = 'leader'\nwithin = 'soon'",
            "wait = '1s'\nwithin = '2s'",
            "wait = 'sunshine'",
            "expect = '2s'",
            "expect = 'ok 5'",
            "expect = 'no ok'",
            "inject = 'kill $X'",
            "workload = 'stop'",
            "pause = 'n1'",
        ]
        .map(|text| format!("{text:?} => {}", read(text).unwrap_err()));
        insta::assert_snapshot!(lines.join("\n"));
    }
}
