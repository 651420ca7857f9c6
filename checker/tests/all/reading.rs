//! Tests parsing: truncated files, format detection, error messages and special values.

use std::io::Cursor;

use ordeal_checker::check::{CheckError, CheckOptions, FileError, FileResult, ModelName};
use ordeal_checker::finding::Validity;
use ordeal_checker::format::{EventReader, Format, FormatError};
use ordeal_checker::history::Event;
use serde_json::json;

use crate::cases::{assert_cases, model_named};
use crate::history_file::{check_bytes, check_with, script};

/// The events or the line of the first error, the number of the truncated line, and the format.
type Read = (Result<Vec<Event>, usize>, Option<usize>, Format);

fn read(text: &[u8], format: Option<Format>) -> Read {
    let mut reading = EventReader::open(Cursor::new(text.to_vec()), format)
        .unwrap()
        .expect("the format is detected");
    let events = reading.by_ref().map(|line| line.map(|(_, event)| event));
    let events: Result<Vec<Event>, _> = events.collect();
    let (torn, format) = (reading.torn(), reading.format());
    (events.map_err(|error| error.line), torn, format)
}

fn check(text: &str, format: Option<Format>) -> Result<FileResult, CheckError> {
    let mut options = CheckOptions::default();
    options.format = format;
    check_with(text.as_bytes(), &options)
}

fn format_error(result: Result<FileResult, CheckError>) -> FormatError {
    match result {
        Err(CheckError::File(FileError::Format { source, .. })) => source,
        other => panic!("{other:?}"),
    }
}

/// Returns the four lines of a history in which a read returns a value that was never written.
fn lines(format: Format) -> [String; 4] {
    let events = [
        (1, "invoke", "write", Some(5), 10),
        (1, "ok", "write", Some(5), 20),
        (2, "invoke", "read", None, 30),
        (2, "ok", "read", Some(614), 40),
    ];
    let mut index = 0;
    events.map(|(process, kind, f, value, time)| {
        index += 1;
        let shown = value.map_or("nil".into(), |value| value.to_string());
        match format {
            Format::Edn => format!(
                "#jepsen.history.Op{{:process {process}, :type :{kind}, :f :{f}, \
                 :value {shown}, :time {time}, :error \"é\\u00e9\\n\"}}"
            ),
            Format::Console => format!("INFO  jepsen.util - {process}\t:{kind}\t:{f}\t{shown}"),
            Format::Jsonl | Format::Json => json!({
                "index": index - 1, "process": process, "type": kind, "f": f, "value": value,
                "time": time, "node": "né{\"",
            })
            .to_string(),
        }
    })
}

#[test]
fn truncated_last_line_is_skipped() {
    for (_, format) in Format::ALL {
        let lines = lines(format);
        let before = lines[..3].join("\n") + "\n";
        let complete = before.clone() + &lines[3] + "\n";
        let result = check(&complete, Some(format)).unwrap();
        assert_eq!(
            (result.finding.validity, result.torn),
            (Validity::Invalid, None)
        );
        let kept = read(before.as_bytes(), Some(format)).0;
        for cut in 1..lines[3].len() {
            let text = [before.as_bytes(), &lines[3].as_bytes()[..cut]].concat();
            let (events, torn, _) = read(&text, Some(format));
            assert_eq!(events, kept, "{format} cut at {cut}");
            // A log line is not recognized as an operation until its prefix is complete.
            let is_recognized = format != Format::Console || cut >= "INFO  jepsen.util - ".len();
            assert_eq!(torn, is_recognized.then_some(4), "{format} cut at {cut}");
        }
        let cut = &complete[..complete.len() - 3];
        let result = check(cut, Some(format)).unwrap();
        // The read is indeterminate. In a text log, the truncated value may also be complete.
        let reason = match format {
            Format::Console => "truncated_last_line",
            _ => "unanswered_reads",
        };
        assert_eq!(result.finding.details["type"], reason, "{format}");
        assert_eq!((result.torn, result.events), (Some(4), 3), "{format}");
        let found = check(cut, None).unwrap();
        assert_eq!((found.torn, found.events), (Some(4), 3), "{format}");
    }
}

