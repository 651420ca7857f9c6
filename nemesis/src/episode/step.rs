//! Episodes and their steps, as a plan stores them.
//!
//! A round has the steps of a scenario, except for `expect`, and differs in these:
//!
//! | step | done when |
//! |---|---|
//! | `inject FAULT` | the fault is in place, or waits for its trigger |
//! | `await NAME` | that fault is confirmed or has finished |
//! | `heal earlier` | the faults of the earlier rounds are healed |
//! | `wait CONDITION` | it holds, or a deadline has passed that follows the system |
//! | `wait CONDITION or 300ms` | it holds, or this time has passed |
//! | `wait 1.5 elections` | that multiple of the system's usual election time has passed |
//!
//! A fault can have such a time too, as in `packets all: delay 0.2 elections`.

use std::{fmt, str::FromStr, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{
    fault::FaultSpec,
    scenario::{Condition, Step, Template, duration},
    text::{spaced, stored_as_text},
};

/// The name by which `heal` refers to the faults of the earlier rounds.
pub(super) const EARLIER: &str = "earlier";
/// The election time with which faults are checked before a run.
pub(super) const EXAMPLE_ELECTION: Duration = Duration::from_secs(1);

/// The fix for a time in elections that [`Pause`] rejects.
const ELECTIONS: &str = "a number of elections is from 0.1 to 255.9, with at most one decimal";

/// Several rounds of one theme, and the requests that clients send meanwhile.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Episode {
    /// The name of the theme.
    pub theme: String,
    /// Whether the run is undecided unless one of the rounds counts.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub required: bool,
    /// The components of a mixed workload that clients use. If it is empty, they use all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub workloads: Vec<String>,
    /// The kind of operation that matters most.
    #[serde(default)]
    pub traffic: Traffic,
    /// The steps before the first round. Their faults last for the whole episode.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub setup: Vec<RoundStep>,
    /// The rounds. Names that `let` binds, and faults, carry over from one to the next.
    #[serde(rename = "round")]
    pub rounds: Vec<Round>,
}

/// The kind of operation that exposes the bugs of a theme.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Traffic {
    /// Writes that could be lost.
    #[default]
    Writes,
    /// Frequent reads, which could miss those writes.
    Reads,
}

/// One attempt at a theme's situation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Round {
    /// The steps, in order.
    pub steps: Vec<RoundStep>,
}

/// One step of a round.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum RoundStep {
    /// A step that does not wait for a condition.
    Act(Step),
    /// Waits until the fault with this name is confirmed or has finished.
    Await(String),
    /// Waits for a condition, for at most this time or else until the system's deadline.
    Until(Condition, Option<Pause>),
    /// Waits for a time.
    Pause(Pause),
}

/// A length of time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pause {
    /// A fixed time.
    Fixed(Duration),
    /// This many tenths of the time that an election usually takes.
    Elections(u16),
}

impl Pause {
    pub(super) fn length(self, election: Duration) -> Duration {
        match self {
            Self::Fixed(time) => time,
            Self::Elections(tenths) => election * tenths.into() / 10,
        }
    }

    fn parse(text: &str) -> Option<Self> {
        let number = text.strip_suffix('s').unwrap_or(text);
        let Some(number) = number.strip_suffix(" election") else {
            return duration::parse(text).map(Self::Fixed);
        };
        let (whole, tenth) = number.split_once('.').unwrap_or((number, "0"));
        let (whole, digit): (u8, u8) = (whole.parse().ok()?, tenth.parse().ok()?);
        let tenths = u16::from(whole) * 10 + u16::from(digit);
        (tenth.len() == 1 && tenths > 0).then_some(Self::Elections(tenths))
    }
}

/// Returns the `error` of `text`, with the rule for a time in elections if `text` may have one.
fn with_hint(error: impl fmt::Display, text: &str) -> String {
    let mut words = text.split([' ', ',']);
    if words.any(|word| matches!(word, "election" | "elections")) {
        return format!("{error}; {ELECTIONS}");
    }
    error.to_string()
}

/// Returns `fault` with each time such as `0.3 elections` replaced by its milliseconds.
pub(super) fn timed(fault: &Template, election: Duration) -> Template {
    let mut words = Vec::<String>::new();
    for word in fault.to_string().split(' ') {
        let (unit, before) = (word.trim_end_matches(','), words.last_mut());
        match before.and_then(|it| Some((Pause::parse(&format!("{it} {unit}"))?, it))) {
            Some((pause @ Pause::Elections(_), number)) => {
                let time = pause.length(election).as_millis();
                *number = format!("{time}ms{}", &word[unit.len()..]);
            }
            _ => words.push(word.to_owned()),
        }
    }
    spaced(words).parse().expect("its names are unchanged")
}

impl fmt::Display for Pause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fixed(time) => f.write_str(&duration::print(*time)),
            Self::Elections(tenths) => write!(f, "{}.{} elections", tenths / 10, tenths % 10),
        }
    }
}

impl FromStr for RoundStep {
    type Err = String;

