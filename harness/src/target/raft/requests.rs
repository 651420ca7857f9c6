//! What the bundled node is asked beyond registers and a set, in its own operations.
//!
//! ```text
//!   txn       one transaction                      transfer   read both, then write both if they
//!   acquire   write, if the key is absent                     are what was read
//!   release   delete, if it is its holder's        generate   add 1, and take the sum
//!   add-once  the same write twice, in a session
//! ```

use super::{RaftClient, register};
use crate::target::{Completion, Reply};
use ordeal_workloads::{ACCOUNTS, FIRST_BALANCE, Key, Op, Request};
use serde_json::{Map, Value, json};
use target_node::protocol::{
    AddRequest, AddResponse, ChangesRequest, ChangesResponse, Compare, Guard, GuardTarget, Meta,
    MicroOp, TransactionRequest, TransactionResponse,
};

/// The key whose number is the last id.
const IDS: &str = "ids";

/// A reply that has its place in the log.
pub(super) fn ok(result: impl Into<Value>, meta: &Meta) -> Reply {
    Reply {
        term: Some(meta.term),
        log_index: Some(meta.index),
        ..Reply::ok(result)
    }
}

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

/// What a request is to this node.
enum NodeRequest<'a> {
    Transaction(&'a Value),
    Add(Key, i64),
    Generate,
    Changes(Key),
    Transfer(&'a Value),
    Balances,
    Enqueue(Value),
    Take(usize),
    AddOnce(&'a Value),
    Acquire(Key, &'a Value),
    Release(Key, &'a Value),
}

impl<'a> NodeRequest<'a> {
    /// Nothing where the node has nothing of the kind.
    fn of(request: &'a Request) -> Option<Self> {
        let value = &request.value;
        Some(match (request.f, request.key) {
            ("txn", _) => Self::Transaction(value),
            ("add", Some(key)) => Self::Add(key, value.as_i64().unwrap_or(0)),
            ("generate", _) => Self::Generate,
            ("watch", Some(key)) => Self::Changes(key),
            ("transfer", _) => Self::Transfer(value),
            ("read", None) => Self::Balances,
            ("enqueue", _) => Self::Enqueue(request.stored()),
            ("dequeue", _) => Self::Take(1),
            ("drain", _) => Self::Take(usize::MAX),
            ("add-once", _) => Self::AddOnce(value),
            ("acquire", Some(key)) => Self::Acquire(key, value),
            ("release", Some(key)) => Self::Release(key, value),
            _ => return None,
        })
    }
}

/// What a node must have to serve a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Capability {
    /// Registers that are read and written.
    Registers,
    /// What becomes of one key may depend on what it holds.
    Conditions,
    /// One order of all that happens.
    Order,
}

impl Capability {
    /// Nothing where no node serves that.
    pub(super) fn for_request(request: &Request) -> Option<Self> {
        match request.op() {
            // Clients get along where no compare-and-set succeeds.
            Some(Op::Read { .. } | Op::Write { .. } | Op::Cas { .. }) => Some(Self::Registers),
            Some(Op::Add { .. } | Op::ReadSet) => Some(Self::Conditions),
            None => NodeRequest::of(request).map(|asked| match asked {
                NodeRequest::Add(..) | NodeRequest::Generate => Self::Conditions,
                _ => Self::Order,
            }),
        }
    }
}

impl RaftClient {
    /// Whatever is no operation on a register or the set.
    pub(super) async fn other(&self, request: &Request) -> Reply {
        let Some(asked) = NodeRequest::of(request) else {
            return Reply::fail("UNSERVED", format!("this node has no {}", request.f));
        };
        let replied = match asked {
            NodeRequest::Transaction(steps) => self.transaction(steps).await,
            NodeRequest::Add(key, delta) => {
                let sum = self.add(register::name(key), delta).await;
                sum.map(|sum| ok(Value::Null, &sum.meta))
            }
            NodeRequest::Generate => {
                let sum = self.add(IDS.to_owned(), 1).await;
                sum.map(|sum| ok(sum.value, &sum.meta))
            }
            NodeRequest::Changes(key) => self.changes(key).await,
            NodeRequest::Transfer(transfer) => self.transfer(transfer).await,
            NodeRequest::Balances => self.balances().await,
            NodeRequest::Enqueue(element) => self.enqueue(element).await,
            NodeRequest::Take(most) => return self.take(most).await,
            NodeRequest::AddOnce(element) => self.add_once(element).await,
            NodeRequest::Acquire(key, holder) => self.acquire(key, holder).await,
            NodeRequest::Release(key, holder) => self.release(key, holder).await,
        };
        replied.unwrap_or_else(Reply::from)
    }

    /// All that a register has held.
    async fn changes(&self, key: Key) -> Result<Reply, Completion> {
        let request = ChangesRequest {
            key: register::name(key),
            consistency: None,
        };
        let answer: ChangesResponse = self.post("kv/changes", &request).await?;
        match answer.values {
            Some(values) => Ok(ok(values, &answer.meta)),
            None => Err(Completion::fail(
                "FORGOTTEN",
                "the node does not know all changes",
            )),
        }
    }

    async fn add(&self, key: String, delta: i64) -> Result<AddResponse, Completion> {
        let request = AddRequest {
            key,
            delta,
            ..AddRequest::default()
        };
        self.post("kv/add", &request).await
    }

    pub(super) async fn transact(
        &self,
        guards: Vec<Guard>,
        then: Vec<MicroOp>,
    ) -> Result<TransactionResponse, Completion> {
        let request = TransactionRequest {
            guards,
            then,
            ..TransactionRequest::default()
        };
        let answer: TransactionResponse = self.post("txn", &request).await?;
        let asked = if answer.succeeded || request.guards.is_empty() {
            &request.then
        } else {
            &request.otherwise
        };
        if answers(asked, &answer.ops) {
            Ok(answer)
        } else {
            Err(Completion::info(
                "UNEXPECTED_ANSWER",
                "the answer to another transaction",
            ))
        }
    }

    async fn transaction(&self, steps: &Value) -> Result<Reply, Completion> {
        let steps = steps.as_array().into_iter().flatten();
        let steps: Vec<Value> = steps.cloned().collect();
        let named = steps
            .iter()
            .map(|step| json!([step[0], format!("txn/{}", step[1]), step[2]]));
        let ops = serde_json::from_value(named.collect());
        let ops: Vec<MicroOp> = ops.map_err(|error| {
            Completion::fail("UNSERVED", format!("no transaction of this node: {error}"))
        })?;
        let answer = self.transact(Vec::new(), ops).await?;
        let seen = answer.ops.into_iter().map(|op| match op {
            MicroOp::Read { value, .. } => value,
            _ => None,
        });
        let done = steps.into_iter().zip(seen).map(|(step, seen)| match seen {
            Some(seen) => json!([step[0], step[1], seen]),
            None => step,
        });
        Ok(ok(Value::from_iter(done), &answer.meta))
    }

    /// What the accounts hold, each as it was at the same moment.
    async fn balances(&self) -> Result<Reply, Completion> {
        let reads = (0..ACCOUNTS).map(|number| read(account(number)));
        let answer = self.transact(Vec::new(), reads.collect()).await?;
        let balances = (0..ACCOUNTS).zip(&answer.ops).map(|(number, op)| {
            let balance = balance(op).cloned().unwrap_or(json!(FIRST_BALANCE));
            (number.to_string(), balance)
        });
        Ok(ok(balances.collect::<Map<_, _>>(), &answer.meta))
    }

    async fn transfer(&self, transfer: &Value) -> Result<Reply, Completion> {
        let number = |name: &str| transfer[name].as_u64().unwrap_or(0);
        let amount = transfer["amount"].as_i64().unwrap_or(0);
        let accounts = [account(number("from")), account(number("to"))];
        let reads = accounts.clone().map(read).to_vec();
        // Nothing has changed yet, however that ends.
        let seen = self.transact(Vec::new(), reads).await;
        let seen = seen.map_err(|completion| completion.harmless_if(true))?;
        let (mut guards, mut writes) = (Vec::new(), Vec::new());
        for ((key, op), moved) in accounts.into_iter().zip(&seen.ops).zip([-amount, amount]) {
            let found = balance(op);
            let is = found.and_then(Value::as_i64).unwrap_or(FIRST_BALANCE);
            if is + moved < 0 {
                return Err(Completion::fail("TOO_LITTLE", format!("{key} has {is}")));
            }
            guards.push(equal(
                key.clone(),
                match found {
                    Some(found) => GuardTarget::Value(found.clone()),
                    None => GuardTarget::Version(0),
                },
            ));
            let value = json!(is + moved);
            writes.push(MicroOp::Write { key, value });
        }
        let answer = self.transact(guards, writes).await?;
        if answer.succeeded {
            Ok(ok(Value::Null, &answer.meta))
        } else {
            Err(Completion::fail("CONTENDED", "another transfer came first"))
        }
    }

    /// The place in the log is the token: it only grows.
    async fn acquire(&self, key: Key, holder: &Value) -> Result<Reply, Completion> {
        let lock = format!("lock/{}", key.0);
        let free = equal(lock.clone(), GuardTarget::Version(0));
        let take = MicroOp::Write {
            key: lock,
            value: holder.clone(),
        };
        let answer = self.transact(vec![free], vec![take]).await?;
        if answer.succeeded {
            Ok(ok(answer.meta.index, &answer.meta))
        } else {
            Err(Completion::fail("HELD", "somebody else has it"))
        }
    }

    async fn release(&self, key: Key, holder: &Value) -> Result<Reply, Completion> {
        let key = format!("lock/{}", key.0);
        let own = equal(key.clone(), GuardTarget::Value(holder.clone()));
        let answer = self
            .transact(vec![own], vec![MicroOp::Delete { key }])
            .await?;
        let result = if answer.succeeded {
            Value::Null
        } else {
            json!(false)
        };
        Ok(ok(result, &answer.meta))
    }
}

/// What a read has found.
fn balance(op: &MicroOp) -> Option<&Value> {
    match op {
        MicroOp::Read { value, .. } => value.as_ref(),
        _ => None,
    }
}

/// Whether these are the operations that were asked for, but for what reads have found.
fn answers(asked: &[MicroOp], done: &[MicroOp]) -> bool {
    let is_same = |pair: (&MicroOp, &MicroOp)| match pair {
        (MicroOp::Read { key, .. }, MicroOp::Read { key: read, .. }) => key == read,
        (asked, done) => asked == done,
    };
    asked.len() == done.len() && asked.iter().zip(done).all(is_same)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answer_to_another_transaction_is_none() {
        let ops = |ops| serde_json::from_value::<Vec<MicroOp>>(ops).unwrap();
        let asked = ops(json!([["append", "x", 1], ["r", "x", null]]));
        assert!(answers(
            &asked,
            &ops(json!([["append", "x", 1], ["r", "x", [1]]]))
        ));
        assert!(!answers(
            &asked,
            &ops(json!([["r", "x", [1]], ["r", "x", [1]]]))
        ));
        assert!(!answers(&asked, &asked[..1]));
    }
}
