//! The `log` workload: append-only logs with offsets, as in Kafka.
//!
//! Client programs are shared between workers, so every request is self-contained. The generator
//! keeps the position of the consumer, and names it in each poll.

mod consumer;

use crate::check::{Axis, Checker, Delegated, HistoryCheck};
use crate::form::RequestForm;
use crate::observable_write::{self, ObservableWrite};
use crate::operation::Key;
use crate::request::Request;
use crate::samples::SampleOperation;
use crate::spec::{DetectionAxes, Manual, Share, WorkloadSpec};
use crate::window::{RESERVED_KEYS, Windows};
use crate::worker::{PROBE_WORKER, unique};
use crate::workload::{Generator, Workload};
use consumer::Consumer;
use ordeal_checker::anomaly::Scope;
use ordeal_checker::check;
use serde_json::{Value, json};
use std::collections::BTreeSet;

pub(crate) const SPEC: WorkloadSpec = WorkloadSpec {
    name: "log",
    summary: "logs with offsets, checked for lost, duplicated and reordered messages",
    functions: "send, poll, read-log, commit and committed, with a key",
    requests: &[
        RequestForm::write(
            "send",
            "17",
            "The offset of the new message in the log `key`. Offsets increase, and may have gaps",
        )
        .keyed()
        .requires(
            |_, result| is_offset(result),
            "send must return the offset of the message, a non-negative integer",
        ),
        RequestForm::read(
            "poll",
            "4",
            "Consecutive `[offset,message]` pairs, starting with the first whose offset is at \
             least `value`, such as `[[4,17],[6,18]]`. The list may stop early, or be empty",
        )
        .keyed()
        .requires(
            |_, result| are_records(result),
            "poll must return a list of [offset, message] pairs",
        ),
        RequestForm {
            is_full_read: true,
            ..RequestForm::read(
                "read-log",
                "null",
                "All `[offset,message]` pairs of the log",
            )
            .keyed()
            .requires(
                |_, result| are_records(result),
                "read-log must return a list of [offset, message] pairs",
            )
        },
        RequestForm::write(
            "commit",
            "6",
            "`null`. Marks the messages up to and including this offset as processed. The offsets \
             for a key only increase. `ordeal target check` commits one beyond the end of the log",
        )
        .keyed()
        .conditional(|_| false),
        RequestForm::read(
            "committed",
            "null",
            "The last committed offset of the log, or `null` if there is none",
        )
        .keyed()
        .requires(
            |_, result| result.is_null() || is_offset(result),
            "committed must return an offset, or null if none was committed",
        ),
    ],
    share: Share::None,
    detects: DetectionAxes {
        stale_response: None,
        ..DetectionAxes::INCONSISTENT
    },
    manual: Manual {
        clients: "send and poll messages, and commit offsets",
        guarantee: "one order of messages per log",
        text: "Each key is a log, like a partition in Kafka. `send` appends a message and returns \
             its offset, and `poll` returns messages from an offset on. Every client polls from \
             its own position. One client per key saves its position with `commit`, and all \
             clients sometimes resume from the offset that `committed` returns. A poll may lag, \
             but it must not skip, repeat or reorder messages, and each offset has one message. \
             The committed offset must never go back. In the final phase, `read-log` and \
             `committed` must reflect every acknowledged send and commit. \
             [Logs](histories.md#logs) lists the anomalies.",
        valid: || sample(json!([[0, 5], [1, 6]])),
        violation: "message 5 is lost.",
        invalid: || sample(json!([[1, 6]])),
    },
    checks: &[
        (Axis::Consistency, || checker(Scope::Contents)),
        (Axis::Durability, || checker(Scope::Durability)),
    ],
    build: |windows| Box::new(LogWorkload(windows)),
};

/// The log that probes use. The final phase always reads it.
const PROBE_LOG: Key = Key(RESERVED_KEYS + 42);
const EXAMPLE_LOG: Key = Key(RESERVED_KEYS + 43);
/// The offset that examples commit. They cannot know the real offsets, so it is beyond all of them.
const LAST_OFFSET: u64 = 1_000_000_000;

fn is_offset(value: &Value) -> bool {
    value.as_i64().is_some_and(|offset| offset >= 0)
}

fn are_records(value: &Value) -> bool {
    let is_record = |pair: &Value| {
        pair.as_array()
            .is_some_and(|it| it.len() == 2 && is_offset(&it[0]))
    };
    value
        .as_array()
        .is_some_and(|all| all.iter().all(is_record))
}

