//! A step as a table of optional keys, and its conversion to and from a validated [`Step`].
//!
//! Exactly one key, such as `inject` or `wait`, names the step's *action*. The others, such as
//! `for` or `within`, modify it.

use serde::{Deserialize, Serialize};

use super::{
    Heal, Step, WaitLimit, Workload,
    condition::Condition,
    control::Control,
    error::StepError,
    template::{Template, is_name, is_role},
    time::StepTime,
    written::{WrittenStep, expand_repetitions},
};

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
    #[serde(rename = "await", skip_serializing_if = "Option::is_none")]
    pub(super) awaited: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) heal: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) wait: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) expect: Option<Condition>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) workload: Option<Workload>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) control: Option<Control>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) within: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) or: Option<String>,
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub(super) lasts: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) repeat: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) steps: Option<Vec<WrittenStep>>,
}

impl StepDraft {
    /// Returns the steps that the draft represents, which must be at most `limit`.
    pub(crate) fn into_steps(self, limit: usize) -> Result<Vec<Step>, StepError> {
        expand_repetitions(self, limit)
    }

    /// Returns the key of the draft's action. Fails unless it has exactly one.
    fn kind(&self) -> Result<&'static str, StepError> {
        let kinds = [
            ("let", self.bind.is_some()),
            ("inject", self.inject.is_some()),
            ("admin", self.admin.is_some()),
            ("await", self.awaited.is_some()),
            ("heal", self.heal.is_some()),
            ("wait", self.wait.is_some()),
            ("expect", self.expect.is_some()),
            ("workload", self.workload.is_some()),
            ("control", self.control.is_some()),
        ];

        let given = kinds
            .into_iter()
            .filter_map(|(key, is_given)| is_given.then_some(key));
        let found = match given.collect::<Vec<_>>().as_slice() {
            [kind] => return Ok(kind),
            [] => "none".to_owned(),
            several => several.join(" and "),
        };
        Err(StepError::Kind(format!("found {found}")))
    }

    /// Rejects keys that the action `step` does not use.
    fn reject_unused_keys(&self, step: &'static str) -> Result<(), StepError> {
        // Each row has a key, whether the draft has it, and the actions that use it.
        let keys = [
            ("is", self.is.is_some(), &["let"][..]),
            ("as", self.name.is_some(), &["inject"]),
            ("repeat", self.repeat.is_some(), &[]),
            ("steps", self.steps.is_some(), &[]),
            ("within", self.within.is_some(), &["wait", "expect"]),
            ("or", self.or.is_some(), &["wait"]),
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
        if let Some(name) = draft.awaited {
            return Ok(Self::Await(validate_name("await", name)?));
        }
        if let Some(name) = draft.heal {
            return Ok(Self::Heal(match name.as_str() {
                "all" => Heal::All,
                _ => Heal::Named(validate_name("heal", name)?),
            }));
        }
        if let Some(until) = draft.wait {
            return wait(until.trim(), within, time("or", draft.or)?);
        }
        if let Some(that) = draft.expect {
            return expect(that, within, lasts);
        }
        if let Some(control) = draft.control {
            return Ok(Self::Control(control));
        }
        let workload = draft.workload.expect("`kind` found exactly one action");
        Ok(Self::Workload(workload))
    }
}

/// Validates a `let` step.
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

/// Validates a `wait` step, which waits for a condition or for a time.
fn wait(until: &str, within: Option<StepTime>, or: Option<StepTime>) -> Result<Step, StepError> {
    let limit = match (within, or) {
        (None, None) => WaitLimit::System,
        (Some(time), None) => WaitLimit::Within(time),
        (None, Some(time)) => WaitLimit::Or(time),
        (Some(_), Some(_)) => {
            let why = "a wait has either `within` or `or`; remove one";
            return Err(StepError::Condition(why.to_owned()));
        }
    };

    let is_time = until.starts_with(|first: char| first.is_ascii_digit());
    if !is_time {
        return Ok(Step::Wait {
            until: until.parse()?,
            limit,
        });
    }

    // `until` is a time, as in `wait 2s`. Such a step cannot time out, so a limit is an error.
    let key = match limit {
        WaitLimit::System => return StepTime::parse("wait", until).map(Step::Sleep),
        WaitLimit::Within(_) => "within",
        WaitLimit::Or(_) => "or",
    };
    Err(StepError::Key {
        key,
        step: "wait = DURATION",
    })
}

/// Validates an `expect` step, whose condition must be able both to hold and to fail.
fn expect(
    that: Condition,
    within: Option<StepTime>,
    lasts: Option<StepTime>,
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

fn time(key: &'static str, text: Option<String>) -> Result<Option<StepTime>, StepError> {
    text.map(|text| StepTime::parse(key, &text)).transpose()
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
        let print = |time: StepTime| time.to_string();
        let mut draft = StepDraft::default();
        match step {
            Step::Let { name, nodes } => {
                draft.bind = Some(name);
                draft.is = Some(nodes);
            }
            Step::Inject { fault, name, lasts } => {
                draft.inject = Some(fault);
                draft.name = name;
                draft.lasts = lasts.map(print);
            }
            Step::Admin(command) => draft.admin = Some(command),
            Step::Await(name) => draft.awaited = Some(name),
            Step::Heal(Heal::All) => draft.heal = Some("all".to_owned()),
            Step::Heal(Heal::Named(name)) => draft.heal = Some(name),
            Step::Sleep(time) => draft.wait = Some(print(time)),
            Step::Wait {
                until: until @ Condition::Passed(_),
                ..
            } => draft.wait = Some(until.to_string()),
            Step::Wait { until, limit } => {
                draft.wait = Some(until.to_string());
                match limit {
                    WaitLimit::System => {}
                    WaitLimit::Within(time) => draft.within = Some(print(time)),
                    WaitLimit::Or(time) => draft.or = Some(print(time)),
                }
            }
            Step::Expect {
                that,
                within,
                lasts,
            } => {
                draft.expect = Some(that);
                draft.within = within.map(print);
                draft.lasts = lasts.map(print);
            }
            Step::Control(control) => draft.control = Some(control),
            Step::Workload(workload) => draft.workload = Some(workload),
        }
        draft
    }
}

#[cfg(test)]
mod tests {
    // The released step is serialized as a table.
    use crate::scenario::Step;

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
