//! Files as other people have them: what they are called, packed in and written like, what orders
//! their events, and what they begin with.

use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use ordeal_checker::format::Format;
use ordeal_checker::judge::{FileVerdict, Level, ModelName, NotJudged, Question, judge_file};
use ordeal_checker::verdict::Validity;
use ruzstd::encoding::{CompressionLevel, compress_to_vec};

use Validity::{Invalid, Unknown, Valid};

/// The answer to a file with those bytes.
pub(crate) fn answer(
    bytes: &[u8],
    model: Option<ModelName>,
    initial: &str,
) -> Result<FileVerdict, NotJudged> {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(bytes).unwrap();
    let mut question = Question::default();
    question.model = model;
    if !initial.is_empty() {
        question.initial = initial.parse().unwrap();
    }
    judge_file(file.path(), &question)
}

/// The same, held against that level.
pub(crate) fn answer_at(bytes: &[u8], model: Option<ModelName>, level: Level) -> FileVerdict {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(bytes).unwrap();
    let mut question = Question::default();
    (question.model, question.level) = (model, Some(level));
    judge_file(file.path(), &question).unwrap_or_else(|error| panic!("{error}"))
}

fn judged(text: &str) -> FileVerdict {
    answer(text.as_bytes(), None, "").unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn verdict(text: &str) -> Validity {
    judged(text).finding.validity
}

fn refused(text: &str) -> String {
    let error = answer(text.as_bytes(), None, "").expect_err(text);
    error.to_string()
}

/// Everything that is said of it.
pub(crate) fn said(answer: &FileVerdict) -> String {
    let finding = &answer.finding;
    let messages = finding.anomalies.iter().map(|one| one.message.clone());
    let all = std::iter::once(finding.summary.clone()).chain(messages);
    let all = all.chain(answer.explanation.clone());
    all.chain(answer.notes.clone())
        .collect::<Vec<_>>()
        .join("\n")
}

/// EDN, a map a line, of `process type f value` and what else is given.
pub(crate) fn edn(events: &[&str]) -> String {
    let line = |event: &&str| {
        let mut words = event.splitn(4, ' ');
        let mut word = || words.next().unwrap();
        let (process, kind, f, rest) = (word(), word(), word(), word());
        format!("{{:process {process}, :type :{kind}, :f :{f}, :value {rest}}}\n")
    };
    events.iter().map(line).collect()
}

/// True where it says when something was: `0.012000 s`, `12 ns`.
fn has_time(said: &str) -> bool {
    let is_unit = |word: &str| ["s", "ns"].contains(&word.trim_end_matches([')', ',', '.']));
    let words: Vec<&str> = said.split([' ', '(', '\n']).collect();
    let mut pairs = words.windows(2);
    pairs.any(|pair| pair[0].parse::<f64>().is_ok() && is_unit(pair[1]))
}

const STALE: [&str; 4] = [
    "0 invoke write 4",
    "0 ok write 4",
    "1 invoke read nil",
    "1 ok read nil",
];

/// The same events, each with what stands in its place here.
fn with(events: &[&str], more: &[&str]) -> String {
    let events: Vec<String> = events
        .iter()
        .zip(more)
        .map(|(event, more)| format!("{event}, {more}"))
        .collect();
    let events: Vec<&str> = events.iter().map(String::as_str).collect();
    edn(&events)
}

fn utf16(text: &str, is_big: bool, has_mark: bool) -> Vec<u8> {
    let mark = has_mark.then_some(0xFEFF);
    let units = mark.into_iter().chain(text.encode_utf16());
    let bytes = units.flat_map(|unit| {
        if is_big {
            unit.to_be_bytes()
        } else {
            unit.to_le_bytes()
        }
    });
    bytes.collect()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
    packed.write_all(bytes).unwrap();
    packed.finish().unwrap()
}

fn zstd(bytes: &[u8]) -> Vec<u8> {
    compress_to_vec(bytes, CompressionLevel::Fastest)
}

#[test]
fn packed_and_encoded_files_are_read_as_the_same_plain() {
    let text = edn(&STALE).replace(":value 4}", ":value 4, :error \"größer 𝄞\"}");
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
        ("little", utf16(&text, false, true)),
        ("big", utf16(&text, true, true)),
        ("little without a mark", utf16(&text, false, false)),
        ("big without a mark", utf16(&text, true, false)),
        ("packed UTF-16", gzip(&utf16(&text, false, true))),
        ("packed twice", gzip(&zstd(text.as_bytes()))),
        ("marked", marked.into_bytes()),
    ] {
        let plain = judged(&text);
        let report = answer(&bytes, None, "").unwrap_or_else(|error| panic!("{name}: {error}"));
        assert_eq!((report.format, report.events), (Format::Edn, 4), "{name}");
        assert_eq!(report.finding, plain.finding, "{name}");
        assert_eq!(report.finding.validity, Invalid, "{name}");
    }
}

