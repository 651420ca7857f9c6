//! What orders the events of a file: the same in every format, and each client's own order whatever
//! its clock says.

use ordeal_checker::judge::{FileVerdict, Level, ModelName};
use ordeal_checker::transaction;
use ordeal_checker::verdict::Validity;
use serde_json::{Value, json};

use Validity::{Invalid, Unknown, Valid};

use crate::foreign_files::{answer, answer_at, edn, said};

/// `0 invoke write 4 @10`, with what its index and its time are, if it has any.
type Place = (Option<u64>, Option<i64>);

/// Where events stand one a line as JSON, and each has a time and an index, the file is ours: there
/// the index is no order between processes.
const OURS: usize = 2;

/// The same events as EDN, as an array of JSON, and as JSON one event a line.
pub(crate) fn in_every_format(events: &[&str], places: &[Place]) -> [String; 3] {
    assert_eq!(events.len(), places.len());
    let objects = events.iter().zip(places).map(|(event, (index, time))| {
        let words: Vec<&str> = event.split(' ').collect();
        let value: Value = serde_json::from_str(words[3]).unwrap();
        let process = words[0];
        let process = process
            .parse()
            .map_or(json!(process), |number: u64| json!(number));
        let mut object =
            json!({"process": process, "type": words[1], "f": words[2], "value": value});
        if let Some(index) = index {
            object["index"] = json!(index);
        }
        if let Some(time) = time {
            object["time"] = json!(time);
        }
        object
    });
    let objects: Vec<Value> = objects.collect();
    let lines: Vec<String> = objects.iter().map(Value::to_string).collect();
    let edn = lines.iter().map(|line| {
        let words = ["process", "type", "f", "value", "index", "time"];
        let keys = words.iter().fold(line.clone(), |line, word| {
            line.replace(&format!("\"{word}\":"), &format!(" :{word} "))
        });
        keys.replace("null", "nil")
    });
    [
        edn.collect::<Vec<_>>().join("\n"),
        json!(objects).to_string(),
        lines.join("\n") + "\n",
    ]
}

fn judged(text: &str) -> FileVerdict {
    answer(text.as_bytes(), None, "").unwrap_or_else(|error| panic!("{error}\n{text}"))
}

const STALE: [&str; 4] = [
    "0 invoke write 4",
    "0 ok write 4",
    "1 invoke read null",
    "1 ok read null",
];

#[test]
fn the_index_orders_what_times_leave_open_in_every_format() {
    let constant = "all times are equal: the order of ";
    for (times, words) in [
        ([0; 4], ""),
        ([7_000; 4], constant),
        ([1, 2, 2, 3], ""),
        // As much as a tick of that clock is no contradiction.
        ([10_000_000, 20_000_000, 10_000_000, 40_000_000], ""),
        ([10, 0, 50, 60], "has no time, and others have one"),
    ] {
        // No time, as it may be said.
        for nothing in [None, Some(-1)] {
            let time = |time| if time > 0 { Some(time) } else { nothing };
            let places = (0..).zip(times.map(time));
            let places = places.map(|(index, time)| (Some(index), time));
            let texts = in_every_format(&STALE, &places.collect::<Vec<_>>());
            for (format, text) in texts.iter().enumerate() {
                let answer = judged(text);
                let (validity, notes) = (answer.finding.validity, answer.notes.concat());
                if format == OURS && times[0] < times[3] && times.iter().all(|time| *time > 0) {
                    assert_eq!(validity, Valid, "{text}\n{}", said(&answer));
                    continue;
                }
                assert_eq!(validity, Invalid, "{text}\n{}", said(&answer));
                assert!(notes.contains(words), "{text}\n{notes}");
                assert_eq!(notes.is_empty(), words.is_empty(), "{text}\n{notes}");
            }
        }
    }
    // Without an index what two clients did at one moment has no order.
    let ties = [1, 2, 2, 3].map(|time| (None, Some(time)));
    for text in in_every_format(&STALE, &ties) {
        assert_eq!(judged(&text).finding.validity, Valid, "{text}");
    }
}

