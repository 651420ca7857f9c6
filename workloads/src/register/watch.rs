//! Linearizability while the run goes on: told as soon as it is certain that it is violated.
//!
//! Workers take the time before they take an event down, so that events come nearly in the order of
//! time. Each is held back until one comes that is [`SLACK`] younger.

use crate::check::{HistoryError, Monitor};
use crate::operation::{InvalidEvent, Key, Op, Ret};
use crate::pairing::Pending;
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::Finding;
use ordeal_checker::history::{Event, EventKind, Outcome, Reason, Time};
use ordeal_checker::linearizability::{self, Linearizability};
use ordeal_checker::model::{CasRegister, Keyed, PerKey};
use std::collections::BTreeMap;

/// How much later than it happened an event may come, in nanoseconds.
const SLACK: u64 = 100_000_000;
/// Configurations for the explanation, so that it does not take as long as the run.
const STATES_MAX: u64 = 200_000;

/// Registers that are judged while they are used.
pub(crate) struct LinearizabilityWatch {
    monitor: linearizability::Monitor<PerKey<Key, CasRegister>>,
    /// Events that an older one may yet come before; by time, then as they came.
    delayed: BTreeMap<(Time, u64), Event>,
    received: u64,
    newest: Time,
    pending: Pending<Op>,
}

impl LinearizabilityWatch {
    pub(crate) fn new() -> Self {
        LinearizabilityWatch {
            monitor: linearizability::Monitor::new(PerKey::default(), Budget::states(STATES_MAX)),
            delayed: BTreeMap::new(),
            received: 0,
            newest: Time(0),
            pending: Pending::default(),
        }
    }

    fn feed(&mut self, event: &Event) -> Result<(), HistoryError> {
        let unwatched = |source| HistoryError::Unwatched {
            index: event.index,
            source,
        };
        let foreign = || InvalidEvent::new(event, "is no operation of this workload");
        if event.kind == EventKind::Invoke {
            let op = Op::from_event(event)?;
            let (key, asks) = op.key().zip(op.on_register()).ok_or_else(foreign)?;
            self.pending.invoke(event.process, op);
            self.monitor
                .invoke(event.process, event.time, Keyed::new(key, asks))
                .map_err(unwatched)?;
            return Ok(());
        }
        let op = self.pending.complete(event)?;
        let outcome = match event.kind {
            EventKind::Ok => {
                let ret = Ret::from_event(&op, event)?.of_register();
                Outcome::Ok(ret.ok_or_else(foreign)?)
            }
            EventKind::Fail => Outcome::Fail(Reason::default()),
            EventKind::Info | EventKind::Invoke => Outcome::Info(Reason::default()),
        };
        self.monitor
            .complete(event.process, event.time, outcome)
            .map_err(unwatched)?;
        Ok(())
    }
}

impl Monitor for LinearizabilityWatch {
    fn observe(&mut self, event: &Event) -> Result<Option<Finding>, HistoryError> {
        self.newest = self.newest.max(event.time);
        self.delayed
            .insert((event.time, self.received), event.clone());
        self.received += 1;
        while let Some(first) = self.delayed.first_entry()
            && first.key().0.0 + SLACK < self.newest.0
        {
            let event = first.remove();
            self.feed(&event)?;
        }
        let now = Time(self.newest.0.saturating_sub(SLACK));
        self.monitor
            .advance(now)
            .map_err(|source| HistoryError::Unwatched {
                index: event.index,
                source,
            })?;
        Ok(self.monitor.violation().map(finding))
    }
}

fn finding(violation: &Linearizability) -> Finding {
    let mut finding = Finding::from(violation.finding());
    finding.workload = Some(super::SPEC.name.to_owned());
    finding
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::validation::tests::events;
    use ordeal_checker::history::EventKind::{Invoke, Ok};
    use serde_json::json;

    /// Events at these nanoseconds.
    fn at(lines: &[(u64, EventKind, u64, &Op, serde_json::Value)]) -> Vec<Event> {
        let mut events = events(lines);
        for (event, line) in events.iter_mut().zip(lines) {
            event.time = Time(line.2);
        }
        events
    }

    #[test]
    fn a_stale_read_is_told_once_no_older_event_can_come() {
        let key = Key(1);
        let write = |value| Op::Write { key, value };
        let (read, none) = (Op::Read { key }, json!(null));
        let mut history = at(&[
            (1, Invoke, 1, &write(1), none.clone()),
            (1, Ok, 2, &write(1), none.clone()),
            // The invocation was taken down late.
            (1, Ok, 4, &write(2), none.clone()),
            (2, Invoke, 5, &read, none.clone()),
            (2, Ok, 6, &read, json!(1)),
            (3, Invoke, SLACK + 6, &read, none.clone()),
            (3, Ok, SLACK + 8, &read, json!(2)),
            (3, Invoke, SLACK + 9, &read, none.clone()),
        ]);
        let late = at(&[(1, Invoke, 3, &write(2), none)]);
        history.splice(3..3, late);
        let mut watched = LinearizabilityWatch::new();
        let told: Vec<bool> = history
            .iter()
            .map(|event| watched.observe(event).unwrap().is_some())
            .collect();
        let first = told.iter().position(|told| *told);
        assert_eq!(first, Some(7), "with the first event that is old enough");
        let why = watched.observe(&history[8]).unwrap().expect("it stays so");
        assert!(why.contains("k1 is not linearizable"), "{why}");
    }

    #[test]
    fn an_event_that_comes_too_late_is_an_error_and_no_violation() {
        let key = Key(1);
        let write = Op::Write { key, value: 1 };
        let history = at(&[
            (1, Invoke, 5, &write, json!(null)),
            (2, Invoke, SLACK * 3, &write, json!(null)),
            (3, Invoke, 1, &write, json!(null)),
        ]);
        let mut watched = LinearizabilityWatch::new();
        let seen: Vec<_> = history.iter().map(|event| watched.observe(event)).collect();
        assert!(seen[0].is_ok() && seen[1].is_ok());
        let error = seen[2].as_ref().unwrap_err().to_string();
        assert!(error.contains("in the order of time"), "{error}");
    }
}