fn read_log(key: Key) -> Request {
    Request::of("read-log", key, Value::Null)
}

fn committed(key: Key) -> Request {
    Request::of("committed", key, Value::Null)
}

/// Returns a history that sends 5 and 6, and then reads `records`.
fn sample(records: Value) -> Vec<SampleOperation<'static>> {
    vec![
        (1, Request::of("send", Key(1), 5), Some(json!(0)), ""),
        (1, Request::of("send", Key(1), 6), Some(json!(1)), ""),
        (2, read_log(Key(1)), Some(records), "final"),
    ]
}

struct LogWorkload(Windows);

impl Workload for LogWorkload {
    fn generator(&self, seed: u64, worker: u32) -> Box<dyn Generator> {
        Box::new(Consumer::producing(self.0, seed, worker))
    }

    fn read_generator(&self, seed: u64, worker: u32) -> Option<Box<dyn Generator>> {
        Some(Box::new(Consumer::read_only(self.0, seed, worker)))
    }

    fn final_requests(&self, used: &BTreeSet<Key>) -> Vec<Request> {
        let reads = used
            .iter()
            .flat_map(|key| [read_log(*key), committed(*key)]);
        reads.chain([read_log(PROBE_LOG)]).collect()
    }

    fn probes(&self, count: u64) -> [Request; 2] {
        [
            Request::of("send", PROBE_LOG, unique(PROBE_WORKER, count)),
            Request::of("poll", PROBE_LOG, 0),
        ]
    }

    fn examples(&self) -> Vec<(Request, Value)> {
        let request = |f, value: u64| Request::of(f, EXAMPLE_LOG, value);
        vec![
            (read_log(EXAMPLE_LOG), json!([])),
            (committed(EXAMPLE_LOG), Value::Null),
            (request("send", 6), json!("*")),
            (request("send", 7), json!("*")),
            (read_log(EXAMPLE_LOG), json!([["*", 6], ["*", 7]])),
            // A poll may return no messages at all.
            (request("poll", 0), json!([])),
            (request("commit", LAST_OFFSET), Value::Null),
            (committed(EXAMPLE_LOG), json!("*")),
        ]
    }

    fn observable_writes(&self, count: u64) -> Vec<ObservableWrite> {
        let (key, message) = (observable_write::key(count), observable_write::value(count));
        let is_sent = move |_: &[Value], records: &Value| {
            Some(records.as_array()?.iter().any(|pair| pair[1] == message))
        };
        let is_committed = |_: &[Value], offset: &Value| Some(!offset.is_null());
        let earlier = Request::of("send", key, -message);
        let commit = Request::of("commit", key, LAST_OFFSET);
        vec![
            ObservableWrite::new(
                [],
                Request::of("send", key, message),
                read_log(key),
                is_sent,
            ),
            ObservableWrite::new([earlier], commit, committed(key), is_committed),
        ]
    }

    /// Keeps the `records` and the `committed` offset of each key. Offsets have no gaps.
    fn apply(&self, state: &mut Value, request: &Request) -> Option<Value> {
        let key = request.key?.0.to_string();
        let log = state.get(&key).unwrap_or(&Value::Null);
        let records = log["records"].as_array().map_or(&[][..], Vec::as_slice);
        match request.f {
            "send" => {
                let offset = records.len();
                let record = json!([offset, request.value]);
                state[&key]["records"] = records.iter().cloned().chain([record]).collect();
                Some(offset.into())
            }
            "commit" => {
                let offset = log["committed"].as_u64().max(request.value.as_u64());
                state[&key]["committed"] = offset.into();
                Some(Value::Null)
            }
            "committed" => Some(log["committed"].clone()),
            _ => {
                let is_requested = |pair: &&Value| pair[0].as_u64() >= request.value.as_u64();
                Some(records.iter().filter(is_requested).cloned().collect())
            }
        }
    }

    /// Accepts a poll that stops early.
    fn allows(&self, state: &mut Value, request: &Request, result: &Value) -> bool {
        match (self.apply(state, request), result) {
            (Some(Value::Array(all)), Value::Array(polled)) if request.f == "poll" => {
                all.starts_with(polled)
            }
            (expected, _) => expected.as_ref() == Some(result),
        }
    }

    fn checks(&self) -> Vec<HistoryCheck> {
        SPEC.checks()
    }
}

/// Creates a checker that reports either the losses or all other anomalies, depending on `scope`.
fn checker(scope: Scope) -> Box<dyn Checker> {
    Box::new(Delegated(check::Checker::log(scope, |key| {
        Some(format!("k{key}"))
    })))
}
