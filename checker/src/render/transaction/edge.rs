//! The wording of the edges in a dependency cycle.

use std::fmt::{self, Display, Formatter};

use super::{key_name, or_nil};
use crate::history::Time;
use crate::transaction::facts::{Dependency, Edge, EdgeReason};

impl Display for Dependency {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Dependency::Ww => "ww",
            Dependency::Wr => "wr",
            Dependency::Rw => "rw",
            Dependency::Process => "process order",
            Dependency::Realtime => "real time",
        })
    }
}

/// Formats ` at 0.012000 s`, or nothing if the history has no clock.
fn at(time: Option<Time>) -> String {
    time.map_or(String::new(), |time| format!(" at {time}"))
}

/// Explains why the transaction named `from` must precede the transaction named `to`.
pub(in crate::render) fn explain(edge: &Edge, from: &str, to: &str) -> String {
    let key = edge.key.as_ref().map_or(String::new(), key_name);
    match &edge.reason {
        EdgeReason::SameProcess => format!("the same process executed {from} and then {to}"),
        EdgeReason::RealTime { completed, invoked } => {
            format!(
                "{from} completed{} before {to} was invoked{}",
                at(*completed),
                at(*invoked)
            )
        }
        EdgeReason::AppendOrder {
            earlier,
            later,
            witness,
        } => {
            let witness = witness.as_ref().map_or(String::new(), |witness| {
                format!(" ({} read {})", witness.process, witness.read)
            });
            format!("{from} appended {earlier} to key {key} before {to} appended {later}{witness}")
        }
        EdgeReason::UnreadAppend { last_read, unread } => format!(
            "{from} appended {last_read} to key {key}, the last element that was read, and {to} \
             appended {unread}, which was never read"
        ),
        EdgeReason::ReadAppend { element, read } => {
            format!("{to} read {read} from key {key}, including {from}'s append of {element}")
        }
        EdgeReason::MissedAppend {
            read,
            element,
            is_unread,
        } => {
            let unread = if *is_unread {
                ", which was never read"
            } else {
                ""
            };
            format!(
                "{from} read {read} from key {key} and missed {to}'s append of {element}{unread}"
            )
        }
        reason => explain_register(reason, &key, from, to),
    }
}

/// Describes an edge that follows from the accesses to the register `key`, or one whose cause the
/// checker could not identify.
fn explain_register(reason: &EdgeReason, key: &str, from: &str, to: &str) -> String {
    match reason {
        EdgeReason::ReadWrite { value } => {
            format!("{to} read {value} from key {key}, which {from} wrote")
        }
        EdgeReason::Overwrite { old, new } => {
            format!("{to} read {from}'s write of {old} to key {key} and overwrote it with {new}")
        }
        EdgeReason::ReadInitial { initial, written } => format!(
            "{from} read the initial value {} from key {key} and missed {to}'s write of {written}",
            or_nil(initial)
        ),
        EdgeReason::ReadOverwritten { read, written } => format!(
            "{from} read {read} from key {key}, which {to} also read and overwrote with {written}"
        ),
        EdgeReason::MissedLaterWrite {
            read,
            completed,
            written,
            invoked,
        } => format!(
            "{from} read {read} from key {key}, whose write completed{} before {to} began to \
             write {written}{}",
            at(*completed),
            at(*invoked)
        ),
        EdgeReason::OverwrittenBeforeRead {
            old,
            completed,
            new,
            reader,
            invoked,
        } => format!(
            "{from}'s write of {old} to key {key} completed{}, but a later read by {reader}{} \
             returned {new}, which {to} wrote",
            at(*completed),
            at(*invoked)
        ),
        _ => {
            format!("{to} depends on {from} through a key that the checker could not identify")
        }
    }
}
