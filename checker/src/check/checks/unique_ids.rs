//! Checks that an ID generator never returns the same ID twice.

use rustc_hash::FxHashMap;
use serde_json::Value;

use super::anomalies::FoundAnomalies;
use super::{Check, CompletedOperation, ObjectResult, unknown_function};
use crate::anomaly::facts::{Client, ObjectSummary, Violation};
use crate::check::reading::InputError;
use crate::finding::Counts;
use crate::history::{Event, EventKind, Process};

const DUPLICATE: &str = "duplicate-id";

/// The IDs that one generator has returned so far.
#[derive(Default)]
pub(in crate::check) struct UniqueIds {
    /// For each ID, as JSON, the first process that received it and the number of its invocation.
    first: FxHashMap<Box<str>, (Process, u64)>,
    found: FoundAnomalies,
}

impl Check for UniqueIds {
    fn invoke(&mut self, event: &Event) -> Result<(), InputError> {
        match event.f.as_str() {
            "generate" => Ok(()),
            other => Err(unknown_function(other, "generate")),
        }
    }

    fn complete(&mut self, operation: &CompletedOperation<'_>) -> Result<(), InputError> {
        if operation.completion.kind != EventKind::Ok {
            return Ok(());
        }
        let (process, event) = (operation.invocation.process, operation.began);
        let id = &operation.completion.value;
        let entry = self.first.entry(id.to_string().into());
        let (first_process, first_event) = *entry.or_insert((process, event));
        if first_event != event {
            let id = id.clone();
            let describe = move |file: &super::FileState| Violation::DuplicateId {
                process: Client::new(file.names(), process),
                id,
                first_process: Client::new(file.names(), first_process),
            };
            self.found.push(DUPLICATE, &[event, first_event], describe);
        }
        Ok(())
    }

    fn set_initial(&mut self, value: &Value) -> Result<(), InputError> {
        if value.as_array().is_some_and(Vec::is_empty) {
            return Ok(());
        }
        Err("an ID generator has no initial value; omit --initial or pass nil".to_owned())
    }

    fn finish(self: Box<Self>) -> ObjectResult {
        let distinct = self.first.len();
        ObjectResult {
            check: "unique ids",
            property: "uniqueness",
            validity: self.found.validity(distinct > 0),
            summary: ObjectSummary::UniqueIds { distinct },
            counts: Counts {
                duplicated: Some(self.found.count(DUPLICATE) as u64),
                ..Counts::default()
            },
            found: self.found,
        }
    }
}
