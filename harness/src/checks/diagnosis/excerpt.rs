//! Reads the part of a history that the diagnosis of its anomalies needs.

use crate::finding::anomaly_kind::AnomalyKind;
use ordeal_checker::finding::Anomaly;
use ordeal_checker::history::{Event, EventKind};
use ordeal_workloads::pairing::{Operation, Pairing};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// The number of operations on one key, and on all keys together, that are kept. They bound the
/// time and the memory. A key that exceeds them is not diagnosed.
const KEY_OPERATIONS_MAX: usize = 20_000;
const OPERATIONS_MAX: usize = 200_000;

/// The invocations that anomalies name, and all operations on the keys that are not linearizable.
#[derive(Default)]
pub(super) struct Excerpt {
    invocations: BTreeMap<u64, Event>,
    /// The operations in order of invocation, by the JSON text of their key.
    keys: BTreeMap<String, Vec<Operation>>,
}

impl Excerpt {
    /// Reads `history` at most twice, and not at all if `anomalies` have no operations.
    ///
    /// # Errors
    /// If the history cannot be read.
    pub(super) fn read<E, I: Iterator<Item = Result<Event, E>>>(
        anomalies: &[&Anomaly],
        history: impl Fn() -> Result<I, E>,
    ) -> Result<Self, E> {
        let mut excerpt = Excerpt::default();
        let named = BTreeSet::from_iter(anomalies.iter().flat_map(|anomaly| &anomaly.events));
        if named.is_empty() {
            return Ok(excerpt);
        }

        // The first pass finds the invocations, and thus the keys that the second pass reads.
        for event in history()? {
            let event = event?;
            if event.kind == EventKind::Invoke && named.contains(&event.index) {
                excerpt.invocations.insert(event.index, event);
            }
        }

        for anomaly in anomalies {
            if AnomalyKind::named(&anomaly.kind) == AnomalyKind::NotLinearizable {
                let key = excerpt.invocations(anomaly).next().map(key_text);
                excerpt.keys.extend(key.map(|key| (key, Vec::new())));
            }
        }
        if !excerpt.keys.is_empty() {
            excerpt.read_keys(history()?)?;
        }
        Ok(excerpt)
    }

    fn read_keys<E>(&mut self, history: impl Iterator<Item = Result<Event, E>>) -> Result<(), E> {
        let mut kept = 0;
        let mut keep = |operation: Operation| {
            let key = key_text(&operation.invocation);
            let Some(operations) = self.keys.get_mut(&key) else {
                return;
            };
            if operations.len() < KEY_OPERATIONS_MAX && kept < OPERATIONS_MAX {
                operations.push(operation);
                kept += 1;
            } else {
                // A proof needs every operation on its key.
                kept -= operations.len();
                self.keys.remove(&key);
            }
        };

        let mut pairing = Pairing::default();
        for event in history {
            if let Some(operation) = pairing.observe(event?) {
                keep(operation);
            }
        }
        pairing.into_pending().for_each(keep);

        for operations in self.keys.values_mut() {
            operations.sort_by_key(|operation| (operation.invoked(), operation.invocation.index));
        }
        Ok(())
    }

    /// Returns the invocation with this `index`, if an anomaly names it.
    fn invocation(&self, index: u64) -> Option<&Event> {
        self.invocations.get(&index)
    }

    /// Returns the invocations of the operations of `anomaly`, in its order.
    pub(super) fn invocations(&self, anomaly: &Anomaly) -> impl Iterator<Item = &Event> {
        let indices = anomaly.events.iter();
        indices.filter_map(|index| self.invocation(*index))
    }

    /// Returns all operations on the key of a non-linearizable `anomaly`, or none if they exceed
    /// the limits.
    pub(super) fn on_key(&self, anomaly: &Anomaly) -> &[Operation] {
        let key = self.invocations(anomaly).next().map(key_text);
        let operations = key.and_then(|key| self.keys.get(&key));
        operations.map_or(&[], Vec::as_slice)
    }
}

fn key_text(invocation: &Event) -> String {
    json!(invocation.key).to_string()
}
