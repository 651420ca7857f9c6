//! Checks that transfers between accounts preserve the total balance.
//!
//! ```text
//!   transfer 5 from 1 to 2      ├────────┤
//!   read  1: 10  2: 10          total 20
//!   read  1: 5   2: 10          total 15: only half of the transfer is visible
//! ```
//!
//! This follows `jepsen.tests.bank`. Every read must have the same total, and no balance may be
//! negative unless [overdrafts are allowed](Bank::with_overdrafts), as with Jepsen's
//! `:negative-balances?`. An account that is missing from a read counts as zero, because some
//! systems store only accounts that hold money. The check ignores the real-time order of reads;
//! [`crate::transaction`] checks that.

use std::collections::BTreeMap;

use serde_json::Value;

use super::anomalies::FoundAnomalies;
use super::{Check, CompletedOperation, ObjectResult, unknown_function};
use crate::anomaly::facts::{Amount, Client, ObjectSummary, Violation};
use crate::check::reading::{InputError, integer};
use crate::finding::Counts;
use crate::history::{Event, EventKind, Process};
use crate::indirect::map_of;

/// Balances by account.
type Accounts = BTreeMap<String, i64>;

/// The reads of one bank so far.
#[derive(Default)]
pub(in crate::check) struct Bank {
    /// The expected total: the initial value if one was given, or else that of the first read.
    total: Option<Amount>,
    /// The event number of the first read.
    first: Option<u64>,
    allows_overdrafts: bool,
    reads: usize,
    found: FoundAnomalies,
}

fn total(accounts: &Accounts) -> Amount {
    Amount(accounts.values().map(|balance| i128::from(*balance)).sum())
}

impl Bank {
    /// Creates a check that allows negative balances.
    pub(in crate::check) fn with_overdrafts() -> Self {
        Bank {
            allows_overdrafts: true,
            ..Bank::default()
        }
    }

    /// Checks a successful read, whose invocation has the event number `event`.
    fn read(&mut self, process: Process, event: u64, balances: Accounts) {
        self.reads += 1;
        let total = total(&balances);
        let expected = *self.total.get_or_insert(total);
        let first = *self.first.get_or_insert(event);
        if total != expected {
            let first = Some(first).filter(|first| *first != event);
            let events: Vec<u64> = [event].into_iter().chain(first).collect();
            self.found
                .push("wrong-total", &events, move |file| Violation::WrongTotal {
                    process: Client::new(file.names(), process),
                    balances,
                    total,
                    expected,
                });
        } else if !self.allows_overdrafts
            && let Some((account, balance)) = balances.into_iter().find(|(_, one)| *one < 0)
        {
            self.found.push("negative-balance", &[event], move |file| {
                Violation::NegativeBalance {
                    process: Client::new(file.names(), process),
                    account,
                    balance,
                }
            });
        }
    }
}

impl Check for Bank {
    fn invoke(&mut self, event: &Event) -> Result<(), InputError> {
        match event.f.as_str() {
            "transfer" | "read" => Ok(()),
            other => Err(unknown_function(other, "transfer or read")),
        }
    }

    fn complete(&mut self, operation: &CompletedOperation<'_>) -> Result<(), InputError> {
        if operation.invocation.f != "read" || operation.completion.kind != EventKind::Ok {
            return Ok(());
        }
        let value = &operation.completion.value;
        let balances = balances(value).ok_or_else(|| {
            format!("expected balances such as {{1 10, 2 10}} or [10 10], found {value}")
        })?;
        if let Some((name, _)) = balances.iter().find(|(_, balance)| balance.is_null()) {
            let (process, account) = (operation.invocation.process, name.clone());
            self.found
                .push("nil-balance", &[operation.began], move |file| {
                    Violation::NilBalance {
                        process: Client::new(file.names(), process),
                        account,
                    }
                });
            return Ok(());
        }
        let mut accounts = Accounts::new();
        for (name, balance) in balances {
            accounts.insert(name, integer(balance)?);
        }
        self.read(operation.invocation.process, operation.began, accounts);
        Ok(())
    }

    /// Sets the expected total from `value`, which is either that total or the initial balances.
    fn set_initial(&mut self, value: &Value) -> Result<(), InputError> {
        let error = || {
            format!(
                "expected a total such as 100 or balances such as {{1 50, 2 50}}, found {value}"
            )
        };
        let total = match balances(value) {
            Some(balances) => balances.values().map(|one| one.as_i64()).sum(),
            None => value.as_i64(),
        };
        self.total = Some(Amount(total.ok_or_else(error)?.into()));
        Ok(())
    }

    fn finish(self: Box<Self>) -> ObjectResult {
        let (reads, total) = (self.reads, self.total);
        ObjectResult {
            check: "bank",
            property: "conservation of money",
            validity: self.found.validity(reads > 0),
            summary: ObjectSummary::Bank { reads, total },
            counts: Counts::default(),
            found: self.found,
        }
    }
}

/// Returns the balances in `value` by account name, or `None` if it is neither a map nor a list.
/// The accounts in a list are named by their index, starting at 0.
fn balances(value: &Value) -> Option<BTreeMap<String, &Value>> {
    Some(match value {
        Value::Object(accounts) => {
            let accounts = accounts.iter();
            map_of(accounts.map(|(name, one)| (name.clone(), one)))
        }
        Value::Array(accounts) => {
            let accounts = accounts.iter().enumerate();
            map_of(accounts.map(|(at, one)| (at.to_string(), one)))
        }
        _ => return None,
    })
}
