//! What a verdict on objects rests on beside the operations on them.

use super::clients::ClientStates;
use super::failed::FailedOperations;
use super::initial::Initial;
use super::level::Level;
use super::models::{FileModel, Setup};
use super::packed::PackedOperations;
use super::reading::InputError;
use super::source::SourceFile;
use super::values::Values;
use super::verdict_text::rank_of;
use crate::history::Operation;
use crate::model::Model;
use serde_json::Value;

/// A key in words, where there are several.
pub(super) type KeyWords = fn(&str) -> Option<String>;

/// One such object, unless events say more.
pub(super) const WHOLE: KeyWords = |key| (!key.is_empty()).then(|| key.to_owned());

pub(super) type Ops<M> = Vec<Operation<<M as Model>::Op, <M as Model>::Ret>>;

/// A key with its operations.
pub(super) type KeyOperations<M> = (
    String,
    PackedOperations<<M as Model>::Op, <M as Model>::Ret>,
);

/// What all objects have in common.
pub(super) struct JudgeSettings {
    pub(super) level: Option<Level>,
    /// In which words keys are told.
    pub(super) keys: KeyWords,
    pub(super) values: Values,
}

/// Objects of one kind: how they behave and begin, who asks them, and where that is in the file.
pub(super) struct ObjectRecord<M: Model> {
    pub(super) model: M,
    pub(super) words: KeyWords,
    pub(super) values: Values,
    pub(super) initial: Initial,
    pub(super) clients: ClientStates,
    /// Of a lock, the names of clients that have one, in the order of their numbers.
    pub(super) holders: Vec<String>,
    pub(super) source: SourceFile,
    pub(super) failed: FailedOperations<M>,
}

impl<M: FileModel> ObjectRecord<M> {
    /// Nothing read of it yet.
    pub(super) fn new(settings: JudgeSettings, model: M) -> Self {
        ObjectRecord {
            model,
            words: settings.keys,
            values: settings.values,
            initial: Initial::default(),
            clients: ClientStates::default(),
            holders: Vec::new(),
            source: SourceFile::default(),
            failed: FailedOperations::default(),
        }
    }

    /// What was done to the object under that key before all that was recorded.
    pub(super) fn before(&self, initial: &Initial, key: &str) -> Result<Setup<M>, InputError> {
        initial.of(key).map_or(Ok(Vec::new()), M::setup)
    }

    /// A first value as the file would have it.
    pub(super) fn restored(&self, first: Value) -> Value {
        let name = |number: &Value| {
            let name = self.holders.get(rank_of(number.as_u64()?)?)?;
            Some(Value::from(name.as_str()))
        };
        match self.values.restored(first) {
            Value::Array(mut parts) if !self.holders.is_empty() => {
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
            operation.reassign(self.clients.client(operation.process()));
        }
        all
    }
}