#[test]
fn complete_last_line_needs_no_newline() {
    for (_, format) in Format::ALL {
        let (events, torn, _) = read(lines(format).join("\n").as_bytes(), Some(format));
        let is_log = format == Format::Console;
        let counted = if is_log { (3, Some(4)) } else { (4, None) };
        assert_eq!((events.unwrap().len(), torn), counted, "{format}");
    }
    let invocation = "0 :invoke :cas [1 2]\n0 :info ";
    for (last, count) in [
        (":cas [1 2]", 2),
        (":read nil", 2),
        (":write 12 :timeo", 2),
        (":write 12 ", 2),
        (":write 12", 1),
        (":write \"12", 1),
        (":write [[1 2]", 1),
        (":write", 1),
    ] {
        let text = format!("{invocation}{last}");
        let (events, torn, _) = read(text.as_bytes(), Some(Format::Console));
        assert_eq!(events.unwrap().len(), count, "{text}");
        assert_eq!(torn, (count == 1).then_some(2), "{text}");
    }
}

#[test]
fn violation_on_unterminated_log_line_is_unknown() {
    let invocation = "0 :invoke :read nil\n0 :ok :read nil\n0 :invoke :write 1\n0 :ok :write 1\n\
                      0 :invoke :read nil\n0 :ok :read ";
    for (last, validity, torn) in [
        ("1", Validity::Valid, Some(6)),
        ("2", Validity::Unknown, Some(6)),
        ("2\n", Validity::Invalid, None),
        ("nil", Validity::Invalid, None),
    ] {
        let result = check(&format!("{invocation}{last}"), None).unwrap();
        assert_eq!((result.finding.validity, result.torn), (validity, torn));
        let is_truncated = result.finding.details["type"] == "truncated_last_line";
        assert_eq!(is_truncated, validity == Validity::Unknown);
    }
}

#[test]
fn other_defects_are_errors() {
    let [invocation, completion, ..] = lines(Format::Jsonl);
    let half = &invocation[..invocation.len() - 4];
    let edn = lines(Format::Edn);
    let half_edn = &edn[0][..edn[0].len() - 4];
    let other = invocation.replace("\"time\":10", "\"time\":\"10\"");
    for (format, text, line) in [
        // The line has its newline.
        (Format::Jsonl, format!("{invocation}\n{half}\n"), 2),
        // The line is not the last.
        (Format::Jsonl, format!("{half}\n{completion}"), 1),
        // The line is complete but invalid, or has a syntax error before its end.
        (Format::Jsonl, format!("{invocation}\n{other}"), 2),
        (Format::Jsonl, format!("{invocation}\n{{]"), 2),
        (Format::Edn, format!("{}\n{half_edn}\n", edn[0]), 3),
        // The map spans several lines.
        (
            Format::Edn,
            format!("{}\n{{:process 1,\n :type :ok", edn[0]),
            3,
        ),
        // The events are wrapped in a vector.
        (Format::Edn, format!("[{}\n{half_edn}", edn[0]), 2),
        // The map shares its line with another.
        (Format::Edn, format!("{}\n{} {half_edn}", edn[0], edn[1]), 2),
        (Format::Edn, format!("{}\n:process", edn[0]), 2),
        (Format::Json, format!("[{invocation},\n{half}"), 2),
        (Format::Json, format!("{invocation}\n{{\n\"process\": 1"), 3),
        (
            Format::Json,
            format!("{invocation}\n{completion}, {half}"),
            2,
        ),
    ] {
        let (events, torn, _) = read(text.as_bytes(), Some(format));
        assert_eq!((events, torn), (Err(line), None), "{format}: {text}");
    }
}

#[test]
fn file_with_only_a_torn_line_is_an_error() {
    for (_, format) in Format::ALL {
        let line = &lines(format)[0];
        let error = format_error(check(&line[..line.len() - 3], Some(format)));
        assert_eq!((error.line, error.is_torn), (1, true), "{format}");
    }
}

#[test]
fn mismatched_brackets_are_errors() {
    let map = "{:process 1, :type :invoke, :f :read}";
    for (text, line) in [
        (format!("[{map}\n{map})"), 2),
        (format!("({map}\n{map}]"), 2),
        (format!("[{map}}}"), 1),
        (format!("{map}]"), 1),
        (format!("[{map}\n#tag ]"), 2),
        (format!("{map}\n#tag\n"), 3),
        (format!("[{map}\n #_]"), 2),
    ] {
        assert_eq!(
            read(text.as_bytes(), Some(Format::Edn)).0,
            Err(line),
            "{text}"
        );
    }
    for text in [format!("[{map}] ({map})"), format!("({map} #_ 1)")] {
        assert!(read(text.as_bytes(), Some(Format::Edn)).0.is_ok(), "{text}");
    }
}

