//! Accounts between which money is moved: no transfer may be half done, none may be lost, and
//! nobody may be in debt.

use crate::check::{Axis, HistoryCheck};
use crate::durability::sums::SumDurability;
use crate::form::RequestForm;
use crate::model_check::model_checker;
use crate::observable_write::ObservableWrite;
use crate::operation::Key;
use crate::request::Request;
use crate::samples::SampleOperation;
use crate::seed;
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};
use crate::workload::{Generator, Workload};
use ordeal_checker::history::Event;
use ordeal_checker::judge::ModelName;
use rand::RngExt;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::fmt::Display;

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "bank",
    summary: "money is moved between eight accounts; is the total the same in every read?",
    functions: "transfer, and read of all accounts",
    requests: &[
        RequestForm {
            may_be_declined: true,
            ..RequestForm::write(
                "transfer",
                r#"{"from":1,"to":2,"amount":5}"#,
                "`null`; `fail` where the first account has too little. Eight accounts, `0` to \
                 `7`, hold 100 each at first",
            )
        },
        RequestForm::read(
            "read",
            "null",
            r#"all balances at one moment: `{"0":100,"1":95,…}`"#,
        )
        .wants(
            |_, result| result.is_object(),
            r#"read of all accounts answers balances: {"0":100,"1":100}"#,
        ),
    ],
    share: Share::None,
    detects: DetectionAxes {
        old_answer: None,
        old_last_answer: Some(Axis::Durability),
        second_write: Some(Axis::Durability),
    },
    manual: Manual {
        clients: "move money between accounts",
        promise: "the total stays, nobody is in debt",
        text: "`transfer` moves money between eight accounts, which hold 100 each at first, and \
               `read` without a key gives all balances. The total is 800 in every read, nobody is \
               in debt, and at the end each account has what the acknowledged transfers left.",
        right: || moved_and_read(105),
        fault: "The money has left one account, and never came to the other.",
        wrong: || moved_and_read(100),
    },
    checks: &[
        (Axis::Consistency, || {
            model_checker(ModelName::Bank, Some(TOTAL))
        }),
        (Axis::Durability, || SUMS.checker()),
    ],
    build: |_| Box::new(BankLoad),
};

/// 5 are moved from the first account to the second, and that one holds this then.
fn moved_and_read(second: i64) -> Vec<SampleOperation<'static>> {
    let held = balances_with(&[(0, 95), (1, second)]);
    vec![
        (1, transfer(0, 1, 5), Some(Value::Null), ""),
        (2, balances(), Some(held), "final"),
    ]
}

/// What all accounts hold where these hold something else than at first.
fn balances_with(changed: &[(u64, i64)]) -> Value {
    let all = (0..ACCOUNTS).map(|account| {
        let its = changed.iter().find(|(its, _)| *its == account);
        let balance = its.map_or(FIRST_BALANCE, |(_, balance)| *balance);
        (account.to_string(), json!(balance))
    });
    Value::Object(all.collect::<Map<_, _>>())
}

/// Accounts are numbered below this, …
pub const ACCOUNTS: u64 = 8;
/// … and hold so much at first.
pub const FIRST_BALANCE: i64 = 100;
/// What they hold in all.
const TOTAL: &str = "800";
/// The most that is moved at once.
const AMOUNT_MAX: i64 = 5;

struct BankLoad;

impl Workload for BankLoad {
    /// Two transfers to one look at all accounts.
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
        // Nothing moves: whoever looks at a new cluster next finds what was there at first.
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

    fn apply(&self, held: &mut Value, request: &Request) -> Option<Value> {
        if held.is_null() {
            *held = balances_with(&[]);
        }
        if request.f == "read" {
            return Some(held.clone());
        }
        let of = |name: &str| request.value[name].to_string();
        let amount = request.value["amount"].as_i64()?;
        let [from, to] = [of("from"), of("to")];
        let left = held[&from].as_i64()? - amount;
        if left < 0 {
            return None;
        }
        held[from] = json!(left);
        held[&to] = json!(held[&to].as_i64()? + amount);
        Some(Value::Null)
    }

    fn checks(&self) -> Vec<HistoryCheck> {
        SPEC.checks()
    }
}

const SUMS: SumDurability = SumDurability {
    noun: "account",
    first: FIRST_BALANCE,
    adds: moved,
    reads: |_, balances| {
        let balances = balances.as_object().into_iter().flatten();
        let seen = balances.filter_map(|(number, seen)| Some((name(number), seen.as_i64()?)));
        seen.collect()
    },
};

fn balances() -> Request {
    Request::whole("read", Value::Null)
}

fn transfer(from: u64, to: u64, amount: i64) -> Request {
    Request::whole(
        "transfer",
        json!({"from": from, "to": to, "amount": amount}),
    )
}

fn name(number: impl Display) -> String {
    format!("account {number}")
}

/// What a transfer does to each of its accounts, the one that has less first.
fn moved(event: &Event) -> Vec<(String, i64)> {
    let of = |name: &str| event.value.get(name);
    let (Some(from), Some(to)) = (of("from"), of("to")) else {
        return Vec::new();
    };
    let amount = of("amount").and_then(Value::as_i64).unwrap_or(0);
    vec![(name(from), amount.saturating_neg()), (name(to), amount)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_total_is_that_of_all_accounts() {
        let accounts = i64::try_from(ACCOUNTS).unwrap();
        assert_eq!((accounts * FIRST_BALANCE).to_string(), TOTAL);
    }
}
