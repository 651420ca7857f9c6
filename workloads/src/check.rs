//! The interface between a workload's checks and the code that runs them.
//!
//! A [`HistoryCheck`] describes one check and starts a [`Checker`], which consumes a history one
//! event at a time. A [`Monitor`] looks for violations while a run is in progress.

use crate::operation::InvalidEvent;
use ordeal_checker::budget::Budget;
use ordeal_checker::check::EventError;
use ordeal_checker::finding::Finding;
use ordeal_checker::history::{Event, MalformedHistory};
use ordeal_checker::linearizability::MonitorError;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[allow(deprecated, reason = "released paths")]
pub use crate::compat::check::{
    Check, Effort, Judge, Judgement, Unjudgeable, Watch, judge_all, together,
};

/// The search limits that a run uses for each key: 20 million states and 1 GiB. There is no time
/// limit, so that a verdict does not depend on the speed of the machine.
pub const DEFAULT_BUDGET: Budget = Budget {
    states_max: 20_000_000,
    bytes_max: 1 << 30,
    wall_max: None,
};

/// The category of a check. A verdict reports each category separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Axis {
    /// Checks that the history satisfies the workload's consistency model.
    Consistency,
    /// Checks that every acknowledged write survives until the end of the run.
    Durability,
}

/// One check of one workload. It can be run on any number of histories.
pub struct HistoryCheck {
    workload: &'static str,
    axis: Axis,
    new_checker: Box<dyn Fn() -> Box<dyn Checker> + Send + Sync>,
}

impl HistoryCheck {
    /// Creates a check for the workload named `workload`. It calls `new_checker` once per history.
    pub fn new(
        workload: &'static str,
        axis: Axis,
        new_checker: impl Fn() -> Box<dyn Checker> + Send + Sync + 'static,
    ) -> Self {
        HistoryCheck {
            workload,
            axis,
            new_checker: Box::new(new_checker),
        }
    }

    /// Returns the name of the checked workload. In a mix, this is the name of the component.
    pub fn workload(&self) -> &'static str {
        self.workload
    }

    /// Returns the category under which a verdict reports this check.
    pub fn axis(&self) -> Axis {
        self.axis
    }

    /// Starts a checker for one history. Its finding has [`Finding::workload`] set.
    pub fn start(&self) -> Box<dyn Checker> {
        Box::new(Labeled {
            workload: self.workload,
            inner: (self.new_checker)(),
        })
    }

    /// Checks a complete history that is in memory.
    ///
    /// # Errors
    /// If the workload could not have produced `events`.
    pub fn run(&self, events: &[Event], budget: &Budget) -> Result<CheckResult, HistoryError> {
        run(self.start(), events, budget)
    }
}

/// Passes all of `events` to `checker` and returns its result.
pub(crate) fn run(
    mut checker: Box<dyn Checker>,
    events: &[Event],
    budget: &Budget,
) -> Result<CheckResult, HistoryError> {
    for (line, event) in (1..).zip(events) {
        checker.observe(line, event)?;
    }
    Ok(checker.finish(budget))
}

/// A check in progress. It consumes a history one event at a time and keeps only the state that it
/// needs, so the history does not have to fit in memory.
pub trait Checker: Send {
    /// Consumes the next event in file order. `line` is its line number, starting at 1.
    ///
    /// # Errors
    /// If the workload could not have produced `event` at this point of a history.
    fn observe(&mut self, line: usize, event: &Event) -> Result<(), HistoryError>;

    /// Returns the result. It is unknown if a search exhausts `budget`.
    fn finish(self: Box<Self>, budget: &Budget) -> CheckResult;
}

/// A checker that passes every event unchanged to a checker of files.
pub(crate) struct Delegated(pub(crate) ordeal_checker::check::Checker);

impl Checker for Delegated {
    fn observe(&mut self, line: usize, event: &Event) -> Result<(), HistoryError> {
        Ok(self.0.record(line, event)?)
    }

    fn finish(self: Box<Self>, budget: &Budget) -> CheckResult {
        self.0.finish(budget).finding.into()
    }
}

/// A checker that adds the name of its workload to the finding of `inner`.
struct Labeled {
    workload: &'static str,
    inner: Box<dyn Checker>,
}

impl Checker for Labeled {
    fn observe(&mut self, line: usize, event: &Event) -> Result<(), HistoryError> {
        self.inner.observe(line, event)
    }

    fn finish(self: Box<Self>, budget: &Budget) -> CheckResult {
        let mut result = self.inner.finish(budget);
        result.finding.workload = Some(self.workload.to_owned());
        result
    }
}

/// Bounds the memory for checking a long history: for every this many events, the history is read
/// once more, so that fewer checkers are in memory at a time.
const EVENTS_PER_EXTRA_PASS: u64 = 1_000_000;

/// Returns how many of `checks` checks should share one pass over a history of `events` events.
///
/// The state of all checkers in a pass must fit in memory, so longer histories get fewer per pass.
pub fn checks_per_pass(checks: usize, events: u64) -> usize {
    let extra_passes = usize::try_from(events / EVENTS_PER_EXTRA_PASS).unwrap_or(usize::MAX);
    checks.div_ceil(extra_passes.saturating_add(1)).max(1)
}

