//! Recovers the operations that anomalies refer to from a second pass over the events.
//!
//! The sinks keep only a compact form of each operation, with interned values. Looking up the few
//! operations that are reported gives them exactly as the file has them, for every model.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::feed::StampedEvent;
use super::keys::ObjectKeys;
use super::log::restore_pair;
use super::model_name::ModelName;
use crate::finding::{Anomaly, Names, Operation};
use crate::history::{Event, EventKind, Process};

/// The number of anomalies, from the start of a finding, whose operations are looked up and
/// attached.
const ANOMALIES_MAX: usize = 10;
/// The maximum number of operations per anomaly.
const OPERATIONS_MAX: usize = 32;

/// The line and the index of an invocation.
type Position = (u64, u64);

fn positions(anomaly: &Anomaly) -> impl Iterator<Item = Position> {
    let positions = anomaly
        .lines
        .iter()
        .copied()
        .zip(anomaly.events.iter().copied());
    positions.take(OPERATIONS_MAX)
}

fn position(stamped: &StampedEvent) -> Position {
    (stamped.line as u64, stamped.event.index)
}

/// Finds the operations at given positions in a stream of events.
pub(super) struct OperationCollector {
    model: ModelName,
    keys: ObjectKeys,
    wanted: BTreeSet<Position>,
    found: BTreeMap<Position, Operation>,
}

impl OperationCollector {
    /// Creates a collector for the first of `anomalies`, or `None` if they refer to no operation.
    pub(super) fn new(anomalies: &[Anomaly], model: ModelName, keys: ObjectKeys) -> Option<Self> {
        let wanted: BTreeSet<_> = anomalies
            .iter()
            .take(ANOMALIES_MAX)
            .flat_map(positions)
            .collect();
        (!wanted.is_empty()).then(|| OperationCollector {
            model,
            keys,
            wanted,
            found: BTreeMap::new(),
        })
    }

    /// Reads `events` until every operation is found, and stores the operations in `anomalies`.
    ///
    /// The nth invocation of a process is paired with its nth completion, because events with equal
    /// times may be out of order. If `has_invocations` is false, each event is a whole operation.
    pub(super) fn collect(
        mut self,
        mut events: impl Iterator<Item = StampedEvent>,
        has_invocations: bool,
        names: Names<'_>,
        anomalies: &mut [Anomaly],
    ) {
        let is_invocation = |stamped: &StampedEvent| stamped.event.kind == EventKind::Invoke;
        let mut unpaired: BTreeMap<Process, VecDeque<StampedEvent>> = BTreeMap::new();
        while !self.wanted.is_empty()
            && let Some(next) = events.next()
        {
            if !has_invocations {
                self.offer(&next, Some(&next.event), names);
                continue;
            }
            let process = next.event.process;
            let mut queue = unpaired.remove(&process).unwrap_or_default();
            let is_pair = queue
                .front()
                .is_some_and(|e| is_invocation(e) != is_invocation(&next));
            match is_pair.then(|| queue.pop_front()).flatten() {
                Some(first) if is_invocation(&first) => {
                    self.offer(&first, Some(&next.event), names);
                }
                Some(first) => self.offer(&next, Some(&first.event), names),
                None => queue.push_back(next),
            }
            if !queue.is_empty() {
                unpaired.insert(process, queue);
            }
        }
        // Unless the loop ended early, the remaining invocations never completed.
        for invocation in unpaired.values().flatten() {
            self.offer(invocation, None, names);
        }
        for anomaly in anomalies.iter_mut().take(ANOMALIES_MAX) {
            let found = positions(anomaly).map_while(|at| self.found.get(&at).cloned());
            anomaly.operations = found.collect();
        }
    }

    /// Keeps the operation if an anomaly refers to it, with its key separated from its values.
    fn offer(&mut self, invocation: &StampedEvent, completion: Option<&Event>, names: Names<'_>) {
        if !self.wanted.remove(&position(invocation)) {
            return;
        }
        let (request, response) = (
            self.lift(&invocation.event),
            completion.map(|e| self.lift(e)),
        );
        let mut operation = Operation::new(&request, response.as_ref());
        operation.process = names.process(request.process);
        self.found.insert(position(invocation), operation);
    }

    fn lift(&mut self, event: &Event) -> Event {
        let mut spare = Event::blank();
        let mut event = Cow::Borrowed(self.keys.lift(self.model, event, &mut spare));
        self.keys.track(&event);
        if self.model == ModelName::Log {
            restore_pair(&mut event);
        }
        event.into_owned()
    }
}
