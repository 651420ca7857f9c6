//! Tests what orders the events of a file. The rules are the same in every format, and each
//! client's own order holds even if its clock is wrong.

use ordeal_checker::check::{Level, ModelName, Note};
use ordeal_checker::finding::Validity;
use ordeal_checker::history::MalformedHistory::{NotOpen, StillOpen};
use ordeal_checker::history::Process;
use ordeal_checker::transaction;
use serde_json::{Value, json};

use Validity::{Invalid, Unknown, Valid};

use crate::history_file::{
    assert_validity, check_at, check_text, invalid_line, malformed, rejection, render, script,
};

/// The position of JSON Lines in the result of [`in_every_format`]. If every event has a time and
/// an index, such a file is in ordeal's own format, in which the index does not order processes.
const JSONL: usize = 2;

/// Writes `events`, such as `0 invoke write 4; 0 ok write 4`, as EDN, as a JSON array, and as JSON
/// Lines. They have the given `times`, and their positions as indices if `is_indexed` is true.
pub(crate) fn in_every_format(
    events: &str,
    times: &[impl Copy + Into<Option<i64>>],
    is_indexed: bool,
) -> [String; 3] {
    assert_eq!(events.split("; ").count(), times.len());
    let object = |(index, (event, time)): (usize, (&str, Option<i64>))| {
        let [process, kind, f, value] = words(event);
        let (process, value) = (
            process.parse().unwrap_or(json!(process)),
            value.parse::<Value>(),
        );
        let mut object = json!({"process": process, "type": kind, "f": f, "value": value.unwrap()});
        if is_indexed {
            object["index"] = json!(index);
        }
        if let Some(time) = time {
            object["time"] = json!(time);
        }
        object.to_string()
    };
    let timed = events.split("; ").zip(times.iter().map(|&it| it.into()));
    let lines = Vec::from_iter(timed.enumerate().map(object));
    let mut edn = lines.join("\n").replace("null", "nil");
    for field in ["process", "type", "f", "value", "index", "time"] {
        edn = edn.replace(&format!("\"{field}\":"), &format!(" :{field} "));
    }
    let array = format!("[{}]", lines.join(","));
    [edn, array, lines.join("\n") + "\n"]
}

fn words(event: &str) -> [&str; 4] {
    Vec::from_iter(event.split_whitespace()).try_into().unwrap()
}

const STALE: &str = "0 invoke write 4; 0 ok write 4; 1 invoke read null; 1 ok read null";

#[test]
fn index_breaks_ties_in_every_format() {
    let none: fn(&[Note]) -> bool = <[Note]>::is_empty;
    for (times, has_expected_notes) in [
        ([0; 4], none),
        ([7_000; 4], |notes| {
            matches!(notes, [Note::EqualTimes { .. }])
        }),
        ([1, 2, 2, 3], none),
        // A step back of one clock tick is not a contradiction.
        ([10_000_000, 20_000_000, 10_000_000, 40_000_000], none),
        ([10, 0, 50, 60], |notes| {
            matches!(notes, [Note::MissingTime { line: 1 | 2, .. }])
        }),
    ] {
        // A time of 0 stands for a missing time, which can be omitted or written as -1.
        for nothing in [None, Some(-1)] {
            let time = |time| if time > 0 { Some(time) } else { nothing };
            let texts = in_every_format(STALE, &times.map(time), true);
            for (format, text) in texts.iter().enumerate() {
                let result = check_text(text);
                let validity = result.finding.validity;
                if format == JSONL && times[0] < times[3] && times.iter().all(|time| *time > 0) {
                    assert_eq!(validity, Valid, "{text}\n{}", render(&result));
                    continue;
                }
                assert_eq!(validity, Invalid, "{text}\n{}", render(&result));
                assert!(has_expected_notes(&result.notes), "{text}\n{result:?}");
            }
        }
    }
    // Without an index, events of two clients with equal times are concurrent.
    for text in in_every_format(STALE, &[1, 2, 2, 3], false) {
        assert_eq!(check_text(&text).finding.validity, Valid, "{text}");
    }
}