#[test]
fn what_is_packed_and_damaged_is_refused_with_the_cause() {
    let text = edn(&STALE).repeat(50).replace("0 ", "0  ");
    for (packing, packed) in [
        ("gzip", gzip(text.as_bytes())),
        ("zstd", zstd(text.as_bytes())),
    ] {
        let half = answer(&packed[..packed.len() / 2], None, "").unwrap_err();
        assert!(half.to_string().contains(packing), "{half}");
    }
    for (bytes, word) in [
        (&b"\xFD7zXZ\0\0\0"[..], "xz"),
        (b"BZh91AY", "bzip2"),
        (b"PK\x03\x04\0\0", "zip archive"),
        (b"JEPSEN\0\0\0\x01", "history.edn"),
    ] {
        let error = answer(bytes, None, "").unwrap_err().to_string();
        assert!(error.contains(word), "{error}");
    }
}

/// A valid and an invalid register, as Jepsen has written operations over the years.
#[test]
fn jepsens_lines_of_text_are_read_whatever_their_age() {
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
            let report = judged(&text);
            assert_eq!(report.finding.validity, validity, "{text}");
            assert_eq!((report.format, report.events), (Format::Console, 4));
        }
    }
    let logged = |message: &str| {
        let message = message.replace(' ', "\\t");
        format!("{{\"logger_name\":\"jepsen.util\",\"message\":\"{message}\"}}\n")
    };
    let lines = [
        "3 :invoke :write 9",
        "3 :ok :write 9",
        "4 :invoke :read nil",
        "4 :ok :read 8",
    ];
    assert_eq!(verdict(&lines.map(logged).concat()), Invalid);
}

#[test]
fn a_line_of_text_that_is_no_operation_is_refused_unless_it_goes_on_with_a_reason() {
    let asked = "0\t:invoke\t:write\t3\n";
    let words = refused(&format!("{asked}and so on\n"));
    assert!(words.contains("line 2: expected an operation"), "{words}");
    let text =
        format!("{asked}0\t:info\t:write\t3\tlost:\n  at java.net\n1\t:invoke\t:read\tnil\n");
    assert_eq!(judged(&text).events, 3);
}

#[test]
fn an_unknown_type_is_named_with_its_line_and_what_may_stand_there() {
    let words = "line 2: field \"type\": expected \"invoke\", \"ok\", \"fail\" or \"info\", found \
                 \"okay\"";
    let json = "{\"process\":0,\"type\":\"invoke\",\"f\":\"read\"}\n\
                {\"process\":0,\"type\":\"okay\",\"f\":\"read\"}\n";
    let ours = json.replace("{\"pro", "{\"index\":0,\"time\":5,\"pro");
    let lines = "0\t:invoke\t:read\tnil\n0\t:okay\t:read\t3\n";
    for text in [
        edn(&["0 invoke read nil", "0 okay read 3"]).as_str(),
        json,
        &ours,
        lines,
    ] {
        let said = refused(text);
        assert!(said.contains(words), "{said}");
    }
    let none = refused("{:process 0, :f :read}");
    assert!(none.contains("no field \"type\": expected"), "{none}");
}

