//! All that was read of the objects of a file: what a verdict on them rests on.

use serde_json::Value;

use super::failed::FailedOperations;
use super::packed::PackedOperations;
use crate::history::Operation;
use crate::judge::file_state::FileState;
use crate::judge::initial::Initial;
use crate::judge::models::{FileModel, Setup};
use crate::judge::verdict_text::rank_of;
use crate::model::Model;

pub(super) type Ops<M> = Vec<Operation<<M as Model>::Op, <M as Model>::Ret>>;

/// A key with its operations.
pub(super) type KeyOperations<M> = (
    String,
    PackedOperations<<M as Model>::Op, <M as Model>::Ret>,
);

/// Objects of one kind: how they behave, what was done to them, and the file that says so.
pub(super) struct ObjectRecord<'f, M: Model> {
    pub(super) model: M,
    pub(super) keys: Vec<KeyOperations<M>>,
    pub(super) failed: FailedOperations<M>,
    pub(super) file: &'f FileState,
}

/// What was done to the object under that key before all that was recorded.
pub(super) fn setup<M: FileModel>(initial: &Initial, key: &str) -> Setup<M> {
    let setup = initial.of(key).and_then(|value| M::setup(value).ok());
    setup.unwrap_or_default()
}

impl<M: FileModel> ObjectRecord<'_, M> {
    /// A first value as the file would have it.
    pub(super) fn restored(&self, first: Value) -> Value {
        let first = self.file.values.restored(first);
        if !M::HAS_OWNERS {
            return first;
        }
        let name = |number: &Value| {
            let name = self.file.names.get(rank_of(number.as_u64()?)?)?;
            Some(Value::from(name.as_str()))
        };
        match first {
            Value::Array(mut parts) => {
                if let Some(holder) = parts.first_mut() {
                    *holder = name(holder).unwrap_or_else(|| holder.take());
                }
                Value::Array(parts)
            }
            first => name(&first).unwrap_or(first),
        }
    }

    /// The same operations, of clients by their first numbers.
    pub(super) fn by_client(&self, mut all: Ops<M>) -> Ops<M> {
        for operation in &mut all {
            operation.reassign(self.file.clients.client(operation.process()));
        }
        all
    }
}
