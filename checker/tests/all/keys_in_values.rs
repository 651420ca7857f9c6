//! Tests that every model treats `[key value]`, as Jepsen's `independent` writes it, like a
//! separate key field.

use ordeal_checker::check::ModelName;
use ordeal_checker::finding::Validity;
use ordeal_checker::format::{EdnLines, Format, events};

use crate::history_file::{
    check_bytes, check_text, error_message, invalid_line, rejection, render, script,
};

/// A model, a valid history and an invalid one. Each operation is `function|argument|result`.
const HISTORIES: [(ModelName, &str, &str); 19] = [
    (
        ModelName::Register,
        "write|1|1; cas|[1 2]|[1 2]; read|nil|2",
        "write|1|1; cas|[1 2]|[1 2]; read|nil|1",
    ),
    (
        ModelName::VersionedRegister,
        "write|[nil 3]|[1 3]; cas|[nil [3 4]]|[2 [3 4]]; read|[nil nil]|[2 4]",
        "write|[nil 3]|[1 3]; cas|[nil [3 4]]|[3 [3 4]]; read|[nil nil]|[2 4]",
    ),
    (
        ModelName::Kv,
        r#"put|"a"|nil; append|"b"|"b"; get|nil|"ab""#,
        r#"put|"a"|nil; append|"b"|"b"; get|nil|"a""#,
    ),
    (
        ModelName::Set,
        "add|1|1; add|2|nil; contains|1|true; read|nil|#{1 2}",
        "add|1|1; add|2|nil; contains|1|true; read|nil|#{1}",
    ),
    (
        ModelName::Counter,
        "add|1|1; add|2|nil; read|nil|3",
        "add|1|1; add|2|nil; read|nil|2",
    ),
    (
        ModelName::Queue,
        "enqueue|1|1; enqueue|2|nil; dequeue|nil|1",
        "enqueue|1|1; enqueue|2|nil; dequeue|nil|2",
    ),
    (
        ModelName::Stack,
        "push|1|1; push|2|nil; pop|nil|2",
        "push|1|1; push|2|nil; pop|nil|1",
    ),
    (
        ModelName::TotalQueue,
        "enqueue|5|5; enqueue|6|6; dequeue|nil|6; drain|nil|[5]",
        "enqueue|5|5; enqueue|6|6; dequeue|nil|6; drain|nil|[]",
    ),
    (
        ModelName::Mutex,
        "acquire|nil|nil; release|nil|nil; acquire|nil|nil",
        "acquire|nil|nil; acquire|nil|nil",
    ),
    (
        ModelName::OwnerAwareMutex,
        "acquire|nil|nil; release|nil|nil; acquire|nil|nil",
        "acquire|nil|nil; acquire|nil|nil",
    ),
    (
        ModelName::ReentrantLock,
        "acquire|nil|nil; acquire|nil|nil; release|nil|nil",
        "acquire|nil|nil; release|nil|nil; release|nil|nil",
    ),
    (
        ModelName::FencedLock,
        "acquire|nil|5; release|nil|nil; acquire|nil|6",
        "acquire|nil|5; release|nil|nil; acquire|nil|4",
    ),
    (
        ModelName::Bank,
        "read|nil|{1 10, 2 0}; transfer|{:from 1, :to 2, :amount 3}|nil; read|nil|{1 7, 2 3}",
        "read|nil|{1 10, 2 0}; transfer|{:from 1, :to 2, :amount 3}|nil; read|nil|{1 7, 2 0}",
    ),
    (
        ModelName::UniqueIds,
        "generate|nil|[1 2]; generate|nil|[1 3]",
        "generate|nil|[1 2]; generate|nil|[1 2]",
    ),
    (
        ModelName::ListAppend,
        "txn|[[:append 1 5]]|[[:append 1 5]]; txn|[[:r 1 nil]]|[[:r 1 [5]]]",
        "txn|[[:append 1 5]]|nil; txn|[[:r 1 nil]]|[[:r 1 []]]",
    ),
    (
        ModelName::RwRegister,
        "txn|[[:w :x 5]]|nil; txn|[[:r :x nil] [:w :y 6]]|[[:r :x 5] [:w :y 6]]",
        "txn|[[:w :x 5]]|nil; txn|[[:r :x nil] [:w :y 6]]|[[:r :x nil] [:w :y 6]]",
    ),
    (
        ModelName::Registers,
        "txn|[[:w 1 5]]|nil; txn|[[:r 1 nil]]|[[:r 1 5]]",
        "txn|[[:w 1 5]]|nil; txn|[[:r 1 nil]]|[[:r 1 nil]]",
    ),
    (
        ModelName::LongFork,
        "txn|[[:w 1 5]]|nil; txn|[[:r 1 nil] [:r 2 nil]]|[[:r 1 5] [:r 2 nil]]; \
         txn|[[:w 2 5]]|nil; txn|[[:r 2 nil] [:r 1 nil]]|[[:r 2 5] [:r 1 5]]",
        "txn|[[:w 1 5]]|nil; txn|[[:r 1 nil] [:r 2 nil]]|[[:r 1 5] [:r 2 nil]]; \
         txn|[[:w 2 5]]|nil; txn|[[:r 2 nil] [:r 1 nil]]|[[:r 2 5] [:r 1 nil]]",
    ),
    // Values that are not integers.
    (
        ModelName::Queue,
        r#"enqueue|"a"|nil; enqueue|[1 2]|nil; dequeue|nil|"a"; dequeue|nil|[1 2]"#,
        r#"enqueue|"a"|nil; enqueue|[1 2]|nil; dequeue|nil|[1 2]; dequeue|nil|"a""#,
    ),
];