#[test]
fn clients_may_have_names_or_none() {
    for (reader, told) in [
        ("\"reader\"", "reader's read → 7"),
        (":client-b", "client-b's read → 7"),
        ("1", "p1's read → 7"),
    ] {
        let read = [
            format!("{reader} invoke read nil"),
            format!("{reader} ok read 7"),
        ];
        let text = edn(&["0 invoke write 1", "0 ok write 1", &read[0], &read[1]]);
        let answer = judged(&text);
        assert_eq!(answer.finding.validity, Invalid);
        assert!(said(&answer).contains(told), "{}", said(&answer));
        assert!(!said(&answer).contains("p2147"), "{}", said(&answer));
        // Who only tells what happened is no client.
        let nemesis = edn(&["\"admin\" info grow nil", "nemesis-2 info start nil"]);
        assert_eq!(judged(&(nemesis + &text)).events, 4);
    }
    let nameless = edn(&STALE)
        .replace(":process 0, ", "")
        .replace(":process 1, ", "");
    assert_eq!(verdict(&nameless), Invalid);
    assert_eq!(
        verdict(&nameless.replace("read, :value nil", "read, :value 4")),
        Valid
    );
    let two = edn(&["0 invoke write 4", "1 invoke write 5"]);
    let two = two.replace(":process 0, ", "").replace(":process 1, ", "");
    let words = refused(&two);
    assert!(
        words.contains("line 2: a second operation without a :process"),
        "{words}"
    );
}

#[test]
fn transactions_may_be_called_after_what_they_do() {
    let text = edn(&[
        "0 invoke write [[:write 9 2]]",
        "0 ok write [[:write 9 2]]",
        "1 invoke read [[:read 9 nil]]",
        "1 ok read [[:read 9 2]]",
        "1 invoke txn [[:r 9 nil] [:w 9 3]]",
        "1 ok txn [[:r 9 2] [:w 9 3]]",
    ]);
    let report = judged(&text);
    assert_eq!(
        (report.model, report.finding.validity),
        (ModelName::RwRegister, Valid)
    );
}

#[test]
fn one_clients_order_counts_whatever_the_grain_of_its_clock() {
    // The second client is busy at the same moments, so that no one order of times says it.
    let busy = [
        "0 invoke write 4",
        "7 invoke write 5",
        "7 ok write 5",
        "7 invoke cas [5 6]",
        "0 ok write 4",
        "0 invoke read nil",
        "0 ok read nil",
        "7 ok cas [5 6]",
    ];
    let times = [1, 1, 2, 2, 2, 2, 3, 3].map(|ms| format!(":time {ms}000000"));
    let times = times.each_ref().map(String::as_str);
    assert_eq!(verdict(&with(&busy, &times)), Invalid);
    let fine = with(&busy, &times).replace("read, :value nil, :time 3", "read, :value 6, :time 3");
    assert_eq!(verdict(&fine), Valid);
    let alone = STALE.map(|event| event.replacen('1', "0", 1));
    let alone = alone.each_ref().map(String::as_str);
    assert_eq!(
        verdict(&with(&alone, &[":time 1", ":time 2", ":time 2", ":time 3"])),
        Invalid
    );
    // What two clients did at one moment has no order.
    assert_eq!(
        verdict(&with(&STALE, &[":time 1", ":time 2", ":time 2", ":time 3"])),
        Valid
    );
}

#[test]
fn the_index_orders_what_has_no_time_of_its_own() {
    let index = |time: &str| [0, 1, 2, 3].map(|at| format!(":index {at}{time}"));
    for (time, words) in [
        ("", ""),
        (", :time nil", ""),
        (", :time -1", ""),
        (
            ", :time 7000",
            "all times are equal: the order of :index counts",
        ),
    ] {
        let index = index(time);
        let text = with(&STALE, &index.each_ref().map(String::as_str));
        let answer = judged(&text);
        assert_eq!(answer.finding.validity, Invalid, "{text}");
        assert!(said(&answer).contains(words), "{}", said(&answer));
        assert!(!has_time(&said(&answer)), "{}", said(&answer));
        // The lines may stand in any order.
        let mut lines: Vec<&str> = text.lines().collect();
        lines.sort_by_key(|line| (!line.contains(":process 1"), *line));
        assert_eq!(verdict(&lines.join("\n")), Invalid, "{lines:?}");
    }
    let ties = [
        ":index 0, :time 1",
        ":index 1, :time 2",
        ":index 2, :time 2",
        ":index 3, :time 3",
    ];
    assert_eq!(verdict(&with(&STALE, &ties)), Invalid);
    let some = [
        ":index 0, :time 1",
        ":index 1, :time -1",
        ":index 2, :time 5",
        ":index 3, :time 6",
    ];
    let answer = judged(&with(&STALE, &some));
    assert_eq!(answer.finding.validity, Invalid);
    assert!(
        said(&answer).contains("line 2 has no time"),
        "{}",
        said(&answer)
    );
}

