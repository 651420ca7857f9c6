//! Builds sequential histories for the documentation and for tests.

use crate::request::Request;
use ordeal_checker::history::{Event, EventKind, Process, Time};
use serde_json::{Value, json};

/// A process, its request, the result (`None` if indeterminate), and the phase (empty for the main
/// phase).
pub(crate) type SampleOperation<'a> = (u64, Request, Option<Value>, &'a str);

/// Returns the invocation and completion of each operation, one nanosecond apart.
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

/// Returns the events of `lines`, one second apart and all on node n1 in term 3.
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

/// Returns one event per line, all on node n1 in term 3. A line has the process, the event kind,
/// the time in seconds, the request, and the value if the event is a completion.
#[cfg(test)]
pub(crate) fn timed_events(lines: &[(u64, EventKind, u64, &Request, Value)]) -> Vec<Event> {
    let mut events = Vec::new();
    for (process, kind, seconds, request, result) in lines {
        let operation = (*process, (*request).clone(), Some(result.clone()), "");
        let event = history(&[operation]).remove(usize::from(*kind != EventKind::Invoke));
        events.push(Event {
            index: events.len() as u64,
            kind: *kind,
            time: Time(seconds * 1_000_000_000),
            ..event
        });
    }
    events
}

/// Runs `checker` on `events`, which must be well-formed.
#[cfg(test)]
pub(crate) fn finding_of(
    checker: Box<dyn crate::check::Checker>,
    events: &[Event],
) -> ordeal_checker::finding::Finding {
    let result = crate::check::run(checker, events, &crate::check::DEFAULT_BUDGET);
    result.unwrap().finding
}

/// Returns the summary of `finding` and the message of each anomaly, for a snapshot.
#[cfg(test)]
pub(crate) fn rendered(finding: &ordeal_checker::finding::Finding) -> String {
    let messages = finding.anomalies.iter();
    let messages = messages.map(|anomaly| format!("\n{} => {}", anomaly.kind, anomaly.details));
    format!("{}{}", finding.details, messages.collect::<String>())
}