#[test]
fn where_times_and_the_index_contradict_each_other_only_what_both_say_is_a_verdict() {
    let fresh = STALE.map(|event| event.replace("ok read null", "ok read 4"));
    let fresh = fresh.each_ref().map(String::as_str);
    let wrong = STALE.map(|event| event.replace("ok read null", "ok read 5"));
    let wrong = wrong.each_ref().map(String::as_str);
    // By the index the read comes after the write, and by the times before it.
    let apart = [1_000_000_000, 2_000_000_000, 100_000_000, 200_000_000];
    // By either it comes after it.
    let near = [1_000_000_000, 1_100_000_000, 1_300_000_000, 1_200_000_000];
    let mut near = near.map(Some);
    near[3] = Some(1_400_000_000);
    for (events, times, by_times, validity, words) in [
        (
            STALE,
            apart.map(Some),
            Valid,
            Unknown,
            "invalid by :index, valid by the times",
        ),
        (
            fresh,
            apart.map(Some),
            Invalid,
            Unknown,
            "valid by :index, invalid by the times",
        ),
        (wrong, apart.map(Some), Invalid, Invalid, "not linearizable"),
        (fresh, near, Valid, Valid, ""),
    ] {
        let places: Vec<Place> = (0..)
            .zip(times)
            .map(|(index, time)| (Some(index), time))
            .collect();
        for (format, text) in in_every_format(&events, &places).iter().enumerate() {
            let answer = judged(text);
            if format == OURS {
                assert_eq!(
                    answer.finding.validity,
                    by_times,
                    "{text}\n{}",
                    said(&answer)
                );
                continue;
            }
            assert_eq!(
                answer.finding.validity,
                validity,
                "{text}\n{}",
                said(&answer)
            );
            assert!(
                answer.finding.summary.contains(words),
                "{}",
                answer.finding.summary
            );
            let is_told = answer
                .notes
                .concat()
                .contains("times and :index contradict each other, by 1.9 s");
            assert_eq!(is_told, times != near, "{:?}", answer.notes);
        }
    }
}

/// Transactions that say the same as a write and a read.
fn as_transactions(events: &[&str]) -> Vec<String> {
    let event = |event: &&str| {
        let words: Vec<&str> = event.split(' ').collect();
        let f = if words[2] == "read" { "r" } else { "w" };
        format!("{} {} txn [[\"{f}\",0,{}]]", words[0], words[1], words[3])
    };
    events.iter().map(event).collect()
}

#[test]
fn a_clock_that_was_set_back_is_told_and_the_order_of_the_file_counts() {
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
        // Within an operation, between two, and of all clients.
        [30, 20, 40, 50, 60, 70],
        [30, 35, 40, 50, 20, 25],
        [30, 35, 40, 10, 12, 15],
    ];
    for times in times {
        for (seen, is_indexed, validity) in [
            ("4", false, Valid),
            ("4", true, Valid),
            // What client 0 did itself it has to see.
            ("null", false, Invalid),
            ("null", true, Invalid),
        ] {
            let events = events(seen);
            let events = events.each_ref().map(String::as_str);
            let places = (0..)
                .zip(times)
                .map(|(index, time)| (is_indexed.then_some(index), Some(time)));
            let places: Vec<Place> = places.collect();
            let transactions = as_transactions(&events);
            let transactions: Vec<&str> = transactions.iter().map(String::as_str).collect();
            for events in [&events[..], &transactions] {
                for (format, text) in in_every_format(events, &places).iter().enumerate() {
                    let answer = judged(text);
                    assert_eq!(
                        answer.finding.validity,
                        validity,
                        "{text}\n{}",
                        said(&answer)
                    );
                    let is_by_index = is_indexed && format != OURS;
                    let by = if is_by_index { ":index" } else { "the lines" };
                    let words = format!("): the order of {by} counts");
                    let notes = answer.notes.concat();
                    assert!(
                        notes.contains("'s clock was set back before line"),
                        "{notes}"
                    );
                    assert!(notes.contains(&words), "{notes}");
                }
            }
        }
    }
}