/// Runs `checks` on a history of about `event_count` events, and returns one result per check.
///
/// Calls `read` once per pass (see [`checks_per_pass`]) to read the history from its start.
///
/// # Errors
/// If the history cannot be read, or the workload could not have produced it.
pub fn check_all<Events, E>(
    checks: &[HistoryCheck],
    budget: &Budget,
    event_count: u64,
    read: impl Fn() -> Result<Events, E>,
) -> Result<Vec<CheckResult>, E>
where
    Events: Iterator<Item = Result<Event, E>>,
    E: From<HistoryError>,
{
    run_in_passes(checks, HistoryCheck::start, budget, event_count, read)
}

/// Implements [`check_all`] for any type of check that `start` can turn into a checker.
pub(crate) fn run_in_passes<C, Events, E>(
    checks: &[C],
    start: impl Fn(&C) -> Box<dyn Checker>,
    budget: &Budget,
    event_count: u64,
    read: impl Fn() -> Result<Events, E>,
) -> Result<Vec<CheckResult>, E>
where
    Events: Iterator<Item = Result<Event, E>>,
    E: From<HistoryError>,
{
    let mut results = Vec::with_capacity(checks.len());
    for pass in checks.chunks(checks_per_pass(checks.len(), event_count)) {
        let mut checkers: Vec<_> = pass.iter().map(&start).collect();
        for (line, event) in (1..).zip(read()?) {
            let event = event?;
            for checker in &mut checkers {
                checker.observe(line, &event)?;
            }
        }
        results.extend(checkers.into_iter().map(|checker| checker.finish(budget)));
    }
    Ok(results)
}

/// The result of a [`Checker`].
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct CheckResult {
    /// The validity, counts and anomalies.
    pub finding: Finding,
    /// A text diagram of the operations involved in a violation, if the check draws one.
    pub explanation: Option<String>,
}

/// The maximum number of anomalies of one kind that a result lists. Its counts include all of them.
/// Without a limit, the anomalies could be larger than the history if every response is wrong.
const LISTED_MAX: usize = 10_000;

impl From<Finding> for CheckResult {
    /// Wraps `finding`, keeping only the first 10,000 anomalies of each kind.
    fn from(mut finding: Finding) -> Self {
        let mut listed: BTreeMap<String, usize> = BTreeMap::new();
        finding.anomalies.retain(|anomaly| {
            let count = listed.entry(anomaly.kind.clone()).or_default();
            *count += 1;
            *count <= LISTED_MAX
        });
        CheckResult {
            finding,
            explanation: None,
        }
    }
}

/// The maximum delay between an event's timestamp and its arrival, in nanoseconds.
pub(crate) const SLACK: u64 = 100_000_000;

/// An online check, which looks for violations while a run is in progress.
pub trait Monitor: Send {
    /// Consumes the next event. Once a violation is certain, returns an invalid finding whose first
    /// anomaly describes it; later events do not revoke the violation.
    ///
    /// # Errors
    /// If the workload could not have produced `event`, or it arrives too far out of time order.
    /// The monitor must not be used after an error.
    fn observe(&mut self, event: &Event) -> Result<Option<Finding>, HistoryError>;
}

/// The reason why a workload cannot check a history.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    /// An event does not belong to the workload.
    #[error(transparent)]
    Foreign(#[from] InvalidEvent),
    /// The consistency model rejected an event.
    #[error(transparent)]
    Unread(#[from] EventError),
    /// The invocations and completions of a process do not form a valid sequence.
    #[error("event {index}: {source}")]
    Malformed {
        /// The index of the offending event.
        index: u64,
        /// The rule that the event breaks.
        source: MalformedHistory,
    },
    /// A [`Monitor`] cannot accept an event, for example because it arrived too late.
    #[error("event {index}: {source}")]
    Unwatched {
        /// The index of the offending event.
        index: u64,
        /// The error from the linearizability monitor.
        source: MonitorError,
    },
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::WorkloadName;
    use crate::samples::script;
    use ordeal_checker::finding::Validity;
    use std::cell::Cell;

    #[test]
    fn long_history_takes_one_pass_per_check() {
        let events = script("1 write k1 5; 1 write k1 6; 2 read k1 final → 5");
        let checks = WorkloadName::REGISTER.build(2).checks();
        let check = |event_count| {
            let passes = Cell::new(0);
            let read = || {
                passes.set(passes.get() + 1);
                Ok::<_, HistoryError>(events.iter().cloned().map(Ok))
            };
            let results = check_all(&checks, &DEFAULT_BUDGET, event_count, read).unwrap();
            (passes.get(), results)
        };
        let (short_passes, short) = check(6);
        let (long_passes, long) = check(100 * EVENTS_PER_EXTRA_PASS);
        assert_eq!((short_passes, long_passes), (1, checks.len()));
        assert!(short.len() == checks.len() && short == long);
        let is_invalid = |result: &CheckResult| result.finding.validity == Validity::Invalid;
        assert!(short.iter().all(is_invalid), "{short:?}");
    }
}