#[test]
fn an_index_that_contradicts_the_clock_is_told() {
    let told = |times: [u64; 4]| {
        let places = [0, 1, 2, 3].map(|at| format!(":index {at}, :time {}", times[at]));
        said(&judged(&with(
            &STALE,
            &places.each_ref().map(String::as_str),
        )))
    };
    let words = "times and :index contradict each other, by 1.9 s at most: line 3 comes after line \
                 2 by its :index";
    let said = told([1_000_000_000, 2_000_000_000, 100_000_000, 200_000_000]);
    assert!(said.contains(words), "{said}");
    // As much as a tick of that clock is none.
    let said = told([10_000_000, 20_000_000, 10_000_000, 40_000_000]);
    assert!(!said.contains("contradict each other"), "{said}");
}

#[test]
fn times_of_transactions_are_told_only_where_there_are_some() {
    let events = [
        "1 invoke txn [[:append x 1]]",
        "1 ok txn [[:append x 1]]",
        "2 invoke txn [[:r x nil]]",
        "2 ok txn [[:r x []]]",
    ];
    for time in [":time 5000000", ""] {
        let places = [0, 1, 2, 3].map(|at| format!(":index {at}, {time}"));
        let answer = judged(&with(&events, &places.each_ref().map(String::as_str)));
        assert_eq!(answer.finding.validity, Invalid);
        assert!(!has_time(&said(&answer)), "{}", said(&answer));
    }
    let timed = with(
        &events,
        &[":time 1000", ":time 2000", ":time 3000", ":time 4000"],
    );
    assert!(
        has_time(&said(&judged(&timed))),
        "{}",
        said(&judged(&timed))
    );
}

#[test]
fn nothing_is_known_to_have_happened_in_no_model_is_valid() {
    for (model, asked, value) in [
        (ModelName::Register, "write", "1"),
        (ModelName::Kv, "put", "\"a\""),
        (ModelName::Set, "add", "1"),
        (ModelName::Queue, "enqueue", "1"),
        (ModelName::Stack, "push", "1"),
        (ModelName::Counter, "add", "1"),
        (ModelName::Mutex, "acquire", "nil"),
        (ModelName::FencedLock, "acquire", "nil"),
        (ModelName::Registers, "txn", "[[:w 1 1]]"),
        (ModelName::ListAppend, "txn", "[[:append 1 1]]"),
        (ModelName::RwRegister, "txn", "[[:w 1 1]]"),
    ] {
        for end in ["fail", "info"] {
            let events = [
                format!("0 invoke {asked} {value}"),
                format!("0 {end} {asked} nil"),
            ];
            let text = edn(&[&events[0], &events[1]]);
            let finding = answer(text.as_bytes(), Some(model), "").unwrap().finding;
            assert_eq!(finding.validity, Unknown, "{model}: {text}");
            assert!(
                finding.summary.starts_with("nothing to judge"),
                "{}",
                finding.summary
            );
        }
    }
}

#[test]
fn a_set_and_a_counter_that_nobody_read_are_undecided() {
    let added = ["0 invoke add 1", "0 ok add 1"];
    let read_nil = ["1 invoke read nil", "1 ok read nil"];
    for lines in [added.to_vec(), [added, read_nil].concat()] {
        let answer = judged(&edn(&lines));
        assert_eq!(answer.finding.validity, Unknown);
        let said = said(&answer);
        assert!(said.contains("nothing was read"), "{said}");
    }
    let removed = edn(&[
        "0 invoke add 5",
        "0 ok add 5",
        "1 invoke remove 5",
        "1 info remove nil",
        "2 invoke read nil",
        "2 ok read [5]",
    ]);
    let report = judged(&removed);
    assert_eq!(
        (report.model, report.finding.validity),
        (ModelName::Set, Valid)
    );
}

#[test]
fn an_element_that_a_read_returns_twice_is_wrong() {
    let read = |seen: &str| {
        let read = format!("2 ok read {seen}");
        edn(&["0 invoke add 1", "0 ok add 1", "2 invoke read nil", &read])
    };
    assert_eq!(verdict(&read("(1)")), Valid);
    let answer = judged(&read("(1 1)"));
    assert_eq!(answer.finding.validity, Invalid);
    let words = "p2's read (lines 3 to 4) returned 1 more than once.";
    assert!(said(&answer).contains(words), "{}", said(&answer));
    assert_eq!(answer.finding.anomalies[0].lines, [3]);
    let keyed = read("[:a (1 1)]").replace(":value 1", ":value [:a 1]");
    assert_eq!(
        verdict(&keyed.replace("read, :value nil", "read, :value [:a nil]")),
        Invalid
    );
}

