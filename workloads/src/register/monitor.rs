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
    use crate::samples::script;

    /// Parses a [`script`] whose times are in hundredths of the slack.
    fn timed(text: &str) -> Vec<Event> {
        let mut events = script(text);
        for event in &mut events {
            event.time.0 = event.time.0 / 1_000_000_000 * SLACK / 100;
        }
        events
    }

    #[test]
    fn stale_read_is_reported_after_the_slack() {
        let text = "1 write k1 1 @1-2; 1 write k1 2 @3-4; 2 read k1 @5-6 → 1;
            3 read k1 @106-108 → 2; 3 read k1 @109";
        let mut history = timed(text);
        // The invocation of the second write is recorded late, after its completion.
        history.swap(2, 3);
        let mut monitor = LinearizabilityMonitor::new();
        let mut observe = |event| monitor.observe(event).unwrap();
        let first = history.iter().position(|event| observe(event).is_some());
        assert_eq!(first, Some(7), "the read leaves the buffer");
        let finding = observe(&history[8]).expect("a violation is permanent");
        assert_eq!(finding.workload.as_deref(), Some("register"));
        let anomaly = &finding.anomalies[0];
        assert_eq!(anomaly.kind, "nonlinearizable");
        assert_eq!(anomaly.key.as_deref(), Some("k1"));
        assert_eq!(anomaly.events[0], history[4].index, "the stale read");
    }

    #[test]
    fn late_event_is_an_error_not_a_violation() {
        use linearizability::MonitorError::OutOfOrder;
        let history = timed("1 write k1 1 @5; 2 write k1 1 @300; 3 write k1 1 @1");
        let mut monitor = LinearizabilityMonitor::new();
        let [Ok(_), Ok(_), Err(HistoryError::Unwatched { source, .. })] =
            [0, 2, 4].map(|at| monitor.observe(&history[at]))
        else {
            panic!("expected the monitor to reject only the third invocation");
        };
        assert!(matches!(source, OutOfOrder(..)), "{source:?}");
    }
}
