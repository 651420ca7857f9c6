//! Transactions write registers and read them: each value is written once, so that a read names the
//! transaction that it saw.

use crate::check::Axis;
use crate::durability::transactions::txn_register_durability;
use crate::form::RequestForm;
use crate::model_check::model_checker;
use crate::operation::Key;
use crate::request::{Request, read, transaction};
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};
use crate::steps::{self, TransactionLoad, line};
use crate::window::FREE;
use ordeal_checker::judge::ModelName;
use serde_json::{Value, json};

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "txn",
    summary: "transactions write registers and read them; strictly serializable, is any lost?",
    functions: "txn of w and r",
    requests: &[FORM],
    share: Share::None,
    detects: DetectionAxes::INCONSISTENT,
    manual: Manual {
        clients: "write and read registers, in transactions",
        promise: "strictly serializable",
        text: "The same with registers: `w` writes a number that nobody else writes, `r` reads. \
               Transactions are strictly serializable, and the last acknowledged write of each \
               register is there at the end.",
        right: || {
            vec![
                line(1, json!([["w", 1, 5], ["w", 2, 6]]), ""),
                line(2, json!([["r", 1, 5], ["r", 2, 6]]), "final"),
            ]
        },
        fault: "Half of the transaction is there.",
        wrong: || {
            vec![
                line(1, json!([["w", 1, 5], ["w", 2, 6]]), ""),
                line(2, json!([["r", 1, 5], ["r", 2, null]]), "final"),
            ]
        },
    },
    checks: &[
        (Axis::Consistency, || {
            model_checker(ModelName::RwRegister, Some("nil"))
        }),
        (Axis::Durability, txn_register_durability),
    ],
    build: |windows| {
        Box::new(TransactionLoad {
            windows,
            write: "w",
            probed: Key(FREE + 20),
            shows: |held, value| Some(*held == value),
            examples,
            spec: &SPEC,
        })
    },
};

pub(crate) const FORM: RequestForm = steps::form(
    r#"[["w",3,17],["r",4,null]]"#,
    "the same with registers: `[[\"w\",3,17],[\"r\",4,9]]`",
);

fn examples() -> Vec<(Request, Value)> {
    let (one, other) = (Key(FREE + 21), Key(FREE + 22));
    let both = vec![json!(["w", one, 6]), json!(["w", other, 7])];
    let seen = json!([["r", one, 6], ["r", other, 7]]);
    vec![
        (transaction([read(one)]), json!([["r", one, null]])),
        (transaction(both.clone()), json!(both)),
        (transaction([read(one), read(other)]), seen),
    ]
}
