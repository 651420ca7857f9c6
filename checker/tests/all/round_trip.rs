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

use crate::history_file::check_with;

/// A valid and an invalid history for each model. Each event is a process, a type, a function and a
/// value.
const HISTORIES: [(ModelName, &str, &str); 11] = [
    (
        ModelName::Register,
        "1 invoke write 3; 1 ok write 3; 2 invoke cas [3,4]; 3 invoke read null; 3 ok read 4; \
         2 info cas null; 4 invoke cas [9,8]; 4 ok cas false",
        "1 invoke write 3; 1 ok write 3; 2 invoke read null; 2 ok read null",
    ),
    (
        ModelName::Kv,
        r#"1 invoke put "a\"b"; 1 ok put null; 2 invoke append "\u0007é\\"; 2 info append null;
           3 invoke get null; 3 ok get "a\"b\u0007é\\""#,
        r#"1 invoke append "x"; 1 ok append null; 3 invoke get null; 3 ok get "y""#,
    ),
    (
        ModelName::Set,
        "1 invoke add 5; 1 ok add 5; 2 invoke remove 5; 2 fail remove null; \
         3 invoke read-set null; 3 ok read-set [5]; 3 invoke contains 6; 3 ok contains false",
        "1 invoke add 5; 1 ok add 5; 3 invoke read-set null; 3 ok read-set [1,2]",
    ),
    (
        ModelName::Queue,
        "1 invoke enqueue 1; 1 ok enqueue 1; 2 invoke dequeue null; 2 ok dequeue 1; \
         2 invoke dequeue null; 2 ok dequeue null",
        "1 invoke enqueue 1; 1 ok enqueue 1; 2 invoke dequeue null; 2 ok dequeue null",
    ),
    (
        ModelName::Stack,
        "1 invoke push 1; 1 ok push 1; 1 invoke push 2; 1 ok push 2; 2 invoke pop null; 2 ok pop 2",
        "1 invoke push 1; 1 ok push 1; 1 invoke push 2; 1 ok push 2; 2 invoke pop null; 2 ok pop 1",
    ),
    (
        ModelName::Counter,
        "1 invoke add 2; 1 ok add 2; 2 invoke add -1; 2 info add null; \
         3 invoke read null; 3 ok read 1",
        "1 invoke add 2; 1 ok add 2; 3 invoke read null; 3 ok read 1",
    ),
    (
        ModelName::OwnerAwareMutex,
        "1 invoke acquire null; 1 ok acquire null; 1 invoke release null; 1 ok release null; \
         2 invoke acquire null; 2 ok acquire null",
        "1 invoke acquire null; 1 ok acquire null; 2 invoke acquire null; 2 ok acquire null",
    ),
    (
        ModelName::FencedLock,
        "1 invoke acquire null; 1 ok acquire 3; 1 invoke release null; 1 ok release null; \
         2 invoke acquire null; 2 ok acquire 4",
        "1 invoke acquire null; 1 ok acquire 3; 1 invoke release null; 1 ok release null; \
         2 invoke acquire null; 2 ok acquire 3",
    ),
    (
        ModelName::Registers,
        r#"1 invoke txn [["w",1,5],["r",2,null]]; 1 ok txn [["w",1,5],["r",2,null]];
           2 invoke txn [["r",1,null],["w",1,5]]; 2 ok txn [["r",1,5],["w",1,5]]"#,
        r#"1 invoke txn [["w",1,5]]; 1 ok txn [["w",1,5]];
           2 invoke txn [["r",1,null]]; 2 ok txn [["r",1,null]]"#,
    ),
    (
        ModelName::ListAppend,
        r#"1 invoke txn [["append","x",1]]; 1 ok txn [["append","x",1]];
           2 invoke txn [["r","x",null]]; 2 ok txn [["r","x",[1]]]"#,
        r#"1 invoke txn [["append","x",1]]; 1 ok txn [["append","x",1]];
           2 invoke txn [["r","x",null]]; 2 ok txn [["r","x",[]]];
           3 invoke txn [["r","x",null]]; 3 ok txn [["r","x",[1]]]"#,
    ),
    (
        ModelName::RwRegister,
        r#"1 invoke txn [["w","x",1]]; 1 ok txn [["w","x",1]];
           2 invoke txn [["r","x",null]]; 2 ok txn [["r","x",1]]"#,
        r#"1 invoke txn [["w","x",1],["r","x",null]]; 1 ok txn [["w","x",1],["r","x",7]]"#,
    ),
];

