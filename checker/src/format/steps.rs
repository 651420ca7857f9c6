//! Normalizes alternative spellings in transactions: `:f :read` or `:f :write` instead of `:f
//! :txn`, and steps named `:read` or `:write`.

use std::borrow::Cow;

use serde_json::Value;

use crate::history::Event;

/// Returns true if `value` is a non-empty list of steps, such as `[[:append x 1] [:r y nil]]`. No
/// other kind of operation has such a value.
pub(crate) fn is_steps(value: &Value) -> bool {
    let is_step = |step: &Value| {
        let name = step.get(0).and_then(Value::as_str);
        let is_known = name.is_some_and(|name| canonical_name(name).is_some());
        is_known && step.as_array().is_some_and(|step| step.len() == 3)
    };
    let steps = value.as_array();
    steps.is_some_and(|steps| !steps.is_empty() && steps.iter().all(is_step))
}

/// Returns true if `value` is `[key steps]`, as written by `jepsen.independent`.
pub(crate) fn is_keyed_steps(value: &Value) -> bool {
    match value.as_array().map(Vec::as_slice) {
        Some([_, steps]) => is_steps(steps),
        _ => false,
    }
}

/// Returns Elle's name for the step function `name`, or `None` if it is not a step function.
pub(super) fn canonical_name(name: &str) -> Option<&'static str> {
    Some(match name {
        "r" | "read" => "r",
        "w" | "write" => "w",
        "append" => "append",
        _ => return None,
    })
}

/// Returns true if every step has its canonical function name and a key without newlines.
fn is_canonical(steps: &Value) -> bool {
    let field_matches = |step: &Value, at: usize, fits: fn(&str) -> bool| {
        step.get(at).and_then(Value::as_str).is_none_or(fits)
    };
    let mut steps = steps.as_array().into_iter().flatten();
    steps.all(|step| {
        field_matches(step, 0, |name| {
            canonical_name(name).is_none_or(|canonical_name| canonical_name == name)
        }) && field_matches(step, 1, |name| !name.contains('\n'))
    })
}

/// Gives a transaction's event and steps their canonical names, and escapes newlines in keys.
pub(crate) fn normalize(event: &mut Cow<'_, Event>) {
    if event.f == "txn" && is_canonical(&event.value) {
        return;
    }
    let event = event.to_mut();
    if ["read", "write"].contains(&event.f.as_str()) {
        "txn".clone_into(&mut event.f);
    }
    for step in event.value.as_array_mut().into_iter().flatten() {
        if let Some(name) = step.get_mut(0)
            && let Some(canonical_name) = name.as_str().and_then(canonical_name)
        {
            *name = Value::from(canonical_name);
        }
        if let Some(Value::String(name)) = step.get_mut(1) {
            *name = name.replace('\n', "\\n");
        }
    }
}
