//! Feeds a history file to the transaction checker.

use rustc_hash::FxHashMap;

use super::clock::EventOrder;
use super::file_state::FileState;
use super::initial::Initial;
use super::lines::InvocationLines;
use super::reading::{InputError, event_error};
use super::{CheckResult, EventError, EventSink, dispute};
use crate::budget::Budget;
use crate::finding::Validity;
use crate::format::{FormatError, UNNAMED};
use crate::history::{Event, EventKind, Process, Time};
use crate::indirect::map_of;
use crate::transaction::{self, Kind, Level, Name, OutcomeKind, Precedence, Step, TransactionLog};

/// The transactions that have been read from a file so far.
pub(super) struct Transactions {
    kind: Kind,
    level: Level,
    log: TransactionLog,
    /// The pending transaction of each process: its position in the log, the time of its
    /// invocation, and its steps.
    pending: FxHashMap<Process, (usize, Time, Vec<Step>)>,
    lines: InvocationLines,
    /// The time of the most recent event.
    latest: Time,
    /// Whether the times of the events so far are strictly increasing.
    has_increasing_times: bool,
}

impl Transactions {
    pub(super) fn new(kind: Kind, level: Level) -> Self {
        Transactions {
            kind,
            level,
            log: TransactionLog::new(kind),
            pending: FxHashMap::default(),
            lines: InvocationLines::default(),
            latest: Time(0),
            has_increasing_times: true,
        }
    }

    fn steps(&self, line: usize, event: &Event) -> Result<Vec<Step>, FormatError> {
        let steps = transaction::parse_event_steps(event).and_then(|steps| {
            let error = steps.iter().find_map(|step| self.kind.step_error(step));
            error.map_or(Ok(steps), |error| Err(error.to_owned()))
        });
        steps.map_err(|error| event_error(line, event, &error))
    }

    fn is_bare_completion(&self, event: &Event) -> bool {
        let invoked = self.pending.get(&event.process);
        invoked.is_some_and(|(.., invoked)| transaction::is_bare_completion(invoked, &event.value))
    }

    /// Checks the log. Also returns whether there is a violation that does not depend on the
    /// real-time order of different clients.
    fn check(&self, file: &FileState, budget: &Budget) -> (CheckResult, bool) {
        let mut analysis = transaction::analyze_log(&self.log, file.names(), self.level, budget);
        let without_time = Level::of(self.level.base(), Precedence::Process);
        let is_certain = analysis.validity(without_time) == Validity::Invalid;
        let rank = |index: u64| {
            self.log
                .rank(usize::try_from(index).expect("indices fit in u32"))
        };
        let indices = analysis.violations.iter().flat_map(|one| &one.indices);
        let ranks = indices.map(|index| rank((*index).into()));
        let locations = self.lines.locate(ranks, file.source.has_lines());
        for violation in &mut analysis.violations {
            for (facts, index) in violation.transactions.iter_mut().zip(&violation.indices) {
                facts.position = Some(locations.position(rank((*index).into())));
            }
        }
        let mut finding = analysis.finding(self.level);
        for anomaly in &mut finding.anomalies {
            locations.resolve(anomaly, rank);
        }
        (CheckResult::new(file, finding), is_certain)
    }

    /// Checks the log with its events ordered by their position in the file. If `has_times` is
    /// true, events are ordered by time first, and positions only break ties.
    fn check_by_position(
        &mut self,
        file: &FileState,
        has_times: bool,
        budget: &Budget,
    ) -> (CheckResult, bool) {
        self.log.order_by_position(has_times);
        self.check(file, budget)
    }
}

impl EventSink for Transactions {
    fn record(
        &mut self,
        file: &mut FileState,
        line: usize,
        event: &Event,
    ) -> Result<(), EventError> {
        let (process, time) = (event.process, event.time);
        self.has_increasing_times &= time > self.latest || file.source.events() == 0;
        self.latest = time;
        if event.kind == EventKind::Invoke {
            let steps = self.steps(line, event)?;
            self.lines.record(file.read(line, event)?);
            let rank = self.log.invoke(process, time);
            self.pending.insert(process, (rank, time, steps));
            return Ok(());
        }
        let completion = match event.kind {
            EventKind::Ok if !self.is_bare_completion(event) => Some(self.steps(line, event)?),
            _ => None,
        };
        if let (Some(completed), Some((.., invoked))) = (&completion, self.pending.get(&process))
            && let Some(error) = transaction::mismatch(invoked, completed, file.names())
        {
            return Err(event_error(line, event, &error).into());
        }
        file.read(line, event)?;
        let (rank, _, invoked) = self
            .pending
            .remove(&process)
            .expect("`clients` rejects a completion without an invocation");
        let outcome = match event.kind {
            EventKind::Ok => OutcomeKind::Ok,
            EventKind::Info => OutcomeKind::Info,
            EventKind::Fail | EventKind::Invoke => OutcomeKind::Fail,
        };
        let steps = completion.unwrap_or(invoked);
        self.log.complete(rank, time, outcome, &steps);
        Ok(())
    }

    fn set_initial(&mut self, initial: &Initial) -> Result<(), InputError> {
        self.log.initial_contents = initial.initial_contents(self.kind)?;
        Ok(())
    }

    fn unused_keys(&self, initial: &Initial) -> Vec<String> {
        let names: Vec<String> = self.log.names().iter().map(Name::to_string).collect();
        initial.unused_keys(names.iter())
    }

    fn finish(mut self: Box<Self>, file: &mut FileState, budget: &Budget) -> CheckResult {
        for (rank, since, steps) in map_of(self.pending.drain()).into_values() {
            self.log.complete(rank, since, OutcomeKind::Info, &steps);
        }
        // A complete history names its processes. One that does not is treated as an excerpt of a
        // longer history, whose lists may already have elements.
        self.log.initial_contents.is_excerpt = file.names == [UNNAMED];
        self.log.has_clock = !file.source.is_clock_unusable;
        self.log.finish();
        let uses_time = self.level.precedence() == Precedence::RealTime;
        match (file.order, file.clients.set_back()) {
            (EventOrder::Times, None) => self.check(file, budget).0,
            (EventOrder::Times, Some(_)) => {
                let (check, is_certain) = self.check_by_position(file, false, budget);
                if !uses_time {
                    return check;
                }
                let is_in_order = file.clients.are_lines_in_order();
                dispute::by_lines(check, is_in_order, |check| {
                    is_certain.then(|| check.clone())
                })
            }
            (EventOrder::Disputed, None) if uses_time => {
                let by_times = self.check_by_position(file, true, budget).0;
                dispute::agreed(self.check_by_position(file, false, budget).0, by_times)
            }
            _ if self.has_increasing_times => self.check(file, budget).0,
            _ => self.check_by_position(file, false, budget).0,
        }
    }
}
