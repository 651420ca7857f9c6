//! Records the lines that the user enters in a session as the steps of a scenario, which can be
//! replayed. The time between two lines, a *pause*, is recorded as a wait.

use crate::plan::scenario::STEPS_MAX;
use crate::time::clock::millis;
use ordeal_nemesis::internal::{Heal, Step, StepTime};
use std::collections::BTreeSet;
use std::time::Duration;

/// Pauses are rounded down to a multiple of this time. Lines that come from a script follow each
/// other faster, and so get no pauses.
const PAUSE_UNIT_MS: u64 = 100;
/// The longest saved pause, so that the user's idle time does not slow down a test.
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// The number of steps that are reserved for ending a session, including the pauses before them.
const RESERVED_STEPS: usize = 10;

/// The steps of a session so far.
#[derive(Debug, Default)]
pub(crate) struct Journal {
    pub(crate) steps: Vec<Step>,
    /// The placeholders that the user has bound, with their `$`.
    pub(crate) own_names: BTreeSet<String>,
}

impl Journal {
    /// Returns the steps, followed by a wait for the `pause` since the last one, and by `next`.
    pub(crate) fn followed_by(&self, pause: Duration, next: Step) -> Vec<Step> {
        let mut steps = self.steps.clone();
        if let Step::Inject {
            name: Some(name), ..
        } = &next
        {
            rename_earlier_fault(&mut steps, name);
        }

        let units = millis(pause.min(self.longest_pause())) / PAUSE_UNIT_MS;
        if units > 0 {
            let length = Duration::from_millis(units * PAUSE_UNIT_MS);
            steps.push(Step::Sleep(StepTime::Fixed(length)));
        }
        steps.push(next);
        steps
    }

    /// Fails if `count` more steps would leave no room for those that end the session.
    pub(crate) fn check_room(&self, count: usize) -> Result<(), String> {
        let left = (STEPS_MAX - RESERVED_STEPS).saturating_sub(self.steps.len());
        if count <= left {
            return Ok(());
        }
        Err(format!(
            "the session has room for {left} more steps, got {count}; `quit` and start another"
        ))
    }

    /// Returns the `step` of a theme, with each placeholder that the user has also bound renamed
    /// from `$name` to `$theme-name`. Otherwise the theme would overwrite the user's value.
    pub(crate) fn without_own_names(&self, step: Step) -> Step {
        let rename = |word: &str| {
            if self.own_names.contains(word.trim_end_matches([':', ','])) {
                word.replacen('$', "$theme-", 1)
            } else {
                word.to_owned()
            }
        };
        let words = Vec::from_iter(step.to_string().split(' ').map(rename));
        words.join(" ").parse().unwrap_or(step)
    }

    /// Returns the longest pause that is saved. It exceeds [`PAUSE_MAX`] if a fault has a longer
    /// duration, because the user may have waited for that fault to end.
    fn longest_pause(&self) -> Duration {
        let durations = self.steps.iter().filter_map(|step| match step {
            Step::Inject {
                lasts: Some(StepTime::Fixed(duration)),
                ..
            } => Some(*duration),
            _ => None,
        });
        durations.fold(PAUSE_MAX, Duration::max)
    }
}

/// Renames the fault called `reused` in `steps`. The user may reuse a name in a session, but each
/// fault of a scenario needs its own.
fn rename_earlier_fault(steps: &mut [Step], reused: &str) {
    let replacement = format!("{reused}-until-{}", steps.len());
    for step in steps {
        if let Step::Inject {
            name: Some(name), ..
        }
        | Step::Await(name)
        | Step::Heal(Heal::Named(name)) = step
            && name == reused
        {
            name.clone_from(&replacement);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_are_rounded_and_limited() {
        for (earlier, pause_ms, expected) in [
            ("inject kill n1", 99, "heal all"),
            ("inject kill n1", 1290, "wait 1200ms"),
            ("inject kill n1", 300_000, "wait 10s"),
            ("inject kill n1 for 30s", 300_000, "wait 30s"),
        ] {
            let steps = vec![earlier.parse().unwrap()];
            let pause = Duration::from_millis(pause_ms);
            let steps = Journal {
                steps,
                ..Journal::default()
            }
            .followed_by(pause, Step::Heal(Heal::All));
            assert_eq!(steps[1].to_string(), expected);
        }
    }
}
