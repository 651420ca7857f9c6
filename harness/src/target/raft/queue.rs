//! The queue workload on the bundled node. The queue is a list under one key. A dequeue reads the
//! list and writes back the remainder, provided that the key has not changed.
//!
//! Some integers are enqueued as a large value, a long string of the form `NUMBER:LENGTH:FILLER`.
//! It is stored under its own key, and the list contains its name:
//!
//! ```text
//!   queue  [16, "17:25000", 18]        queue/17:25000  "17:25000:kgepbd…"
//! ```

use super::requests::{equal, read};
use super::{RaftClient, get, ok, register};
use crate::target::Reply;
use crate::target::system::ForeignValues;
use ordeal_checker::history::Outcome;
use serde_json::{Value, json};
use target_node::protocol::{GetResponse, GuardTarget, MicroOp};

/// The key that holds the queue's list.
const QUEUE: &str = "queue";
/// The number of consecutive write conflicts after which a dequeue gives up.
const ATTEMPTS_MAX: usize = 5;

/// Returns the key of the large value that the list refers to as `name`.
fn large_value_key(name: &str) -> String {
    format!("{QUEUE}/{name}")
}

/// Returns the integer that a large value represents, which is the first field of its `name`.
fn large_value_number(name: &str) -> Value {
    let (number, _) = name.split_once(':').unwrap_or((name, ""));
    number
        .parse::<i64>()
        .map_or_else(|_| json!(name), Value::from)
}

/// Returns the integer that an `element` of the list represents, without reading its large value.
fn element_number(element: Value) -> Value {
    match element {
        Value::String(name) => large_value_number(&name),
        number => number,
    }
}

impl RaftClient {
    /// Enqueues an integer, or the large value that represents one.
    pub(super) async fn enqueue(&self, element: Value) -> Result<Reply, Reply> {
        // The name of a large value is the part before its last colon.
        let name = element.as_str().and_then(|text| text.rsplit_once(':'));
        if let Some((name, _)) = name {
            let append = MicroOp::Append {
                key: QUEUE.to_owned(),
                element: json!(name),
            };
            let key = large_value_key(name);
            let write = MicroOp::Write {
                key,
                value: element,
            };
            let response = self.transact(Vec::new(), vec![append, write]).await?;
            return Ok(ok(Value::Null, &response.meta));
        }
        self.append(QUEUE, element).await
    }

    /// Removes up to `limit` elements from the head of the queue, using several transactions if
    /// there are many large values. A transaction that conflicts with another client changes
    /// nothing and is retried.
    ///
    /// `limit` is 1 for a dequeue, and `usize::MAX` for a drain.
    pub(super) async fn take(&self, limit: usize) -> Reply {
        // This collects notes on corrupted values, which no client has enqueued.
        let mut foreign = ForeignValues::default();
        let mut taken = Vec::new();
        let mut conflicts = 0;
        while conflicts < ATTEMPTS_MAX {
            let seen: GetResponse = match self.post("kv/get", &get(QUEUE)).await {
                Ok(seen) => seen,
                // A read removes nothing, so even its timeout is a definite failure.
                Err(reply) => return interrupted(reply.harmless_if(true), taken, limit),
            };
            let (batch, rest) = split_batch(seen.value, limit);
            // The index of the last modification is 0 if the key does not exist.
            if seen.mod_index == 0 || batch.is_empty() {
                return foreign.annotate(ok(to_result(taken, limit), &seen.meta));
            }

            // Remove the batch, provided that no other client has changed the list since the read.
            let is_last_batch = limit == 1 || rest.is_empty();
            let unchanged = equal(QUEUE.to_owned(), GuardTarget::ModIndex(seen.mod_index));
            let steps = removal_steps(&batch, rest);
            match self.transact(vec![unchanged], steps).await {
                Ok(response) if response.succeeded => {
                    taken.extend(resolve_large_values(batch, &response.ops, &mut foreign));
                    if is_last_batch {
                        return foreign.annotate(ok(to_result(taken, limit), &response.meta));
                    }
                    conflicts = 0;
                }
                Ok(_) => conflicts += 1,
                Err(reply) => {
                    // The transaction may have removed the batch, so the reply must list it.
                    if reply.outcome.is_info() {
                        taken.extend(batch.into_iter().map(element_number));
                    }
                    return interrupted(reply, taken, limit);
                }
            }
        }
        let reply = Reply::fail("CONTENDED", "every attempt conflicted with another client");
        interrupted(reply, taken, limit)
    }
}

/// Splits the `stored` list into the batch that one transaction removes, and the rest.
fn split_batch(stored: Option<Value>, limit: usize) -> (Vec<Value>, Vec<Value>) {
    let mut list = match stored {
        Some(Value::Array(list)) => list,
        _ => Vec::new(),
    };
    let rest = list.split_off(batch_size(&list, limit));
    (list, rest)
}