#[derive(Clone, Copy, Debug)]
enum KeyPlace {
    None,
    Field(u8),
    Value(u8),
}

fn file(history: &str, place: KeyPlace) -> String {
    let event = |kind: &str, f: &str, value: &str| {
        let value = match place {
            KeyPlace::None => format!(":value {value}"),
            KeyPlace::Field(key) => format!(":value {value}, :key {key}"),
            KeyPlace::Value(key) => format!(":value [{key} {value}]"),
        };
        format!("{{:process 0, :type :{kind}, :f :{f}, {value}}}\n")
    };
    let steps = history.split("; ").map(|step| {
        let [f, requested, completed] = step.split('|').collect::<Vec<_>>().try_into().unwrap();
        event("invoke", f, requested) + &event("ok", f, completed)
    });
    steps.collect()
}

fn exported(text: &str) -> String {
    let all = events(std::io::Cursor::new(text.to_owned()), Format::Edn);
    let all: Vec<_> = all.map(|line| line.unwrap().1).collect();
    let mut lines = EdnLines::with_lookahead(&all);
    all.iter().map(|event| lines.line(event) + "\n").collect()
}

#[test]
fn every_model_accepts_a_key_in_the_value() {
    for (model, valid, invalid) in HISTORIES {
        for (history, validity) in [(valid, Validity::Valid), (invalid, Validity::Invalid)] {
            let alone = check_bytes(file(history, KeyPlace::None).as_bytes(), None, "").unwrap();
            for place in [KeyPlace::None, KeyPlace::Field(1), KeyPlace::Value(1)] {
                let text = file(history, place);
                for text in [exported(&text), text] {
                    let check = |model| {
                        let result = check_bytes(text.as_bytes(), model, "");
                        result.unwrap_or_else(|error| panic!("{model:?}: {error}\n{text}"))
                    };
                    let requested = check(Some(model));
                    let output = render(&requested);
                    assert_eq!(
                        requested.finding.validity, validity,
                        "{model}: {output}\n{text}"
                    );
                    let guessed = check(None);
                    assert_eq!(guessed.model, alone.model, "{place:?}:\n{text}");
                }
            }
        }
    }
}

/// The same ID under one key would be a duplicate.
#[test]
fn different_keys_in_values_are_different_objects() {
    let text = file("generate|nil|5", KeyPlace::Value(1))
        + &file("generate|nil|5", KeyPlace::Value(2))
        + &file("generate|nil|6", KeyPlace::Value(2));
    let result = check_text(&text);
    assert_eq!(result.finding.validity, Validity::Valid, "{result:?}");
}

#[test]
fn transactions_under_different_keys_share_no_objects() {
    let write = |f: &str| format!("txn|[[:{f} :x 1]]|nil");
    let read = "txn|[[:r :x nil]]|[[:r :x nil]]";
    for f in ["append", "w"] {
        for place in [KeyPlace::Field, KeyPlace::Value] {
            let one = file(&write(f), place(1));
            let other = check_bytes((one.clone() + &file(read, place(2))).as_bytes(), None, "");
            assert_eq!(other.unwrap().finding.validity, Validity::Valid, "{one}");
            let same = check_bytes((one + &file(read, place(1))).as_bytes(), None, "").unwrap();
            assert_eq!(same.finding.validity, Validity::Invalid);
            assert!(render(&same).contains("1/x"), "{}", render(&same));
        }
    }
}

#[test]
fn completion_with_another_key_is_rejected() {
    let mut messages = String::new();
    for (f, requested, completed) in [
        ("dequeue", "[1 nil]", "[2 5]"),
        ("drain", "[1 nil]", "[2 [5]]"),
        ("generate", "[1 nil]", "[2 5]"),
        ("read", "[1 nil]", "[2 5]"),
    ] {
        let text = script(&format!("0 {f} {requested} → {completed}"));
        let error = rejection(&text);
        assert_eq!(invalid_line(&error), 2, "{error}");
        messages += &format!("{f} => {}\n", error_message(&error));
    }
    insta::assert_snapshot!(messages);
}
