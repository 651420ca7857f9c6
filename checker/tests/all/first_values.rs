//! What objects hold before the first operation: given, or told where it would explain a violation.

use std::io::Write;

use ordeal_checker::check::FileResult;
use ordeal_checker::check::{CheckOptions, Level, ModelName, check_file};
use ordeal_checker::transaction;
use ordeal_checker::verdict::Validity::{Invalid, Unknown, Valid};

use crate::history_file::{check_bytes as answer, edn, render as said};

/// A model, a first value, a history that needs it, and what would say so.
const FIRSTS: [(ModelName, &str, &str, &str); 10] = [
    (
        ModelName::Register,
        "0",
        "0 invoke read nil; 0 ok read 0; 0 invoke cas [0 3]; 0 ok cas [0 3]; \
         1 invoke read nil; 1 ok read 3",
        "a first value of 0 would explain it: --initial 0",
    ),
    (
        ModelName::Kv,
        "abc",
        "0 invoke append \"d\"; 0 ok append \"d\"; 0 invoke get nil; 0 ok get \"abcd\"",
        "--initial '\"abc\"'",
    ),
    (
        ModelName::Set,
        "[7 8]",
        "0 invoke add 1; 0 ok add 1; 1 invoke read nil; 1 ok read [1 7 8]",
        "--initial '[7,8]'",
    ),
    (
        ModelName::Queue,
        "[7 8]",
        "0 invoke enqueue 1; 0 ok enqueue 1; 0 invoke dequeue nil; 0 ok dequeue 7; \
         0 invoke dequeue nil; 0 ok dequeue 8; 0 invoke dequeue nil; 0 ok dequeue 1",
        "--initial '[7,8]'",
    ),
    (
        ModelName::Stack,
        "[8 7]",
        "0 invoke pop nil; 0 ok pop 7; 0 invoke push 1; 0 ok push 1; 0 invoke pop nil; \
         0 ok pop 1; 0 invoke pop nil; 0 ok pop 8",
        "--initial '[8,7]'",
    ),
    (
        ModelName::Counter,
        "-5",
        "0 invoke add 1; 0 ok add 1; 1 invoke read nil; 1 ok read -4",
        "a first value of -5 would explain it: --initial -5",
    ),
    (
        ModelName::Mutex,
        "true",
        "4 invoke release nil; 4 ok release nil; 1 invoke acquire nil; 1 ok acquire nil",
        "--initial true",
    ),
    (
        ModelName::OwnerAwareMutex,
        "4",
        "4 invoke release nil; 4 ok release nil; 1 invoke acquire nil; 1 ok acquire nil",
        "--initial 4",
    ),
    (
        ModelName::FencedLock,
        "[4 32]",
        "4 invoke release nil; 4 ok release nil; 1 invoke acquire nil; 1 ok acquire 33",
        "--initial '[4,32]'",
    ),
    (
        ModelName::Registers,
        "{1 0, 2 9}",
        "0 invoke txn [[:r 1 nil] [:r 2 nil]]; 0 ok txn [[:r 1 0] [:r 2 9]]; \
         0 invoke txn [[:w 1 5]]; 0 ok txn [[:w 1 5]]; 0 invoke txn [[:r 1 nil]]; \
         0 ok txn [[:r 1 5]]",
        "--initial '{\"1\":0,\"2\":9}'",
    ),
];

#[test]
fn every_object_may_begin_with_a_value_and_the_answer_says_where_one_would_explain_it() {
    for (model, initial, history, words) in FIRSTS {
        let events: Vec<&str> = history.split("; ").map(str::trim).collect();
        let text = edn(&events);
        let judged = |initial| answer(text.as_bytes(), Some(model), initial).unwrap();
        let without = judged("");
        assert_eq!(without.finding.validity, Invalid, "{model}");
        let summary = &without.finding.details.to_string();
        assert!(summary.contains(words), "{model}: {summary}");
        let given = judged(initial);
        assert_eq!(given.finding.validity, Valid, "{model}: {}", said(&given));
        let count = events.len() / 2;
        let summary = given.finding.details.to_string();
        assert!(
            summary.starts_with(&count.to_string()),
            "{model}: {summary}"
        );
        // A register may hold anything.
        if model != ModelName::Register {
            let wrong = if model == ModelName::Mutex {
                "[4]"
            } else {
                "true"
            };
            let wrong = answer(text.as_bytes(), Some(model), wrong).unwrap_err();
            assert!(wrong.to_string().contains("begin"), "{model}: {wrong}");
        }
    }
}

