//! Checks consistency with one of the checker crate's built-in models.

use crate::check::{CheckResult, Checker, HistoryError};
use crate::placeholder;
use ordeal_checker::budget::Budget;
use ordeal_checker::check::{self, CheckOptions, Level, ModelName};
use ordeal_checker::finding::Validity;
use ordeal_checker::history::Event;

/// Creates a checker for `model` at its strictest level. `initial` overrides the model's initial
/// value, in the syntax of the `--initial` flag.
pub(crate) fn model_checker(model: ModelName, initial: Option<&str>) -> Box<dyn Checker> {
    model_checker_at(model, initial, None)
}

/// Creates a checker like [`model_checker`], for a `level` that fits `model`.
pub(crate) fn model_checker_at(
    model: ModelName,
    initial: Option<&str>,
    level: Option<Level>,
) -> Box<dyn Checker> {
    let mut options = CheckOptions::default();
    options.level = level;
    if let Some(initial) = initial {
        options.initial = initial.parse().expect("built-in initial values are valid");
    }
    let inner = check::Checker::with_key_format(model, &options, |key| Some(format!("k{key}")));
    let inner = inner.expect("the model supports these options");
    let checker = Box::new(ModelChecker {
        inner: inner.without_initial_hint(),
        model,
        events: 0,
    });
    match model {
        ModelName::Register
        | ModelName::ListAppend
        | ModelName::RwRegister
        | ModelName::LongFork => placeholder::restored(checker),
        _ => placeholder::explained(checker),
    }
}

struct ModelChecker {
    inner: check::Checker,
    model: ModelName,
    events: u32,
}

/// The number of events that one [`Budget`] is sized for. A model that checks all keys together
/// gets one more budget of states and time for every this many events.
const EVENTS_PER_KEY: u32 = 100_000;

impl ModelChecker {
    /// Scales `budget` by the length of the history if the model searches all keys together.
    fn scale(&self, budget: &Budget) -> Budget {
        let factor = match self.model {
            ModelName::ListAppend | ModelName::RwRegister => 1 + self.events / EVENTS_PER_KEY,
            _ => 1,
        };
        Budget {
            states_max: budget.states_max.saturating_mul(factor.into()),
            bytes_max: budget.bytes_max,
            wall_max: budget.wall_max.map(|wall| wall.saturating_mul(factor)),
        }
    }
}

impl Checker for ModelChecker {
    fn observe(&mut self, line: usize, event: &Event) -> Result<(), HistoryError> {
        self.events = self.events.saturating_add(1);
        Ok(self.inner.record(line, event)?)
    }

    fn finish(self: Box<Self>, budget: &Budget) -> CheckResult {
        let budget = self.scale(budget);
        let result = self.inner.finish(&budget);
        let is_invalid = result.finding.validity == Validity::Invalid;
        CheckResult {
            finding: result.finding,
            explanation: result.explanation.filter(|_| is_invalid),
        }
    }
}
