//! The complete history of a file's objects, ready to be checked.

use std::collections::BTreeMap;

use serde_json::Value;

use super::failed::FailedOperations;
use super::packed::PackedOperations;
use crate::budget::Budget;
use crate::check::facts::InitialHint;
use crate::check::file_state::FileState;
use crate::check::initial::Initial;
use crate::check::models::{Call, Encoded, ErasedModel};
use crate::history::{OperationId, Process};
use crate::linearizability::{KeyOperations, order_of};

/// A key and its operations.
pub(super) type PackedKey = (String, PackedOperations);

/// A model, the operations on each key, and the file that they were read from.
pub(super) struct ObjectRecord<'f> {
    pub(super) model: &'f dyn ErasedModel,
    pub(super) keys: Vec<PackedKey>,
    pub(super) failed: FailedOperations,
    pub(super) file: &'f FileState,
}

impl ObjectRecord<'_> {
    /// Returns the operations that give `key` its value in `initial`.
    pub(super) fn setup(&self, initial: &Initial, key: &str) -> Vec<Call> {
        let setup = initial
            .get(key)
            .and_then(|value| self.model.setup(value).ok());
        setup.unwrap_or_default()
    }

    pub(super) fn decode(&self, operations: &[Encoded<'_>]) -> Box<dyn KeyOperations + '_> {
        self.model.decode(operations, self.file.names())
    }

    /// Returns a linearization of `operations`, if one is found within `budget`.
    pub(super) fn order_of(
        &self,
        operations: Vec<Encoded<'_>>,
        budget: &Budget,
    ) -> Option<Vec<OperationId>> {
        let decoded = self.decode(&operations);
        drop(operations);
        order_of(&*decoded, budget)
    }

    /// Builds the hint that the initial `values` explain some of the `keys_invalid` invalid keys.
    pub(super) fn initial_hint(
        &self,
        mut values: BTreeMap<String, Value>,
        keys_invalid: usize,
    ) -> InitialHint {
        values.values_mut().for_each(|value| self.restore(value));
        let keys_explained = values.len();
        let covers_all_keys = keys_explained == self.keys.len();
        InitialHint {
            value: self.file.initial.with_keys(values, covers_all_keys),
            keys_explained,
            keys_invalid,
        }
    }

    /// Replaces the interned values and client numbers in an initial value with their originals.
    fn restore(&self, value: &mut Value) {
        if !self.model.has_owners() {
            return self.file.values.restore(value);
        }
        let holder = match value {
            Value::Array(parts) => parts.first_mut(),
            holder => Some(holder),
        };
        if let Some(holder) = holder
            && let Some(number) = holder.as_u64()
        {
            *holder = self.file.names().process(Process(number));
        }
    }

    /// Gives each operation the original process number of its client.
    pub(super) fn by_client<'a>(&self, mut operations: Vec<Encoded<'a>>) -> Vec<Encoded<'a>> {
        for operation in &mut operations {
            operation.reassign(self.file.clients.client(operation.process()));
        }
        operations
    }
}
