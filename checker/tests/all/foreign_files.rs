//! Tests files from other tools: their compression, encoding, syntax, event order and client names.

use std::fmt::Display;

use ordeal_checker::check::{CheckError, FileError, Note};
use ordeal_checker::finding::Validity;
use ordeal_checker::format::Format;

use Validity::{Invalid, Unknown, Valid};

use crate::cases::{SAMPLES, assert_cases, cases};
use crate::history_file::{
    check_as, check_bytes, check_text, edn, error_message, gzip, invalid_line, rejection, render,
    script, utf16, zstd,
};

fn verdict(text: &str) -> Validity {
    check_text(text).finding.validity
}
/// Returns true if `text` contains a time, such as `0.012000 s` or `12 ns`.
fn has_time(text: &str) -> bool {
    let is_unit =
        |expected: &str| ["s", "ns"].contains(&expected.trim_end_matches([')', ',', '.']));
    let tokens: Vec<&str> = text.split([' ', '(', '\n']).collect();
    let mut pairs = tokens.windows(2);
    pairs.any(|pair| pair[0].parse::<f64>().is_ok() && is_unit(pair[1]))
}

const STALE: &str = "0 invoke write 4; 0 ok write 4; 1 invoke read nil; 1 ok read nil";

/// Converts `events` to EDN, appending the corresponding entry of `more` to each.
fn with(events: &str, more: &[impl Display]) -> String {
    let line = |(event, more)| edn(&[&format!("{event}, {more}")]);
    events.split("; ").zip(more).map(line).collect()
}

#[test]
fn compressed_and_utf16_files_match_plain_ones() {
    let text = script(STALE).replace(":value 4}", ":value 4, :error \"größer 𝄞\"}");
    let halves = text.split_at(text.find("{:process 1").unwrap());
    let two = |pack: fn(&[u8]) -> Vec<u8>| {
        [pack(halves.0.as_bytes()), pack(halves.1.as_bytes())].concat()
    };
    let marked = format!("\u{feff}{text}");
    for (name, bytes) in [
        ("gzip", gzip(text.as_bytes())),
        ("gzip in two pieces", two(gzip)),
        ("zstd", zstd(text.as_bytes())),
        ("zstd in two pieces", two(zstd)),
        ("little", utf16(&marked, false)),
        ("big", utf16(&marked, true)),
        ("little without a mark", utf16(&text, false)),
        ("big without a mark", utf16(&text, true)),
        ("packed UTF-16", gzip(&utf16(&marked, false))),
        ("packed twice", gzip(&zstd(text.as_bytes()))),
        ("marked", marked.into_bytes()),
    ] {
        let plain = check_text(&text);
        let report =
            check_bytes(&bytes, None, "").unwrap_or_else(|error| panic!("{name}: {error}"));
        assert_eq!((report.format, report.events), (Format::Edn, 4), "{name}");
        assert_eq!(report.finding, plain.finding, "{name}");
        assert_eq!(report.finding.validity, Invalid, "{name}");
    }
}

