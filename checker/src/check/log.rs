//! Checks a Kafka-like system: append-only logs, one for each key, with committed offsets.
//!
//! ```text
//!   send a → 0   send b → 1   send c → 4         offset   0  1  4     gaps are allowed
//!   poll → [0 a] [4 c]                           message  a  b  c     the poll skips b
//! ```
//!
//! Messages are unique within a key, and sends and polls report offsets, so the order of each log
//! is known without a search. The anomalies and their names follow Jepsen's Kafka workload. Polls
//! may lag, and transactions may interleave their sends.

mod analysis;
mod commits;
mod contents;
mod cycles;
pub(crate) mod facts;
mod history;
mod losses;
mod order;
mod reading;
#[cfg(test)]
mod tests;

use serde_json::json;

use super::clock::EventOrder;
use super::file_state::FileState;
use super::initial::Initial;
use super::reading::{InputError, event_error};
use super::{CheckOptions, CheckResult, Checker, EventError, EventSink, ModelName, dispute};
use crate::anomaly::Scope;
use crate::budget::Budget;
use crate::finding::{Finding, Validity};
use crate::history::Event;
use crate::indirect::SortIndirectly;
use analysis::{Analysis, Report};
use history::Clock;
use reading::LogReader;

pub(super) use reading::{is_log_steps, restore_pair};

impl Checker {
    /// Creates a checker for the `log` model that reports only the guarantees in `scope`, and calls
    /// `format_key` like [`Checker::with_key_format`].
    pub fn log(scope: Scope, format_key: fn(&str) -> Option<String>) -> Self {
        let checker =
            Checker::with_key_format(ModelName::Log, &CheckOptions::default(), format_key);
        let mut checker = checker.expect("every model supports the default options");
        checker.sink = LogSink::boxed(scope);
        checker
    }
}

/// The sink for the `log` model.
pub(super) struct LogSink {
    scope: Scope,
    reader: LogReader,
}

impl LogSink {
    pub(super) fn boxed(scope: Scope) -> Box<dyn EventSink> {
        let reader = LogReader::default();
        Box::new(LogSink { scope, reader })
    }

    /// Checks the history with the real-time order that `clock` gives.
    fn check(&self, file: &FileState, clock: Clock) -> CheckResult {
        let analysis = Analysis::new(&self.reader.history, clock);
        let mut report = Report::new(&analysis, file, self.scope);
        losses::find_lost(&analysis, &mut report);
        commits::check(&analysis, &mut report);
        if self.scope != Scope::Durability {
            contents::check(&analysis, &mut report);
            losses::find_stale(&analysis, &mut report);
            order::check(&analysis, &mut report);
            cycles::check(&analysis, &mut report);
        }
        CheckResult::new(file, self.finding(report))
    }

    fn finding(&self, report: Report<'_>) -> Finding {
        let summary = &report.summary;
        let (check, property) = match self.scope {
            Scope::Durability => ("lost_writes", "durability"),
            _ => ("log", "log consistency"),
        };
        let mut finding = Finding::new(check, summary.validity(), summary);
        finding.property = Some(property.to_owned());
        let count = |kind: &str| Some(summary.violations.get(kind).copied().unwrap_or(0));
        let counts = &mut finding.counts;
        counts.operations = Some(self.reader.history.operations.len() as u64);
        if self.scope != Scope::Contents {
            counts.acknowledged = Some(summary.messages + summary.commits);
            counts.lost = count(facts::LOST);
        }
        if self.scope != Scope::Durability {
            counts.unexpected = count(facts::UNEXPECTED);
            counts.duplicated = count(facts::DUPLICATE);
        }
        finding
            .statistics
            .extend([("violations".into(), json!(summary.violations))]);
        finding.anomalies = report.anomalies;
        // Consumers that stop early also leave messages unseen, so certain anomalies come first.
        (finding.anomalies).sort_indirectly(|anomaly| anomaly.kind == facts::UNSEEN);
        finding
    }
}

impl EventSink for LogSink {
    fn set_initial(&mut self, initial: &Initial) -> Result<(), InputError> {
        let mut values = initial.values();
        if values.all(|value| value.is_null() || value.as_array().is_some_and(Vec::is_empty)) {
            return Ok(());
        }
        Err("a log starts empty; omit --initial".to_owned())
    }

    fn record(
        &mut self,
        file: &mut FileState,
        line: usize,
        event: &Event,
    ) -> Result<(), EventError> {
        let at = file.read(line, event)?;
        let result = self.reader.read(event, at);
        result.map_err(|error| event_error(line, event, &error).into())
    }

    fn unused_keys(&self, _: &Initial) -> Vec<String> {
        Vec::new()
    }

    fn finish(self: Box<Self>, file: &mut FileState, _: &Budget) -> CheckResult {
        let check = |clock| self.check(file, clock);
        let without_time = |_: &CheckResult| {
            Some(check(Clock::None)).filter(|result| result.finding.validity == Validity::Invalid)
        };
        match (file.order, file.clients.set_back()) {
            (EventOrder::Positions, _) | (EventOrder::Disputed, Some(_)) => check(Clock::Positions),
            (EventOrder::Disputed, None) => {
                dispute::agreed(check(Clock::Positions), check(Clock::Times))
            }
            (EventOrder::Times, None) => check(Clock::Times),
            (EventOrder::Times, Some(_)) => {
                let is_in_order = file.clients.are_lines_in_order();
                dispute::by_lines(check(Clock::Positions), is_in_order, without_time)
            }
        }
    }
}