#[test]
fn first_values_may_be_given_by_key() {
    let text = edn(&[
        "0 invoke read [:x nil]",
        "0 ok read [:x 0]",
        "0 invoke read [12 nil]",
        "0 ok read [12 1]",
        "0 invoke read [:y nil]",
        "0 ok read [:y nil]",
    ]);
    let judged = |initial| answer(text.as_bytes(), None, initial).unwrap();
    let summary = judged("").finding.details.to_string();
    assert!(
        summary.contains("--initial '{\"12\":1,\"x\":0}'"),
        "{summary}"
    );
    assert_eq!(judged("{12 1, x 0}").finding.validity, Valid);
    assert_eq!(judged("{\"12\": 1, \"x\": 0}").finding.validity, Valid);
    assert_eq!(judged("{12 1}").finding.validity, Invalid);
    assert_eq!(judged("0").finding.validity, Invalid);
    let stranger = judged("{12 1, x 0, z 4}");
    assert_eq!(
        Vec::from_iter(stranger.notes.iter().map(ToString::to_string)),
        ["--initial names what no operation is on: z"]
    );
}

#[test]
fn what_an_object_began_with_is_told_as_such() {
    let text = edn(&["0 invoke read nil", "0 ok read 3"]);
    let answer = answer(text.as_bytes(), None, "0").unwrap();
    let told = said(&answer);
    assert_eq!(answer.finding.validity, Invalid);
    assert!(
        told.contains("the history is not linearizable (1 operation)"),
        "{told}"
    );
    assert!(!told.contains("would explain it: --initial"), "{told}");
    let stale = edn(&["0 invoke read nil", "0 ok read nil"]);
    let stale = said(&self::answer(stale.as_bytes(), None, "0").unwrap());
    assert!(
        stale.contains("the first write 0 (before all others)"),
        "{stale}"
    );
}

/// Of transactions, at that level.
fn at(level: Level, text: &str, initial: &str) -> FileResult {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(text.as_bytes()).unwrap();
    let mut question = CheckOptions::default();
    question.level = Some(level);
    if !initial.is_empty() {
        question.initial = initial.parse().unwrap();
    }
    check_file(file.path(), &question).unwrap()
}

/// That only reads tell what was there at first.
const CONDITION: &str = "held at first what was read and nobody had written";

#[test]
fn transactions_begin_with_what_is_said_or_else_registers_with_what_is_read_first() {
    let register = [
        "0 invoke txn [[:r x nil]]",
        "0 ok txn [[:r x 7]]",
        "0 invoke txn [[:w x 8]]",
        "0 ok txn [[:w x 8]]",
    ];
    let list = [
        "0 invoke txn [[:r x nil]]",
        "0 ok txn [[:r x [7]]]",
        "0 invoke txn [[:append x 8]]",
        "0 ok txn [[:append x 8]]",
    ];
    let isolation = Level::ALL.iter().map(|(_, level)| *level);
    let isolation = isolation.filter(|level| matches!(level, Level::Isolation(_)));
    for level in isolation {
        let unsaid = at(level, &edn(&register), "");
        assert_eq!(unsaid.finding.validity, Valid, "{level}");
        assert!(
            said(&unsaid).contains(CONDITION),
            "{level}: {}",
            said(&unsaid)
        );
        for (text, right, wrong) in [
            (edn(&register), ["7", "{x 7}"], ["nil", "0", "{x 0}"]),
            (edn(&list), ["[7]", "{x [7]}"], ["", "nil", "[7 9]"]),
        ] {
            for initial in right {
                let given = at(level, &text, initial);
                assert_eq!(given.finding.validity, Valid, "{level} {initial}");
                assert!(
                    !said(&given).contains(CONDITION),
                    "{level}: {}",
                    said(&given)
                );
            }
            for initial in wrong {
                let given = at(level, &text, initial);
                assert_eq!(given.finding.validity, Invalid, "{level} {initial}");
                assert_eq!(given.finding.anomalies[0].kind, "garbage-read");
            }
        }
    }
    let [given, stranger] = ["8", "{x 7, y 1}"]
        .map(|initial| answer(edn(&register).as_bytes(), None, initial).unwrap());
    // What was there at first may be written again.
    assert_eq!(given.finding.validity, Invalid);
    assert_eq!(given.finding.anomalies[0].kind, "garbage-read");
    let read_again = register.map(|line| line.replace("r x 7", "r x 8"));
    let read_again = read_again.each_ref().map(String::as_str);
    let given = answer(edn(&read_again).as_bytes(), None, "8").unwrap();
    assert_eq!(given.finding.validity, Valid, "{}", said(&given));
    assert_eq!(
        Vec::from_iter(stranger.notes.iter().map(ToString::to_string)),
        ["--initial names what no operation is on: y"]
    );
}

