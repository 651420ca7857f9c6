//! The complete history of a file's objects, ready to be checked.

use std::collections::BTreeMap;

use serde_json::Value;

use super::failed::FailedOperations;
use super::packed::PackedOperations;
use crate::check::facts::InitialHint;
use crate::check::file_state::FileState;
use crate::check::initial::Initial;
use crate::check::models::{FileModel, Setup};
use crate::history::{Operation, Process};
use crate::model::{Model, WithNames};

pub(super) type Ops<M> = Vec<Operation<<M as Model>::Op, <M as Model>::Ret>>;

/// A key and its operations.
pub(super) type KeyOperations<M> = (
    String,
    PackedOperations<<M as Model>::Op, <M as Model>::Ret>,
);

/// A model, the operations on each key, and the file that they were read from.
pub(super) struct ObjectRecord<'f, M: Model> {
    pub(super) model: WithNames<'f, M>,
    pub(super) keys: Vec<KeyOperations<M>>,
    pub(super) failed: FailedOperations<M>,
    pub(super) file: &'f FileState,
}

/// Returns the operations that give `key` its initial value.
pub(super) fn setup<M: FileModel>(initial: &Initial, key: &str) -> Setup<M> {
    let setup = initial.get(key).and_then(|value| M::setup(value).ok());
    setup.unwrap_or_default()
}

impl<M: FileModel> ObjectRecord<'_, M> {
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
        if !M::HAS_OWNERS {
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
    pub(super) fn by_client(&self, mut operations: Ops<M>) -> Ops<M> {
        for operation in &mut operations {
            operation.reassign(self.file.clients.client(operation.process()));
        }
        operations
    }
}
