//! Checks that return rendered messages instead of typed findings.

use crate::check::{self, Axis, CheckResult, Checker, HistoryCheck, HistoryError, Monitor};
use ordeal_checker::budget::Budget;
use ordeal_checker::finding;
use ordeal_checker::history::Event;
use ordeal_checker::verdict::Finding;
use std::time::Duration;

/// Deprecated: renamed to [`HistoryError`].
pub use crate::check::HistoryError as Unjudgeable;

/// One check of a history.
#[deprecated(note = "use `HistoryCheck`")]
pub trait Check: Send + Sync {
    /// Returns the category under which a verdict reports this check.
    fn axis(&self) -> Axis;

    /// Starts checking one history.
    fn begin(&self) -> Box<dyn Judge>;

    /// Checks a complete history that is in memory.
    ///
    /// # Errors
    /// If the workload could not have produced `events`.
    fn judge(&self, events: &[Event], effort: &Effort) -> Result<Judgement, Unjudgeable> {
        let checker = Box::new(AsChecker(self.begin()));
        check::run(checker, events, &effort.budget()).map(Judgement::of)
    }
}

/// A check in progress, which consumes a history one event at a time.
#[deprecated(note = "use `Checker`")]
pub trait Judge: Send {
    /// Consumes the next event in file order. `line` is its line number, starting at 1.
    ///
    /// # Errors
    /// If the workload could not have produced `event` at this point of a history.
    fn see(&mut self, line: usize, event: &Event) -> Result<(), Unjudgeable>;

    /// Returns the result. It is unknown if a search exhausts `effort`.
    fn finish(self: Box<Self>, effort: &Effort) -> Judgement;
}

/// An online check, which looks for violations while a run is in progress.
#[deprecated(note = "use `Monitor`")]
pub trait Watch: Send {
    /// Consumes the next event. Returns a description of the violation once one is certain.
    ///
    /// # Errors
    /// If the workload could not have produced `event`, or it arrives too far out of time order.
    /// The watch must not be used after an error.
    fn see(&mut self, event: &Event) -> Result<Option<String>, Unjudgeable>;
}

/// The result of a [`Check`].
#[deprecated(note = "use `CheckResult`")]
#[derive(Clone, Debug, PartialEq)]
pub struct Judgement {
    /// The validity, summary and anomalies.
    pub finding: Finding,
    /// A text diagram of the operations involved in a violation, if the check draws one.
    pub explanation: Option<String>,
}

impl Judgement {
    fn of(result: CheckResult) -> Self {
        Judgement {
            finding: result.finding.into(),
            explanation: result.explanation,
        }
    }
}

impl From<Finding> for Judgement {
    fn from(finding: Finding) -> Self {
        Judgement::of(finding::Finding::from(finding).into())
    }
}

/// Search limits. A check that reaches one of them reports an unknown result.
#[deprecated(note = "use the checker's `Budget`, and `DEFAULT_BUDGET`")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Effort {
    /// The maximum number of search states per key.
    pub states_max: u64,
    /// The maximum memory for search states per key, in bytes.
    pub bytes_max: u64,
    /// The time limit per key, or `None` if the result must not depend on the machine's speed.
    pub wall_max: Option<Duration>,
}

impl Effort {
    fn of(budget: &Budget) -> Self {
        Effort {
            states_max: budget.states_max,
            bytes_max: budget.bytes_max,
            wall_max: budget.wall_max,
        }
    }

    fn budget(&self) -> Budget {
        Budget {
            states_max: self.states_max,
            bytes_max: self.bytes_max,
            wall_max: self.wall_max,
        }
    }
}

impl Default for Effort {
    fn default() -> Self {
        Effort::of(&check::DEFAULT_BUDGET)
    }
}

/// Returns how many of `checks` checks should share one pass over a history of `events` events.
#[deprecated(note = "use `checks_per_pass`")]
pub fn together(checks: usize, events: u64) -> usize {
    check::checks_per_pass(checks, events)
}

/// Runs `checks` on a history of about `count` events, which `read` reads from its start.
///
/// # Errors
/// If the history cannot be read, or the workload could not have produced it.
#[deprecated(note = "use `check_all`")]
pub fn judge_all<Events, E>(
    checks: &[Box<dyn Check>],
    effort: &Effort,
    count: u64,
    read: impl Fn() -> Result<Events, E>,
) -> Result<Vec<Judgement>, E>
where
    Events: Iterator<Item = Result<Event, E>>,
    E: From<Unjudgeable>,
{
    let budget = effort.budget();
    let results = check::run_in_passes(
        checks,
        |check| Box::new(AsChecker(check.begin())),
        &budget,
        count,
        read,
    );
    Ok(results?.into_iter().map(Judgement::of).collect())
}

/// Adapts a [`Judge`] to the current interface.
struct AsChecker(Box<dyn Judge>);

impl Checker for AsChecker {
    fn observe(&mut self, line: usize, event: &Event) -> Result<(), HistoryError> {
        self.0.see(line, event)
    }

    fn finish(self: Box<Self>, budget: &Budget) -> CheckResult {
        let judgement = self.0.finish(&Effort::of(budget));
        CheckResult {
            finding: judgement.finding.into(),
            explanation: judgement.explanation,
        }
    }
}

/// Adapts a current workload, check, checker or monitor to its released interface.
pub(super) struct Released<T> {
    pub(super) current: T,
    /// Whether messages start with the name of the component workload, as they do in a mix.
    pub(super) is_mix: bool,
}

impl<T> Released<T> {
    /// Adapts `current`, which belongs to the same workload as `self`.
    pub(super) fn wrap<U>(&self, current: U) -> Box<Released<U>> {
        let is_mix = self.is_mix;
        Box::new(Released { current, is_mix })
    }
}

fn prefix(finding: &finding::Finding, is_mix: bool) -> String {
    let workload = finding.workload.as_ref().filter(|_| is_mix);
    workload.map_or(String::new(), |name| format!("{name}: "))
}

impl Check for Released<HistoryCheck> {
    fn axis(&self) -> Axis {
        self.current.axis()
    }

    fn begin(&self) -> Box<dyn Judge> {
        self.wrap(self.current.start())
    }
}

impl Judge for Released<Box<dyn Checker>> {
    fn see(&mut self, line: usize, event: &Event) -> Result<(), Unjudgeable> {
        self.current.observe(line, event)
    }

    fn finish(self: Box<Self>, effort: &Effort) -> Judgement {
        let result = self.current.finish(&effort.budget());
        let prefix = prefix(&result.finding, self.is_mix);
        let mut judgement = Judgement::of(result);
        judgement.finding.summary.insert_str(0, &prefix);
        judgement
    }
}

impl Watch for Released<Box<dyn Monitor>> {
    fn see(&mut self, event: &Event) -> Result<Option<String>, Unjudgeable> {
        Ok(self.current.observe(event)?.map(|finding| {
            let first = finding.anomalies.first();
            let details = first.map_or(&finding.details, |anomaly| &anomaly.details);
            format!("{}{details}", prefix(&finding, self.is_mix))
        }))
    }
}
