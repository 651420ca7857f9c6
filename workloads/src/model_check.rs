//! Consistency by a model of the checker.

use crate::check::{CheckResult, Checker, HistoryError};
use ordeal_checker::budget::Budget;
use ordeal_checker::history::Event;
use ordeal_checker::judge::{self, ModelName, Question};
use ordeal_checker::verdict::Validity;

/// Creates a checker for `model` at its strictest level. `initial` overrides the model's initial
/// value, in the syntax of the `--initial` flag.
pub(crate) fn model_checker(model: ModelName, initial: Option<&str>) -> Box<dyn Checker> {
    let mut question = Question::default();
    if let Some(initial) = initial {
        question.initial = initial.parse().expect("built-in initial values are valid");
    }
    let judge = judge::Judge::asked_in_words(model, &question, |key| Some(format!("k{key}")));
    Box::new(ModelJudge {
        judge: judge.expect("every model supports its default options"),
        model,
        events: 0,
    })
}

struct ModelJudge {
    judge: judge::Judge,
    model: ModelName,
    events: u32,
}

/// An effort is meant for one key, of which nobody asks for more than this.
const EVENTS_OF_A_KEY: u32 = 100_000;

impl ModelJudge {
    /// Transactions are about all keys at once: there is as much to search as there are of them.
    fn budget(&self, budget: &Budget) -> Budget {
        let is_of_all = [ModelName::ListAppend, ModelName::RwRegister];
        let times = if is_of_all.contains(&self.model) {
            1 + self.events / EVENTS_OF_A_KEY
        } else {
            1
        };
        Budget {
            states_max: budget.states_max.saturating_mul(times.into()),
            bytes_max: budget.bytes_max,
            wall_max: budget.wall_max.map(|wall| wall.saturating_mul(times)),
        }
    }
}

impl Checker for ModelJudge {
    fn observe(&mut self, line: usize, event: &Event) -> Result<(), HistoryError> {
        self.events = self.events.saturating_add(1);
        Ok(self.judge.see(line, event)?)
    }

    fn finish(self: Box<Self>, budget: &Budget) -> CheckResult {
        let budget = self.budget(budget);
        let judged = self.judge.finish(&budget);
        let finding: ordeal_checker::finding::Finding = judged.finding.into();
        CheckResult {
            explanation: judged
                .explanation
                .filter(|_| finding.validity == Validity::Invalid),
            finding,
        }
    }
}