/// Returns the steps that replace the list with `rest`, and then read and delete each large value
/// in `batch`.
fn removal_steps(batch: &[Value], rest: Vec<Value>) -> Vec<MicroOp> {
    let mut steps = vec![MicroOp::Write {
        key: QUEUE.to_owned(),
        value: Value::Array(rest),
    }];
    for name in batch.iter().filter_map(Value::as_str) {
        let key = large_value_key(name);
        steps.push(read(key.clone()));
        steps.push(MicroOp::Delete { key });
    }
    steps
}

/// Returns the result of a dequeue (one element) if `limit` is 1, or else of a drain (a list).
fn to_result(mut elements: Vec<Value>, limit: usize) -> Value {
    match limit {
        1 => elements.pop().unwrap_or_default(),
        _ => Value::Array(elements),
    }
}

/// The most large values that one transaction removes. Each needs two operations, and a transaction
/// may have at most 128.
const LARGE_VALUES_MAX: usize = 60;

/// Returns how many elements from the head of `list` one transaction removes.
fn batch_size(list: &[Value], limit: usize) -> usize {
    let values = list
        .iter()
        .enumerate()
        .filter(|(_, element)| element.is_string());
    let end = values.map(|(index, _)| index).nth(LARGE_VALUES_MAX);
    end.unwrap_or(list.len()).min(limit)
}

/// Returns the reply for a dequeue or drain that ended with the error `reply`. If some elements
/// were or may have been removed, the outcome is `info`, and the reply lists them.
fn interrupted(reply: Reply, taken: Vec<Value>, limit: usize) -> Reply {
    if taken.is_empty() {
        return reply;
    }
    let outcome = match reply.outcome {
        Outcome::Fail(reason) => Outcome::Info(reason),
        other => other,
    };
    Reply {
        outcome,
        taken: Some(to_result(taken, limit)),
        ..reply
    }
}

/// Replaces the name of each large value in `elements` with the integer that the value, as read in
/// `ops`, represents. A corrupted value becomes an integer that no client enqueued.
fn resolve_large_values(
    elements: Vec<Value>,
    ops: &[MicroOp],
    foreign: &mut ForeignValues,
) -> Vec<Value> {
    let mut values = ops.iter().filter_map(|op| match op {
        MicroOp::Read { value, .. } => Some(value.clone().unwrap_or_default()),
        _ => None,
    });
    let elements = elements.into_iter().map(|element| match element {
        Value::String(_) => register::decode(values.next().unwrap_or_default(), foreign),
        number => number,
    });
    elements.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_workloads::large_value;

    #[test]
    fn batch_fits_in_one_transaction() {
        let mut list = vec![json!(1); 1000];
        assert_eq!(
            (batch_size(&list, usize::MAX), batch_size(&list, 1)),
            (1000, 1)
        );
        for text in list.iter_mut().skip(1).step_by(2) {
            *text = json!("17:500");
        }
        let first = batch_size(&list, usize::MAX);
        let values = list[..first]
            .iter()
            .filter(|element| element.is_string())
            .count();
        assert_eq!(values, LARGE_VALUES_MAX);
        assert_eq!(batch_size(&list[first..], usize::MAX), 2 * LARGE_VALUES_MAX);
    }

    #[test]
    fn partial_drain_is_indeterminate() {
        let failed = || Reply::fail("REFUSED", "connection refused");
        assert!(!interrupted(failed(), Vec::new(), 9).outcome.is_info());
        let partly = interrupted(failed(), vec![json!(4)], 9);
        assert!(partly.outcome.is_info());
        assert_eq!(partly.taken, Some(json!([4])));
    }

    #[test]
    fn corrupted_large_value_becomes_an_unexpected_element() {
        let values = (1..).filter_map(|number| Some((number, large_value::encode(number, 500)?)));
        let [(one, intact), (other, truncated)] =
            values.take(2).collect::<Vec<_>>().try_into().unwrap();
        let name = |text: &str| json!(text.rsplit_once(':').unwrap().0);
        let elements = vec![json!(5), name(&intact), name(&truncated)];
        assert_eq!(
            large_value_number(elements[2].as_str().unwrap()),
            json!(other)
        );
        let seen = |text: &str| MicroOp::Read {
            key: String::new(),
            value: Some(json!(text)),
        };
        let ops = [seen(&intact), seen(&truncated[..truncated.len() - 1])];
        let taken = resolve_large_values(elements, &ops, &mut ForeignValues::default());
        assert_eq!(taken[..2], [json!(5), json!(one)]);
        assert!(taken[2].as_i64().unwrap() < 0, "{taken:?}");
    }
}
