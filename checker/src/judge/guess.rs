//! What a history is of, told from the names of its operations.

use std::collections::BTreeSet;

use rustc_hash::FxHashSet;
use serde_json::Value;

use super::keys::{KeyDetection, under_key};
use super::model_name::ModelName;
use super::reading::token_of;
use crate::format::steps::{are_under_key, is_steps};
use crate::history::{Event, EventKind};

/// Every name of an operation that some model has.
const KNOWN: [&str; 20] = [
    "acquire", "add", "append", "cas", "contains", "dequeue", "drain", "enqueue", "generate",
    "get", "pop", "push", "put", "read", "read-set", "release", "remove", "transfer", "txn",
    "write",
];

/// Models whose operations have the same names.
const ALIKE: [&[ModelName]; 6] = [
    &[ModelName::Register, ModelName::VersionedRegister],
    &[ModelName::Set, ModelName::Counter],
    &[ModelName::Queue, ModelName::TotalQueue],
    &[ModelName::Bank, ModelName::OverdraftBank],
    &[
        ModelName::Mutex,
        ModelName::OwnerAwareMutex,
        ModelName::ReentrantLock,
        ModelName::FencedLock,
    ],
    &[
        ModelName::ListAppend,
        ModelName::RwRegister,
        ModelName::Registers,
        ModelName::LongFork,
    ],
];

/// The models that are told from this one by more than the names of operations, and itself.
pub(super) fn alike(model: ModelName) -> &'static [ModelName] {
    let mut all = ALIKE.into_iter();
    all.find(|models| models.contains(&model)).unwrap_or(&[])
}

/// What these events are of, if it can be told from the names of their operations.
pub(crate) fn guess<'e>(events: impl Iterator<Item = &'e Event>) -> Option<ModelName> {
    let mut names = FxHashSet::default();
    let (mut reads, mut keys) = (Vec::new(), KeyDetection::default());
    let (mut steps, mut acquired, mut has_versions) = (BTreeSet::new(), Vec::new(), false);
    for event in events {
        let is_under_key = are_under_key(&event.value);
        if event.f == "txn" || is_under_key || is_steps(&event.value) {
            let all = if is_under_key {
                &event.value[1]
            } else {
                &event.value
            };
            let micro = all.as_array().into_iter().flatten();
            steps.extend(micro.filter_map(|step| step.get(0)?.as_str()));
            names.insert("txn");
            continue;
        }
        names.insert(event.f.as_str());
        if event.f == "read" && event.kind == EventKind::Ok {
            reads.push(event);
        }
        keys.see(event);
        has_versions |= event.f == "write" && is_versioned(&event.value);
        if event.f == "acquire" && event.kind == EventKind::Ok {
            acquired.push(event);
        }
    }
    let is_transaction = names.remove("txn");
    let has_keys = keys.are_there().unwrap_or(true);
    let said = |event: &&'e Event| under_key(event, has_keys);
    let gives_tokens = acquired.iter().any(|event| token_of(said(event)).is_some());
    let reads_many = reads.iter().map(said).any(Value::is_array);
    let adds_many = reads.iter().map(said).any(Value::is_i64);
    let reads_accounts = !reads.is_empty() && reads.iter().map(said).all(are_accounts);
    let only = |allowed: &[&str]| names.iter().all(|name| allowed.contains(name));
    let has = |name: &str| names.contains(name);
    Some(match () {
        // One without an answer may have no steps to tell it by.
        () if is_transaction && !only(&["read", "write"]) => return None,
        () if is_transaction && steps.contains("append") => ModelName::ListAppend,
        () if is_transaction && (steps.contains("w") || steps.contains("write")) => {
            ModelName::RwRegister
        }
        () if is_transaction => return None,
        () if only(&["add", "read", "read-set", "remove", "contains"])
            && ["read-set", "remove", "contains"].into_iter().any(has) =>
        {
            ModelName::Set
        }
        () if only(&["add", "read"]) && has("add") && reads_many => ModelName::Set,
        () if only(&["add", "read"]) && has("add") && adds_many => ModelName::Counter,
        () if only(&["get", "put", "append"]) && !names.is_empty() => ModelName::Kv,
        () if only(&["enqueue", "dequeue", "drain"]) && has("drain") => ModelName::TotalQueue,
        () if only(&["transfer", "read"]) && has("transfer") => ModelName::Bank,
        () if only(&["read"]) && reads_accounts => ModelName::Bank,
        () if only(&["generate"]) && !names.is_empty() => ModelName::UniqueIds,
        () if only(&["enqueue", "dequeue"]) && !names.is_empty() => ModelName::Queue,
        () if only(&["push", "pop"]) && !names.is_empty() => ModelName::Stack,
        () if only(&["acquire", "release"]) && gives_tokens => ModelName::FencedLock,
        () if only(&["acquire", "release"]) && !names.is_empty() => ModelName::Mutex,
        () if only(&["read", "write", "cas"]) && has_versions => ModelName::VersionedRegister,
        () if only(&["read", "write", "cas"]) && !names.is_empty() => ModelName::Register,
        () => return None,
    })
}

/// True for `{1 10, 2 0}`: what is on each account.
fn are_accounts(value: &Value) -> bool {
    let accounts = value.as_object().filter(|accounts| !accounts.is_empty());
    accounts.is_some_and(|accounts| accounts.values().all(Value::is_i64))
}

/// True for `[nil 3]`, a value whose version is still to come, also under a key.
fn is_versioned(value: &Value) -> bool {
    let is_open = |value: &Value| match value.as_array().map(Vec::as_slice) {
        Some([version, value]) => version.is_null() && !value.is_null(),
        _ => false,
    };
    is_open(value) || value.get(1).is_some_and(is_open)
}

/// Why [`guess`] could not tell.
pub(super) fn no_guess(names: &BTreeSet<&str>) -> String {
    let mut foreign = Vec::from_iter(names.iter().copied());
    foreign.retain(|name| !KNOWN.contains(name));
    let only = |allowed: &[&str]| names.iter().all(|name| allowed.contains(name));
    match foreign.as_slice() {
        _ if names.is_empty() => "there are none".to_owned(),
        [] if only(&["add", "read"]) => {
            "a set and a counter both have them, and no read shows which it is".to_owned()
        }
        [] if only(&["txn", "read", "write"]) => {
            "they only read, as on lists (list-append) and on registers (rw-register)".to_owned()
        }
        [] => "no model has all of them".to_owned(),
        foreign => format!("no model has {}", foreign.join(" or ")),
    }
}