#[test]
fn a_wrong_guess_names_what_would_decide_it() {
    let text = edn(&["0 invoke get nil", "0 ok get 3"]);
    let words = refused(&text);
    assert!(words.contains("taken for a history of kv"), "{words}");
    assert!(
        words.contains("say --model with one of register"),
        "{words}"
    );
    let reads = refused(&edn(&[
        "0 invoke txn [[:r 1 nil]]",
        "0 ok txn [[:r 1 nil]]",
    ]));
    assert!(
        reads.contains("list-append") && reads.contains("--model"),
        "{reads}"
    );
}

#[test]
fn a_write_that_was_recorded_as_failed_and_is_read_is_named() {
    let text = edn(&[
        "0 invoke write 637",
        "0 ok write 637",
        "1 invoke write 638",
        "1 fail write 638",
        "2 invoke read nil",
        "2 ok read 638",
    ]);
    let answer = judged(&text);
    let words = "p1's write 638 (lines 3 to 4) was recorded as failed, and would explain it";
    assert_eq!(answer.finding.validity, Invalid);
    for told in [
        &answer.finding.anomalies[0].message,
        answer.explanation.as_ref().unwrap(),
    ] {
        assert!(told.contains(words), "{told}");
    }
    let other = judged(
        &text
            .replace("638}\n{:process 1", "639}\n{:process 1")
            .replace("fail, :f :write, :value 638", "fail, :f :write, :value 639"),
    );
    assert_eq!(other.finding.validity, Invalid);
    assert!(
        !said(&other).contains("recorded as failed"),
        "{}",
        said(&other)
    );
}

/// Each value is written by one client and then read by the other; the file has `first` operations
/// of the writer before anything else.
fn by_client(first: usize) -> String {
    let all = 7_000;
    let event = |index: usize, client: u8, kind: &str, f: &str, value: &str| {
        format!("{{:index {index}, :process {client}, :type :{kind}, :f :{f}, :value {value}}}\n")
    };
    let write = |at: usize| {
        let value = at.to_string();
        let asked = event(4 * at, 0, "invoke", "write", &value);
        asked + &event(4 * at + 1, 0, "ok", "write", &value)
    };
    let read = |at: usize| {
        let asked = event(4 * at + 2, 1, "invoke", "read", "nil");
        asked + &event(4 * at + 3, 1, "ok", "read", &at.to_string())
    };
    let writes: String = (0..first).map(write).collect();
    let reads: String = (0..first).map(read).collect();
    let rest: String = (first..all).map(|at| write(at) + &read(at)).collect();
    writes + &reads + &rest
}

#[test]
fn a_long_file_without_times_is_put_in_the_order_of_its_index_or_refused() {
    let sorted = answer(by_client(2_000).as_bytes(), None, "").unwrap();
    assert_eq!(sorted.finding.validity, Valid, "{}", said(&sorted));
    let unnumbered = "{:process 1, :type :invoke, :f :read, :value nil}\n";
    let partly = answer((by_client(0) + unnumbered).as_bytes(), None, "").unwrap();
    assert_eq!(partly.finding.validity, Valid, "{}", said(&partly));
    let late = answer(by_client(6_000).as_bytes(), None, "").unwrap_err();
    let late = late.to_string();
    assert!(late.contains("sort the file by :index"), "{late}");
}

#[test]
fn a_missed_write_of_a_register_is_told_without_times_that_the_file_does_not_have() {
    let text = edn(&[
        "0 invoke txn [[:w :x 1]]",
        "0 ok txn [[:w :x 1]]",
        "1 invoke txn [[:w :x 2]]",
        "1 ok txn [[:w :x 2]]",
        "2 invoke txn [[:r :x nil]]",
        "2 ok txn [[:r :x 1]]",
    ]);
    let said = said(&judged(&text));
    let words = "T1 read x as 1, which was written before T2 asked to write 2";
    assert!(said.contains(words) && !has_time(&said), "{said}");
}
