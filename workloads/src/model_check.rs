//! Consistency by a model of the checker.

use crate::check::{Axis, Check, Effort, Judge, Judgement, Unjudgeable};
use ordeal_checker::budget::Budget;
use ordeal_checker::history::Event;
use ordeal_checker::judge::{self, ModelName, Question};
use ordeal_checker::verdict::Validity;

/// A workload judged by a model of the checker.
#[derive(Clone, Copy)]
pub(crate) struct ModelCheck {
    /// Which.
    pub(crate) model: ModelName,
    /// What all of its objects hold at first, where that has to be said.
    pub(crate) initial: &'static str,
}

impl ModelCheck {
    /// With the first values that the model has itself.
    pub(crate) const fn of(model: ModelName) -> Self {
        ModelCheck { model, initial: "" }
    }
}

impl Check for ModelCheck {
    fn axis(&self) -> Axis {
        Axis::Consistency
    }

    fn begin(&self) -> Box<dyn Judge> {
        let mut question = Question::default();
        if !self.initial.is_empty() {
            question.initial = self.initial.parse().expect("a value that a test has tried");
        }
        let judge =
            judge::Judge::asked_in_words(self.model, &question, |key| Some(format!("k{key}")));
        Box::new(ModelJudge {
            judge: judge.expect("a model at its strictest level"),
            check: *self,
            events: 0,
        })
    }
}

struct ModelJudge {
    judge: judge::Judge,
    check: ModelCheck,
    events: u32,
}

/// An effort is meant for one key, of which nobody asks for more than this.
const EVENTS_OF_A_KEY: u32 = 100_000;

impl ModelJudge {
    /// Transactions are about all keys at once: there is as much to search as there are of them.
    fn budget(&self, effort: &Effort) -> Budget {
        let is_of_all = [ModelName::ListAppend, ModelName::RwRegister];
        let times = if is_of_all.contains(&self.check.model) {
            1 + self.events / EVENTS_OF_A_KEY
        } else {
            1
        };
        Budget {
            states_max: effort.states_max.saturating_mul(times.into()),
            bytes_max: effort.bytes_max,
            wall_max: effort.wall_max.map(|wall| wall.saturating_mul(times)),
        }
    }
}

impl Judge for ModelJudge {
    fn see(&mut self, line: usize, event: &Event) -> Result<(), Unjudgeable> {
        self.events = self.events.saturating_add(1);
        Ok(self.judge.see(line, event)?)
    }

    fn finish(self: Box<Self>, effort: &Effort) -> Judgement {
        let budget = self.budget(effort);
        let judged = self.judge.finish(&budget);
        let finding = judged.finding;
        Judgement {
            explanation: judged
                .explanation
                .filter(|_| finding.validity == Validity::Invalid),
            finding,
        }
    }
}