#[test]
fn conflicting_times_and_indices_must_give_one_result() {
    let seeing = |value| STALE.replace("ok read null", &format!("ok read {value}"));
    // The read follows the write by index, but precedes it by time.
    let apart = [1_000_000_000, 2_000_000_000, 100_000_000, 200_000_000];
    // The read follows the write in both orders.
    let near = [1_000_000_000, 1_100_000_000, 1_300_000_000, 1_400_000_000];
    for (seen, times, by_index, by_times, validity) in [
        ("null", apart, Invalid, Valid, Unknown),
        ("4", apart, Valid, Invalid, Unknown),
        ("5", apart, Invalid, Invalid, Invalid),
        ("4", near, Valid, Valid, Valid),
    ] {
        let texts = in_every_format(&seeing(seen), &times, true);
        for (format, text) in texts.iter().enumerate() {
            let result = check_text(text);
            if format == JSONL {
                assert_validity(&result, by_times, text);
                continue;
            }
            assert_validity(&result, validity, text);
            if validity == Unknown {
                let expected = json!({"type": "conflicting_orders", "by_index": by_index,
                    "by_time": by_times});
                assert_eq!(result.finding.details.fields(), &expected);
            }
            let has_note = matches!(
                result.notes[..],
                [Note::IndexContradictsTimes {
                    nanoseconds: 1_900_000_000,
                    lines: [2, 3] | [1, 1],
                    ..
                }]
            );
            assert_eq!(has_note, times != near, "{:?}", result.notes);
        }
    }
}

/// Returns the reads and writes `events`, and the equivalent single-step transactions.
fn with_transactions(events: &str) -> [String; 2] {
    let transactions = events.split("; ").map(|event| {
        let [process, kind, f, value] = words(event);
        format!("{process} {kind} txn [[\"{}\",0,{value}]]", &f[..1])
    });
    [events.to_owned(), Vec::from_iter(transactions).join("; ")]
}

#[test]
fn clock_going_back_falls_back_to_file_order() {
    let events = "0 invoke write 4; 0 ok write 4; 1 invoke read null; 1 ok read ?; \
                  0 invoke read null; 0 ok read ?";
    let times = [
        // The clock goes back during an operation, between two operations, and for all clients.
        [30, 20, 40, 50, 60, 70],
        [30, 35, 40, 50, 20, 25],
        [30, 35, 40, 10, 12, 15],
    ];
    for times in times {
        for (seen, is_indexed, validity) in [
            ("4", false, Valid),
            ("4", true, Valid),
            // Client 0 must see its own write.
            ("null", false, Invalid),
            ("null", true, Invalid),
        ] {
            for events in &with_transactions(&events.replace('?', seen)) {
                let texts = in_every_format(events, &times, is_indexed);
                for (format, text) in texts.iter().enumerate() {
                    let result = check_text(text);
                    assert_validity(&result, validity, text);
                    let is_by_index = is_indexed && format != JSONL;
                    let [Note::ClockWentBack { by_index, .. }] = result.notes[..] else {
                        panic!("{:?}", result.notes);
                    };
                    assert_eq!(by_index, is_by_index, "{text}");
                }
            }
        }
    }
}

#[test]
fn unreliable_line_order_makes_the_result_unknown() {
    // Only the line order shows that the read follows the write.
    let stale = [30, 20, 40, 50];
    // The lines are grouped by client. By time, client 1's read follows the write.
    let first = "1 invoke read null; 1 ok read null; 0 invoke write 4; 0 ok write 4; \
                 0 invoke read null; 0 ok read 4";
    let apart = [900, 950, 10, 20, 15, 30];
    for (events, times, by_line) in [(STALE, &stale[..], Invalid), (first, &apart, Valid)] {
        for events in &with_transactions(events) {
            for text in in_every_format(events, times, false) {
                let result = check_text(&text);
                assert_validity(&result, Unknown, &text);
                let expected = json!({"type": "unreliable_line_order", "by_line": by_line});
                assert_eq!(result.finding.details.fields(), &expected);
            }
        }
        // Sequential consistency does not depend on the order between clients.
        let text = script(events).replace("null", "nil");
        let sequential = check_at(text.as_bytes(), None, Level::Sequential);
        assert_eq!(sequential.finding.validity, Valid, "{sequential:?}");
    }
}

#[test]
fn unique_ids_ignore_the_clock() {
    for (second, validity) in [("0 ok generate 5", Valid), ("0 ok generate 4", Invalid)] {
        let events =
            format!("0 invoke generate null; 0 ok generate 4; 0 invoke generate null; {second}");
        for text in in_every_format(&events, &[30, 20, 25, 10], false) {
            assert_eq!(check_text(&text).finding.validity, validity, "{text}");
        }
    }
}

/// A named and a numbered client.
const CLIENTS: [&str; 2] = ["reader", "7"];

