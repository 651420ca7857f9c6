//! The `append` workload: transactions that append to lists and read them.
//!
//! A list reveals the order of its appends, which exposes isolation anomalies and lost writes.

use crate::check::Axis;
use crate::durability::lists::list_durability;
use crate::model_check::model_checker;
use crate::observable_write;
use crate::operation::Key;
use crate::request::{Request, read, transaction};
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};
use crate::steps::{self, TransactionWorkload, line};
use crate::window::RESERVED_KEYS;
use ordeal_checker::check::ModelName;
use serde_json::{Value, json};

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "append",
    summary: "transactions on lists, checked for strict serializability and lost writes",
    functions: "txn with append and r steps",
    requests: &[steps::form(
        r#"[["append",3,17],["r",4,null]]"#,
        "The steps, executed atomically, with each read filled in: \
         `[[\"append\",3,17],[\"r\",4,[9,12]]]`. An `r` step returns the list, including the \
         transaction's own appends, or `null` if nothing was appended",
    )],
    share: Share::Always(2),
    detects: DetectionAxes::INCONSISTENT,
    manual: Manual {
        clients: "append to lists and read them, in transactions",
        guarantee: "strict serializability",
        text: "Each transaction has one to four steps. `append` adds an element to the end of a \
             list, and `r` reads the entire list. Transactions must be strictly serializable, \
             and the final reads must contain every acknowledged element. Because a list reveals \
             the order of its appends, the checker can reconstruct the dependencies between \
             transactions.",
        valid: || {
            vec![
                line(1, json!([["append", 1, 5]]), ""),
                line(2, json!([["r", 1, [5]]]), "final"),
            ]
        },
        violation: "the second transaction does not see the first, which had already completed.",
        invalid: || {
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
        Box::new(TransactionWorkload {
            keys: windows.with_lifetimes(steps::WRITES_MAX),
            write: "append",
            reads_before_writes: false,
            probe_key: Key(RESERVED_KEYS + 10),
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
    let key = Key(RESERVED_KEYS + 11);
    let steps = vec![json!(["append", key, 6]), read(key)];
    let read_step = |list: Value| json!(["r", key, list]);
    vec![
        (transaction([read(key)]), json!([read_step(json!(null))])),
        (
            transaction(steps.clone()),
            json!([steps[0], read_step(json!([6]))]),
        ),
        (
            transaction(steps.clone()),
            json!([steps[0], read_step(json!([6, 6]))]),
        ),
    ]
}
