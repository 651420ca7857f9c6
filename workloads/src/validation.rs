//! Parses register and set events, and rejects malformed ones before a checker sees them.

use crate::adapter::adapted;
use crate::check::{Checker, HistoryError};
use crate::operation::{InvalidEvent, Key, Problem};
use crate::pairing::Pending;
use ordeal_checker::history::{Event, EventKind, Processes};
use ordeal_checker::model::{RegisterOp, RegisterRet};
use serde::Deserialize;
use serde_json::Value;
use std::borrow::Cow;

/// Parses the key and the operation of a register invocation.
pub(crate) fn register_op(event: &Event) -> Result<(Key, RegisterOp), InvalidEvent> {
    let invalid = |problem| InvalidEvent::new(event, problem);
    let op = register_argument(&event.f, &event.value).map_err(invalid)?;
    let key = event.key.as_ref().and_then(Value::as_u64);
    Ok((Key(key.ok_or_else(|| invalid(Problem::Key))?), op))
}

/// Parses the register operation `f` with the argument `value`.
pub(crate) fn register_argument(f: &str, value: &Value) -> Result<RegisterOp, Problem> {
    match f {
        "read" => Ok(RegisterOp::Read),
        "write" => value
            .as_i64()
            .map(RegisterOp::Write)
            .ok_or(Problem::Integer),
        "delete" => Ok(RegisterOp::WriteNil),
        "cas" => {
            let (expect, new) = Deserialize::deserialize(value).or(Err(Problem::CasArgument))?;
            Ok(RegisterOp::Cas { expect, new })
        }
        _ => Err(Problem::UnknownOperation),
    }
}

/// Parses `value` as the result of the successful operation `op`.
pub(crate) fn register_result(op: &RegisterOp, value: &Value) -> Result<RegisterRet, Problem> {
    Ok(match op {
        RegisterOp::Read => {
            RegisterRet::Value(Option::deserialize(value).or(Err(Problem::Integer))?)
        }
        RegisterOp::Write(_) | RegisterOp::WriteNil => RegisterRet::Written,
        RegisterOp::Cas { .. } | RegisterOp::CasNil { .. } => {
            RegisterRet::Swapped(value.as_bool().ok_or(Problem::Boolean)?)
        }
    })
}

/// Parses a set invocation. Returns the element of an `add` or a `remove`, or `None` for a
/// `read-set`.
pub(crate) fn set_op(event: &Event) -> Result<Option<i64>, InvalidEvent> {
    let element = match event.f.as_str() {
        "add" | "remove" => event.value.as_i64().map(Some).ok_or(Problem::Integer),
        "read-set" => Ok(None),
        _ => Err(Problem::UnknownOperation),
    };
    element.map_err(|problem| InvalidEvent::new(event, problem))
}

/// Parses the result of a successful `read-set`.
pub(crate) fn set_elements(value: &Value) -> Result<Vec<i64>, Problem> {
    Vec::deserialize(value).or(Err(Problem::IntegerList))
}

/// Returns a checker that passes events to `checker` only after validating them.
///
/// `parse_op` must accept every invocation, `check_result` must accept the result of every
/// successful operation, and each process must alternate between invocations and completions.
pub(crate) fn validated<Op: Send + 'static>(
    parse_op: fn(&Event) -> Result<Op, InvalidEvent>,
    check_result: fn(&Op, &Value) -> Result<(), Problem>,
    checker: Box<dyn Checker>,
) -> Box<dyn Checker> {
    let (mut pending, mut processes) = (Pending::default(), Processes::default());
    adapted(checker, move |event| {
        let (index, process, time) = (event.index, event.process, event.time);
        let malformed = |source| HistoryError::Malformed { index, source };
        if event.kind == EventKind::Invoke {
            pending.invoke(process, parse_op(event)?);
            processes.invoke(process, time, 0).map_err(malformed)?;
        } else {
            let op = pending.complete(event)?;
            let is_info = event.kind == EventKind::Info;
            let state = processes.complete(process, time, is_info);
            state.map_err(malformed)?;
            if event.kind == EventKind::Ok {
                check_result(&op, &event.value)
                    .map_err(|problem| InvalidEvent::new(event, problem))?;
            }
        }
        Ok(Cow::Borrowed(event))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::{DEFAULT_BUDGET, run};
    use crate::durability::registers::register_durability;
    use crate::request::Request;
    use crate::samples::{history, timed_events};
    use crate::set::{read_set, set_durability};
    use serde_json::json;

    #[test]
    fn malformed_operations_are_rejected() {
        let keyed = |f, value: Value| Request::of(f, Key(1), value);
        let mut messages = Vec::new();
        let mut rejects = |checker, request, result, problem| {
            let events = history(&[(1, request, Some(result), "")]);
            let Err(HistoryError::Foreign(error)) = run(checker, &events, &DEFAULT_BUDGET) else {
                panic!("accepted {events:?}");
            };
            assert_eq!(error.problem, problem);
            messages.push(format!("{problem:?} => {error}"));
        };
        for (request, result, problem) in [
            (read_set(), json!([]), Problem::UnknownOperation),
            (Request::keyless("read", ()), json!(1), Problem::Key),
            (keyed("write", json!("x")), json!(null), Problem::Integer),
            (keyed("read", json!(null)), json!("x"), Problem::Integer),
            (keyed("cas", json!(5)), json!(true), Problem::CasArgument),
            (keyed("cas", json!([5, 6])), json!(6), Problem::Boolean),
        ] {
            rejects(register_durability(), request, result, problem);
        }
        rejects(set_durability(), read_set(), json!(5), Problem::IntegerList);
        insta::assert_snapshot!(messages.join("\n"));
    }

    #[test]
    fn invocations_and_completions_must_alternate() {
        use EventKind::{Invoke, Ok};
        let read = read_set();
        let check =
            |lines| run(set_durability(), &timed_events(lines), &DEFAULT_BUDGET).unwrap_err();
        let stray = [(1, Ok, 1, &read, json!([]))];
        let twice = [1, 2].map(|time| (1, Invoke, time, &read, Value::Null));
        assert!(matches!(
            check(&stray[..]),
            HistoryError::Foreign(InvalidEvent {
                problem: Problem::NotInvoked,
                ..
            })
        ));
        assert!(matches!(
            check(&twice[..]),
            HistoryError::Malformed { index: 1, .. }
        ));
    }
}
