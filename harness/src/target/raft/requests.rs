//! Maps the requests of all workloads to the API of the bundled node.
//!
//! | request | implementation |
//! |---|---|
//! | `txn` | one transaction |
//! | `transfer` | read both accounts, then write both if they are unchanged |
//! | `acquire` | write the key if it is absent |
//! | `release` | delete the key if it names the holder |
//! | `generate` | increment a counter and return the new value |
//! | `add-once` | send the same write twice in one session |

use super::{RaftClient, SET, get, ok, register, unexpected_response};
use crate::target::Reply;
use ordeal_workloads::{ACCOUNTS, INITIAL_BALANCE, Key, Request};
use serde_json::{Map, Value, json};
use std::time::Instant;
use target_node::protocol::{
    AddRequest, AddResponse, AppendRequest, AppendResponse, ChangesRequest, ChangesResponse,
    Compare, GetResponse, Guard, GuardTarget, MicroOp, TransactionRequest, TransactionResponse,
};

/// The key of the counter that holds the last generated ID.
const IDS: &str = "ids";

/// Returns the condition of a transaction that `key` has the value or the version `target`.
pub(super) fn equal(key: String, target: GuardTarget) -> Guard {
    Guard {
        key,
        compare: Compare::Equal,
        target,
    }
}

pub(super) fn read(key: String) -> MicroOp {
    MicroOp::Read { key, value: None }
}

fn account(number: u64) -> String {
    format!("account/{number}")
}

/// The capability that a replication mode needs to serve a request. Each includes the previous
/// ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Capability {
    /// Reads and writes of single keys.
    Registers,
    /// Updates of a single key that depend on its current value.
    Conditions,
    /// A total order of all operations.
    TotalOrder,
}

impl Capability {
    /// Returns the capability that `request` needs, or `None` if no mode supports it.
    pub(super) fn for_request(request: &Request) -> Option<Self> {
        Some(match (request.f, request.key.is_some()) {
            // The register workload is still useful if every compare-and-set is rejected.
            ("read" | "write" | "cas", true) => Self::Registers,
            ("add" | "generate", _) | ("read-set", false) => Self::Conditions,
            ("txn" | "transfer" | "enqueue" | "dequeue" | "drain" | "add-once", _)
            | ("watch" | "acquire" | "release", true)
            | ("read", false) => Self::TotalOrder,
            _ => return None,
        })
    }
}

impl RaftClient {
    /// Performs `request`. `Err` is a `fail` or `info` reply.
    pub(super) async fn execute(&mut self, request: &Request) -> Result<Reply, Reply> {
        let operation = (request.f, request.key);
        let value = &request.value;
        // An operation on a register or the set is a single HTTP request.
        let is_basic = matches!(
            operation,
            ("read" | "write" | "cas", Some(_)) | ("add" | "read-set", None)
        );
        // Any other operation may need several requests. They end shortly before the worker's
        // timeout, so that this client can still tell whether the operation may have taken effect.
        self.until = (!is_basic).then(|| Instant::now() + self.deadline * 9 / 10);
        match operation {
            ("read", Some(key)) => self.read_register(key).await,
            ("write", Some(key)) => self.write_register(key, request.stored()).await,
            ("cas", Some(key)) => {
                let pair = request.stored();
                self.cas(key, &pair[0], pair[1].clone()).await
            }
            ("add", None) => self.append(SET, value.clone()).await,
            ("read-set", None) => self.read_set().await,
            ("txn", _) => self.transaction(value).await,
            ("add", Some(key)) => {
                let sum = self.add(register::name(key), value.as_i64().unwrap_or(0));
                sum.await.map(|sum| ok(Value::Null, &sum.meta))
            }
            ("generate", _) => {
                let sum = self.add(IDS.to_owned(), 1).await;
                sum.map(|sum| ok(sum.value, &sum.meta))
            }
            ("watch", Some(key)) => self.changes(key).await,
            ("transfer", _) => self.transfer(value).await,
            ("read", None) => self.balances().await,
            ("enqueue", _) => self.enqueue(request.stored()).await,
            ("dequeue", _) => Ok(self.take(1).await),
            ("drain", _) => Ok(self.take(usize::MAX).await),
            ("add-once", _) => self.add_once(value).await,
            ("acquire", Some(key)) => self.acquire(key, value).await,
            ("release", Some(key)) => self.release(key, value).await,
            (f, _) => {
                let reason = format!("the bundled node does not support `{f}`");
                Err(Reply::fail("UNSERVED", reason))
            }
        }
    }

