//! Test support: a notation for tables of short histories and their expected results.
//!
//! ```text
//! # A comment.
//! given --model set; --initial [7]; 0 add 1 → 1
//! 1 read nil → [1 7] => valid
//! 1 read nil → [7] => invalid; anomalies/0/lines = [3, 1]
//! 1 pop nil → 7 => error on line 3
//! ```
//!
//! A row has options and events, in the notation of [`script`], and continues on the next line
//! after a semicolon. `given` sets the start of the following rows. The options are `--model`,
//! `--level`, `--initial`, and `--detects` for a model that must be detected.
//!
//! The result may be followed by fields of the finding, as JSON pointers. There are three more:
//! `anomaly` has the details of the first anomaly, `hint` is the suggested initial value, and
//! `notes` is the number of notes.

use ordeal_checker::check::{CheckOptions, ModelName};
use serde_json::{Value, json};

use crate::history_file::{check_with, invalid_line, script};

/// A row of a table.
#[derive(Default)]
pub(crate) struct Case {
    pub(crate) options: CheckOptions,
    detects: Option<ModelName>,
    /// The history, in EDN.
    pub(crate) text: String,
    pub(crate) result: String,
    fields: Vec<(String, Value)>,
}

pub(crate) fn model_named(name: &str) -> ModelName {
    ModelName::ALL.iter().find(|it| it.0 == name).expect(name).1
}

fn parse(row: &str) -> Case {
    let (input, expected) = row.split_once(" => ").expect(row);
    let mut case = Case::default();
    for item in input.split("; ").filter(|item| !item.is_empty()) {
        match item.split_once(' ').expect(row) {
            ("--model", name) => case.options.model = Some(model_named(name)),
            ("--detects", name) => case.detects = Some(model_named(name)),
            ("--level", name) => case.options.level = Some(name.parse().unwrap()),
            ("--initial", value) => case.options.initial = value.parse().unwrap(),
            _ => case.text += &script(item),
        }
    }
    for item in expected.split("; ") {
        match item.split_once(" = ") {
            Some((at, value)) => case
                .fields
                .push((format!("/{at}"), value.parse().expect(row))),
            None => item.clone_into(&mut case.result),
        }
    }
    case
}

/// Parses the rows of `table`.
pub(crate) fn cases(table: &str) -> Vec<Case> {
    let lines = table.lines().map(str::trim);
    let lines = Vec::from_iter(lines.filter(|line| !line.is_empty() && !line.starts_with('#')));
    let (mut given, mut cases) = (String::new(), Vec::new());
    for row in lines.join("\n").replace(";\n", "; ").lines() {
        match row.strip_prefix("given ") {
            Some(start) => given = format!("{start}; "),
            None => cases.push(parse(&format!("{given}{row}"))),
        }
    }
    cases
}

/// Asserts that each history in `table` has its expected result.
#[track_caller]
pub(crate) fn assert_cases(table: &str) {
    for case in cases(table) {
        let context = format!("{:?}\n{}", case.options, case.text);
        let result = match check_with(case.text.as_bytes(), &case.options) {
            Ok(result) => result,
            Err(error) => {
                let actual = format!("error on line {}", invalid_line(&error));
                assert_eq!(actual, case.result, "{context}{error}");
                continue;
            }
        };
        let mut finding = json!(result.finding);
        finding["anomaly"] = finding["anomalies"][0]["details"].clone();
        finding["hint"] = finding["details"]["initial_hint"]["value"].clone();
        finding["notes"] = json!(result.notes.len());
        let context = format!("{context}{finding:#}");
        assert_eq!(finding["validity"], case.result, "{context}");
        let model = case.detects.unwrap_or(result.model);
        assert_eq!(result.model, model, "{context}");
        for (pointer, expected) in &case.fields {
            let actual = finding.pointer(pointer).unwrap_or(&Value::Null);
            assert_eq!(actual, expected, "{pointer}: {context}");
        }
    }
}

