//! The `txn` workload: transactions that write and read registers. Every written value is unique,
//! so a read identifies the transaction that it observed.

use crate::check::Axis;
use crate::durability::transactions::txn_register_durability;
use crate::form::RequestForm;
use crate::model_check::model_checker;
use crate::operation::Key;
use crate::request::{Request, read, transaction};
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};
use crate::steps::{self, TransactionWorkload, line};
use crate::window::RESERVED_KEYS;
use ordeal_checker::check::ModelName;
use serde_json::{Value, json};

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "txn",
    summary: "transactions on registers, checked for strict serializability and lost writes",
    functions: "txn with w and r steps",
    requests: &[FORM],
    share: Share::None,
    detects: DetectionAxes::INCONSISTENT,
    manual: Manual {
        clients: "write and read registers, in transactions",
        guarantee: "strict serializability",
        text: "Each transaction accesses one to four registers. `w` writes a unique integer to a \
             register, and `r` reads one. Unless key lifetimes are fixed, half of the writes \
             follow a read of the same register, which exposes lost updates. Transactions must \
             be strictly serializable, and the final reads must reflect the last acknowledged \
             write to each register.",
        valid: || {
            vec![
                line(1, json!([["w", 1, 5], ["w", 2, 6]]), ""),
                line(2, json!([["r", 1, 5], ["r", 2, 6]]), "final"),
            ]
        },
        violation: "only one of the transaction's two writes is visible.",
        invalid: || {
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
        Box::new(TransactionWorkload {
            keys: windows.with_lifetimes(steps::WRITES_MAX),
            write: "w",
            reads_before_writes: true,
            probe_key: Key(RESERVED_KEYS + 20),
            shows: |current, value| Some(*current == value),
            examples,
            spec: &SPEC,
        })
    },
};

pub(crate) const FORM: RequestForm = steps::form(
    r#"[["w",3,17],["r",4,null]]"#,
    "The steps, executed atomically, with each read filled in: `[[\"w\",3,17],[\"r\",4,9]]`",
);

fn examples() -> Vec<(Request, Value)> {
    let (one, other) = (Key(RESERVED_KEYS + 21), Key(RESERVED_KEYS + 22));
    let both = vec![json!(["w", one, 6]), json!(["w", other, 7])];
    let seen = json!([["r", one, 6], ["r", other, 7]]);
    vec![
        (transaction([read(one)]), json!([["r", one, null]])),
        (transaction(both.clone()), json!(both)),
        (transaction([read(one), read(other)]), seen),
    ]
}