#[test]
fn a_list_that_an_excerpt_only_reads_holds_what_is_read() {
    let whole = |steps: &str| {
        edn(&[
            &format!("0 invoke txn {steps}"),
            &format!("0 ok txn {steps}"),
        ])
    };
    let excerpt = |steps: &str| whole(steps).replace(":process 0, ", "");
    let steps = "[[:append x 8] [:r y [2 5]]]";
    for (_, level) in transaction::Level::ALL {
        let level = Level::Isolation(level);
        let answer = at(level, &excerpt(steps), "");
        assert_eq!(answer.finding.validity, Valid, "{}", said(&answer));
        assert!(said(&answer).contains(CONDITION), "{}", said(&answer));
        for (text, initial) in [
            (whole(steps), ""),
            (excerpt(steps), "nil"),
            (excerpt(steps) + &excerpt("[[:r y [2]]]"), ""),
            (excerpt(steps) + &excerpt("[[:append y 6]]"), ""),
        ] {
            let finding = at(level, &text, initial).finding;
            assert_eq!(finding.validity, Invalid, "{level}: {text}");
            assert_eq!(finding.anomalies[0].kind, "garbage-read");
        }
    }
}

/// Where reads need not be of one moment, a later one may tell it alone.
#[test]
fn what_a_second_read_tells_of_first_values_is_a_condition_too() {
    let text = edn(&[
        "0 invoke txn [[:w x 1]]",
        "0 ok txn [[:w x 1]]",
        "1 invoke txn [[:r x nil] [:r x nil]]",
        "1 ok txn [[:r x 1] [:r x 7]]",
    ]);
    let committed = Level::Isolation(transaction::Level::ReadCommitted);
    let answer = at(committed, &text, "");
    assert_eq!(answer.finding.validity, Valid, "{}", said(&answer));
    assert!(said(&answer).contains(CONDITION), "{}", said(&answer));
    assert_eq!(at(committed, &text, "nil").finding.validity, Invalid);
}

#[test]
fn a_row_that_was_there_at_first_and_was_overwritten_does_not_come_back() {
    let text = edn(&[
        "0 invoke txn [[:r 1 nil]]",
        "0 ok txn [[:r 1 0]]",
        "1 invoke txn [[:w 1 2]]",
        "1 ok txn [[:w 1 2]]",
        "1 invoke txn [[:r 1 nil]]",
        "1 ok txn [[:r 1 0]]",
    ]);
    let answer = answer(text.as_bytes(), None, "").unwrap();
    assert_eq!(answer.finding.validity, Invalid);
    let words = "T1 read 1 as 0, which nobody wrote and which was there at first";
    assert!(said(&answer).contains(words), "{}", said(&answer));
}

#[test]
fn what_is_checked_without_an_order_begins_with_a_value_where_it_can() {
    let judged = |model, initial, events: &[&str]| {
        answer(edn(events).as_bytes(), Some(model), initial).map_err(|error| error.to_string())
    };
    let queue = |initial| {
        let events = [
            "0 invoke enqueue 1",
            "0 ok enqueue 1",
            "0 invoke drain nil",
            "0 ok drain [1 7]",
        ];
        judged(ModelName::TotalQueue, initial, &events).unwrap()
    };
    assert_eq!(queue("").finding.validity, Invalid);
    assert_eq!(queue("[7]").finding.validity, Valid);
    let lost = queue("[7 \"b\"]");
    assert_eq!(lost.finding.validity, Invalid);
    assert!(said(&lost).contains("\"b\" was in at first, and it never came out"));
    let fork = |initial| {
        let events = [
            "0 invoke txn [[:w 1 1]]",
            "0 ok txn [[:w 1 1]]",
            "0 invoke txn [[:r 1 nil] [:r 2 nil]]",
            "0 ok txn [[:r 1 1] [:r 2 0]]",
            "1 invoke txn [[:r 1 nil] [:r 2 nil]]",
            "1 ok txn [[:r 1 0] [:r 2 0]]",
        ];
        judged(ModelName::LongFork, initial, &events)
            .unwrap()
            .finding
    };
    assert_eq!(fork("").validity, Unknown, "{:?}", fork(""));
    assert_eq!(fork("0").validity, Valid, "{:?}", fork("0"));
    let ids = judged(
        ModelName::UniqueIds,
        "5",
        &["0 invoke generate nil", "0 ok generate 5"],
    );
    let words = "judged as unique-ids, which gives ids, of which there are none at first";
    assert!(ids.unwrap_err().contains(words));
}

