//! Fuzzes the parsers: no input may cause a panic, and every error must have a valid line number.
//!
//! For a longer run, use `PROPTEST_CASES=100000 cargo test --release -p ordeal-checker --test all
//! fuzz`.

use std::collections::BTreeMap;
use std::io::{BufReader, Cursor};
use std::sync::OnceLock;

use ordeal_checker::budget::Budget;
use ordeal_checker::check::{CheckOptions, Initial, Level, ModelName};
use ordeal_checker::format::{EdnLines, EventReader, Format, events};
use ordeal_checker::history::Event;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use serde_json::{Value, json};

use crate::history_file::{check_with, gzip, utf16, zstd};

const SAMPLES: [&str; 4] = [
    "{\"index\":0,\"process\":1,\"type\":\"invoke\",\"f\":\"write\",\"key\":1,\
     \"value\":3,\"time\":12}\n\
     {\"index\":1,\"process\":1,\"type\":\"ok\",\"f\":\"write\",\"key\":1,\
     \"value\":null,\"time\":19}\n",
    "[{:process 1, :type :invoke, :f :cas, :value [1 2]} ; so\n {:process :nemesis :type :info}\n \
     {:process 1, :type :ok, :f :cas, :value #jepsen/tuple [1 #{2}], :error \"a\\\"b\"}]",
    "[{\"process\":1,\"type\":\"invoke\",\"value\":[[\"append\",1,2]]},\n \
     {\"process\":1,\"type\":\"ok\"}]",
    "INFO  jepsen.util - 1\t:invoke\t:cas\t[1 2]\nINFO  jepsen.util - 1   :fail   :cas    [1 2]\n",
];

/// Returns more sample files: other log layouts, and the samples in UTF-16, gzip and zstd.
fn sample_variants() -> Vec<Vec<u8>> {
    let texts = [
        ":nemesis\t:info\t:start\tnil\n3\t:invoke\t:cas\t[1 2]\n3\t:fail\t:cas\t[1 2]\t:lost\n",
        "2024-08-10 07:24:27,635{GMT}\tINFO\t[jepsen worker 3] jepsen.util: 3\t:ok\t:read\t9\n",
        "{\"logger_name\":\"jepsen.util\",\"message\":\"3\\t:invoke\\t:read\\tnil\"}\n",
        "{:index 7, :time -1, :process \"a\", :type :fail, :f :cas, :value [1 2], :swapped false}",
    ];
    let plain = texts.map(|text| text.as_bytes().to_vec());
    let wide = SAMPLES.map(|text| utf16(text, true));
    let gzip = SAMPLES.map(|text| gzip(text.as_bytes()));
    let frames = SAMPLES.map(|text| zstd(text.as_bytes()));
    [plain, wide, gzip, frames].concat()
}

/// Returns the events before the first error in a file of any format and encoding.
fn read_any(bytes: Vec<u8>) -> Vec<Event> {
    match EventReader::open(Cursor::new(bytes), None) {
        Ok(Some(reading)) => reading
            .map_while(Result::ok)
            .map(|(_, event)| event)
            .collect(),
        _ => Vec::new(),
    }
}

/// Generates arbitrary JSON values.
fn value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        any::<u64>().prop_map(Value::from),
        (-1e9..1e9).prop_map(Value::from),
        any::<String>().prop_map(Value::from),
    ];
    leaf.prop_recursive(4, 24, 5, |inner| {
        let list = proptest::collection::vec(inner.clone(), 0..5);
        let map = proptest::collection::btree_map(any::<String>(), inner, 0..4);
        let object = |map: BTreeMap<String, Value>| Value::Object(map.into_iter().collect());
        prop_oneof![list.prop_map(Value::from), map.prop_map(object)]
    })
}

fn read(bytes: &[u8], format: Format) -> Result<Vec<Event>, usize> {
    read_buffered(bytes, format, 8_192)
}

fn read_buffered(bytes: &[u8], format: Format, capacity: usize) -> Result<Vec<Event>, usize> {
    let input = BufReader::with_capacity(capacity, Cursor::new(bytes.to_vec()));
    let lines = events(input, format);
    lines
        .map(|line| line.map(|(_, event)| event).map_err(|error| error.line))
        .collect()
}

#[test]
fn samples_are_detected_and_parsed_with_any_buffer_size() {
    for (sample, (_, format)) in SAMPLES.iter().zip(Format::ALL) {
        assert_eq!(Format::guess(sample), Some(format));
        let whole = read(sample.as_bytes(), format);
        assert_eq!(whole.as_ref().map(Vec::len), Ok(2), "{format}");
        for capacity in 1..40 {
            let lines = read_buffered(sample.as_bytes(), format, capacity);
            assert_eq!(lines, whole, "{format}, {capacity} bytes at a time");
        }
    }
}

#[test]
fn parses_edn_comments_tags_and_repeated_keys() {
    let text = b"; {:process 9}\n[#jepsen.op{:process 1 :type :ok, ; so\n :f :read :value 1 \
        :time 5 :value -2.5e1}\n#_{:process 2} {:process +3N, :type :info, :time 7, \"f\" \"read\" \
        :error \\(} #_ ignored] #_ [:too] #_{}";
    let events = read(text, Format::Edn).unwrap();
    assert_eq!(events.len(), 2);
    assert_eq!(events[0].value, serde_json::json!(-25.0));
    assert_eq!((events[1].process.0, events[1].time.0), (3, 7));
    assert_eq!(events[1].f, "read");
    assert_eq!(events[1].error.as_ref().unwrap().message, "(");
}

