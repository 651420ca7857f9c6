//! Histories of one operation after another, for the manual and for tests.

use crate::request::Request;
use ordeal_checker::history::{Event, EventKind, Process, Time};
use serde_json::{Value, json};

/// Who asks what, the result or nothing where nobody knows, and the phase.
pub(crate) type SampleOperation<'a> = (u64, Request, Option<Value>, &'a str);

/// Their events, a nanosecond each.
pub(crate) fn events(lines: &[SampleOperation<'_>]) -> Vec<Event> {
    let mut events = Vec::new();
    for (process, request, result, phase) in lines {
        let end = result.as_ref().map_or(EventKind::Info, |_| EventKind::Ok);
        let result = result.clone().unwrap_or_default();
        for (kind, value) in [(EventKind::Invoke, request.value.clone()), (end, result)] {
            let index = events.len() as u64;
            events.push(Event {
                index,
                process: Process(*process),
                kind,
                f: request.f.into(),
                key: request.key.map(|key| json!(key)),
                value,
                time: Time(index),
                node: None,
                term: None,
                log_index: None,
                error: None,
                phase: Some((*phase).to_owned()).filter(|phase| !phase.is_empty()),
            });
        }
    }
    events
}

/// The same of one node in one term, a second each.
#[cfg(test)]
pub(crate) fn history(lines: &[SampleOperation<'_>]) -> Vec<Event> {
    let events = events(lines).into_iter();
    let events = events.map(|event| Event {
        time: Time(event.time.0 * 1_000_000_000),
        node: Some("n1".into()),
        term: Some(3),
        ..event
    });
    events.collect()
}
