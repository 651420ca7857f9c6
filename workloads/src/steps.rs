//! Transactions of a few steps, each on another object, of which about half change it.

use crate::form::RequestForm;
use crate::load::Requests;
use crate::operation::Key;
use crate::request::{Request, read, transaction};
use crate::samples::SampleOperation;
use crate::window::Windows;
use crate::worker::unique_values;
use rand::RngExt;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// So many steps at the most.
const STEPS_MAX: usize = 4;
/// So many objects are read at once in the end.
const READ_AT_ONCE: usize = 10;

/// One worker's transactions; `write` is the step that changes an object: `append` or `w`.
pub(crate) fn requests(
    write: &'static str,
    windows: Windows,
    seed: u64,
    worker: u32,
) -> Box<dyn Requests> {
    let (mut window, mut values) = (windows.begin(seed, write, worker), unique_values(worker));
    Box::new(move || {
        let count = window.advance().rng.random_range(1..=STEPS_MAX);
        let keys: BTreeSet<Key> = (0..count).map(|_| window.key()).collect();
        let step = |key| match window.rng.random_ratio(1, 2) {
            true => read(key),
            false => json!([write, key, values()]),
        };
        transaction(keys.into_iter().map(step))
    })
}

/// Transactions that only read, also what was left long ago.
pub(crate) fn reads(windows: Windows, seed: u64, worker: u32) -> Box<dyn Requests> {
    let mut window = windows.begin(seed, "transactions that read", worker);
    Box::new(move || {
        let count = window.advance().rng.random_range(1..STEPS_MAX);
        let keys: BTreeSet<Key> = (0..count).map(|_| window.any_key()).collect();
        transaction(keys.into_iter().map(read))
    })
}

/// What transactions do to the objects that a system holds: all of their steps at once.
pub(crate) fn serve(held: &mut Value, request: &Request) -> Option<Value> {
    let steps = request.value.as_array()?.iter();
    let done = steps.map(|step| {
        let (key, value) = (step[1].to_string(), &step[2]);
        match (step[0].as_str(), &held[&key]) {
            (Some("r"), there) => return json!(["r", step[1], there]),
            (Some("append"), Value::Array(_)) => {
                let list = held[key].as_array_mut();
                list.into_iter().for_each(|list| list.push(value.clone()));
            }
            (Some("append"), _) => held[key] = json!([value]),
            _ => held[key] = value.clone(),
        }
        step.clone()
    });
    Some(done.collect())
}

/// What answers a transaction.
pub(crate) const fn form(argument: &'static str, answer: &'static str) -> RequestForm {
    let form = RequestForm::write("txn", argument, answer);
    form.wants(
        Request::has_steps_of,
        "txn answers its steps in their order, each read with what it has seen",
    )
}

/// A transaction of a history, whose reads have seen that.
pub(crate) fn line(process: u64, done: Value, phase: &'static str) -> SampleOperation<'static> {
    let steps = done.as_array().into_iter().flatten();
    let asked = transaction(steps.map(|step| match step[0] == "r" {
        true => json!(["r", step[1], null]),
        false => step.clone(),
    }));
    (process, asked, Some(done), phase)
}

/// Reads of all these, a few at once.
pub(crate) fn last_reads(used: &BTreeSet<Key>) -> Vec<Request> {
    let used: Vec<Key> = used.iter().copied().collect();
    let groups = used.chunks(READ_AT_ONCE);
    groups
        .map(|keys| transaction(keys.iter().copied().map(read)))
        .collect()
}
