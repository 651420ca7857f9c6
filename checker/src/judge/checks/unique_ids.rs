//! Was any id given twice?

use rustc_hash::FxHashMap;
use serde_json::Value;

use super::anomalies::FoundAnomalies;
use super::{Check, CompletedOperation, unknown};
use crate::history::{Event, EventKind, Process};
use crate::judge::reading::InputError;
use crate::verdict::{Finding, Validity, counted};

/// Ids, as they are given.
#[derive(Default)]
pub(in crate::judge) struct UniqueIds {
    /// Who had each first, and where that was.
    first: FxHashMap<Box<str>, (Process, u64)>,
    found: FoundAnomalies,
}

impl Check for UniqueIds {
    fn invoke(&mut self, event: &Event) -> Result<(), InputError> {
        match event.f.as_str() {
            "generate" => Ok(()),
            other => Err(unknown(other, "generate")),
        }
    }

    fn complete(&mut self, operation: &CompletedOperation<'_>) -> Result<(), InputError> {
        if operation.completion.kind != EventKind::Ok {
            return Ok(());
        }
        let (process, event) = (operation.invocation.process, operation.began);
        let id = operation.completion.value.to_string();
        let (first, at) = *self
            .first
            .entry(id.as_str().into())
            .or_insert((process, event));
        if at != event {
            self.found.push("duplicate-id", &[at, event], || {
                format!("{process} got the id {id}, which {first} had before.")
            });
        }
        Ok(())
    }

    fn begin_with(&mut self, value: &Value) -> Result<(), InputError> {
        let is_none = value.as_array().is_some_and(Vec::is_empty);
        let wrong = "gives ids, of which there are none at first: leave --initial out, or say nil";
        is_none.then_some(()).ok_or_else(|| wrong.to_owned())
    }

    fn finding(self: Box<Self>) -> Finding {
        let otherwise = match self.first.len() {
            0 => (Validity::Unknown, "no id was given".to_owned()),
            count => {
                let summary = format!("{}, each given once", counted(count, "id"));
                (Validity::Valid, summary)
            }
        };
        self.found.finding("unique ids", otherwise)
    }
}