#[test]
fn where_a_clock_was_set_back_lines_that_may_be_in_another_order_decide_nothing() {
    let place = |time| (None, Some(time));
    // By the lines the read came after the write; nothing else tells.
    let stale = [30, 20, 40, 50].map(place);
    // The lines of one client after those of the other: its read was first by the clock.
    let first = [
        "1 invoke read null",
        "1 ok read null",
        "0 invoke write 4",
        "0 ok write 4",
        "0 invoke read null",
        "0 ok read 4",
    ];
    let apart = [900, 950, 10, 20, 15, 30].map(place);
    for (events, places, words) in [
        (
            &STALE[..],
            &stale[..],
            "undecided: invalid in the order of the lines",
        ),
        (&first, &apart, "undecided: valid in the order of the lines"),
    ] {
        let transactions = as_transactions(events);
        let transactions: Vec<&str> = transactions.iter().map(String::as_str).collect();
        for events in [events, &transactions] {
            for text in in_every_format(events, places) {
                let answer = judged(&text);
                assert_eq!(
                    answer.finding.validity,
                    Unknown,
                    "{text}\n{}",
                    said(&answer)
                );
                assert!(
                    answer.finding.summary.starts_with(words),
                    "{}",
                    answer.finding.summary
                );
            }
        }
        // Where no order between clients is asked for, none is in doubt.
        let sequential = answer_at(
            edn(events).replace("null", "nil").as_bytes(),
            None,
            Level::Sequential,
        );
        assert_eq!(sequential.finding.validity, Valid, "{}", said(&sequential));
    }
}

#[test]
fn what_needs_no_order_is_judged_whatever_a_clock_says() {
    for (events, validity) in [
        (
            [
                "0 invoke generate null",
                "0 ok generate 4",
                "0 invoke generate null",
                "0 ok generate 5",
            ],
            Valid,
        ),
        (
            [
                "0 invoke generate null",
                "0 ok generate 4",
                "0 invoke generate null",
                "0 ok generate 4",
            ],
            Invalid,
        ),
    ] {
        let places = [30, 20, 25, 10].map(|time| (None, Some(time)));
        for text in in_every_format(&events, &places) {
            assert_eq!(judged(&text).finding.validity, validity, "{text}");
        }
    }
}

/// Of which client: by name, or by a number that goes on.
const CLIENTS: [&str; 2] = ["reader", "7"];

#[test]
fn a_client_keeps_its_order_after_an_operation_of_unknown_outcome() {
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
            // What nobody knows the end of may happen later than what came next.
            (&["1", "5"], Valid),
            (&["5", "1"], Invalid),
            (&["1", "null"], Invalid),
        ] {
            let events = history(seen);
            let events: Vec<&str> = events.iter().map(String::as_str).collect();
            let transactions = as_transactions(&events);
            let transactions: Vec<&str> = transactions.iter().map(String::as_str).collect();
            // A clock that does not tell any of it apart, beside that of another client.
            let other = ["1 invoke read null", "1 ok read null"];
            let coarse = |events: &[&str]| {
                let places = [(None, Some(1)), (None, Some(1))].into_iter();
                let places = places.chain(events.iter().map(|_| (None, Some(2))));
                in_every_format(&[&other[..], events].concat(), &places.collect::<Vec<_>>())
            };
            for text in coarse(&events) {
                let answer = judged(&text);
                assert_eq!(
                    answer.finding.validity,
                    validity,
                    "{text}\n{}",
                    said(&answer)
                );
            }
            let fine: Vec<Place> = (1..)
                .zip(&events)
                .map(|(time, _)| (None, Some(time)))
                .collect();
            let session = Level::Isolation(transaction::Level::StrongSessionSerializable);
            for (events, model, level) in [
                (&events, ModelName::Register, Level::Sequential),
                (&transactions, ModelName::RwRegister, session),
            ] {
                for text in in_every_format(events, &fine) {
                    let answer = answer_at(text.as_bytes(), Some(model), level);
                    assert_eq!(
                        answer.finding.validity,
                        validity,
                        "{text}\n{}",
                        said(&answer)
                    );
                }
            }
        }
    }
}

