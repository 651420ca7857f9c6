//! Tests what orders the events of a file. The rules are the same in every format, and each
//! client's own order holds even if its clock is wrong.

use ordeal_checker::check::{Level, ModelName, Note};
use ordeal_checker::finding::Validity;
use ordeal_checker::history::{MalformedHistory, Process};
use ordeal_checker::transaction;
use serde_json::{Value, json};

use Validity::{Invalid, Unknown, Valid};

use crate::history_file::{
    assert_validity, check_at, check_text, edn, invalid_line, malformed, rejection, render,
};

/// The position of JSON Lines in the result of [`in_every_format`]. If every event has a time and
/// an index, such a file is in ordeal's own format, in which the index does not order processes.
const JSONL: usize = 2;

/// Writes `events`, each like `0 invoke write 4`, as EDN, as a JSON array, and as JSON Lines.
/// They have the given `times`, and their positions as indices if `is_indexed` is true.
pub(crate) fn in_every_format(
    events: &[impl AsRef<str>],
    times: &[impl Copy + Into<Option<i64>>],
    is_indexed: bool,
) -> [String; 3] {
    assert_eq!(events.len(), times.len());
    let objects = events
        .iter()
        .zip(times)
        .enumerate()
        .map(|(index, (event, time))| {
            let fields: Vec<&str> = event.as_ref().split(' ').collect();
            let value: Value = serde_json::from_str(fields[3]).unwrap();
            let process = fields[0];
            let process = process
                .parse()
                .map_or(json!(process), |number: u64| json!(number));
            let mut object =
                json!({"process": process, "type": fields[1], "f": fields[2], "value": value});
            if is_indexed {
                object["index"] = json!(index);
            }
            if let Some(time) = (*time).into() {
                object["time"] = json!(time);
            }
            object
        });
    let objects: Vec<Value> = objects.collect();
    let lines: Vec<String> = objects.iter().map(Value::to_string).collect();
    let edn = lines.iter().map(|line| {
        let fields = ["process", "type", "f", "value", "index", "time"];
        let keys = fields.iter().fold(line.clone(), |line, field| {
            line.replace(&format!("\"{field}\":"), &format!(" :{field} "))
        });
        keys.replace("null", "nil")
    });
    [
        edn.collect::<Vec<_>>().join("\n"),
        json!(objects).to_string(),
        lines.join("\n") + "\n",
    ]
}

const STALE: [&str; 4] = [
    "0 invoke write 4",
    "0 ok write 4",
    "1 invoke read null",
    "1 ok read null",
];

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
            let texts = in_every_format(&STALE, &times.map(time), true);
            for (format, text) in texts.iter().enumerate() {
                let result = check_text(text);
                let validity = result.finding.validity;
                if format == JSONL && times[0] < times[3] && times.iter().all(|time| *time > 0) {
                    assert_eq!(validity, Valid, "{text}\n{}", render(&result));
                    continue;
                }
                assert_eq!(validity, Invalid, "{text}\n{}", render(&result));
                assert!(
                    has_expected_notes(&result.notes),
                    "{text}\n{:?}",
                    result.notes
                );
            }
        }
    }
    // Without an index, events of two clients with equal times are concurrent.
    for text in in_every_format(&STALE, &[1, 2, 2, 3], false) {
        assert_eq!(check_text(&text).finding.validity, Valid, "{text}");
    }
}

