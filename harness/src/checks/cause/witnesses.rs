//! Reads from the history when and where the operations of the anomalies happened.

use super::Course;
use crate::checks::diagnosis::Diagnosis;
use ordeal_checker::history::{Event, Time};
use ordeal_workloads::pairing::{Operation, Pairing};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The times, nodes and outcomes of the operations in a verdict's anomalies.
#[derive(Default)]
pub(crate) struct Witnesses {
    /// The operations, by the index of their invocations.
    pub(super) seen: BTreeMap<u64, Witness>,
    /// The invocation and completion times of the acknowledged writes that are like a lost one, but
    /// survived, in order.
    pub(super) survivors: Vec<(Time, Time)>,
}

/// One operation of an anomaly.
pub(super) struct Witness {
    pub(super) invoked: Time,
    pub(super) completed: Time,
    pub(super) node: Option<String>,
    term: Option<u64>,
    pub(super) is_ok: bool,
    pub(super) is_final: bool,
}

impl Witnesses {
    /// Reads `history` if any of the anomalies has operations. `class` returns `None` for an
    /// invocation that writes nothing, and equal values for writes that are checked alike.
    ///
    /// # Errors
    /// If the history cannot be read.
    pub(crate) fn of<E, I: Iterator<Item = Result<Event, E>>>(
        diagnoses: &[Diagnosis<'_>],
        history: impl FnOnce() -> Result<I, E>,
        class: &dyn Fn(&Event) -> Option<&'static str>,
    ) -> Result<Self, E> {
        let events = diagnoses
            .iter()
            .flat_map(|diagnosis| &diagnosis.anomaly.events);
        let writes = diagnoses.iter().flat_map(|diagnosis| &diagnosis.writes);
        let wanted = BTreeSet::from_iter(events.chain(writes));
        let losses = diagnoses
            .iter()
            .filter(|diagnosis| diagnosis.kind.is_loss());
        let lost = BTreeSet::from_iter(losses.flat_map(|loss| &loss.writes));
        let mut witnesses = Witnesses::default();
        if wanted.is_empty() {
            return Ok(witnesses);
        }
        // For each class and function: whether one of its writes was lost, and the other writes.
        let mut writes: BTreeMap<_, (bool, Vec<_>)> = BTreeMap::new();
        let mut final_values = BTreeSet::new();
        let mut record = |operation: Operation| {
            let witness = Witness::of(&operation);
            let invocation = &operation.invocation;
            // A declined compare-and-set has written nothing.
            let has_written = operation
                .success()
                .is_some_and(|event| event.value != false);
            if has_written
                && !lost.is_empty()
                && let Some(class) = class(invocation)
            {
                let (has_loss, kept) = writes.entry((class, invocation.f.clone())).or_default();
                if lost.contains(&invocation.index) {
                    *has_loss = true;
                } else {
                    kept.push((witness.invoked, witness.completed, replacement(invocation)));
                }
            }
            if witness.is_final
                && let Some(read) = operation.success()
            {
                final_values.insert(keyed_value(invocation, &read.value));
            }
            if wanted.contains(&invocation.index) {
                witnesses.seen.insert(invocation.index, witness);
            }
        };
        let mut pairing = Pairing::default();
        for event in history()? {
            pairing.observe(event?).into_iter().for_each(&mut record);
        }
        pairing.into_pending().for_each(record);
        let alike = writes.into_values().filter(|(has_loss, _)| *has_loss);
        // The checks cannot tell whether a write was lost before another one replaced it.
        let survivors = (alike.flat_map(|(_, kept)| kept)).filter(|(.., value)| {
            value
                .as_ref()
                .is_none_or(|value| final_values.contains(value))
        });
        witnesses.survivors = survivors.map(|(from, to, _)| (from, to)).collect();
        witnesses.survivors.sort_unstable();
        Ok(witnesses)
    }
}

/// Returns the key and the new value, if `invocation` replaces the whole value of a key.
fn replacement(invocation: &Event) -> Option<String> {
    let value = match invocation.f.as_str() {
        "write" => &invocation.value,
        "cas" => &invocation.value[1],
        "delete" => &Value::Null,
        _ => return None,
    };
    Some(keyed_value(invocation, value))
}

/// Returns a text that identifies `value` at the key of `invocation`.
fn keyed_value(invocation: &Event, value: &Value) -> String {
    json!([invocation.key, value]).to_string()
}

impl Witness {
    fn of(operation: &Operation) -> Self {
        Witness {
            invoked: operation.invoked(),
            completed: operation.completed().unwrap_or(operation.invoked()),
            node: operation.node().map(str::to_owned),
            // A client that knows no terms may report 0.
            term: operation.term().filter(|term| *term > 0),
            is_ok: operation.success().is_some(),
            is_final: operation.is_final(),
        }
    }

    /// Returns the nodes that may have decided the result: the one that answered, and the leaders
    /// to which it may have passed the request.
    pub(super) fn deciders<'a>(&'a self, course: &Course<'a>) -> impl Iterator<Item = &'a str> {
        let observations = course.observations;
        let statuses: Vec<_> = if self.term.is_some() {
            observations
                .iter()
                .filter(|seen| seen.term == self.term)
                .collect()
        } else {
            let known =
                &observations[..observations.partition_point(|seen| seen.time <= self.completed)];
            let (before, during) =
                known.split_at(known.partition_point(|seen| seen.time <= self.invoked));
            let latest = BTreeMap::from_iter(before.iter().map(|seen| (&seen.node, seen)));
            latest.into_values().chain(during).collect()
        };
        let leaders = statuses.into_iter().filter(|seen| seen.role == "leader");
        let leaders = leaders.map(|seen| seen.node.as_str());
        leaders.chain(self.node.as_deref())
    }
}
