//! Transactions write registers and read them: each value is written once, so that a read names the
//! transaction that it saw.

use crate::check::Check;
use crate::durability::transactions::TXN_REGISTER_DURABILITY;
use crate::form::RequestForm;
use crate::load::{Load, Requests};
use crate::model_check::ModelCheck;
use crate::observable_write::{self, ObservableWrite};
use crate::operation::Key;
use crate::request::{Request, read, transaction};
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};
use crate::steps::{self, last_reads, line};
use crate::window::{FREE, Windows};
use crate::worker::{PROBER, unique};
use ordeal_checker::judge::ModelName;
use serde_json::{Value, json};
use std::collections::BTreeSet;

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
    begin: |windows| Box::new(TxnLoad(windows)),
};

pub(crate) const FORM: RequestForm = steps::form(
    r#"[["w",3,17],["r",4,null]]"#,
    "the same with registers: `[[\"w\",3,17],[\"r\",4,9]]`",
);

struct TxnLoad(Windows);

impl Load for TxnLoad {
    fn requests(&self, seed: u64, worker: u32) -> Box<dyn Requests> {
        steps::requests("w", self.0, seed, worker)
    }

    fn reads(&self, seed: u64, worker: u32) -> Option<Box<dyn Requests>> {
        Some(steps::reads(self.0, seed, worker))
    }

    fn last_requests(&self, used: &BTreeSet<Key>) -> Vec<Request> {
        last_reads(used)
    }

    fn probes(&self, count: u64) -> [Request; 2] {
        let key = Key(FREE + 20);
        let write = json!(["w", key, unique(PROBER, count)]);
        [transaction([write]), transaction([read(key)])]
    }

    fn examples(&self) -> Vec<(Request, Value)> {
        let (one, other) = (Key(FREE + 21), Key(FREE + 22));
        let both = vec![json!(["w", one, 6]), json!(["w", other, 7])];
        let seen = json!([["r", one, 6], ["r", other, 7]]);
        vec![
            (transaction([read(one)]), json!([["r", one, null]])),
            (transaction(both.clone()), json!(both)),
            (transaction([read(one), read(other)]), seen),
        ]
    }

    fn observable_writes(&self, count: u64) -> Vec<ObservableWrite> {
        let (key, value) = (observable_write::key(count), observable_write::value(count));
        let write = transaction([json!(["w", key, value])]);
        let is_it = move |_: &[Value], seen: &Value| Some(seen[0][2] == value);
        let seen = transaction([read(key)]);
        vec![ObservableWrite::new([], write, seen, is_it)]
    }

    fn serve(&self, held: &mut Value, request: &Request) -> Option<Value> {
        steps::serve(held, request)
    }

    fn checks(&self) -> Vec<Box<dyn Check>> {
        vec![
            Box::new(ModelCheck {
                initial: "nil",
                ..ModelCheck::of(ModelName::RwRegister)
            }),
            Box::new(TXN_REGISTER_DURABILITY),
        ]
    }
}
