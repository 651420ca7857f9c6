//! Tests that exporting to EDN and reading back preserves the events and the verdict, for every
//! model and source format.

use std::collections::BTreeMap;
use std::io::Cursor;
use std::path::Path;

use ordeal_checker::check::{CheckOptions, FileResult, ModelName};
use ordeal_checker::finding::Validity;
use ordeal_checker::format::{Format, events, write_edn};
use ordeal_checker::history::{Event, EventKind};
use serde_json::{Value, json};

use crate::cases::{SAMPLES, cases};
use crate::history_file::{check_with, script};

/// Parses a history in EDN, and fills in the optional fields of its events.
fn events_of(text: &str, key: Option<&Value>) -> Vec<Event> {
    let error = |code, message| serde_json::from_value(json!({"code": code, "message": message}));
    let mut events = read(text, Format::Edn);
    for (index, event) in (0..).zip(&mut events) {
        (event.time.0, event.node, event.key) = (index * 10 + 7, Some("n1".into()), key.cloned());
        match event.kind {
            EventKind::Ok => (event.term, event.log_index) = (Some(3), Some(index)),
            EventKind::Info => event.error = error("TIMEOUT", "\"1s\"\n").unwrap(),
            EventKind::Fail => event.error = error("", "refused").unwrap(),
            EventKind::Invoke => event.phase = Some("final".into()),
        }
    }
    events
}

/// Moves the key of `event` into its value, as in Jepsen's `[key value]`.
fn fold_key(mut event: Event) -> Event {
    if let Some(key) = event.key.take() {
        event.value = json!([key, event.value]);
    }
    event
}

/// Normalizes `events` as an export does: completions repeat their arguments, and `read-set`
/// becomes `read`.
fn normalize(events: Vec<Event>) -> Vec<Event> {
    let mut pending = BTreeMap::new();
    let unchanged = [
        "read", "read-set", "get", "contains", "dequeue", "pop", "acquire", "release", "transfer",
    ];
    let fill = |mut event: Event| {
        if event.kind == EventKind::Invoke {
            pending.insert(event.process, event.value.clone());
        } else {
            let argument: Value = pending.remove(&event.process).unwrap_or_default();
            let result = match (&event.value, &argument) {
                (Value::Array(pair), Value::Array(of)) if pair.len() == 2 && pair[0] == of[0] => {
                    pair[1].clone()
                }
                (value, _) => value.clone(),
            };
            let is_seen = event.kind == EventKind::Ok && unchanged.contains(&event.f.as_str());
            if result.is_null() && !is_seen || event.f == "cas" && result == json!(true) {
                event.value = argument;
            }
        }
        if event.f == "read-set" {
            "read".clone_into(&mut event.f);
        }
        event
    };
    events.into_iter().map(fill).collect()
}

/// Formats `events` in `format`.
fn format_history(events: &[Event], format: Format) -> String {
    let mut text = Vec::new();
    match format {
        Format::Edn => write_edn(events, &mut text).unwrap(),
        Format::Jsonl => {
            for event in events {
                text.extend(serde_json::to_vec(event).unwrap());
                text.push(b'\n');
            }
        }
        Format::Json => {
            let objects = events.iter().cloned().map(fold_key).map(|event| {
                json!({
                    "process": event.process.0, "type": event.kind, "f": event.f,
                    "value": event.value, "time": event.time.0, "node": event.node,
                    "error": event.error.map(|error| json!([error.code, error.message])),
                })
            });
            text = serde_json::to_vec(&objects.collect::<Vec<Value>>()).unwrap();
        }
        Format::Console => {
            for event in events {
                let (mut kind, mut value) = (event.kind, &event.value);
                // A text log records a failed comparison as `:fail`, with the original argument.
                if (event.f.as_str(), value) == ("cas", &json!(false)) {
                    let mut pending = events.iter().filter(|other| other.process == event.process);
                    (kind, value) = (EventKind::Fail, &pending.next().unwrap().value);
                }
                let value = value.to_string().replace("null", "nil").replace(',', " ");
                let (process, f, kind) = (event.process.0, &event.f, json!(kind));
                let kind = kind.as_str().unwrap();
                let line = format!("INFO  jepsen.util - {process}\t:{kind}\t:{f}\t{value}\n");
                text.extend(line.bytes());
            }
        }
    }
    String::from_utf8(text).unwrap()
}

