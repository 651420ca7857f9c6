//! Transactions as they come, and the verdict on them.

use std::collections::BTreeMap;

use super::clock::EventOrder;
use super::file_state::FileState;
use super::initial::Initial;
use super::lines::InvocationLines;
use super::reading::{InputError, event_error};
use super::{CheckResult, EventError, EventSink, dispute};
use crate::budget::Budget;
use crate::format::{FormatError, UNNAMED};
use crate::history::{Event, EventKind, Process, Time};
use crate::transaction::{self, Kind, Level, Name, OutcomeKind, Step, TransactionLog};
use crate::verdict::Validity;

/// What was read so far.
pub(super) struct Transactions {
    kind: Kind,
    level: Level,
    log: TransactionLog,
    /// By process, what is asked and not answered yet: its rank in the log, when, and what.
    open: BTreeMap<Process, (usize, Time, Vec<Step>)>,
    lines: InvocationLines,
    /// The latest event so far, and whether each was later than that before it.
    latest: Time,
    is_strict: bool,
}

impl Transactions {
    pub(super) fn new(kind: Kind, level: Level) -> Self {
        Transactions {
            kind,
            level,
            log: TransactionLog::new(kind),
            open: BTreeMap::new(),
            lines: InvocationLines::default(),
            latest: Time(0),
            is_strict: true,
        }
    }

    fn steps(&self, line: usize, event: &Event) -> Result<Vec<Step>, FormatError> {
        let steps = transaction::steps_of(event).and_then(|steps| {
            let refused = steps.iter().find_map(|step| self.kind.refuses(step));
            refused.map_or(Ok(steps), |why| Err(why.to_owned()))
        });
        steps.map_err(|what| event_error(line, event, &what))
    }

    fn is_bare_answer(&self, event: &Event) -> bool {
        let asked = self.open.get(&event.process);
        asked.is_some_and(|(.., asked)| transaction::is_bare_answer(asked, &event.value))
    }

    /// The verdict, and whether it is wrong whatever the order between clients was.
    fn judged(&self, file: &FileState, budget: &Budget) -> (CheckResult, bool) {
        let isolation = transaction::isolation_of(&self.log, budget);
        let is_certain = isolation.validity(Level::StrongSessionSerializable) == Validity::Invalid;
        let mut finding = isolation.finding(self.level);
        let rank = |index: u64| self.log.rank(usize::try_from(index).expect("an index"));
        for anomaly in self.lines.locate(&mut finding.anomalies, rank) {
            anomaly.message += &file.source.introduce(anomaly);
        }
        let judged = CheckResult {
            events: file.source.events(),
            finding: finding.into(),
            explanation: None,
        };
        (judged, is_certain)
    }

    /// The same by the places of events in the file; by their times first, if that is true.
    fn numbered(
        &mut self,
        file: &FileState,
        has_times: bool,
        budget: &Budget,
    ) -> (CheckResult, bool) {
        self.log.order_by_places(has_times);
        self.judged(file, budget)
    }
}

impl EventSink for Transactions {
    fn see(&mut self, file: &mut FileState, line: usize, event: &Event) -> Result<(), EventError> {
        let (process, time) = (event.process, event.time);
        self.is_strict &= time > self.latest || file.source.events() == 0;
        self.latest = time;
        if event.kind == EventKind::Invoke {
            let steps = self.steps(line, event)?;
            file.clients.invoke(line, event)?;
            let rank = self.log.invoke(process, time);
            self.open.insert(process, (rank, time, steps));
            let at = file.source.read(line, event);
            self.lines.note(at);
            return Ok(());
        }
        let answer = match event.kind {
            EventKind::Ok if !self.is_bare_answer(event) => Some(self.steps(line, event)?),
            _ => None,
        };
        if let (Some(answered), Some((.., asked))) = (&answer, self.open.get(&process))
            && let Some(what) = transaction::differs(asked, answered)
        {
            return Err(event_error(line, event, &what).into());
        }
        file.clients.complete(line, event)?;
        let (rank, _, asked) = self.open.remove(&process).expect("it was waiting");
        let outcome = match event.kind {
            EventKind::Ok => OutcomeKind::Ok,
            EventKind::Info => OutcomeKind::Info,
            EventKind::Fail | EventKind::Invoke => OutcomeKind::Fail,
        };
        let steps = answer.unwrap_or(asked);
        self.log.complete(rank, time, outcome, &steps);
        file.source.read(line, event);
        Ok(())
    }

    fn begin_with(&mut self, initial: &Initial) -> Result<(), InputError> {
        self.log.initial_contents = initial.initial_contents(self.kind)?;
        Ok(())
    }

    fn unused_keys(&self, initial: &Initial) -> Vec<String> {
        let names: Vec<String> = self.log.names().iter().map(Name::to_string).collect();
        initial.unused_keys(names.iter())
    }

    fn finish(mut self: Box<Self>, file: &mut FileState, budget: &Budget) -> CheckResult {
        for (rank, since, steps) in std::mem::take(&mut self.open).into_values() {
            self.log.complete(rank, since, OutcomeKind::Info, &steps);
        }
        // Whatever records a whole test says which process invoked what.
        self.log.initial_contents.is_excerpt = file.names == [UNNAMED];
        self.log.has_clock = !file.source.is_still;
        self.log.finish();
        match (file.order, file.clients.set_back()) {
            (EventOrder::Times, None) => self.judged(file, budget).0,
            (EventOrder::Times, Some(_)) => {
                let (judged, is_certain) = self.numbered(file, false, budget);
                if self.level < Level::StrictSerializable {
                    return judged;
                }
                let is_in_order = file.clients.are_lines_in_order();
                dispute::by_lines(judged, is_in_order, |judged| {
                    is_certain.then(|| judged.clone())
                })
            }
            (EventOrder::Disputed, None) if self.level == Level::StrictSerializable => {
                let by_times = self.numbered(file, true, budget).0;
                dispute::agreed(self.numbered(file, false, budget).0, by_times)
            }
            _ if self.is_strict => self.judged(file, budget).0,
            _ => self.numbered(file, false, budget).0,
        }
    }
}
