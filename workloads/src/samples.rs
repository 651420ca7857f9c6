//! Builds sequential histories for the documentation and for tests.

use crate::request::Request;
use ordeal_checker::history::{Event, EventKind, Process, Time};
use serde_json::{Value, json};

/// A process, its request, the result (`None` if indeterminate), and the phase (empty for the main
/// phase).
pub(crate) type SampleOperation<'a> = (u64, Request, Option<Value>, &'a str);

/// Returns a write in the main phase that process 1 sends, and whose result is null.
pub(crate) fn acknowledged(request: Request) -> SampleOperation<'static> {
    (1, request, Some(Value::Null), "")
}

/// Returns a read in the final phase that process 2 sends.
pub(crate) fn final_read(request: Request, result: Value) -> SampleOperation<'static> {
    (2, request, Some(result), "final")
}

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

/// Parses operations that are separated by semicolons, such as `1 write k1 5; 2 read k1 → 5`.
///
/// An operation has a process and a function, then optional words, and its result unless that is
/// null. The words are a key (`k1`), an argument (JSON without spaces), a node (`n2`), the times
/// in seconds (`@3-4`), `final`, and `?` if it is indeterminate. [`history`] has the defaults.
#[cfg(test)]
pub(crate) fn script(text: &str) -> Vec<Event> {
    let (mut events, number) = (Vec::new(), |word: &str| word.parse::<u64>().unwrap());
    for operation in text.split_terminator(';') {
        let (request, result) = operation.split_once('→').unwrap_or((operation, "null"));
        let words = Vec::from_iter(request.split_whitespace());
        let after = |prefix| words[2..].iter().find_map(|word| word.strip_prefix(prefix));
        let argument = words[2..].iter().find_map(|word| word.parse().ok());
        let end = if words.contains(&"?") { "info" } else { "ok" };
        let mut times = after('@').into_iter().flat_map(|times| times.split('-'));
        for (kind, value) in [("invoke", argument), (end, result.parse::<Value>().ok())] {
            let index = events.len() as u64;
            let event = json!({"index": index, "process": number(words[0]), "type": kind,
                "f": words[1], "key": after('k').map(number), "value": value, "term": 3,
                "time": times.next().map_or(index, number) * 1_000_000_000,
                "node": format!("n{}", after('n').unwrap_or("1")),
                "phase": words.contains(&"final").then_some("final")});
            events.push(serde_json::from_value(event).unwrap());
        }
    }
    events
}

/// Runs `checker` on the [`script`] `text`, which must be well-formed.
#[cfg(test)]
pub(crate) fn finding_of(
    checker: Box<dyn crate::check::Checker>,
    text: &str,
) -> ordeal_checker::finding::Finding {
    let result = crate::check::run(checker, &script(text), &crate::check::DEFAULT_BUDGET);
    result.unwrap().finding
}

/// Returns the summary of `finding` and the message of each anomaly, for a snapshot.
#[cfg(test)]
pub(crate) fn rendered(finding: &ordeal_checker::finding::Finding) -> String {
    let messages = finding.anomalies.iter();
    let messages = messages.map(|anomaly| format!("\n{} => {}", anomaly.kind, anomaly.details));
    format!("{}{}", finding.details, messages.collect::<String>())
}