fn read(text: &str, format: Format) -> Vec<Event> {
    let lines = events(Cursor::new(text.to_owned()), format);
    lines.map(|line| line.unwrap().1).collect()
}

fn check(text: &str, format: Format, model: Option<ModelName>) -> FileResult {
    let mut options = CheckOptions::default();
    (options.format, options.model) = (Some(format), model);
    check_with(text.as_bytes(), &options).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

/// Returns the parts of `report` that do not depend on positions in the file.
fn outline(report: &FileResult) -> (Validity, usize, Vec<(String, Option<String>)>) {
    let anomalies = report.finding.anomalies.iter();
    let anomalies = anomalies.map(|anomaly| (anomaly.kind.clone(), anomaly.key.clone()));
    (report.finding.validity, report.events, anomalies.collect())
}

/// Exports `text` and reads it back, asserts that nothing changed, and returns the original result.
fn round_trip(text: &str, format: Format, model: Option<ModelName>) -> FileResult {
    let before = read(text, format);
    let mut exported = Vec::new();
    write_edn(&before, &mut exported).unwrap();
    let exported = String::from_utf8(exported).unwrap();
    let after = read(&exported, Format::Edn);
    let before = normalize(before.into_iter().map(fold_key).collect());
    let numbered = (0..)
        .zip(&before)
        .all(|(index, event)| event.index == index);
    assert!(numbered, "events must be numbered in file order:\n{text}");
    assert_eq!(after, before, "{format}:\n{exported}");
    let report = check(text, format, model);
    let again = check(&exported, Format::Edn, model);
    assert_eq!(outline(&again), outline(&report), "{format}:\n{exported}");
    report
}

#[test]
fn every_model_round_trips_from_every_format() {
    for case in cases(SAMPLES) {
        let model = case.options.model.unwrap();
        let keyed = [ModelName::Register, ModelName::Kv, ModelName::Set].contains(&model);
        let keys = [None, Some(json!(12)), Some(json!("k 1"))];
        for key in keys.iter().filter(|key| keyed || key.is_none()) {
            let events = events_of(&case.text, key.as_ref());
            for (_, format) in Format::ALL {
                // A text log has only registers without keys.
                if format == Format::Console && (key.is_some() || model != ModelName::Register) {
                    continue;
                }
                let file = format_history(&events, format);
                let validity = round_trip(&file, format, Some(model)).finding.validity;
                assert_eq!(
                    validity.to_string(),
                    case.result,
                    "{model} as {format}:\n{file}"
                );
            }
        }
    }
}

/// Knossos would treat an `ok` dequeue of nil as removing the element nil.
#[test]
fn empty_dequeue_is_exported_as_fail() {
    for (put, take) in [("enqueue", "dequeue"), ("push", "pop")] {
        let text = script(&format!("1 invoke {put} 1; 2 {take} nil → nil"));
        let events = events_of(&text, None);
        let exported = format_history(&events, Format::Edn);
        let last = exported.lines().last().unwrap();
        let completion = format!(":type :fail, :f :{take}, :value nil");
        assert!(last.contains(&completion), "{exported}");
        assert_eq!(read(&exported, Format::Edn)[2].kind, EventKind::Ok);
    }
}

#[test]
#[ignore = "needs the third-party histories in ORDEAL_HISTORIES"]
fn known_histories_round_trip() {
    let files = crate::support::files::all();
    assert!(!files.is_empty(), "ORDEAL_HISTORIES has no histories");
    for path in files {
        if path.ends_with("bank.edn") {
            continue;
        }
        let model = path.ends_with("counter.edn").then_some(ModelName::Counter);
        let text = std::fs::read_to_string(Path::new(&path)).unwrap();
        let format = Format::guess(&text).unwrap();
        round_trip(&text, format, model);
    }
}
