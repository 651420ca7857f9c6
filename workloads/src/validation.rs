//! Refuses events that are no history of [`Op`] and [`Ret`], before a judge sees them.

use crate::adapter::adapted;
use crate::check::{Checker, HistoryError};
use crate::operation::{InvalidEvent, Op, Ret};
use crate::pairing::Pending;
use ordeal_checker::history::{EventKind, Processes};
use std::borrow::Cow;

/// That judge, shown only well-formed operations whose names `admits` takes.
pub(crate) fn validated(admits: fn(&str) -> bool, judge: Box<dyn Checker>) -> Box<dyn Checker> {
    let (mut pending, mut processes) = (Pending::default(), Processes::default());
    adapted(judge, move |event| {
        if !admits(&event.f) {
            return Err(InvalidEvent::new(event, "is no operation of this workload").into());
        }
        let (index, process, time) = (event.index, event.process, event.time);
        let malformed = |source| HistoryError::Malformed { index, source };
        if event.kind == EventKind::Invoke {
            pending.invoke(process, Op::from_event(event)?);
            processes.invoke(process, time, 0).map_err(malformed)?;
        } else {
            let op = pending.complete(event)?;
            let is_info = event.kind == EventKind::Info;
            let state = processes.complete(process, time, is_info);
            state.map_err(malformed)?;
            if event.kind == EventKind::Ok {
                Ret::from_event(&op, event)?;
            }
        }
        Ok(Cow::Borrowed(event))
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use ordeal_checker::history::{Event, Process, Time};

    use serde_json::json;

    /// Events as a table: process, kind, time, operation, value of the completion.
    pub(crate) fn events(lines: &[(u64, EventKind, u64, &Op, serde_json::Value)]) -> Vec<Event> {
        let line = |(index, (process, kind, time, op, value)): (usize, &(_, _, _, &Op, _))| {
            let invoke = *kind == EventKind::Invoke;
            Event {
                index: index as u64,
                process: Process(*process),
                kind: *kind,
                f: op.f().into(),
                key: op.key().map(|key| json!(key)),
                value: if invoke {
                    op.argument()
                } else {
                    Clone::clone(value)
                },
                time: Time(*time * 1_000_000_000),
                node: Some("n1".into()),
                term: Some(3),
                log_index: None,
                error: None,
                phase: None,
            }
        };
        lines.iter().enumerate().map(line).collect()
    }

    fn refused(lines: &[(u64, EventKind, u64, &Op, serde_json::Value)]) -> String {
        let mut judge = crate::Check::begin(&crate::durability::registers::register_durability);
        let events = events(lines);
        let refused = events
            .iter()
            .find_map(|event| judge.observe(1, event).err());
        refused.expect("one of them cannot be").to_string()
    }

    #[test]
    fn what_no_client_can_have_seen_is_refused() {
        use EventKind::{Invoke, Ok};
        let (op, none) = (Op::ReadSet, serde_json::Value::Null);
        assert_eq!(
            refused(&[(1, Ok, 1, &op, json!([]))]),
            "event 0: \"read-set\" completes what was never invoked"
        );
        assert_eq!(
            refused(&[(1, Invoke, 1, &op, none.clone()), (1, Invoke, 2, &op, none)]),
            "event 1: process p1 invoked at 2.000000 s while its last operation was still open"
        );
    }
}