#[test]
fn client_order_survives_an_indeterminate_operation() {
    for client in CLIENTS {
        let history = |seen: &[&str]| {
            let writes = "C invoke write 1; C ok write 1; C invoke write 5; C info write null";
            let reads = seen
                .iter()
                .map(|it| format!("; C invoke read null; C ok read {it}"));
            format!("{writes}{}", String::from_iter(reads)).replace('C', client)
        };
        for (seen, validity) in [
            (&["null"][..], Invalid),
            (&["1"], Valid),
            (&["5"], Valid),
            // An indeterminate write may take effect after the client's later operations.
            (&["1", "5"], Valid),
            (&["5", "1"], Invalid),
            (&["1", "null"], Invalid),
        ] {
            let [events, transactions] = with_transactions(&history(seen));
            // All of this client's events have the same time. Another client makes the clock
            // usable.
            let all = format!("1 invoke read null; 1 ok read null; {events}");
            let fine = Vec::from_iter((1..).take(4 + 2 * seen.len()));
            let coarse = [vec![1; 2], vec![2; fine.len()]].concat();
            for text in in_every_format(&all, &coarse, false) {
                let result = check_text(&text);
                assert_validity(&result, validity, &text);
            }

            let session = Level::Isolation(transaction::Level::StrongSessionSerializable);
            for (events, model, level) in [
                (&events, ModelName::Register, Level::Sequential),
                (&transactions, ModelName::RwRegister, session),
            ] {
                for text in in_every_format(events, &fine, false) {
                    let result = check_at(text.as_bytes(), Some(model), level);
                    assert_validity(&result, validity, &text);
                }
            }
        }
    }
}

#[test]
fn total_queue_is_checked_in_time_order() {
    let events = "1 invoke enqueue 9; 1 ok enqueue 9; 0 invoke enqueue 1; 0 ok enqueue 1; \
                  2 invoke drain null; 2 ok drain [1]";
    for (late, validity, count) in [(90, Unknown, "undrained"), (10, Invalid, "lost")] {
        for text in in_every_format(events, &[late, late + 5, 20, 30, 50, 60], false) {
            let result = check_text(&text);
            assert_validity(&result, validity, &text);
            assert_eq!(result.finding.details[count], 1, "{}", render(&result));
        }
    }
}

#[test]
fn completions_without_invocations_have_no_real_time_order() {
    let cycle = "[{:type :ok, :value [[:append :x 1] [:r :y [1]]]}
                  {:type :ok, :value [[:append :x 2] [:append :y 1]]}
                  {:type :ok, :value [[:r :x [1 2]]]}]";
    let result = check_text(cycle);
    assert_eq!(result.finding.validity, Invalid, "{}", render(&result));
    assert_eq!(result.finding.anomalies[0].kind, "G1c");
    assert_eq!(result.events, 3);
    assert_eq!(result.finding.anomalies[0].operations.len(), 2);
    // Line order implies real-time order only within one client.
    for (second, validity) in [("", Valid), (":process 1, ", Invalid)] {
        let event = |steps: &str| format!("{{{second}:type :ok, :value [{steps}]}}\n");
        let text = event("[:r 1 [7]]") + &event("[:append 1 7]");
        let result = check_text(&text);
        assert_eq!(result.finding.validity, validity, "{}", render(&result));
        assert_eq!(result.notes, [Note::NoInvocations]);
    }
    let error = rejection("{:type :ok, :f :read, :value 3}");
    assert_eq!(invalid_line(&error), 1);
}

/// Such files result from sorting events by time and then by type.
#[test]
fn simultaneous_events_of_one_client_may_be_reordered() {
    let events = "0 invoke write 4; 0 invoke write 5; 0 ok write 4; 0 ok write 5; \
                  1 ok read 4; 1 invoke read null; 0 invoke read null; 0 ok read ?";
    for (seen, validity) in [("5", Valid), ("4", Invalid)] {
        for events in &with_transactions(&events.replace('?', seen)) {
            for text in in_every_format(events, &[1, 2, 2, 2, 2, 2, 3, 4], false) {
                let result = check_text(&text);
                assert_validity(&result, validity, &text);
            }
            // With different times, the same sequence is malformed.
            for text in in_every_format(events, &[1, 2, 3, 4, 5, 5, 6, 7], false) {
                let (_, cause) = malformed(rejection(&text));
                assert!(matches!(cause, StillOpen(Process(0), ..)), "{cause:?}");
            }
            for text in in_every_format(events, &[1, 2, 2, 2, 5, 6, 7, 8], false) {
                let (_, cause) = malformed(rejection(&text));
                assert!(matches!(cause, NotOpen(Process(1), ..)), "{cause:?}");
            }
        }
    }
}