    /// Appends `element` to the list under `key`.
    pub(super) async fn append(&self, key: &str, element: Value) -> Result<Reply, Reply> {
        let request = AppendRequest {
            key: key.to_owned(),
            element,
            ..AppendRequest::default()
        };
        let response: AppendResponse = self.post("kv/append", &request).await?;
        Ok(ok(Value::Null, &response.meta))
    }

    async fn read_set(&self) -> Result<Reply, Reply> {
        let response: GetResponse = self.post("kv/get", &get(SET)).await?;
        let elements = response.value.unwrap_or_else(|| json!([]));
        match serde_json::from_value::<Vec<i64>>(elements) {
            Ok(elements) => Ok(ok(elements, &response.meta)),
            Err(_) => Err(unexpected_response("the set is not a list of integers")),
        }
    }

    /// Returns every value that a register has held, in order.
    async fn changes(&self, key: Key) -> Result<Reply, Reply> {
        let request = ChangesRequest {
            key: register::name(key),
            consistency: None,
        };
        let response: ChangesResponse = self.post("kv/changes", &request).await?;
        match response.values {
            Some(values) => Ok(ok(values, &response.meta)),
            None => Err(Reply::fail(
                "FORGOTTEN",
                "the node does not have the register's complete history",
            )),
        }
    }

    async fn add(&self, key: String, delta: i64) -> Result<AddResponse, Reply> {
        let request = AddRequest {
            key,
            delta,
            ..AddRequest::default()
        };
        self.post("kv/add", &request).await
    }

    /// Executes `then` atomically if all `guards` hold, and checks that the response belongs to it.
    pub(super) async fn transact(
        &self,
        guards: Vec<Guard>,
        then: Vec<MicroOp>,
    ) -> Result<TransactionResponse, Reply> {
        let request = TransactionRequest {
            guards,
            then,
            ..TransactionRequest::default()
        };
        let response: TransactionResponse = self.post("txn", &request).await?;
        let requested = if response.succeeded || request.guards.is_empty() {
            &request.then
        } else {
            &request.otherwise
        };
        if echoes(requested, &response.ops) {
            Ok(response)
        } else {
            Err(unexpected_response(
                "the response belongs to a different transaction",
            ))
        }
    }

    /// Performs a `txn` request, whose steps are `[function, key, value]`. Returns the steps with
    /// the values that the reads saw.
    async fn transaction(&self, steps: &Value) -> Result<Reply, Reply> {
        let steps = steps.as_array().into_iter().flatten();
        let with_node_key = |step: &Value| json!([step[0], format!("txn/{}", step[1]), step[2]]);
        let ops = serde_json::from_value(steps.clone().map(with_node_key).collect()).map_err(
            |error| {
                let reason = format!("the bundled node does not support this transaction: {error}");
                Reply::fail("UNSERVED", reason)
            },
        )?;
        let response = self.transact(Vec::new(), ops).await?;
        let seen = response.ops.iter().map(value_read);
        let done = steps.zip(seen).map(|(step, seen)| match seen {
            Some(seen) => json!([step[0], step[1], seen]),
            None => step.clone(),
        });
        Ok(ok(Value::from_iter(done), &response.meta))
    }

    /// Reads all account balances in one transaction.
    async fn balances(&self) -> Result<Reply, Reply> {
        let reads = (0..ACCOUNTS).map(|number| read(account(number)));
        let response = self.transact(Vec::new(), reads.collect()).await?;
        let balances = (0..ACCOUNTS).zip(&response.ops).map(|(number, op)| {
            let balance = value_read(op).cloned().unwrap_or(json!(INITIAL_BALANCE));
            (number.to_string(), balance)
        });
        Ok(ok(balances.collect::<Map<_, _>>(), &response.meta))
    }