/// What a model has at first, in the words in which people say that there is nothing.
#[test]
fn nothing_may_be_said_to_be_there_at_first_of_every_model() {
    for (name, model) in ModelName::ALL {
        let events = match model {
            ModelName::Register => ["0 invoke read nil", "0 ok read nil"],
            ModelName::VersionedRegister => ["0 invoke read nil", "0 ok read [nil nil]"],
            ModelName::Kv => ["0 invoke get nil", "0 ok get nil"],
            ModelName::Set => ["0 invoke read nil", "0 ok read #{}"],
            ModelName::Counter => ["0 invoke read nil", "0 ok read 0"],
            ModelName::Queue => ["0 invoke dequeue nil", "0 ok dequeue nil"],
            ModelName::Stack => ["0 invoke pop nil", "0 ok pop nil"],
            ModelName::TotalQueue => ["0 invoke drain nil", "0 ok drain []"],
            ModelName::Bank | ModelName::OverdraftBank => {
                ["0 invoke read nil", "0 ok read {0 10, 1 10}"]
            }
            ModelName::UniqueIds => ["0 invoke generate nil", "0 ok generate 5"],
            ModelName::FencedLock => ["0 invoke acquire nil", "0 ok acquire 5"],
            ModelName::Mutex | ModelName::OwnerAwareMutex | ModelName::ReentrantLock => {
                ["0 invoke acquire nil", "0 ok acquire nil"]
            }
            ModelName::ListAppend => ["0 invoke txn [[:r 1 nil]]", "0 ok txn [[:r 1 []]]"],
            _ => [
                "0 invoke txn [[:r 1 nil] [:r 2 nil]]",
                "0 ok txn [[:r 1 nil] [:r 2 nil]]",
            ],
        };
        let text = edn(&events);
        let judged = |initial| {
            let answer = answer(text.as_bytes(), Some(*model), initial);
            let answer = answer.unwrap_or_else(|error| panic!("{name} {initial}: {error}"));
            (answer.finding.validity, answer.finding.details.to_string())
        };
        let unsaid = judged("");
        assert_ne!(unsaid.0, Invalid, "{name}: {}", unsaid.1);
        let empty = match model {
            ModelName::Kv => "\"\"",
            ModelName::Counter => "0",
            ModelName::Mutex => "false",
            ModelName::Set
            | ModelName::Queue
            | ModelName::Stack
            | ModelName::TotalQueue
            | ModelName::UniqueIds
            | ModelName::ListAppend => "[]",
            _ => "nil",
        };
        for initial in ["nil", "{}", empty] {
            assert_eq!(judged(initial), unsaid, "{name} {initial}");
        }
    }
}

#[test]
fn each_of_several_queues_may_begin_with_something_else() {
    let event = |kind: &str, key: &str, f: &str, value: &str| {
        format!("{{:process 0, :type :{kind}, :f :{f}, :key {key}, :value {value}}}\n")
    };
    let drained = |key: &str, seen: &str| {
        event("invoke", key, "drain", "nil") + &event("ok", key, "drain", seen)
    };
    let text = drained(":a", "[1]") + &drained(":b", "[2]");
    let judged = |initial| answer(text.as_bytes(), Some(ModelName::TotalQueue), initial).unwrap();
    assert_eq!(judged("{a [1], b [2]}").finding.validity, Valid);
    assert_eq!(judged("{a [1]}").finding.validity, Invalid);
    assert_eq!(
        Vec::from_iter(
            judged("{a [1], c [2]}")
                .notes
                .iter()
                .map(ToString::to_string)
        ),
        ["--initial names what no operation is on: c"]
    );
    let wrong = answer(text.as_bytes(), Some(ModelName::TotalQueue), "{a 1}").unwrap_err();
    assert!(
        wrong
            .to_string()
            .contains("begins with a list of what is in it"),
        "{wrong}"
    );
}

/// A map says first values by key, and may be a value itself.
#[test]
fn a_first_value_that_is_a_map_is_told_as_it_can_be_given() {
    for (key, told) in [
        ("", r#"{"":{"name":"x"}}"#),
        (", :key 7", r#"{"7":{"name":"x"}}"#),
    ] {
        let text = format!(
            "{{:process 0, :type :invoke, :f :read, :value nil{key}}}\n\
             {{:process 0, :type :ok, :f :read, :value {{:name \"x\"}}{key}}}\n"
        );
        let judged = answer(text.as_bytes(), None, "").unwrap();
        assert_eq!(judged.finding.validity, Invalid);
        let words = format!("would explain it: --initial '{told}'");
        assert!(
            judged.finding.details.to_string().ends_with(&words),
            "{}",
            said(&judged)
        );
        let again = answer(text.as_bytes(), None, told).unwrap();
        assert_eq!(again.finding.validity, Valid, "{}", said(&again));
        assert!(again.notes.is_empty(), "{:?}", again.notes);
    }
}
