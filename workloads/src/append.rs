//! Transactions append to lists and read them: a list tells in which order its elements came, so
//! that every anomaly of isolation shows, and every lost write.

use crate::check::Axis;
use crate::durability::lists::list_durability;
use crate::model_check::model_checker;
use crate::observable_write;
use crate::operation::Key;
use crate::request::{Request, read, transaction};
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};
use crate::steps::{self, TransactionLoad, line};
use crate::window::FREE;
use ordeal_checker::judge::ModelName;
use serde_json::{Value, json};

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "append",
    summary: "transactions append to lists and read them; strictly serializable, is any lost?",
    functions: "txn of append and r",
    requests: &[steps::form(
        r#"[["append",3,17],["r",4,null]]"#,
        "the same steps, done all at once or not at all: `[[\"append\",3,17],[\"r\",4,[9,12]]]`. \
         `r` reads what is there, its own transaction's steps included: a list, or `null` where \
         nothing was appended",
    )],
    share: Share::Always(2),
    detects: DetectionAxes::INCONSISTENT,
    manual: Manual {
        clients: "append to lists and read them, in transactions",
        promise: "strictly serializable",
        text: "Transactions of one to four steps: `append` puts an element at the end of a list, \
               `r` reads the whole list. They are strictly serializable, and every acknowledged \
               element is there at the end. A list tells in which order its elements came, so that \
               no anomaly can hide.",
        right: || {
            vec![
                line(1, json!([["append", 1, 5]]), ""),
                line(2, json!([["r", 1, [5]]]), "final"),
            ]
        },
        fault: "The second transaction did not see the first one, which was over.",
        wrong: || {
            vec![
                line(1, json!([["append", 1, 5]]), ""),
                line(2, json!([["append", 1, 6], ["r", 1, [6]]]), ""),
                line(3, json!([["r", 1, [6]]]), "final"),
            ]
        },
    },
    checks: &[
        (Axis::Consistency, || {
            model_checker(ModelName::ListAppend, None)
        }),
        (Axis::Durability, list_durability),
    ],
    build: |windows| {
        Box::new(TransactionLoad {
            windows,
            write: "append",
            probed: Key(FREE + 10),
            shows: |list, element| match list {
                Value::Null => Some(false),
                list => observable_write::has(list, element),
            },
            examples,
            spec: &SPEC,
        })
    },
};

fn examples() -> Vec<(Request, Value)> {
    let key = Key(FREE + 11);
    let two = vec![json!(["append", key, 6]), read(key)];
    let seen = |list: Value| json!(["r", key, list]);
    vec![
        (transaction([read(key)]), json!([seen(json!(null))])),
        (transaction(two.clone()), json!([two[0], seen(json!([6]))])),
        (
            transaction(two.clone()),
            json!([two[0], seen(json!([6, 6]))]),
        ),
    ]
}