    async fn transfer(&self, transfer: &Value) -> Result<Reply, Reply> {
        let number = |name: &str| transfer[name].as_u64().unwrap_or(0);
        let amount = transfer["amount"].as_i64().unwrap_or(0);
        let accounts = [account(number("from")), account(number("to"))];
        let reads = accounts.clone().map(read).to_vec();
        // The first transaction only reads, so any error in it is a definite failure.
        let seen = self.transact(Vec::new(), reads).await;
        let seen = seen.map_err(|reply| reply.harmless_if(true))?;
        let mut guards = Vec::new();
        let mut writes = Vec::new();
        // The second transaction writes both balances, provided that neither has changed since.
        for ((key, op), moved) in accounts.into_iter().zip(&seen.ops).zip([-amount, amount]) {
            let found = value_read(op);
            let current = found.and_then(Value::as_i64).unwrap_or(INITIAL_BALANCE);
            if current + moved < 0 {
                let reason = format!("insufficient funds: {key} has {current}");
                return Err(Reply::fail("TOO_LITTLE", reason));
            }
            // Version 0 means that the key is absent, as it is until the account's first transfer.
            let unchanged = found
                .cloned()
                .map_or(GuardTarget::Version(0), GuardTarget::Value);
            guards.push(equal(key.clone(), unchanged));
            let value = json!(current + moved);
            writes.push(MicroOp::Write { key, value });
        }
        let response = self.transact(guards, writes).await?;
        if response.succeeded {
            Ok(ok(Value::Null, &response.meta))
        } else {
            Err(Reply::fail(
                "CONTENDED",
                "the transfer conflicted with another one",
            ))
        }
    }

    /// Acquires a lock. The fencing token is the log index of the write, which only increases.
    async fn acquire(&self, key: Key, holder: &Value) -> Result<Reply, Reply> {
        let lock = format!("lock/{}", key.0);
        // Version 0 means that the key is absent.
        let free = equal(lock.clone(), GuardTarget::Version(0));
        let take = MicroOp::Write {
            key: lock,
            value: holder.clone(),
        };
        let response = self.transact(vec![free], vec![take]).await?;
        if response.succeeded {
            Ok(ok(response.meta.index, &response.meta))
        } else {
            Err(Reply::fail("HELD", "the lock is already held"))
        }
    }

    async fn release(&self, key: Key, holder: &Value) -> Result<Reply, Reply> {
        let key = format!("lock/{}", key.0);
        let is_holder = equal(key.clone(), GuardTarget::Value(holder.clone()));
        let response = self
            .transact(vec![is_holder], vec![MicroOp::Delete { key }])
            .await?;
        // The result is null on success, and false if `holder` did not hold the lock.
        Ok(ok((!response.succeeded).then_some(false), &response.meta))
    }
}

/// Returns the value that `op` read, if it is a read of an existing key.
fn value_read(op: &MicroOp) -> Option<&Value> {
    match op {
        MicroOp::Read { value, .. } => value.as_ref(),
        _ => None,
    }
}

/// Returns true if `done` repeats the `requested` operations, ignoring the results of reads.
fn echoes(requested: &[MicroOp], done: &[MicroOp]) -> bool {
    let is_same = |pair: (&MicroOp, &MicroOp)| match pair {
        (MicroOp::Read { key, .. }, MicroOp::Read { key: read, .. }) => key == read,
        (requested, done) => requested == done,
    };
    requested.len() == done.len() && requested.iter().zip(done).all(is_same)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_must_echo_the_transaction() {
        let ops = |ops| serde_json::from_value::<Vec<MicroOp>>(ops).unwrap();
        let requested = ops(json!([["append", "x", 1], ["r", "x", null]]));
        let is_echo = |first| echoes(&requested, &ops(json!([first, ["r", "x", [1]]])));
        assert!(is_echo(json!(["append", "x", 1])) && !is_echo(json!(["r", "x", [1]])));
        assert!(!echoes(&requested, &requested[..1]));
    }
}
