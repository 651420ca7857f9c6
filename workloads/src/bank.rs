//! The `bank` workload: transfers between accounts. Transfers must be atomic and durable, and no
//! balance may become negative.

use crate::check::{Axis, HistoryCheck};
use crate::durability::sums::SumDurability;
use crate::facts::{Object, SumName};
use crate::form::RequestForm;
use crate::model_check::model_checker;
use crate::observable_write::ObservableWrite;
use crate::operation::Key;
use crate::request::Request;
use crate::samples::SampleOperation;
use crate::seed;
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};
use crate::workload::{Generator, Workload};
use ordeal_checker::check::ModelName;
use ordeal_checker::history::Event;
use rand::RngExt;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::fmt::Display;

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "bank",
    summary: "transfers between eight accounts, checked for a constant total and lost transfers",
    functions: "transfer, read of all accounts",
    requests: &[
        RequestForm {
            may_be_declined: true,
            ..RequestForm::write(
                "transfer",
                r#"{"from":1,"to":2,"amount":5}"#,
                "`null`, or `fail` with `declined` if `from` has insufficient funds. Accounts `0` \
                 to `7` start with 100 each",
            )
        },
        RequestForm::read(
            "read",
            "null",
            r#"A snapshot of all balances: `{"0":100,"1":95,…}`"#,
        )
        .requires(
            |_, result| result.is_object(),
            r#"a read of all accounts must return balances such as {"0":100,"1":100}"#,
        ),
    ],
    share: Share::None,
    detects: DetectionAxes {
        stale_response: None,
        stale_final_response: Some(Axis::Durability),
        repeated_write: Some(Axis::Durability),
    },
    manual: Manual {
        clients: "transfer money between accounts",
        guarantee: "constant total, no negative balance",
        text: "`transfer` moves money between eight accounts that start with 100 each. `read` has \
             no key and returns all balances. Every read must show a total of 800 and no \
             negative balance, and the final balances must reflect every acknowledged transfer.",
        valid: || sample(105),
        violation: "the money left account 0 but never reached account 1.",
        invalid: || sample(100),
    },
    checks: &[
        (Axis::Consistency, || {
            model_checker(ModelName::Bank, Some(TOTAL))
        }),
        (Axis::Durability, || SUMS.checker()),
    ],
    build: |_| Box::new(Bank),
};

/// Returns a history that transfers 5 from account 0 to account 1, then reads the balance `second`
/// in account 1.
fn sample(second: i64) -> Vec<SampleOperation<'static>> {
    let state = balances_with(&[(0, 95), (1, second)]);
    vec![
        (1, transfer(0, 1, 5), Some(Value::Null), ""),
        (2, balances(), Some(state), "final"),
    ]
}

/// Returns the initial balances, with the `(account, balance)` pairs in `changed` substituted.
fn balances_with(changed: &[(u64, i64)]) -> Value {
    let all = (0..ACCOUNTS).map(|account| {
        let entry = changed.iter().find(|(entry, _)| *entry == account);
        let balance = entry.map_or(INITIAL_BALANCE, |(_, balance)| *balance);
        (account.to_string(), json!(balance))
    });
    Value::Object(all.collect::<Map<_, _>>())
}

/// The number of accounts in the `bank` workload. They are numbered from 0.
pub const ACCOUNTS: u64 = 8;
/// The initial balance of each account in the `bank` workload.
pub const INITIAL_BALANCE: i64 = 100;
/// The sum of all balances.
const TOTAL: &str = "800";
/// The largest amount of one transfer.
const AMOUNT_MAX: i64 = 5;

struct Bank;

impl Workload for Bank {
    /// Generates two transfers for each read, on average.
    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator> {
        let mut rng = seed::derive(seed, "bank", u64::from(worker));
        Box::new(move || {
            if rng.random_ratio(1, 3) {
                return balances();
            }
            let from = rng.random_range(0..ACCOUNTS);
            let to = (from + rng.random_range(1..ACCOUNTS)) % ACCOUNTS;
            transfer(from, to, rng.random_range(1..=AMOUNT_MAX))
        })
    }

    fn read_generator(&self, _: u64, _: u32) -> Option<Box<dyn Generator>> {
        Some(Box::new(balances))
    }

    fn final_requests(&self, _: &BTreeSet<Key>) -> Vec<Request> {
        vec![balances()]
    }

    fn probes(&self, count: u64) -> [Request; 2] {
        let from = count % ACCOUNTS;
        // Transfer nothing, so that later reads of a new cluster still see the initial balances.
        [transfer(from, (from + 1) % ACCOUNTS, 0), balances()]
    }

    fn examples(&self) -> Vec<(Request, Value)> {
        vec![
            (balances(), balances_with(&[])),
            (transfer(3, 4, 30), Value::Null),
            (balances(), balances_with(&[(3, 70), (4, 130)])),
        ]
    }

    fn observable_writes(&self, count: u64) -> Vec<ObservableWrite> {
        let from = count % ACCOUNTS;
        let transfer = transfer(from, (from + 1) % ACCOUNTS, 1);
        let has_moved = |before: &[Value], after: &Value| Some(before[0] != *after);
        let before = [balances()];
        vec![ObservableWrite::new(
            before,
            transfer,
            balances(),
            has_moved,
        )]
    }

    fn apply(&self, state: &mut Value, request: &Request) -> Option<Value> {
        if state.is_null() {
            *state = balances_with(&[]);
        }
        if request.f == "read" {
            return Some(state.clone());
        }
        let field = |name: &str| request.value[name].to_string();
        let amount = request.value["amount"].as_i64()?;
        let [from, to] = [field("from"), field("to")];
        let remaining = state[&from].as_i64()? - amount;
        if remaining < 0 {
            return None;
        }
        state[from] = json!(remaining);
        state[&to] = json!(state[&to].as_i64()? + amount);
        Some(Value::Null)
    }

    fn checks(&self) -> Vec<HistoryCheck> {
        SPEC.checks()
    }
}

const SUMS: SumDurability = SumDurability {
    object: Object::Account,
    initial: INITIAL_BALANCE,
    adds: transfer_deltas,
    reads: |_, balances| {
        let balances = balances.as_object().into_iter().flatten();
        let seen = balances.filter_map(|(number, seen)| Some((name(number), seen.as_i64()?)));
        seen.collect()
    },
};

fn balances() -> Request {
    Request::keyless("read", Value::Null)
}

fn transfer(from: u64, to: u64, amount: i64) -> Request {
    Request::keyless(
        "transfer",
        json!({"from": from, "to": to, "amount": amount}),
    )
}

fn name(number: impl Display) -> SumName {
    SumName::Account(number.to_string())
}

/// Returns the balance changes of a transfer, source first, or nothing for any other event.
fn transfer_deltas(event: &Event) -> Vec<(SumName, i64)> {
    let field = |name: &str| event.value.get(name);
    let (Some(from), Some(to)) = (field("from"), field("to")) else {
        return Vec::new();
    };
    let amount = field("amount").and_then(Value::as_i64).unwrap_or(0);
    vec![(name(from), amount.saturating_neg()), (name(to), amount)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn total_matches_the_initial_balances() {
        let accounts = i64::try_from(ACCOUNTS).unwrap();
        assert_eq!((accounts * INITIAL_BALANCE).to_string(), TOTAL);
    }
}
