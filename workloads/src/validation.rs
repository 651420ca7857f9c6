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
    use crate::samples::script;
    use crate::set::set_durability;

    #[test]
    fn malformed_operations_are_rejected() {
        let registers = register_durability;
        let cases = [
            (registers(), "1 read-set → []", Problem::UnknownOperation),
            (registers(), "1 read → 1", Problem::Key),
            (registers(), r#"1 write k1 "x""#, Problem::Integer),
            (registers(), r#"1 read k1 → "x""#, Problem::Integer),
            (registers(), "1 cas k1 5 → true", Problem::CasArgument),
            (registers(), "1 cas k1 [5,6] → 6", Problem::Boolean),
            (set_durability(), "1 read-set → 5", Problem::IntegerList),
        ];
        let messages = cases.map(|(checker, text, problem)| {
            let result = run(checker, &script(text), &DEFAULT_BUDGET);
            let Err(HistoryError::Foreign(error)) = result else {
                panic!("accepted {text}");
            };
            assert_eq!(error.problem, problem);
            format!("{problem:?} => {error}")
        });
        insta::assert_snapshot!(messages.join("\n"));
    }

    #[test]
    fn invocations_and_completions_must_alternate() {
        let mut events = script("1 read-set → []");
        let check = |events: &[Event]| run(set_durability(), events, &DEFAULT_BUDGET).unwrap_err();
        let stray = check(&events[1..]);
        assert!(matches!(stray, HistoryError::Foreign(it) if it.problem == Problem::NotInvoked));
        events[1].kind = EventKind::Invoke;
        let twice = check(&events);
        assert!(matches!(twice, HistoryError::Malformed { index: 1, .. }));
    }
}
