//! Is the money still there? Transfers between accounts change no total.
//!
//! ```text
//!   transfer 5 from 1 to 2      ├────────┤
//!   read  1: 10  2: 10          total 20
//!   read  1: 5   2: 10          total 15: half of a transfer, or a lost one
//! ```
//!
//! After `jepsen.tests.bank`: every read has the same total, and no account is in debt, unless the
//! bank [has debts](Bank::with_debts), Jepsen's `:negative-balances?`. One that is
//! missing is empty: some banks have no account before money is on it, or after. Reads that do not
//! fit each other in time are not looked for: those are the business of [`crate::transaction`].

use std::collections::BTreeMap;

use serde_json::Value;

use super::anomalies::FoundAnomalies;
use super::{Check, CompletedOperation, unknown};
use crate::history::{Event, EventKind, Process};
use crate::judge::reading::{InputError, integer};
use crate::verdict::{Finding, Validity, counted};

/// Balances by account.
type Accounts = BTreeMap<String, i64>;

/// Reads of all accounts, as they come.
#[derive(Default)]
pub(in crate::judge) struct Bank {
    total: Option<i128>,
    /// Where the first read was.
    first: Option<u64>,
    has_debts: bool,
    reads: usize,
    found: FoundAnomalies,
}

fn total(accounts: &Accounts) -> i128 {
    accounts.values().map(|balance| i128::from(*balance)).sum()
}

impl Bank {
    /// A bank whose accounts may be in debt.
    pub(in crate::judge) fn with_debts() -> Self {
        Bank {
            has_debts: true,
            ..Bank::default()
        }
    }

    /// Somebody read that; `event` is its place in the history.
    fn read(&mut self, process: Process, event: u64, accounts: &Accounts) {
        self.reads += 1;
        let sum = total(accounts);
        let expected = *self.total.get_or_insert(sum);
        let told = || {
            let each = accounts
                .iter()
                .map(|(name, balance)| format!("{name}: {balance}"));
            each.collect::<Vec<_>>().join(", ")
        };
        let first = *self.first.get_or_insert(event);
        if sum != expected {
            let first = Some(first).filter(|first| *first != event);
            let events: Vec<u64> = [event].into_iter().chain(first).collect();
            self.found.push("wrong-total", &events, || {
                format!(
                    "{process} read {}: {sum} in all, and not {expected}.",
                    told()
                )
            });
        } else if let Some((name, balance)) = accounts.iter().find(|(_, balance)| **balance < 0)
            && !self.has_debts
        {
            self.found.push("negative-balance", &[event], || {
                format!(
                    "{process} read {balance} on account {name}: nobody may be in debt, unless it \
                     is judged as overdraft-bank."
                )
            });
        }
    }
}

impl Check for Bank {
    fn invoke(&mut self, event: &Event) -> Result<(), InputError> {
        match event.f.as_str() {
            "transfer" | "read" => Ok(()),
            other => Err(unknown(other, "transfer or read")),
        }
    }

    fn complete(&mut self, operation: &CompletedOperation<'_>) -> Result<(), InputError> {
        if operation.invocation.f != "read" || operation.completion.kind != EventKind::Ok {
            return Ok(());
        }
        let value = &operation.completion.value;
        let balances = balances(value).ok_or_else(|| {
            format!("expected balances by account ({{1 10, 2 10}} or [10 10]), found {value}")
        })?;
        if let Some((name, _)) = balances.iter().find(|(_, balance)| balance.is_null()) {
            let process = operation.invocation.process;
            self.found.push("nil-balance", &[operation.began], || {
                format!("{process} read nil on account {name}, which is no balance.")
            });
            return Ok(());
        }
        let accounts = balances.into_iter();
        let accounts = accounts.map(|(name, balance)| Ok((name, integer(balance)?)));
        let accounts = accounts.collect::<Result<Accounts, InputError>>()?;
        self.read(operation.invocation.process, operation.began, &accounts);
        Ok(())
    }

    /// The total, or the balances.
    fn begin_with(&mut self, value: &Value) -> Result<(), InputError> {
        let wrong = || {
            format!(
                "begins with its total (100), or with its balances ({{1 50, 2 50}}), not {value}"
            )
        };
        let total = match balances(value) {
            Some(balances) => balances.values().map(|one| one.as_i64()).sum(),
            None => value.as_i64(),
        };
        self.total = Some(total.ok_or_else(wrong)?.into());
        Ok(())
    }

    fn finding(self: Box<Self>) -> Finding {
        let otherwise = match (self.reads, self.total) {
            (0, _) | (_, None) => (Validity::Unknown, "no account was read".to_owned()),
            (reads, Some(total)) => {
                let summary = format!("{} found {total} in all", counted(reads, "read"));
                (Validity::Valid, summary)
            }
        };
        self.found.finding("bank", otherwise)
    }
}

/// What is on each account, by its name; in a list by its place, from 0 on.
fn balances(value: &Value) -> Option<BTreeMap<String, &Value>> {
    Some(match value {
        Value::Object(accounts) => {
            let accounts = accounts.iter();
            accounts.map(|(name, one)| (name.clone(), one)).collect()
        }
        Value::Array(accounts) => {
            let accounts = accounts.iter().enumerate();
            accounts.map(|(at, one)| (at.to_string(), one)).collect()
        }
        _ => return None,
    })
}