#[test]
fn conflicting_times_and_indices_must_give_one_result() {
    let fresh = STALE.map(|event| event.replace("ok read null", "ok read 4"));
    let fresh = fresh.each_ref().map(String::as_str);
    let wrong = STALE.map(|event| event.replace("ok read null", "ok read 5"));
    let wrong = wrong.each_ref().map(String::as_str);
    // The read follows the write by index, but precedes it by time.
    let apart = [1_000_000_000, 2_000_000_000, 100_000_000, 200_000_000];
    // The read follows the write in both orders.
    let near = [1_000_000_000, 1_100_000_000, 1_300_000_000, 1_400_000_000];
    for (events, times, by_index, by_times, validity) in [
        (STALE, apart, Invalid, Valid, Unknown),
        (fresh, apart, Valid, Invalid, Unknown),
        (wrong, apart, Invalid, Invalid, Invalid),
        (fresh, near, Valid, Valid, Valid),
    ] {
        for (format, text) in in_every_format(&events, &times, true).iter().enumerate() {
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
fn with_transactions(events: &[impl AsRef<str>]) -> [Vec<String>; 2] {
    let events = Vec::from_iter(events.iter().map(|event| event.as_ref().to_owned()));
    let transaction = |event: &String| {
        let [process, kind, f, value] = event.split(' ').collect::<Vec<_>>().try_into().unwrap();
        let f = if f == "read" { "r" } else { "w" };
        format!("{process} {kind} txn [[\"{f}\",0,{value}]]")
    };
    let transactions = events.iter().map(transaction).collect();
    [events, transactions]
}

#[test]
fn clock_going_back_falls_back_to_file_order() {
    let events = |seen: &str| {
        [
            "0 invoke write 4".to_owned(),
            "0 ok write 4".to_owned(),
            "1 invoke read null".to_owned(),
            format!("1 ok read {seen}"),
            "0 invoke read null".to_owned(),
            format!("0 ok read {seen}"),
        ]
    };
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
            for events in &with_transactions(&events(seen)) {
                for (format, text) in in_every_format(events, &times, is_indexed)
                    .iter()
                    .enumerate()
                {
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
    let first = [
        "1 invoke read null",
        "1 ok read null",
        "0 invoke write 4",
        "0 ok write 4",
        "0 invoke read null",
        "0 ok read 4",
    ];
    let apart = [900, 950, 10, 20, 15, 30];
    for (events, times, by_line) in [(&STALE[..], &stale[..], Invalid), (&first, &apart, Valid)] {
        for events in &with_transactions(events) {
            for text in in_every_format(events, times, false) {
                let result = check_text(&text);
                assert_validity(&result, Unknown, &text);
                let expected = json!({"type": "unreliable_line_order", "by_line": by_line});
                assert_eq!(result.finding.details.fields(), &expected);
            }
        }
        // Sequential consistency does not depend on the order between clients.
        let text = edn(events).replace("null", "nil");
        let sequential = check_at(text.as_bytes(), None, Level::Sequential);
        assert_eq!(sequential.finding.validity, Valid, "{sequential:?}");
    }
}

#[test]
fn unique_ids_ignore_the_clock() {
    for (second, validity) in [("0 ok generate 5", Valid), ("0 ok generate 4", Invalid)] {
        let invocation = "0 invoke generate null";
        let events = [invocation, "0 ok generate 4", invocation, second];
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
            let mut events = vec![
                format!("{client} invoke write 1"),
                format!("{client} ok write 1"),
                format!("{client} invoke write 5"),
                format!("{client} info write null"),
            ];
            for seen in seen {
                events.push(format!("{client} invoke read null"));
                events.push(format!("{client} ok read {seen}"));
            }
            events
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
            let mut all = Vec::from(["1 invoke read null", "1 ok read null"].map(str::to_owned));
            all.extend(events.clone());
            let mut coarse = vec![1; 2];
            coarse.resize(all.len(), 2);
            for text in in_every_format(&all, &coarse, false) {
                let result = check_text(&text);
                assert_validity(&result, validity, &text);
            }
            let fine = Vec::from_iter((1..).take(events.len()));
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
    let events = [
        "1 invoke enqueue 9",
        "1 ok enqueue 9",
        "0 invoke enqueue 1",
        "0 ok enqueue 1",
        "2 invoke drain null",
        "2 ok drain [1]",
    ];
    for (late, validity, count) in [(90, Unknown, "undrained"), (10, Invalid, "lost")] {
        for text in in_every_format(&events, &[late, late + 5, 20, 30, 50, 60], false) {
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
    assert_eq!(
        (result.finding.anomalies[0].kind.as_str(), result.events),
        ("G1c", 3)
    );
    assert_eq!(result.finding.anomalies[0].operations.len(), 2);
    // Line order implies real-time order only within one client.
    for (second, validity) in [("", Valid), (":process 1, ", Invalid)] {
        let event = |steps: &str| format!("{{{second}:type :ok, :value [{steps}]}}\n");
        let text = event("[:r 1 [7]]") + &event("[:append 1 7]");
        let result = check_text(&text);
        assert_eq!(result.finding.validity, validity, "{}", render(&result));
        assert_eq!(result.notes, [Note::NoInvocations]);
    }
    assert_eq!(
        invalid_line(&rejection("{:type :ok, :f :read, :value 3}")),
        1
    );
}

/// Such files result from sorting events by time and then by type.
#[test]
fn simultaneous_events_of_one_client_may_be_reordered() {
    let events = |seen: &str| {
        [
            "0 invoke write 4".to_owned(),
            "0 invoke write 5".to_owned(),
            "0 ok write 4".to_owned(),
            "0 ok write 5".to_owned(),
            "1 ok read 4".to_owned(),
            "1 invoke read null".to_owned(),
            "0 invoke read null".to_owned(),
            format!("0 ok read {seen}"),
        ]
    };
    for (seen, validity) in [("5", Valid), ("4", Invalid)] {
        for events in &with_transactions(&events(seen)) {
            for text in in_every_format(events, &[1, 2, 2, 2, 2, 2, 3, 4], false) {
                let result = check_text(&text);
                assert_validity(&result, validity, &text);
            }
            // With different times, the same sequence is malformed.
            for text in in_every_format(events, &[1, 2, 3, 4, 5, 5, 6, 7], false) {
                let (_, cause) = malformed(rejection(&text));
                assert!(
                    matches!(cause, MalformedHistory::StillOpen(Process(0), ..)),
                    "{cause:?}"
                );
            }
            for text in in_every_format(events, &[1, 2, 2, 2, 5, 6, 7, 8], false) {
                let (_, cause) = malformed(rejection(&text));
                assert!(
                    matches!(cause, MalformedHistory::NotOpen(Process(1), ..)),
                    "{cause:?}"
                );
            }
        }
    }
}