/// Parses a history in the notation of [`HISTORIES`], and fills in the optional fields of its
/// events.
fn events_of(text: &str, key: Option<&Value>) -> Vec<Event> {
    let lines = (0..).zip(text.split(';'));
    lines
        .map(|(index, line)| {
            let mut fields = line.trim().splitn(4, ' ');
            let mut field = || fields.next().unwrap();
            let (process, kind, f, value) = (field(), field(), field(), field());
            let mut event = json!({
                "index": index, "process": process.parse::<u64>().unwrap(), "type": kind, "f": f,
                "value": serde_json::from_str::<Value>(value).unwrap(), "time": index * 10 + 7,
                "node": "n1",
            });
            if let Some(key) = key {
                event["key"] = key.clone();
            }
            match kind {
                "ok" => (event["term"], event["log_index"]) = (json!(3), json!(index)),
                "info" => event["error"] = json!({"code": "TIMEOUT", "message": "\"1s\"\n"}),
                "fail" => event["error"] = json!({"code": "", "message": "refused"}),
                _ => event["phase"] = json!("final"),
            }
            serde_json::from_value(event).unwrap()
        })
        .collect()
}

fn kind(event: &Event) -> &'static str {
    match event.kind {
        EventKind::Invoke => "invoke",
        EventKind::Ok => "ok",
        EventKind::Fail => "fail",
        EventKind::Info => "info",
    }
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
    let observers = [
        "read", "read-set", "get", "contains", "dequeue", "pop", "acquire", "release",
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
            let is_seen = event.kind == EventKind::Ok && observers.contains(&event.f.as_str());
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

/// Formats `events` in `format`, or returns `None` if that format cannot express them.
fn format_history(events: &[Event], format: Format) -> Option<String> {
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
                    "process": event.process.0, "type": kind(&event), "f": event.f,
                    "value": event.value, "time": event.time.0, "node": event.node,
                    "error": event.error.map(|error| json!([error.code, error.message])),
                })
            });
            text = serde_json::to_vec(&objects.collect::<Vec<Value>>()).unwrap();
        }
        Format::Console => {
            let fields = ["read", "write", "cas"];
            if !events
                .iter()
                .all(|event| fields.contains(&event.f.as_str()))
            {
                return None;
            }
            for event in events {
                let (mut kind, mut value) = (kind(event), &event.value);
                // A text log records a failed comparison as `:fail`, with the original argument.
                if (event.f.as_str(), value) == ("cas", &json!(false)) {
                    let mut pending = events.iter().filter(|other| other.process == event.process);
                    (kind, value) = ("fail", &pending.next().unwrap().value);
                }
                let value = value.to_string().replace("null", "nil").replace(',', " ");
                let (process, f) = (event.process.0, &event.f);
                let line = format!("INFO  jepsen.util - {process}\t:{kind}\t:{f}\t{value}\n");
                text.extend(line.bytes());
            }
        }
    }
    Some(String::from_utf8(text).unwrap())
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
    let mut trips = 0;
    for (model, good, bad) in HISTORIES {
        let keyed = [ModelName::Register, ModelName::Kv, ModelName::Set].contains(&model);
        let keys = [None, Some(json!(12)), Some(json!("k 1"))];
        for key in keys.iter().filter(|key| keyed || key.is_none()) {
            for (text, validity) in [(good, Validity::Valid), (bad, Validity::Invalid)] {
                let events = events_of(text, key.as_ref());
                for (_, format) in Format::ALL {
                    if format == Format::Console && key.is_some() {
                        continue;
                    }
                    let Some(file) = format_history(&events, format) else {
                        continue;
                    };
                    let report = round_trip(&file, format, Some(model));
                    assert_eq!(
                        report.finding.validity, validity,
                        "{model} as {format}:\n{file}"
                    );
                    trips += 1;
                }
            }
        }
    }
    assert_eq!(
        trips,
        (11 + 3 * 2) * 2 * 3 + 2,
        "one round trip for each model, key and format"
    );
}

/// Knossos would treat an `ok` dequeue of nil as removing the element nil.
#[test]
fn empty_dequeue_is_exported_as_fail() {
    for (put, take) in [("enqueue", "dequeue"), ("push", "pop")] {
        let text = format!("1 invoke {put} 1; 2 invoke {take} null; 2 ok {take} null");
        let events = events_of(&text, None);
        let exported = format_history(&events, Format::Edn).unwrap();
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