#[test]
fn a_queue_that_is_drained_is_judged_in_the_order_of_time_whatever_that_of_the_lines() {
    let events = [
        "1 invoke enqueue 9",
        "1 ok enqueue 9",
        "0 invoke enqueue 1",
        "0 ok enqueue 1",
        "2 invoke drain null",
        "2 ok drain [1]",
    ];
    for (late, validity, words) in [
        (90, Unknown, "nobody drained it after them"),
        (10, Invalid, "never came out"),
    ] {
        let places = [late, late + 5, 20, 30, 50, 60].map(|time| (None, Some(time)));
        for text in in_every_format(&events, &places) {
            let answer = judged(&text);
            assert_eq!(
                answer.finding.validity,
                validity,
                "{text}\n{}",
                said(&answer)
            );
            assert!(said(&answer).contains(words), "{}", said(&answer));
        }
    }
}

#[test]
fn transactions_of_which_only_the_answers_are_there_have_no_order_in_time() {
    let cycle = "[{:type :ok, :value [[:append :x 1] [:r :y [1]]]}
                  {:type :ok, :value [[:append :x 2] [:append :y 1]]}
                  {:type :ok, :value [[:r :x [1 2]]]}]";
    let answer = judged(cycle);
    assert_eq!(answer.finding.validity, Invalid, "{}", said(&answer));
    assert_eq!(
        (answer.finding.anomalies[0].kind.as_str(), answer.events),
        ("G1c", 3)
    );
    assert!(
        said(&answer).contains("somebody's (append x 1"),
        "{}",
        said(&answer)
    );
    // Whoever stands before another need not have come before it, but for those of one client.
    for (second, validity) in [("", Valid), (":process 1, ", Invalid)] {
        let event = |steps: &str| format!("{{{second}:type :ok, :value [{steps}]}}\n");
        let text = event("[:r 1 [7]]") + &event("[:append 1 7]");
        let answer = judged(&text);
        assert_eq!(answer.finding.validity, validity, "{}", said(&answer));
        assert!(
            said(&answer).contains("no order in time"),
            "{}",
            said(&answer)
        );
    }
    let words = answer_error("{:type :ok, :f :read, :value 3}");
    assert!(words.contains("an answer without a :process"), "{words}");
}

fn answer_error(text: &str) -> String {
    let error = answer(text.as_bytes(), None, "").unwrap_err();
    error.to_string()
}

/// As whoever sorts a file by its times, and then by its types, has it.
#[test]
fn events_of_one_client_at_one_moment_may_stand_in_another_order() {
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
    let places = |times: [i64; 8]| times.map(|time| (None, Some(time)));
    for (seen, validity) in [("5", Valid), ("4", Invalid)] {
        let events = events(seen);
        let events = events.each_ref().map(String::as_str);
        let transactions = as_transactions(&events);
        let transactions: Vec<&str> = transactions.iter().map(String::as_str).collect();
        for events in [&events[..], &transactions] {
            for text in in_every_format(events, &places([1, 2, 2, 2, 2, 2, 3, 4])) {
                let answer = judged(&text);
                assert_eq!(
                    answer.finding.validity,
                    validity,
                    "{text}\n{}",
                    said(&answer)
                );
            }
            // At another moment nobody did that.
            for (times, words) in [
                (
                    [1, 2, 3, 4, 5, 5, 6, 7],
                    "process p0 invoked while its last operation was still",
                ),
                (
                    [1, 2, 2, 2, 5, 6, 7, 8],
                    "process p1 completed what it never invoked",
                ),
            ] {
                for text in in_every_format(events, &places(times)) {
                    let said = answer_error(&text);
                    assert!(said.contains(words), "{said}");
                }
            }
        }
    }
}
