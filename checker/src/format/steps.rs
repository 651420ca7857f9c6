//! Transactions as people name them: `:f :read` or `:write` instead of `:txn`, and steps called
//! `:read` and `:write`.

use std::borrow::Cow;

use serde_json::Value;

use crate::history::Event;

/// True for `[[:append x 1] [:r y nil]]`, which no other operation is asked with.
pub(crate) fn is_steps(value: &Value) -> bool {
    let is_step = |step: &Value| {
        let name = step.get(0).and_then(Value::as_str);
        let is_known = name.is_some_and(|name| usual(name).is_some());
        is_known && step.as_array().is_some_and(|step| step.len() == 3)
    };
    let steps = value.as_array();
    steps.is_some_and(|steps| !steps.is_empty() && steps.iter().all(is_step))
}

/// True for `[key steps]`, as Jepsen's `independent` writes a transaction on what is under a key.
pub(crate) fn are_under_key(value: &Value) -> bool {
    match value.as_array().map(Vec::as_slice) {
        Some([_, steps]) => is_steps(steps),
        _ => false,
    }
}

/// What a step is called by most, and by Elle.
pub(super) fn usual(name: &str) -> Option<&'static str> {
    Some(match name {
        "r" | "read" => "r",
        "w" | "write" => "w",
        "append" => "append",
        _ => return None,
    })
}

/// True where each step has its usual name, and works on something whose name is one line.
fn is_usual(steps: &Value) -> bool {
    let word = |step: &Value, at: usize, fits: fn(&str) -> bool| {
        step.get(at).and_then(Value::as_str).is_none_or(fits)
    };
    let mut steps = steps.as_array().into_iter().flatten();
    steps.all(|step| {
        word(step, 0, |name| {
            usual(name).is_none_or(|usual| usual == name)
        }) && word(step, 1, |name| !name.contains('\n'))
    })
}

/// Gives the event of a transaction its usual names.
pub(crate) fn rename(event: &mut Cow<'_, Event>) {
    if event.f == "txn" && is_usual(&event.value) {
        return;
    }
    let event = event.to_mut();
    if ["read", "write"].contains(&event.f.as_str()) {
        "txn".clone_into(&mut event.f);
    }
    for step in event.value.as_array_mut().into_iter().flatten() {
        if let Some(name) = step.get_mut(0)
            && let Some(usual) = name.as_str().and_then(usual)
        {
            *name = Value::from(usual);
        }
        if let Some(Value::String(name)) = step.get_mut(1) {
            *name = name.replace('\n', "\\n");
        }
    }
}