#[test]
fn unreadable_archives_name_their_format() {
    let text = script(STALE).repeat(50).replace("0 ", "0  ");
    for (compression, packed) in [
        ("gzip", gzip(text.as_bytes())),
        ("zstd", zstd(text.as_bytes())),
    ] {
        let half = check_bytes(&packed[..packed.len() / 2], None, "").unwrap_err();
        assert!(half.to_string().contains(compression), "{half}");
    }
    for (bytes, expected) in [
        (&b"\xFD7zXZ\0\0\0"[..], "xz"),
        (b"BZh91AY", "bzip2"),
        (b"PK\x03\x04\0\0", "zip archive"),
        (b"JEPSEN\0\0\0\x01", "history.edn"),
    ] {
        let error = check_bytes(bytes, None, "").unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

/// Checks a valid and an invalid register in each log format that Jepsen has used.
#[test]
fn every_jepsen_log_format_is_read() {
    let worker = "INFO [2023-01-30 20:00:09,100] jepsen worker 3 - jepsen.util ";
    let newest = "2024-08-10 07:24:27,635{GMT}\tINFO\t[jepsen worker 3] jepsen.print: ";
    let chatter = "INFO [2023-01-30 20:00:09,733] jepsen worker 3 - jepsen.core Stopping worker 3\n\
                   2024-08-10 07:24:27,635{GMT}\tWARN\t[main] jepsen.core: {:perf\n {:ok 1}}\n";
    for (before, chatter) in [
        ("INFO  jepsen.util - ", chatter),
        (worker, chatter),
        (newest, chatter),
        ("", "\n"),
    ] {
        for (seen, validity) in [("9", Valid), ("64", Invalid)] {
            let text = format!(
                "{before}3\t:invoke\t:write\t9\n{before}3\t:ok\t:write\t9\n{chatter}\
                 {before}:nemesis\t:info\t:start\t#object[jepsen.nemesis 0x1]\n\
                 {before}4\t:invoke\t:read\tnil\n{before}4\t:ok\t:read\t{seen}\n"
            );
            let report = check_text(&text);
            assert_eq!(report.finding.validity, validity, "{text}");
            assert_eq!((report.format, report.events), (Format::Console, 4));
        }
    }
    let logged = |message: &str| {
        let message = message.replace(' ', "\\t");
        format!("{{\"logger_name\":\"jepsen.util\",\"message\":\"{message}\"}}\n")
    };
    let lines = "3 :invoke :write 9; 3 :ok :write 9; 4 :invoke :read nil; 4 :ok :read 8";
    let text = String::from_iter(lines.split("; ").map(logged));
    assert_eq!(verdict(&text), Invalid);
}

#[test]
fn stray_log_line_is_rejected_unless_it_continues_an_error() {
    let invocation = "0\t:invoke\t:write\t3\n";
    let stray = rejection(&format!("{invocation}and so on\n"));
    assert_eq!(invalid_line(&stray), 2);
    let text =
        format!("{invocation}0\t:info\t:write\t3\tlost:\n  at java.net\n1\t:invoke\t:read\tnil\n");
    assert_eq!(check_text(&text).events, 3);
}

#[test]
fn unknown_event_type_is_reported_with_its_line() {
    let json = "{\"process\":0,\"type\":\"invoke\",\"f\":\"read\"}\n\
                {\"process\":0,\"type\":\"okay\",\"f\":\"read\"}\n";
    let native = json.replace("{\"pro", "{\"index\":0,\"time\":5,\"pro");
    let lines = "0\t:invoke\t:read\tnil\n0\t:okay\t:read\t3\n";
    for text in [
        edn(&["0 read nil → 3"]).replace(":ok", ":okay").as_str(),
        json,
        &native,
        lines,
    ] {
        let error = rejection(text);
        assert_eq!(invalid_line(&error), 2, "{error}");
        assert!(error.to_string().contains("okay"), "{error}");
    }
    let missing = rejection("{:process 0, :f :read}");
    assert_eq!(invalid_line(&missing), 1);
    assert!(error_message(&missing).contains("type"), "{missing}");
}

#[test]
fn clients_can_be_named_or_anonymous() {
    for (reader, process) in [
        ("\"reader\"", serde_json::json!("reader")),
        (":client-b", "client-b".into()),
        ("1", 1.into()),
    ] {
        let text = edn(&["0 write 1 → 1", &format!("{reader} read nil → 7")]);
        let result = check_text(&text);
        assert_eq!(result.finding.validity, Invalid);
        let blocked = &result.finding.anomalies[0].details["blocked"];
        assert_eq!(blocked[0]["process"], process);
        assert!(!render(&result).contains("p2147"), "{}", render(&result));
        // A process that only logs `info` events, such as a nemesis, is not a client.
        let nemesis = edn(&["\"admin\" info grow nil", "nemesis-2 info start nil"]);
        assert_eq!(check_text(&(nemesis + &text)).events, 4);
    }

    assert_eq!(verdict(&script("_ write 4; _ read nil")), Invalid);
    assert_eq!(verdict(&script("_ write 4; _ read 4")), Valid);
    let two = script("_ invoke write 4; _ invoke write 5");
    assert_eq!(invalid_line(&rejection(&two)), 2);
}

#[test]
fn transactions_can_use_read_and_write_as_function() {
    assert_cases(
        "--detects rw-register; 0 write [[:write 9 2]] → [[:write 9 2]];
            1 read [[:read 9 nil]] → [[:read 9 2]];
            1 txn [[:r 9 nil] [:w 9 3]] → [[:r 9 2] [:w 9 3]] => valid",
    );
}

#[test]
fn client_order_holds_with_a_coarse_clock() {
    assert_cases(
        "0 write 4, :time 1 → 4, :time 2; 0 read nil, :time 2 → nil, :time 3 => invalid
        # The second client has events at the same times, so times alone do not give the order.
        given 0 invoke write 4, :time 1000000; 7 write 5, :time 1000000 → 5, :time 2000000;
            7 invoke cas [5 6], :time 2000000; 0 ok write 4, :time 2000000;
            0 invoke read nil, :time 2000000
        0 ok read nil, :time 3000000; 7 ok cas [5 6], :time 3000000 => invalid
        0 ok read 6, :time 3000000; 7 ok cas [5 6], :time 3000000 => valid",
    );
}

#[test]
fn index_orders_events_without_times() {
    let index = |time: &str| [0, 1, 2, 3].map(|at| format!(":index {at}{time}"));
    for (time, is_constant) in [
        ("", false),
        (", :time nil", false),
        (", :time -1", false),
        (", :time 7000", true),
    ] {
        let text = with(STALE, &index(time));
        let result = check_text(&text);
        assert_eq!(result.finding.validity, Invalid, "{text}");
        let has_note = matches!(result.notes[..], [Note::EqualTimes { by_index: true, .. }]);
        assert_eq!(has_note, is_constant, "{:?}", result.notes);
        assert!(!has_time(&render(&result)), "{}", render(&result));
        // The order of the lines does not matter.
        let mut lines: Vec<&str> = text.lines().collect();
        lines.sort_by_key(|line| (!line.contains(":process 1"), *line));
        assert_eq!(verdict(&lines.join("\n")), Invalid, "{lines:?}");
    }
}

#[test]
fn transaction_messages_show_times_only_with_a_clock() {
    let events = "1 invoke txn [[:append x 1]]; 1 ok txn [[:append x 1]]; \
                  2 invoke txn [[:r x nil]]; 2 ok txn [[:r x []]]";
    for time in [":time 5000000", ""] {
        let places = [0, 1, 2, 3].map(|at| format!(":index {at}, {time}"));
        let result = check_text(&with(events, &places));
        assert_eq!(result.finding.validity, Invalid);
        assert!(!has_time(&render(&result)), "{}", render(&result));
    }
    let times = [1, 2, 3, 4].map(|at| format!(":time {at}000"));
    let timed = render(&check_text(&with(events, &times)));
    assert!(has_time(&timed), "{timed}");
}

#[test]
fn history_without_ok_is_unknown_for_every_model() {
    for case in cases(SAMPLES) {
        let invocation = case.text.lines().next().unwrap();
        let without_value = format!("{}:value nil}}", invocation.split(":value").next().unwrap());
        for end in [":fail", ":info"] {
            for completion in [invocation, &without_value] {
                let text = format!("{invocation}\n{}\n", completion.replace(":invoke", end));
                let finding = check_as(&text, case.options.model, "").finding;
                assert_eq!(finding.validity, Unknown, "{text}");
                assert_eq!(finding.details["type"], "no_completed_operations");
            }
        }
    }
    let detected = check_text(&script("0 invoke dequeue nil; 0 fail dequeue nil")).finding;
    assert_eq!(detected.details["type"], "no_completed_operations");
}

#[test]
fn adds_without_reads_are_unknown() {
    assert_cases(
        r#"0 add 1 → 1 => unknown; details/type = "no_reads"
        0 add 1 → 1; 1 read nil → nil => unknown; details/type = "no_reads"
        --detects set; 0 add 5 → 5; 1 invoke remove 5; 1 info remove nil;
            2 read nil → [5] => valid"#,
    );
}

#[test]
fn duplicate_element_in_a_read_is_invalid() {
    assert_cases(
        r#"0 add 1 → 1; 2 read nil → (1) => valid
        0 add 1 → 1; 2 read nil → (1 1) => invalid;
            anomalies/0/kind = "duplicate-element"; anomaly/elements = [1]; anomalies/0/lines = [3]
        0 add [:a 1] → [:a 1]; 2 read [:a nil] → [:a (1 1)] => invalid"#,
    );
}

#[test]
fn model_detection_errors_suggest_models() {
    let misdetected = rejection(&edn(&["0 get nil → 3"]));
    assert_eq!(invalid_line(&misdetected), 2);
    let ambiguous = rejection(&edn(&["0 txn [[:r 1 nil]] → [[:r 1 nil]]"]));
    assert!(matches!(
        ambiguous,
        CheckError::File(FileError::UnknownModel { .. })
    ));
    insta::assert_snapshot!([&misdetected, &ambiguous].map(error_message).join("\n"));
}

#[test]
fn failed_write_that_was_read_is_reported() {
    let events = "0 write 637 → 637; 1 invoke write 638; 1 fail write 638; 2 read nil → 638";
    assert_cases(&format!("{events} => invalid; anomaly/failed/0/event = 2"));
    insta::assert_snapshot!(render(&check_text(&script(events))));
    let other = events.replace("write 638", "write 639");
    assert_cases(&format!("{other} => invalid; anomaly/failed = []"));
}

/// Returns a history in which one client writes each value and the other then reads it. The first
/// `first` writes are moved to the start of the file, ahead of their reads.
fn by_client(first: usize) -> String {
    let all = 7_000;
    let event = |index: usize, client: u8, kind: &str, f: &str, value: &str| {
        format!("{{:index {index}, :process {client}, :type :{kind}, :f :{f}, :value {value}}}\n")
    };
    let write = |at: usize| {
        let value = at.to_string();
        let invocation = event(4 * at, 0, "invoke", "write", &value);
        invocation + &event(4 * at + 1, 0, "ok", "write", &value)
    };
    let read = |at: usize| {
        let invocation = event(4 * at + 2, 1, "invoke", "read", "nil");
        invocation + &event(4 * at + 3, 1, "ok", "read", &at.to_string())
    };
    let writes: String = (0..first).map(write).collect();
    let reads: String = (0..first).map(read).collect();
    let rest: String = (first..all).map(|at| write(at) + &read(at)).collect();
    writes + &reads + &rest
}

#[test]
fn long_unsorted_file_is_sorted_or_rejected() {
    let sorted = check_text(&by_client(2_000));
    assert_eq!(sorted.finding.validity, Valid, "{}", render(&sorted));
    let unnumbered = "{:process 1, :type :invoke, :f :read, :value nil}\n";
    let partly = check_bytes((by_client(0) + unnumbered).as_bytes(), None, "").unwrap();
    assert_eq!(partly.finding.validity, Valid, "{}", render(&partly));
    let late = check_bytes(by_client(6_000).as_bytes(), None, "").unwrap_err();
    assert_eq!(invalid_line(&late), 12_001);
    insta::assert_snapshot!(error_message(&late));
}

#[test]
fn missed_register_write_shows_no_invented_times() {
    let text = script("0 txn [[:w :x 1]]; 1 txn [[:w :x 2]]; 2 txn [[:r :x nil]] → [[:r :x 1]]");
    let result = check_text(&text);
    assert_eq!(result.finding.validity, Invalid);
    assert!(!has_time(&render(&result)), "{}", render(&result));
}
