//! The outcomes of the tests that have finished in the current run.

use std::{collections::BTreeMap, env, fmt};

/// The environment variable that passes earlier outcomes to a test.
pub(super) const VARIABLE: &str = "ORDEAL_TEST_OUTCOMES";

/// The outcome of one test.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Outcome {
    Passed,
    /// The test failed with this output.
    Failed(String),
    /// The test was skipped for this reason.
    Ignored(String),
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Passed => f.write_str("ok"),
            Self::Failed(_) => f.write_str("FAILED"),
            Self::Ignored(why) => write!(f, "ignored, {why}"),
        }
    }
}

/// Outcomes by test name. The text form has one line per test.
#[derive(Debug, Default)]
pub(crate) struct TestOutcomes(BTreeMap<String, Outcome>);

impl TestOutcomes {
    /// Returns the outcomes of the tests that ran before this process's test.
    pub(crate) fn before() -> Self {
        let text = env::var(VARIABLE).unwrap_or_default();
        let outcome = |status: &str| match status.split_once(", ") {
            Some((_, why)) => Outcome::Ignored(why.to_owned()),
            None if status == "ok" => Outcome::Passed,
            None => Outcome::Failed(String::new()),
        };
        let lines = text.lines().filter_map(|line| line.split_once(' '));
        Self(
            lines
                .map(|(name, status)| (name.to_owned(), outcome(status)))
                .collect(),
        )
    }

    pub(super) fn add(&mut self, name: &str, outcome: Outcome) {
        self.0.insert(name.to_owned(), outcome);
    }

    /// Returns the outcome of test `name`, or `None` if it has not run.
    pub(crate) fn of(&self, name: &str) -> Option<&Outcome> {
        self.0.get(name)
    }

    pub(super) fn failures(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().filter_map(|(name, outcome)| match outcome {
            Outcome::Failed(output) => Some((name.as_str(), output.as_str())),
            _ => None,
        })
    }

    /// Returns the numbers of passed, failed and ignored tests.
    pub(super) fn counts(&self) -> [usize; 3] {
        let mut counts = [0; 3];
        for outcome in self.0.values() {
            let index = match outcome {
                Outcome::Passed => 0,
                Outcome::Failed(_) => 1,
                Outcome::Ignored(_) => 2,
            };
            counts[index] += 1;
        }
        counts
    }
}

impl fmt::Display for TestOutcomes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0
            .iter()
            .try_for_each(|(name, outcome)| writeln!(f, "{name} {outcome}"))
    }
}
