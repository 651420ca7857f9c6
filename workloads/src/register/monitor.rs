//! Checks the linearizability of registers during a run, and reports a violation once it is
//! certain.
//!
//! Workers take a timestamp before they record an event, so events arrive slightly out of time
//! order. Each event is buffered until another arrives that is more than [`SLACK`] newer.

use crate::check::{HistoryError, Monitor, SLACK};
use crate::operation::{InvalidEvent, Key};
use crate::pairing::Pending;
use crate::placeholder::NonIntegerResults;
use crate::validation::{register_op, register_result};
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::Finding;
use ordeal_checker::history::{Event, EventKind, Outcome, Reason, Time};
use ordeal_checker::linearizability::{self, Linearizability};
use ordeal_checker::model::{CasRegister, Keyed, PerKey, RegisterOp};
use std::collections::BTreeMap;

/// The search budget for explaining a violation, in states. It keeps the explanation fast.
const STATES_MAX: u64 = 200_000;

/// An online linearizability check for all registers.
pub(crate) struct LinearizabilityMonitor {
    monitor: linearizability::Monitor<PerKey<Key, CasRegister>>,
    /// The buffered events, ordered by timestamp and then by arrival.
    delayed: BTreeMap<(Time, u64), Event>,
    received: u64,
    newest: Time,
    pending: Pending<RegisterOp>,
    /// The `Event::index` of each invocation, by the operation id that `monitor` gave it.
    invocations: Vec<u64>,
    non_integers: NonIntegerResults,
}

impl LinearizabilityMonitor {
    pub(crate) fn new() -> Self {
        LinearizabilityMonitor {
            monitor: linearizability::Monitor::new(PerKey::default(), Budget::states(STATES_MAX)),
            delayed: BTreeMap::new(),
            received: 0,
            newest: Time(0),
            pending: Pending::default(),
            invocations: Vec::new(),
            non_integers: NonIntegerResults::default(),
        }
    }

    /// Converts `violation` into a finding that refers to events instead of operation ids.
    fn finding(&self, violation: &Linearizability) -> Finding {
        let mut finding = violation.to_finding();
        finding.workload = Some(super::SPEC.name.to_owned());
        for anomaly in &mut finding.anomalies {
            let index = |id: &u64| self.invocations.get(usize::try_from(*id).ok()?).copied();
            anomaly.events = anomaly.events.iter().filter_map(index).collect();
        }
        self.non_integers.explain(&mut finding);
        finding
    }

    fn feed(&mut self, event: &Event) -> Result<(), HistoryError> {
        let unwatched = |source| HistoryError::Unwatched {
            index: event.index,
            source,
        };
        self.non_integers.observe(event);
        if event.kind == EventKind::Invoke {
            let (key, op) = register_op(event)?;
            self.pending.invoke(event.process, op);
            self.invocations.push(event.index);
            self.monitor
                .invoke(event.process, event.time, Keyed::new(key, op))
                .map_err(unwatched)?;
            return Ok(());
        }
        let op = self.pending.complete(event)?;
        let outcome = match event.kind {
            EventKind::Ok => {
                let ret = register_result(&op, &event.value);
                Outcome::Ok(ret.map_err(|problem| InvalidEvent::new(event, problem))?)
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

impl Monitor for LinearizabilityMonitor {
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
        Ok(self
            .monitor
            .violation()
            .map(|violation| self.finding(violation)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::Request;
    use crate::samples::timed_events;
    use ordeal_checker::history::EventKind::{Invoke, Ok};
    use serde_json::json;

    /// Like `timed_events`, but takes the times in nanoseconds.
    fn at(lines: &[(u64, EventKind, u64, &Request, serde_json::Value)]) -> Vec<Event> {
        let mut events = timed_events(lines);
        for (event, line) in events.iter_mut().zip(lines) {
            event.time = Time(line.2);
        }
        events
    }

    #[test]
    fn stale_read_is_reported_after_the_slack() {
        let key = Key(1);
        let write = |value: i64| Request::of("write", key, value);
        let (read, none) = (
            Request::of("read", key, serde_json::Value::Null),
            json!(null),
        );
        let mut history = at(&[
            (1, Invoke, 1, &write(1), none.clone()),
            (1, Ok, 2, &write(1), none.clone()),
            // The invocation of this write is recorded late, after its completion.
            (1, Ok, 4, &write(2), none.clone()),
            (2, Invoke, 5, &read, none.clone()),
            (2, Ok, 6, &read, json!(1)),
            (3, Invoke, SLACK + 6, &read, none.clone()),
            (3, Ok, SLACK + 8, &read, json!(2)),
            (3, Invoke, SLACK + 9, &read, none.clone()),
        ]);
        let late = at(&[(1, Invoke, 3, &write(2), none)]);
        history.splice(3..3, late);
        let mut monitor = LinearizabilityMonitor::new();
        let reported: Vec<bool> = history
            .iter()
            .map(|event| monitor.observe(event).unwrap().is_some())
            .collect();
        let first = reported.iter().position(|reported| *reported);
        assert_eq!(
            first,
            Some(7),
            "the violation is reported once it leaves the buffer"
        );
        let finding = monitor
            .observe(&history[8])
            .unwrap()
            .expect("a violation is permanent");
        assert_eq!(finding.workload.as_deref(), Some("register"));
        let anomaly = &finding.anomalies[0];
        assert_eq!(
            (anomaly.kind.as_str(), anomaly.key.as_deref()),
            ("nonlinearizable", Some("k1"))
        );
        assert_eq!(anomaly.events[0], history[4].index, "the stale read");
    }

    #[test]
    fn late_event_is_an_error_not_a_violation() {
        let key = Key(1);
        let write = Request::of("write", key, 1);
        let history = at(&[
            (1, Invoke, 5, &write, json!(null)),
            (2, Invoke, SLACK * 3, &write, json!(null)),
            (3, Invoke, 1, &write, json!(null)),
        ]);
        let mut monitor = LinearizabilityMonitor::new();
        let seen: Vec<_> = history.iter().map(|event| monitor.observe(event)).collect();
        assert!(seen[0].is_ok() && seen[1].is_ok());
        let error = seen[2].as_ref().unwrap_err();
        assert!(
            matches!(
                error,
                HistoryError::Unwatched {
                    source: linearizability::MonitorError::OutOfOrder(..),
                    ..
                }
            ),
            "{error:?}"
        );
    }
}