    fn from_str(line: &str) -> Result<Self, String> {
        let invalid = |why: &dyn fmt::Display| format!("invalid step `{line}`: {why}");
        match line.trim().split_once(' ') {
            Some(("await", name)) => Ok(Self::Await(name.trim().to_owned())),
            Some(("expect", _)) => Err(invalid(
                &"use `wait`, which expects service whenever the cluster should provide it",
            )),
            Some(("wait", rest)) => parse_wait(rest.trim()).map_err(|why| invalid(&why)),
            _ => Step::from_line(line)
                .map(Self::Act)
                .map_err(|why| invalid(&why)),
        }
    }
}

fn parse_wait(text: &str) -> Result<RoundStep, String> {
    if let Some(pause) = Pause::parse(text) {
        return Ok(RoundStep::Pause(pause));
    }
    if text.contains(" within ") {
        return Err("a round has no fixed deadlines; omit `within`, or use `or`".to_owned());
    }
    let (condition, limit) = text.split_once(" or ").unzip();
    let expected = "expected a time such as 300ms or 1.5 elections after `or`";
    let limit = limit.map(|limit| Pause::parse(limit.trim()).ok_or(expected));
    let condition = condition.unwrap_or(text).trim_start_matches("until ");
    let parsed = condition.parse::<Condition>();
    Ok(RoundStep::Until(
        parsed.map_err(|error| with_hint(error, condition))?,
        limit.transpose()?,
    ))
}

impl fmt::Display for RoundStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Act(step) => step.fmt(f),
            Self::Await(name) => write!(f, "await {name}"),
            Self::Until(condition, None) => write!(f, "wait {condition}"),
            Self::Until(condition, Some(limit)) => write!(f, "wait {condition} or {limit}"),
            Self::Pause(pause) => write!(f, "wait {pause}"),
        }
    }
}

stored_as_text!(RoundStep);

impl RoundStep {
    /// Returns the step's fault with distinct nodes for its placeholders, if it has a fault whose
    /// notation does not depend on the target's roles.
    pub(super) fn example_fault(&self) -> Option<Result<FaultSpec, String>> {
        let Self::Act(Step::Inject { fault, .. } | Step::Admin(fault)) = self else {
            return None;
        };
        let (text, mut number) = (timed(fault, EXAMPLE_ELECTION).to_string(), 0);
        let words = text.split(' ').map(|word| {
            let name = word.trim_end_matches([':', ',']);
            number += 1;
            match name.strip_prefix('$') {
                Some(_) => format!("n{number}{}", &word[name.len()..]),
                None => word.to_owned(),
            }
        });
        let parsed = spaced(Vec::from_iter(words)).parse();
        let invalid = |error| format!("invalid step `{self}`: {}", with_hint(error, &text));
        Some(parsed.map_err(invalid)).filter(|it| it.is_ok() || !text.contains(" of "))
    }
}

/// Returns true if `steps` end by demanding a leader, so that the next round can remove it before
/// it has acknowledged a write. That round, or the end of the episode, then demands the service.
pub(super) fn hands_on_leader(steps: &[RoundStep]) -> bool {
    use Condition::{Leader, LeaderIs, LeaderIsNot};
    let last = steps.iter().rfind(|it| {
        matches!(
            it,
            RoundStep::Until(..) | RoundStep::Act(Step::Inject { .. } | Step::Admin(_))
        )
    });
    matches!(
        last,
        Some(RoundStep::Until(
            Leader | LeaderIs(_) | LeaderIsNot(_),
            None
        ))
    )
}

impl Round {
    /// Returns the round's faults, with example nodes.
    pub fn faults(&self) -> impl Iterator<Item = FaultSpec> {
        self.steps
            .iter()
            .filter_map(|step| step.example_fault()?.ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_round_trip() {
        for line in [
            "inject isolate $old as cut",
            "await cut",
            "heal earlier",
            "wait leader is not $old",
            "wait ok 3 at $old or 300ms",
            "wait caught-up $old or 2.0 elections",
            "wait 0.5 elections",
            "wait 2s",
        ] {
            assert_eq!(line.parse::<RoundStep>().unwrap().to_string(), line);
        }
        assert_eq!(Pause::parse("1 election"), Some(Pause::Elections(10)));
    }

    #[test]
    fn invalid_faults_are_rejected() {
        for (line, hint) in [
            ("inject kill x@$B", "x@$B"),
            ("inject packets all: delay 0.25 elections", ELECTIONS),
        ] {
            let step: RoundStep = line.parse().unwrap();
            let error = step.example_fault().unwrap().unwrap_err();
            assert!(error.contains(hint), "{error}");
        }
    }

    #[test]
    fn errors_name_the_step_and_the_fix() {
        for (line, hint) in [
            ("expect leader", "use `wait`"),
            ("wait leader within 2s", "use `or`"),
            ("wait leader or soon", "such as 300ms"),
            ("wait 0 elections", ELECTIONS),
            ("wait 1.25 elections", ELECTIONS),
            ("wait 1.05 elections", ELECTIONS),
            ("isolate n1", "exactly one of"),
        ] {
            let error = line.parse::<RoundStep>().unwrap_err();
            assert!(error.contains(line) && error.contains(hint), "{error}");
        }
    }
}