/// Valid and invalid histories of the models.
pub(crate) const SAMPLES: &str = r#"
    given --model register; 1 write 3 → 3
    2 invoke cas [3 4]; 3 read nil → 4; 2 info cas nil; 4 cas [9 8] → false => valid
    1 cas [3 2] → [3 2]; 1 read nil → 3 => invalid
    2 read nil → nil => invalid
    given --model versioned-register; 0 write [nil 3] → [1 3]
    0 cas [nil [3 4]] → [2 [3 4]]; 0 read [nil nil] → [2 4] => valid
    0 cas [nil [3 4]] → [3 [3 4]]; 0 read [nil nil] → [2 4] => invalid
    given --model kv; 1 put "a\"b" → nil
    2 invoke append "\u0007é\\"; 2 info append nil; 3 get nil → "a\"b\u0007é\\" => valid
    1 append "x" → "x"; 3 get nil → "a\"b" => invalid
    given --model set; 1 add 5 → 5; 1 add 2 → nil; 1 contains 5 → true
    2 invoke remove 5; 2 fail remove nil; 3 read-set nil → [2 5]; 3 contains 6 → false => valid
    3 read nil → #{5} => invalid
    given --model counter; 1 add 1 → 1; 1 add 2 → nil
    2 invoke add -1; 2 info add nil; 3 read nil → 2 => valid
    3 read nil → 2 => invalid
    given --model queue; 1 enqueue 1 → 1; 1 enqueue 2 → nil
    2 dequeue nil → 1; 2 dequeue nil → 2; 2 dequeue nil → nil => valid
    2 dequeue nil → 2 => invalid
    2 dequeue nil → nil => invalid
    given --model queue; 1 enqueue "a" → nil; 1 enqueue [1 2] → nil
    1 dequeue nil → "a"; 1 dequeue nil → [1 2] => valid
    1 dequeue nil → [1 2]; 1 dequeue nil → "a" => invalid
    given --model stack; 1 push 1 → 1; 1 push 2 → nil
    2 pop nil → 2 => valid
    2 pop nil → 1 => invalid
    given --model total-queue; 0 enqueue 5 → 5; 0 enqueue 6 → 6; 0 dequeue nil → 6
    0 drain nil → [5] => valid
    0 drain nil → [] => invalid
    given 1 acquire nil → nil
    --model mutex; 1 release nil → nil; 1 acquire nil → nil => valid
    --model mutex; 1 acquire nil → nil => invalid
    --model owner-aware-mutex; 1 release nil → nil; 2 acquire nil → nil => valid
    --model owner-aware-mutex; 1 acquire nil → nil => invalid
    --model owner-aware-mutex; 2 acquire nil → nil => invalid
    --model reentrant-lock; 1 acquire nil → nil; 1 release nil → nil => valid
    --model reentrant-lock; 1 release nil → nil; 1 release nil → nil => invalid
    given --model fenced-lock; 1 acquire nil → 3; 1 release nil → nil
    2 acquire nil → 4 => valid
    2 acquire nil → 3 => invalid
    given --model bank; 0 read nil → {1 10, 2 0}; 0 transfer {:from 1, :to 2, :amount 3} → nil
    0 read nil → {1 7, 2 3} => valid
    0 read nil → {1 7, 2 0} => invalid
    given --model unique-ids; 0 generate nil → [1 2]
    0 generate nil → [1 3] => valid
    0 generate nil → [1 2] => invalid
    given --model list-append
    1 txn [[:append 1 5]] → [[:append 1 5]]; 2 txn [[:r 1 nil]] → [[:r 1 [5]]] => valid
    1 txn [[:append :x 5]] → nil; 2 txn [[:r :x nil]] → [[:r :x []]] => invalid
    given --model rw-register; 1 txn [[:w :x 5]] → nil
    2 txn [[:r :x nil] [:w :y 6]] → [[:r :x 5] [:w :y 6]] => valid
    1 txn [[:r :x nil] [:w :y 6]] → [[:r :x nil] [:w :y 6]] => invalid
    1 txn [[:w :x 1] [:r :x nil]] → [[:w :x 1] [:r :x 7]] => invalid
    given --model registers; 1 txn [[:w 1 5]] → nil
    2 txn [[:r 1 nil] [:r 2 nil] [:w 1 5]] → [[:r 1 5] [:r 2 nil] [:w 1 5]] => valid
    2 txn [[:r 1 nil]] → [[:r 1 nil]] => invalid
    given --model long-fork; 0 txn [[:w 1 5]] → nil;
        0 txn [[:r 1 nil] [:r 2 nil]] → [[:r 1 5] [:r 2 nil]]; 0 txn [[:w 2 5]] → nil
    0 txn [[:r 2 nil] [:r 1 nil]] → [[:r 2 5] [:r 1 5]] => valid
    0 txn [[:r 2 nil] [:r 1 nil]] → [[:r 2 5] [:r 1 nil]] => invalid"#;