/// Returns `count` writes as lines that are valid in both ordeal's and Jepsen's JSON formats.
fn common(count: u64) -> String {
    let lines = (0..count).flat_map(|write| {
        [("invoke", 2 * write), ("ok", 2 * write + 1)].map(|(kind, index)| {
            json!({
                "index": index, "process": write % 5, "type": kind, "f": "write",
                "value": write, "time": 10 * index,
            })
            .to_string()
        })
    });
    lines.map(|line| line + "\n").collect()
}

#[test]
fn switches_to_jepsen_json_mid_file() {
    let common = common(2_000);
    assert!(
        common.len() > 128 << 10,
        "the text must exceed every buffer"
    );
    let at = |index: u64, process: &str, kind: &str, more: &str| {
        let fields = format!(r#""index":{index},"time":{index}0,"process":{process}{more}"#);
        format!("{{{fields},\"type\":\"{kind}\",\"f\":\"read\"}}\n")
    };
    let lost = |error| at(4_000, "1", "invoke", "") + &at(4_001, "1", "info", error);
    for (only_jepsens, is_jepsen) in [
        (at(4_000, "\"nemesis\"", "info", r#","value":"n1""#), true),
        (lost(r#","error":"timeout""#), true),
        (lost(r#","error":["lost","so",1]"#), true),
        // A process continues after an indeterminate operation.
        (lost("") + &at(4_002, "1", "invoke", ""), true),
        (lost(""), false),
    ] {
        let next = 4_000 + only_jepsens.lines().count() as u64;
        let after = at(next, "9", "invoke", "");
        let text = common.clone() + &only_jepsens + &after;
        let (events, _, format) = read(text.as_bytes(), None);
        let (as_jepsens, _, _) = read(text.as_bytes(), Some(Format::Json));
        assert!(events == as_jepsens, "{only_jepsens}");
        let expected = if is_jepsen {
            Format::Json
        } else {
            Format::Jsonl
        };
        assert_eq!(format, expected, "{only_jepsens}");
        let is_native = read(text.as_bytes(), Some(Format::Jsonl)).0.is_ok();
        let continues = only_jepsens.lines().count() == 3;
        assert_eq!(is_native, !is_jepsen || continues, "{only_jepsens}");
        let report = check(&text, None).unwrap();
        assert_eq!(report.format, expected);
        assert_eq!(report.finding.details["type"], "unanswered_reads");
    }
}

#[test]
fn invalid_native_line_does_not_switch_format() {
    let text = common(2_000);
    let wrong = text.replacen("\"time\":39990", "\"time\":-7", 1);
    assert_ne!(wrong, text);
    let error = format_error(check(&wrong, None));
    assert_eq!(error.line, 4000);
    assert!(error.what.contains("-7"), "{error}");
}

#[test]
fn parse_error_wording() {
    let nested = format!("{{:value {}", "[".repeat(70));
    let cases: [(Format, &[u8]); 25] = [
        (Format::Edn, b"{:process 1"),
        (Format::Edn, b"{:process 1]"),
        (Format::Edn, b"{:process}"),
        (Format::Edn, b"[{:process 1 :type :invoke}"),
        (Format::Edn, b"]"),
        (Format::Edn, b":process"),
        (Format::Edn, b"{:value #tag}"),
        (Format::Edn, b"{:value \"a"),
        (Format::Edn, b"{:value \"\\q\"}"),
        (Format::Edn, b"{:value \"\\u12x\"}"),
        (Format::Edn, b"{:value \"\\ud800\"}"),
        (Format::Edn, b"{:value \"\xff\"}"),
        (Format::Edn, nested.as_bytes()),
        (Format::Edn, b"{:process -1 :type :invoke}"),
        (Format::Edn, b"{:type :invoke} {:type :invoke}"),
        (
            Format::Edn,
            b"{:process :a :type :invoke} {:process :a :type :invoke}",
        ),
        (Format::Edn, b"{:process :a :type :ok}"),
        (Format::Edn, b"{:type :invoke :time 1} {:type :ok}"),
        (Format::Json, b"[{\"process\":1,\"type\":\"invoke\"}"),
        (Format::Json, b"[3]"),
        (Format::Json, b"{\"process\":}"),
        (Format::Jsonl, b"{\"index\":0"),
        (Format::Console, b"0 :invoke :write 1\nhello\n"),
        (Format::Console, b"0 :invoke :write 1"),
        (Format::Console, b"0 :invoke :write \"\xff\"\n"),
    ];
    let mut lines = Vec::from(cases.map(|(format, bytes)| {
        let mut events = ordeal_checker::format::events(Cursor::new(bytes.to_vec()), format);
        let error = events.find_map(Result::err).unwrap();
        let input = String::from_utf8_lossy(&bytes[..bytes.len().min(60)]);
        format!("{format} {} => {error}", input.replace('\n', "\\n"))
    }));
    for magic in [&b"\xFD7zXZ"[..], b"BZh", b"PK\x03\x04", b"JEPSEN"] {
        let error = EventReader::open(magic, None).unwrap_err();
        lines.push(format!("{} => {error}", magic.escape_ascii()));
    }
    insta::assert_snapshot!(lines.join("\n"));
}

#[test]
fn nil_is_writable_except_to_queues() {
    assert_cases(
        r#"given --model register; 1 write 1 → 1
        1 write nil → nil; 1 read nil → nil => valid
        1 write nil → nil; 1 read nil → 1 => invalid
        1 cas [1 nil] → [1 nil]; 1 read nil → nil => valid
        1 cas [2 nil] → true => invalid
        1 cas [nil nil] → false => valid
        given --model register; 1 write [7 1] → nil
        1 write [7 nil] → nil; 1 read [7 nil] → [7 nil] => valid
        1 write [8 nil] → nil; 1 read [7 nil] → [7 nil] => invalid
        1 cas [7 [1 nil]] → [7 true]; 1 read [7 nil] → [7 1] => invalid
        given --model kv; 1 put "a" → nil; 1 put nil → nil
        1 get nil → nil => valid
        1 get nil → "" => valid
        1 get nil → "a" => invalid"#,
    );
    // A queue cannot hold nil, because a dequeue returns nil for an empty queue.
    let text = script("1 enqueue nil → nil");
    let error = format_error(check_bytes(text.as_bytes(), Some(ModelName::Queue), ""));
    assert_eq!(error.line, 1);
    assert!(error.what.contains("null"), "{error}");
}

#[test]
fn lock_models_keep_large_process_numbers_distinct() {
    // The holder acquires the lock again, and then another process releases it.
    let (again, large) = ("5 acquire nil → 1; 5 invoke acquire nil", (1_u64 << 32) + 5);
    for model in ["owner-aware-mutex", "reentrant-lock", "fenced-lock"] {
        let text = script(&format!(
            "{again}; 5 fail acquire nil; {large} release nil → nil"
        ));
        let error = format_error(check_bytes(text.as_bytes(), Some(model_named(model)), ""));
        assert_eq!(error.line, 5, "{model}");
        assert!(error.what.contains("4294967301"), "{model}: {error}");
        assert_cases(&format!(
            "given --model {model}; {again}; 5 info acquire nil
            # A client's next incarnation may release the lock that the previous one acquired.
            {large} release nil → nil => valid
            6 release nil → nil => invalid"
        ));
    }
    assert_cases(&format!(
        "--model register; {large} write 1 → 1 => valid
        # Any process may release a plain mutex.
        given --model mutex; {again}; 5 fail acquire nil
        {large} release nil → nil => valid
        6 release nil → nil => valid"
    ));
}

/// Jepsen's Hazelcast tests record the fencing token in a map, together with its client.
#[test]
fn fencing_token_may_be_inside_a_map() {
    for (fence, result) in [(8, "valid"), (7, "invalid")] {
        let held = [(1, 7), (2, fence)].map(|(process, fence)| {
            let map = |fence| format!("{{:client \"c{process}\", :fence {fence}, :uid 5}}");
            format!(
                "{process} acquire 5 → {}; {process} release 5 → {}",
                map(fence),
                map(0)
            )
        });
        let held = held.join("; ");
        assert_cases(&format!("--model fenced-lock; {held} => {result}"));
        assert_cases(&format!("--model owner-aware-mutex; {held} => valid"));
    }
}