#[test]
fn errors_have_line_numbers() {
    for (text, line) in [
        // Parsing continues after a discarded form.
        ("[{:process 1 :type :ok}] #_{} [{:process 1, :type :info", 1),
        ("[{:process 1 :type}]", 1),
        ("\n[:process]", 2),
        ("{:process 1, :type :invoke}\n{:process 1\n :type}", 3),
    ] {
        assert_eq!(read(text.as_bytes(), Format::Edn), Err(line), "{text}");
    }
    assert_eq!(read(b"\n{\"process\":-1}", Format::Jsonl), Err(2));
}

/// Returns the samples, and the first 4,000 bytes of each known history that is available.
fn real_files() -> &'static [Vec<u8>] {
    static FILES: OnceLock<Vec<Vec<u8>>> = OnceLock::new();
    FILES.get_or_init(|| {
        let samples = SAMPLES.iter().map(|sample| sample.as_bytes().to_vec());
        let known = crate::support::files::all_if_set().into_iter().map(|path| {
            let mut bytes = std::fs::read(path).unwrap();
            bytes.truncate(4_000);
            bytes
        });
        samples.chain(sample_variants()).chain(known).collect()
    })
}

/// Tokens that are likely to confuse a parser.
const TOKENS: &[&str] = &[
    "[",
    "]",
    "{",
    "}",
    "(",
    "#{",
    "#_",
    "#x ",
    "\"",
    "\\",
    "\\u00",
    "nil",
    "-1",
    "1e999",
    ":",
    "99999999999999999999",
    "[[[[[[[[",
    "\n",
    "\u{feff}",
    ":info",
    ":ok ",
    "\"value\":",
    "null",
];

/// Generates one of the [`real_files`] with fewer than `edits` corruptions: a changed byte, a
/// deleted or repeated range, an inserted token, or a truncation.
fn corrupted(edits: usize) -> impl Strategy<Value = Vec<u8>> {
    let token = select(TOKENS);
    let edit = (0..5, any::<Index>(), 1..200_usize, any::<u8>(), token);
    let edits = proptest::collection::vec(edit, 1..edits);
    (select(real_files()), edits).prop_map(|(mut bytes, edits)| {
        for (kind, at, length, byte, token) in edits {
            let from = at.index(bytes.len().max(1));
            let range = |length: usize| from..bytes.len().min(from + length);
            let (removed, inserted) = match kind {
                0 => (range(1), vec![byte]),
                1 => (range(length), Vec::new()),
                2 => (range(0), bytes[range(length)].to_vec()),
                3 => (range(0), token.into()),
                _ => (from..bytes.len(), Vec::new()),
            };
            bytes.splice(removed, inserted);
        }
        bytes
    })
}

proptest! {
    #[test]
    fn arbitrary_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..400)) {
        for (_, format) in Format::ALL {
            let _ = read(&bytes, format);
        }
        read_any(bytes);
    }

    /// An exported event is read back unchanged in every encoding.
    #[test]
    fn exported_event_round_trips(value in value(), text in any::<String>()) {
        let event = json!({
            "index": 0, "process": 3, "type": "invoke", "f": "any", "time": 5, "value": value,
            "error": {"code": "", "message": text},
        });
        let event: Event = serde_json::from_value(event).unwrap();
        let line = EdnLines::default().line(&event) + "\n";
        for bytes in [
            line.clone().into_bytes(),
            utf16(&line, true),
            utf16(&line, false),
            gzip(line.as_bytes()),
            zstd(line.as_bytes()),
        ] {
            prop_assert_eq!(read_any(bytes), [event.clone()], "{}", line);
        }
    }

    #[test]
    fn initial_value_round_trips(value in value(), text in any::<String>()) {
        let _ = text.parse::<Initial>();
        let initial: Initial = value.to_string().parse().unwrap();
        prop_assert_eq!(initial.to_string().parse::<Initial>(), Ok(initial));
    }

    #[test]
    fn mutated_file_errors_have_valid_lines(bytes in corrupted(8)) {
        read_any(bytes.clone());
        let lines = bytes.iter().filter(|byte| **byte == b'\n').count() + 1;
        for (_, format) in Format::ALL {
            if let Err(line) = read(&bytes, format) {
                prop_assert!((1..=lines).contains(&line), "{format}: line {line} of {lines}");
            }
        }
    }

    /// Checking a corrupted history returns a result or an error, and never panics.
    #[test]
    fn checking_mutated_files_never_panics(
        bytes in corrupted(4),
        model in prop::option::of(select(ModelName::ALL)),
        level in prop::option::weighted(0.2, select(Level::ALL)),
        initial in prop::option::weighted(0.2, value()),
    ) {
        let mut options = CheckOptions::default();
        options.model = model.map(|(_, model)| model);
        options.level = level.map(|(_, level)| level);
        options.initial = initial.map_or_else(Initial::default, |value| {
            value.to_string().parse().unwrap()
        });
        options.budget = Budget::states(10_000);
        if let Err(error) = check_with(&bytes, &options) {
            prop_assert!(!error.to_string().is_empty());
        }
    }
}
